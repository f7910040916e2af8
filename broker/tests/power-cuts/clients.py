"""librdkafka's clients: a load that runs through all power cuts, and the audit after the last."""

import collections
import contextlib
import functools
import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import records
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from harness import wait_until
from records import PARTITIONS, TOPICS, Partition

TIMEOUT_S = 60
# The audit gives a partition up when nothing has arrived for this long.
AUDIT_IDLE_S = 20
PRODUCERS = 5
# They bound the load, and with it the data that the drive must hold.
ROUND_S = 0.04
IN_FLIGHT_MAX = 80
# The connections of a killed broker fail, which is no news.
CLIENT = {
    "log_level": 0, "reconnect.backoff.max.ms": 200, "retry.backoff.ms": 50,
    "retry.backoff.max.ms": 200,
}
CONSUMER = CLIENT | {
    "group.id": "unused", "enable.auto.commit": False, "check.crcs": True,
    "fetch.error.backoff.ms": 100, "fetch.wait.max.ms": 100,
}


def create_topics(bootstrap: str) -> None:
    admin = AdminClient(CLIENT | {"bootstrap.servers": bootstrap})
    topics = [NewTopic(name, count, config=config) for name, (count, config) in TOPICS.items()]
    for created in admin.create_topics(topics).values():
        created.result(TIMEOUT_S)


def partition_of(message: Any) -> Partition:
    return Partition(message.topic(), message.partition())


def is_intact(message: Any) -> bool:
    return records.belongs_at(
        partition_of(message), message.offset(), message.key(), message.value() or b"")


class Load:
    """Producers, and a consumer at the log ends. Each has a thread until `stop`."""

    def __init__(self, bootstrap: str, seed: int) -> None:
        self.bootstrap = bootstrap
        self.rng = random.Random(seed)
        self.sent = dict.fromkeys(PARTITIONS, 0)
        # The offsets after the last acknowledged and the last consumed record.
        self.acknowledged = dict.fromkeys(PARTITIONS, 0)
        self.consumed = dict.fromkeys(PARTITIONS, 0)
        self.problems: list[str] = []
        self.is_stopping = threading.Event()
        self.is_paused = False
        # The one record that is still to be sent during a pause.
        self.lone_partition: Partition | None = None
        self.threads = [
            threading.Thread(target=self.report_failure, args=[task], daemon=True)
            for task in (self.produce, self.consume)
        ]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.is_stopping.set()
        for thread in self.threads:
            thread.join(TIMEOUT_S)

    def promised_ends(self) -> dict[Partition, int]:
        """A record must survive once it was acknowledged or consumed."""
        return {key: max(self.acknowledged[key], self.consumed[key]) for key in PARTITIONS}

    @contextlib.contextmanager
    def after_lone_record(self) -> Iterator[None]:
        """Pauses the load. Enters once a small record that was sent alone is acknowledged."""
        partition = Partition("many", 0)
        self.is_paused = True
        self.lone_partition = partition

        def has_ended() -> bool:
            is_sent = self.lone_partition is None
            return is_sent and self.acknowledged[partition] == self.sent[partition] or bool(self.problems)

        try:
            wait_until("a lone record is acknowledged", has_ended, TIMEOUT_S, poll_s=0.0005)
            yield
        finally:
            self.is_paused = False

    def report_failure(self, task: Callable[[], None]) -> None:
        try:
            task()
        except BaseException as error:
            self.problems.append(f"{task.__name__} has failed: {error!r}")
            raise

    def next_round(self) -> list[tuple[Partition, int]]:
        """Returns the partition and size of some records."""
        rng = self.rng
        sizes = rng.choice([[10, 100, 900], [3000, 4013, 5000, 9000], [10, 2000, 9000, 20_000]])
        count, _ = TOPICS["many"]
        numbers = rng.sample(range(count), rng.choice([2, count, count]))
        return [
            *((Partition("many", number), rng.choice(sizes)) for number in numbers),
            (Partition("large", rng.randrange(2)), rng.choice([50, 5000, 70_000, 300_000])),
            (Partition(rng.choice(["expiring", "compacted"]), 0), rng.choice([50, 5000, 40_000])),
        ]

    def produce(self) -> None:
        settings = CLIENT | {
            "bootstrap.servers": self.bootstrap, "enable.idempotence": True, "linger.ms": 3,
            "message.timeout.ms": 0,
        }
        producers = [Producer(settings) for _ in range(PRODUCERS)]
        while not self.is_stopping.is_set():
            in_flight = sum(map(len, producers))
            if self.lone_partition and in_flight == 0:
                self.send(producers[self.lone_partition.number % PRODUCERS], self.lone_partition, 100)
                self.lone_partition = None
            elif in_flight < IN_FLIGHT_MAX and not self.is_paused:
                for partition, size in self.next_round():
                    self.send(producers[partition.number % PRODUCERS], partition, size)
            round_end = time.monotonic() + ROUND_S
            while time.monotonic() < round_end:
                for producer in producers:
                    producer.poll(0.001)
        # Acknowledgements that have arrived count, too.
        for producer in producers:
            producer.poll(0)

    def send(self, producer: Any, partition: Partition, size: int) -> None:
        offset = self.sent[partition]
        self.sent[partition] += 1
        producer.produce(
            partition.topic, records.value(partition, offset, size), records.key(offset),
            partition.number, on_delivery=functools.partial(self.on_delivery, offset))

    def on_delivery(self, offset: int, error: Any, message: Any) -> None:
        partition = partition_of(message)
        if error:
            self.problems.append(f"{partition}: record {offset} has failed: {error}")
            return
        # librdkafka has no offset for a batch that a later acknowledgement implies.
        if message.offset() not in (offset, None) and message.offset() >= 0:
            self.problems.append(f"{partition}: record {offset} got offset {message.offset()}")
        self.acknowledged[partition] = max(self.acknowledged[partition], offset + 1)

    def consume(self) -> None:
        consumer = Consumer(
            CONSUMER | {"bootstrap.servers": self.bootstrap, "auto.offset.reset": "error"})
        complete = [partition for partition in PARTITIONS if partition.topic in ("many", "large")]
        consumer.assign([TopicPartition(*partition, 0) for partition in complete])
        while not self.is_stopping.is_set():
            for message in consumer.consume(200, 0.05):
                self.on_message(message)
        consumer.close()

    def on_message(self, message: Any) -> None:
        if error := message.error():
            if error.name() in ("_BAD_MSG", "INVALID_MSG", "_AUTO_OFFSET_RESET"):
                self.problems.append(f"{partition_of(message)}: the consumer got {error}")
            return
        partition = partition_of(message)
        if message.offset() != self.consumed[partition] or not is_intact(message):
            self.problems.append(
                f"{partition}: the consumer expected record {self.consumed[partition]}, and got "
                f"another one at offset {message.offset()}")
        self.consumed[partition] = message.offset() + 1


