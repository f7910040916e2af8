"""An idempotent producer at a steady rate that notes each wait, and the check of what it was told."""
import functools
import math
import threading
import time
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

PARTITIONS = 6
RECORDS_A_SECOND = 300
# What the last acknowledgements may take, and then reading all records.
READ_S = 10
SHORT_TIMERS = {
    "linger.ms": 1, "socket.timeout.ms": 1000, "retry.backoff.ms": 50, "retry.backoff.max.ms": 50, "reconnect.backoff.ms": 50,
    "reconnect.backoff.max.ms": 50}


class Load:
    """The producer, on a thread of its own, and what it was told."""

    def __init__(self, bootstrap: str, topic: str, timers: Mapping[str, int] = SHORT_TIMERS) -> None:
        import confluent_kafka
        self.topic = topic
        self.producer = confluent_kafka.Producer({
            "bootstrap.servers": bootstrap, "enable.idempotence": True, "acks": "all", "log_level": 0, **timers})
        # By the number of the record: when it was sent, and where it is.
        self.under_way: dict[int, float] = {}
        self.acknowledged: dict[int, tuple[int, int | None]] = {}
        # When each record was acknowledged, and how long that took.
        self.waits: list[tuple[float, float]] = []
        self.errors: list[str] = []
        self.has_ended = threading.Event()
        self.thread = threading.Thread(target=self.send, daemon=True)
        self.thread.start()

    def send(self) -> None:
        began, number = time.monotonic(), 0
        while not self.has_ended.is_set():
            self.under_way[number] = time.monotonic()
            report = functools.partial(self.note, number)
            self.producer.produce(self.topic, b"%d" % number, partition=number % PARTITIONS, on_delivery=report)
            number += 1
            while (pause := began + number / RECORDS_A_SECOND - time.monotonic()) > 0:
                self.producer.poll(pause)

    def note(self, number: int, error: Any, message: Any) -> None:
        now, sent = time.monotonic(), self.under_way.pop(number)
        if error:
            self.errors.append(str(error))
        else:
            self.acknowledged[number] = message.partition(), message.offset()
            self.waits.append((now, now - sent))

    def longest_wait(self, since: float) -> float:
        """The longest of those that ended after `since`."""
        return max(wait for end, wait in list(self.waits) if end > since)

    def is_acknowledged(self, until: float) -> bool:
        """Whether everything is that was sent until then."""
        return time.monotonic() > until and min(list(self.under_way.values()), default=math.inf) > until

    def end(self) -> None:
        self.has_ended.set()
        self.thread.join()
        if left := self.producer.flush(READ_S):
            self.errors.append(f"{left} records were never answered")


def wrong_records(bootstrap: str, load: Load) -> list[str]:
    """Reads everything; the acknowledged records that are not where they should be, and those that are there again."""
    import confluent_kafka
    consumer = confluent_kafka.Consumer({
        "bootstrap.servers": bootstrap, "group.id": "none", "enable.auto.commit": False, "log_level": 0})
    partitions = [confluent_kafka.TopicPartition(load.topic, partition, 0) for partition in range(PARTITIONS)]
    left = sum(consumer.get_watermark_offsets(partition, READ_S)[1] for partition in partitions)
    consumer.assign(partitions)
    found, deadline = defaultdict[int, list[tuple[int, int]]](list), time.monotonic() + READ_S
    while left > 0 and time.monotonic() < deadline:
        for message in consumer.consume(1000, 0.1):
            if not message.error():
                found[int(message.value())].append((message.partition(), message.offset()))
                left -= 1
    consumer.close()
    if left:
        return [f"{left} records could not be read"]
    wrong = []
    for number, place in load.acknowledged.items():
        # librdkafka is not told the offset of a record that the broker had already.
        has_offset = place[1] is not None and place[1] >= 0
        if place not in found[number] and (has_offset or not found[number]):
            wrong.append(f"record {number} was acknowledged at {place}, and is at {found[number]}")
    return wrong + [f"record {number} is at {places}" for number, places in found.items() if len(places) > 1]
