"""A librdkafka producer with a ledger, and a consumer that compares each record with it.

The producer is idempotent, so a partition's nth record is at offset n, and its value follows from
that. The ledger is then only the number of acknowledged records of each partition.
"""

import contextlib
import functools
import random
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from .system import PATIENCE_S, run

BROKER = "127.0.0.1:9092"
TOPIC = "records"
PARTITIONS = 4
# Around the sizes of sectors and pages. The largest bypass the journal.
SIZES = [0, 1, 100, 511, 3000, 4096, 20, 16_385, 700, 65_537, 50, 4095, 300_001, 9, 900_000, 1000, 77]
NOISE = random.Random(0).randbytes(1 << 20)
IN_FLIGHT_MAX = 8


def key(partition: int, offset: int) -> bytes:
    return b"%d:%d" % (partition, offset)


def value(partition: int, offset: int) -> bytes:
    start = (offset * PARTITIONS + partition) % 100_000
    return NOISE[start : start + SIZES[(offset + 5 * partition) % len(SIZES)]]


def create_topic(bootstrap: str = BROKER, partitions: int = PARTITIONS) -> None:
    run("/job/ringlane", "topic", "create", TOPIC, "--partitions", partitions,
        "--bootstrap", bootstrap)


class Load:
    """Appends to all partitions, from the offsets `ends` on."""

    def __init__(self, bootstrap: str = BROKER, ends: list[int] | None = None) -> None:
        self.producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True,
                                  "linger.ms": 0, "log_level": 2})
        self.sent = list(ends or [0] * PARTITIONS)
        self.ledger = list(self.sent)

    def on_delivery(self, offset: int, error: KafkaError | None, message: Message) -> None:
        assert error is None, error
        assert message.offset() == offset, f"record {offset} got the offset {message.offset()}"
        self.ledger[message.partition()] = offset + 1

    def send(self, count: int, on_progress: Callable[[], None] = lambda: None) -> None:
        """Returns when each partition has `count` more acknowledged records. Others are in flight."""
        goal, deadline = max(self.ledger) + count, time.monotonic() + PATIENCE_S
        while True:
            while sum(self.sent) - sum(self.ledger) < IN_FLIGHT_MAX:
                offset = min(self.sent)
                partition = self.sent.index(offset)
                self.producer.produce(TOPIC, value(partition, offset), key(partition, offset),
                                      partition, functools.partial(self.on_delivery, offset))
                self.sent[partition] += 1
            if min(self.ledger) >= goal:
                return
            assert time.monotonic() < deadline, f"acknowledged only {self.ledger} of {self.sent}"
            if self.producer.poll(1):
                on_progress()

    def finish(self) -> list[int]:
        """Waits for the records in flight, and returns the ledger."""
        self.producer.flush(PATIENCE_S)
        assert self.ledger == self.sent, f"acknowledged only {self.ledger} of {self.sent}"
        return self.ledger


def verify(ledger: list[int], bootstrap: str = BROKER) -> list[int]:
    """Reads all partitions, compares every byte, and returns their ends."""
    settings = {"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False,
                "enable.partition.eof": True, "check.crcs": True, "log_level": 2}
    ends, unfinished = [0] * PARTITIONS, set(range(PARTITIONS))
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in unfinished])
        while unfinished:
            message = consumer.poll(PATIENCE_S)
            assert message is not None, f"no record follows {ends}"
            partition = message.partition()
            if error := message.error():
                assert error.code() == KafkaError._PARTITION_EOF, error
                unfinished.discard(partition)
                continue
            offset = ends[partition]
            expected = offset, key(partition, offset), value(partition, offset)
            found = message.offset(), message.key(), message.value()
            assert found == expected, f"record {offset} of partition {partition} differs"
            ends[partition] += 1
    assert all(map(int.__le__, ledger, ends)), f"acknowledged {ledger}, but found only {ends}"
    return ends
