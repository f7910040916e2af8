"""The steps that change topics and ACLs, and the choice of partitions for all other steps."""

import random
import uuid

from comparison import KAFKA, RINGLANE, SIDES, Comparison, error_name, require_same_effect
from connections import TIMEOUT_S, Connections
from harness import wait_until
from harness.protocol import Values
from messages import Partition, Topic, by_partition, by_topic

EARLIEST, LATEST = -2, -1
# Kafka's codes in ACLs.
ANY = 1
TOPIC = 2
LITERAL, PREFIXED = 3, 4
ALL, READ, WRITE = 2, 3, 4
DENY, ALLOW = 2, 3

TOPIC_NAMES = 4
CONFIGS = [{}, {}, {"max.message.bytes": "20000"}, {"message.timestamp.type": "LogAppendTime"}]


def acl(name: str, pattern_type: int, operation: int, permission_type: int) -> Values:
    """Returns an ACL for everyone, with the field names of both a creation and a filter."""
    fields = {"resource_type": TOPIC, "resource_name": name, "principal": "User:*", "host": "*"}
    return fields | {f"{field}_filter": value for field, value in fields.items()} | {
        "resource_pattern_type": pattern_type, "pattern_type_filter": pattern_type,
        "operation": operation, "permission_type": permission_type,
    }


