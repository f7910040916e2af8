"""Consumer groups with librdkafka: checks.py BOOTSTRAP RUN_ID CHECK."""

import sys
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewPartitions, NewTopic

BOOTSTRAP, RUN_ID, CHECK = sys.argv[1:]
NAME = f"{CHECK}-{RUN_ID}"
COMMON: dict[str, Any] = {"bootstrap.servers": BOOTSTRAP}
admin = AdminClient(COMMON)
members: list["Member"] = []
received: list[tuple[int | None, int | None]] = []


class Member:
    """A consumer that fails if it loses a partition, or is given one that another has.

    Members must join one after another. While librdkafka looks up the topics of its first
    assignment, a heartbeat that is due reports no partitions. A coordinator, Kafka's too, then
    gives them to another member without waiting for their revocation.
    """

    def __init__(self, settings: dict[str, Any] | None = None, topic: str = NAME) -> None:
        self.owned: set[tuple[str, int]] = set()
        self.revoked_count = 0
        defaults = {"group.id": NAME, "group.protocol": "consumer", "auto.offset.reset": "earliest"}
        self.consumer = Consumer(COMMON | defaults | {"fetch.wait.max.ms": 50} | (settings or {}))
        self.consumer.subscribe([topic], self.assign, self.revoke, self.lose)
        members.append(self)

    def assign(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        new = {(it.topic, it.partition) for it in partitions}
        assert not any(new & other.owned for other in members), f"two owners of {new}"
        self.owned |= new

    def revoke(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        self.owned -= {(it.topic, it.partition) for it in partitions}
        self.revoked_count += len(partitions)

    def lose(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        raise AssertionError(f"lost {partitions}")

    def close(self) -> None:
        self.consumer.close()
        members.remove(self)


def poll_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 40
    while not condition():
        assert time.monotonic() < deadline, ([it.owned for it in members], received)
        for member in members:
            message = member.consumer.poll(0.01)
            if message is not None and not message.error():
                received.append((message.partition(), message.offset()))


def expect(group_type: str, *sizes: int) -> None:
    """Waits until the group is stable, and the members have these numbers of partitions."""

    def is_stable() -> bool:
        group = admin.describe_consumer_groups([NAME])[NAME].result()
        return (group.type.name, group.state.name) == (group_type, "STABLE")

    poll_until(lambda: tuple(len(it.owned) for it in members) == sizes and is_stable())


def create(topic: str, partition_count: int) -> None:
    admin.create_topics([NewTopic(topic, partition_count)])[topic].result()


def migrate(assignor: str) -> None:
    producer = Producer(COMMON)

    def exchange_records() -> None:
        expected = len(received) + 6
        for partition in range(6):
            producer.produce(NAME, b"record", partition=partition)
        poll_until(lambda: len(received) >= expected)
        assert len(set(received)) == expected, f"duplicates in {received}"

    classic = {
        "group.protocol": "classic",
        "partition.assignment.strategy": assignor,
        "heartbeat.interval.ms": 100,
    }
    first = Member(classic)
    expect("CLASSIC", 6)
    exchange_records()
    upgraded = Member()
    expect("CONSUMER", 3, 3)
    exchange_records()
    assert assignor == "range" or first.revoked_count == 3
    Member(classic)
    expect("CONSUMER", 2, 2, 2)
    upgraded.close()
    expect("CLASSIC", 3, 3)
    exchange_records()


def migration_with_range() -> None:
    migrate("range")


def migration_with_cooperative_sticky() -> None:
    migrate("cooperative-sticky")


def pattern() -> None:
    for sizes in ([6], [3, 3]):
        Member({"group.remote.assignor": "range"}, f"^{NAME}.*")
        expect("CONSUMER", *sizes)
    create(f"{NAME}-later", 2)
    admin.create_partitions([NewPartitions(NAME, 8)])[NAME].result()
    expect("CONSUMER", 5, 5)
    admin.delete_topics([NAME])[NAME].result()
    expect("CONSUMER", 1, 1)


def static_member() -> None:
    staying = Member()
    expect("CONSUMER", 6)
    restarting = Member({"group.instance.id": "one"})
    expect("CONSUMER", 3, 3)
    before = (set(restarting.owned), staying.revoked_count)
    restarting.close()
    restarted = Member({"group.instance.id": "one"})
    expect("CONSUMER", 3, 3)
    assert (restarted.owned, staying.revoked_count) == before


create(NAME, 6)
globals()[CHECK]()
while members:
    members[-1].close()