class Audit:
    """Reads every partition from its start."""

    def __init__(self, bootstrap: str, promised_ends: dict[Partition, int]) -> None:
        self.intact: dict[Partition, set[int]] = collections.defaultdict(set)
        self.problems: list[str] = []
        self.read(bootstrap)
        self.lost_records = 0
        for partition, end in promised_ends.items():
            required = records.required_offsets(partition, end, self.intact[partition])
            if lost := sorted(set(required) - self.intact[partition]):
                self.lost_records += len(lost)
                self.problems.append(
                    f"{partition}: {len(lost)} of {end} records are lost, from offset {lost[0]} on")

    def read(self, bootstrap: str) -> None:
        consumer = Consumer(CONSUMER | {
            "bootstrap.servers": bootstrap, "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
        })
        consumer.assign([TopicPartition(*partition, OFFSET_BEGINNING) for partition in PARTITIONS])
        unfinished = set(PARTITIONS)
        deadline = time.monotonic() + AUDIT_IDLE_S
        while unfinished and time.monotonic() < deadline:
            for message in consumer.consume(500, 0.1):
                partition = partition_of(message)
                if error := message.error():
                    if error.code() == KafkaError._PARTITION_EOF:
                        unfinished.discard(partition)
                    continue
                deadline = time.monotonic() + AUDIT_IDLE_S
                if is_intact(message):
                    self.intact[partition].add(message.offset() or 0)
                else:
                    self.problems.append(f"{partition}: a wrong record at {message.offset()}")
        consumer.close()
        if unfinished:
            names = " ".join(map(str, sorted(unfinished)))
            self.problems.append(f"not readable to the end: {names}")