class Admin:
    def __init__(self, rng: random.Random, brokers: Connections, compare: Comparison) -> None:
        self.rng = rng
        self.brokers = brokers
        self.compare = compare
        # Seeds share the brokers, but no names.
        self.prefix = f"{uuid.uuid4().hex[:6]}."
        # The latest incarnation of each name.
        self.topics: dict[str, Topic] = {}
        self.denied: set[tuple[str, int]] = set()
        # A topic with any ACL is closed to those whom none allows.
        self.change_acl("CreateAcls", acl(self.prefix, PREFIXED, ALL, ALLOW))

    def clean_up(self) -> None:
        names = [topic.name for topic in self.existing_topics()]
        self.brokers.call("DeleteTopics", 5, {"topic_names": names})
        filters = [acl(name, ANY, ANY, ANY) for name in [self.prefix, *self.topics]]
        self.brokers.call("DeleteAcls", 3, {"filters": filters})

    def existing_topics(self) -> list[Topic]:
        return [topic for topic in self.topics.values() if topic.exists]

    def is_denied(self, partition: Partition, operation: int) -> bool:
        return (partition.topic.name, operation) in self.denied

    def choose_partitions(self, at_most: int, may_be_unknown: bool = True) -> list[Partition]:
        """The first two partitions of each topic get most of the traffic."""
        chosen = []
        for _ in range(self.rng.randint(1, at_most)):
            if may_be_unknown and self.rng.random() < 0.02:
                topic = self.rng.choice(list(self.topics.values()))
                number = topic.partition_count if topic.exists else 0
            else:
                topic = self.rng.choice(self.existing_topics())
                count = self.rng.choice([min(2, topic.partition_count), topic.partition_count])
                number = self.rng.randrange(count)
            chosen.append(Partition(topic, number))
        return list(dict.fromkeys(chosen))

    def log_start_offset(self, partition: Partition) -> int:
        return self.topics[partition.topic.name].log_start_offsets.get(partition.number, 0)

    def list_offsets(
        self, side: int, partitions: list[Partition], timestamp: int, isolation_level: int = 0,
    ) -> dict[Partition, Values]:
        topics = by_topic([(partition, {"timestamp": timestamp}) for partition in partitions], side)
        request = {"replica_id": -1, "isolation_level": isolation_level, "topics": topics}
        response = self.brokers.call_one(side, "ListOffsets", 7, request)
        return by_partition(response, partitions, side)

    def bounds(self, partition: Partition, isolation_level: int = 0) -> tuple[int, int]:
        """Returns the log start offset and the readable end on Kafka."""
        start, end = (
            self.list_offsets(KAFKA, [partition], timestamp, isolation_level)[partition]["offset"]
            for timestamp in (EARLIEST, LATEST))
        return max(start, 0), max(start, end, 0)

    def create_topic(self) -> None:
        taken = [topic.name for topic in self.existing_topics()]
        names = (f"{self.prefix}{number}" for number in range(TOPIC_NAMES))
        free = [name for name in names if name not in taken]
        if not free:
            return
        name = self.rng.choice(free)
        count = self.rng.choice([1, 2, 5, 12, 20])
        configs = self.rng.choice(CONFIGS)
        self.compare.trace("create", name, count, configs)
        responses = self.brokers.call("CreateTopics", 7, {
            "name": name, "num_partitions": count, "replication_factor": 1, "assignments": [],
            "configs": [{"name": key, "value": value} for key, value in configs.items()],
        })
        results = [response["topics"][0] for response in responses]
        assert not any(result["error_code"] for result in results), results
        self.topics[name] = Topic(name, [result["topic_id"] for result in results], count, configs)
        self.await_change(self.topics[name])

    def delete_topic(self, topic: Topic | None = None) -> None:
        """Keeps the last topic, which the other steps need."""
        if len(self.existing_topics()) == 1:
            return
        topic = topic or self.rng.choice(self.existing_topics())
        self.compare.trace("delete", topic.name)
        responses = self.brokers.call("DeleteTopics", 5, {"topic_names": [topic.name]})
        assert not any(response["responses"][0]["error_code"] for response in responses), responses
        topic.exists = False
        self.await_change(topic)

    def create_partitions(self) -> None:
        topic = self.rng.choice(self.existing_topics())
        topic.partition_count += self.rng.randint(1, 3)
        self.compare.trace("grow", topic.name, topic.partition_count)
        request = {"name": topic.name, "count": topic.partition_count, "assignments": None}
        responses = self.brokers.call("CreatePartitions", 3, request)
        assert not any(response["results"][0]["error_code"] for response in responses), responses
        self.await_change(topic)

    def await_change(self, topic: Topic) -> None:
        """Kafka applies a change after its response. Ringlane promises to apply it before."""
        partitions = [Partition(topic, number) for number in range(topic.partition_count)]
        expected = "NONE" if topic.exists else "UNKNOWN_TOPIC_OR_PARTITION"

        def is_applied(side: int) -> bool:
            results = self.list_offsets(side, partitions, LATEST).values()
            return all(error_name(result) == expected for result in results)

        if not is_applied(RINGLANE):
            self.compare.report("Ringlane changes a topic after its response", topic.name)
        wait_until(f"{topic.name} is changed", lambda: all(map(is_applied, SIDES)), TIMEOUT_S)

    def deny_or_allow(self) -> None:
        if self.denied and self.rng.random() < 0.7:
            self.toggle_denial(*self.rng.choice(sorted(self.denied)))
        else:
            topic = self.rng.choice(self.existing_topics())
            self.toggle_denial(topic.name, self.rng.choice([READ, READ, WRITE]))

    def toggle_denial(self, name: str, operation: int) -> None:
        self.denied ^= {(name, operation)}
        api = "CreateAcls" if (name, operation) in self.denied else "DeleteAcls"
        self.compare.trace(api, "deny", "Read" if operation == READ else "Write", name)
        self.change_acl(api, acl(name, LITERAL, operation, DENY))

    def change_acl(self, api: str, fields: Values) -> None:
        is_creation = api == "CreateAcls"
        for response in self.brokers.call(api, 3, fields):
            result = response["results" if is_creation else "filter_results"][0]
            assert not result["error_code"], result

        def is_applied() -> bool:
            described = self.brokers.call_one(KAFKA, "DescribeAcls", 3, fields)
            return bool(described["resources"]) == is_creation

        wait_until("Kafka has applied an ACL", is_applied, TIMEOUT_S)

    def delete_records(self) -> None:
        entries = {}
        for partition in self.choose_partitions(3):
            start, end = self.bounds(partition)
            within = [self.rng.randint(start, end)] * 4
            entries[partition] = {"offset": self.rng.choice([-1, start - 1, end, end + 1, *within])}
        self.compare.trace("delete records", entries)
        pairs = self.brokers.call_partitions("DeleteRecords", self.rng.randrange(3), entries)
        for partition, pair in pairs.items():
            context = f"{partition} {entries[partition]}"
            self.compare.results("DeleteRecords", pair, ["low_watermark"], context)
            require_same_effect(pair, "low_watermark")
            if not pair[KAFKA]["error_code"]:
                partition.topic.log_start_offsets[partition.number] = pair[KAFKA]["low_watermark"]
