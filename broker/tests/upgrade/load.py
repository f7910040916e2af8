"""Clients that run during an upgrade: an idempotent producer, transactions, and a group."""
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from harness import wait_until

PLAIN, TRANSACTIONAL = "plain", "transactional"
PARTITIONS = 6
TIMEOUT_S = 60
Numbers = dict[tuple[str, int], list[int]]


def no_numbers() -> Numbers:
    return {(topic, index): [] for topic in (PLAIN, TRANSACTIONAL) for index in range(PARTITIONS)}


def poll(consumer: Any, into: Numbers) -> None:
    # One at a time: `consume` drops the batch that it has gathered when the client seeks.
    for _ in range(1000):
        if (message := consumer.poll(0.1)) is None:
            return
        if not message.error():
            into[message.topic(), message.partition()].append(int(message.value()))


class Load:
    """Writes rising numbers, and remembers which were acknowledged or committed."""

    def __init__(self, bootstrap: str) -> None:
        self.settings = {
            "bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200,
        }
        self.written, self.seen = no_numbers(), no_numbers()
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()
        pool = ThreadPoolExecutor(3)
        self.writers = [pool.submit(self.produce), pool.submit(self.transact)]
        self.reader = pool.submit(self.consume)

    def produce(self) -> None:
        def delivered(error: Any, message: Any) -> None:
            assert error is None, error
            self.written[PLAIN, message.partition()].append(int(message.value()))

        producer, number = Producer({**self.settings, "enable.idempotence": True}), 0
        while not self.stop_writing.wait(0.01):
            number += 1
            for index in range(PARTITIONS):
                producer.produce(PLAIN, str(number), partition=index, on_delivery=delivered)
            producer.poll(0)
        assert producer.flush(TIMEOUT_S) == 0, "records are left unacknowledged"

    def transact(self) -> None:
        producer, number = Producer({**self.settings, "transactional.id": "writer"}), 0
        producer.init_transactions(TIMEOUT_S)
        while not self.stop_writing.wait(0.05):
            number += 1
            producer.begin_transaction()
            for index in range(PARTITIONS):
                producer.produce(TRANSACTIONAL, str(number), partition=index)
            producer.flush(TIMEOUT_S)
            if number % 4 and self.commit(producer):
                for index in range(PARTITIONS):
                    self.written[TRANSACTIONAL, index].append(number)
            else:
                producer.abort_transaction(TIMEOUT_S)

    @staticmethod
    def commit(producer: Any) -> bool:
        try:
            producer.commit_transaction(TIMEOUT_S)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            return False
        return True

    def consume(self) -> None:
        consumer = Consumer({**self.settings, "group.id": "live", "auto.offset.reset": "earliest"})
        consumer.subscribe([PLAIN, TRANSACTIONAL])
        while not self.stop_reading.is_set():
            poll(consumer, self.seen)
        consumer.close()

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        """Like `wait_until`, but raises a client's error at once."""
        def check() -> bool:
            for client in [*self.writers, self.reader]:
                if client.done():
                    client.result()
            return condition()

        wait_until(what, check, TIMEOUT_S)

    def wait_for_progress(self) -> None:
        last = {key: max(numbers, default=0) for key, numbers in self.written.items()}
        self.wait("the group reads new records of every partition",
                  lambda: all(self.seen[key][-1:] > [last[key] + 1] for key in last))

    def verify(self) -> None:
        """The logs hold exactly what was written, in order, and the group has seen all of it."""
        self.stop_writing.set()
        for writer in self.writers:
            writer.result()
        consumer, stored = Consumer({**self.settings, "group.id": "audit"}), no_numbers()
        consumer.assign([TopicPartition(topic, index, 0) for topic, index in stored])

        def has_all() -> bool:
            poll(consumer, stored)
            return self.has_reached_the_end(stored)

        self.wait("the logs are read", has_all)
        consumer.close()
        self.wait("the group has caught up", lambda: self.has_reached_the_end(self.seen))
        for key, numbers in self.written.items():
            for reader, found in (("audit", stored[key]), ("group", self.seen[key])):
                missing, extra = set(numbers) - set(found), set(found) - set(numbers)
                assert not missing | extra, f"{reader}, {key}: missing {missing}, extra {extra}"
            assert stored[key] == sorted(numbers), f"{key} has duplicates, or another order"

    def has_reached_the_end(self, read: Numbers) -> bool:
        return all(read[key][-1:] >= [max(numbers)] for key, numbers in self.written.items())

    def close(self) -> None:
        self.stop_writing.set()
        self.stop_reading.set()
