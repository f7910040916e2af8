"""The clients of `soak`. Records are numbered by partition, so checking takes constant memory."""
import functools
import queue
import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

LIMIT_S = 120
PARTITIONS = 4
KEYS = 1000
TICK_S = 0.25
ABORTED = -1
PADDING = random.randbytes(504)


def check(holds: bool, complaint: str) -> None:
    if not holds:
        raise RuntimeError(complaint)


def encode(number: int) -> bytes:
    return number.to_bytes(8, signed=True) + PADDING


class Clients:
    """Three writers and two consumer groups, each in a thread."""

    def __init__(self, bootstrap: str, rate: int) -> None:
        self.common: dict[str, Any] = {
            "bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 1000,
        }
        self.rate = rate
        self.failures = queue.Queue[BaseException]()
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()
        self.written = {topic: [0] * PARTITIONS for topic in ("events", "payments")}
        self.read = {topic: [0] * PARTITIONS for topic in self.written}
        self.table: dict[bytes, bytes | None] = {}
        self.counts = {"commits": 0, "aborts": 0, "updates": 0}
        threading.excepthook = lambda failed: self.failures.put(failed.exc_value or SystemExit())
        transactional = self.producer({"transactional.id": "soak"})
        transactional.init_transactions(LIMIT_S)
        payments = functools.partial(self.write_payments, transactional)
        self.writers = [start(self.write_events), start(self.write_table), start(payments)]
        self.readers = [start(functools.partial(self.follow, topic)) for topic in self.written]

    def watch(self, seconds: float) -> None:
        """Waits, and raises the failure of any thread."""
        try:
            failure = self.failures.get(timeout=seconds)
        except queue.Empty:
            return
        raise failure

    def producer(self, settings: dict[str, Any]) -> Any:
        from confluent_kafka import Producer

        return Producer({
            **self.common, **settings, "enable.idempotence": True,
            "delivery.report.only.error": True, "queue.buffering.max.messages": 0,
        })

    def consumer(self, group: str, settings: dict[str, Any]) -> Any:
        from confluent_kafka import Consumer

        return Consumer({
            **self.common, **settings, "group.id": group, "auto.offset.reset": "earliest",
            "isolation.level": "read_committed", "check.crcs": True,
        })

    def ticks(self, share: float) -> Iterator[range]:
        """Yields the records that are due, for a writer with that share of the rate."""
        began = time.monotonic()
        while not self.stop_writing.wait(TICK_S - (time.monotonic() - began) % TICK_S):
            yield range(max(round(self.rate * share * TICK_S), 1))

    def write_events(self) -> None:
        producer, written = self.producer({"on_delivery": undelivered}), self.written["events"]
        for due in self.ticks(0.7):
            # Uneven, so that the balancer has something to find.
            for partition in random.choices(range(PARTITIONS), [4, 1, 4, 1], k=len(due)):
                producer.produce("events", encode(written[partition]), partition=partition)
                written[partition] += 1
            producer.poll(0)
        check(producer.flush(LIMIT_S) == 0, "events stay unacknowledged")

    def write_table(self) -> None:
        producer = self.producer({"on_delivery": undelivered})
        for due in self.ticks(0.2):
            for _ in due:
                # Some keys are written rarely, and must outlast many compactions.
                key = b"%d" % int(random.expovariate(10 / KEYS))
                value = encode(self.counts["updates"]) if random.randrange(10) else None
                producer.produce("table", value, key)
                self.table[key] = value
                self.counts["updates"] += 1
            producer.poll(0)
        check(producer.flush(LIMIT_S) == 0, "updates stay unacknowledged")

    def write_payments(self, producer: Any) -> None:
        for due in self.ticks(0.1):
            commits, written = random.randrange(5) > 0, list(self.written["payments"])
            producer.begin_transaction()
            for partition in random.choices(range(PARTITIONS), k=len(due)):
                value = encode(written[partition] if commits else ABORTED)
                producer.produce("payments", value, partition=partition)
                written[partition] += 1
            producer.flush(LIMIT_S)
            if commits and commit(producer):
                self.written["payments"] = written
                self.counts["commits"] += 1
            else:
                producer.abort_transaction(LIMIT_S)
                self.counts["aborts"] += 1

    def follow(self, topic: str) -> None:
        consumer, read, offsets = self.consumer(topic, {}), self.read[topic], [-1] * PARTITIONS
        consumer.subscribe([topic])
        while not self.stop_reading.is_set():
            for record in consumer.consume(10_000, 0.5):
                at = record.partition()
                # After a rebalance the group continues at its last commit.
                if record.error() or record.offset() <= offsets[at]:
                    continue
                if record.value() != encode(read[at]):
                    found = int.from_bytes(record.value()[:8], signed=True)
                    raise RuntimeError(f"{topic}-{at} has record {found} instead of {read[at]} "
                                       f"at offset {record.offset()}")
                read[at], offsets[at] = read[at] + 1, record.offset()
        consumer.close()

    def check_table(self) -> int:
        """Compares the compacted topic with what was written, and returns its number of records."""
        from confluent_kafka import KafkaError, TopicPartition

        consumer = self.consumer("table", {"enable.partition.eof": True})
        consumer.assign([TopicPartition("table", index) for index in range(PARTITIONS)])
        found, ended, count = dict.fromkeys(self.table), set[int](), 0
        while len(ended) < PARTITIONS:
            record = consumer.poll(LIMIT_S)
            check(record is not None, "the compacted topic cannot be read to its end")
            if not record.error():
                found[record.key()], count = record.value(), count + 1
            elif record.error().code() == KafkaError._PARTITION_EOF:
                ended.add(record.partition())
        consumer.close()
        wrong = [key for key, value in found.items() if self.table.get(key) != value]
        check(not wrong, f"the compacted topic has wrong values for {wrong[:10]}")
        return count

    def finish(self) -> dict[str, int]:
        """Stops writing, checks that everything arrives, and returns the counts."""
        self.stop_writing.set()
        for thread in self.writers:
            thread.join()
        deadline = time.monotonic() + LIMIT_S
        while self.read != self.written:
            check(time.monotonic() < deadline, f"wrote {self.written}, but read {self.read}")
            self.watch(TICK_S)
        self.stop_reading.set()
        for thread in self.readers:
            thread.join()
        self.watch(0)
        records = {topic: sum(counts) for topic, counts in self.read.items()}
        return records | self.counts | {"updates left by compaction": self.check_table()}


def start(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def undelivered(error: Any, _: Any) -> None:
    check(not error, f"a record was not written: {error}")


def commit(producer: Any) -> bool:
    """Returns False if the transaction must be aborted instead."""
    from confluent_kafka import KafkaException

    try:
        producer.commit_transaction(LIMIT_S)
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
        return False
    return True
