"""Fetches from one broker: its fetch session, and the rules that each broker must keep by itself.

Under tight limits the brokers may serve different partitions, so their responses are not compared.
"""

import dataclasses

from comparison import NAMES, Comparison
from harness import batches
from harness.protocol import Connection, Values
from messages import Partition, by_partition, by_topic

FIRST_WITH_TOPIC_IDS = 13
# Limits from this size on never truncate a response.
LOOSE_BYTES = 8 << 20


@dataclasses.dataclass
class Subscription:
    """What a consumer requests from both brokers."""

    version: int
    isolation_level: int
    uses_session: bool
    max_bytes: int = 0
    partition_max_bytes: int = 0
    # The fields of each partition in a request, without its limit.
    positions: dict[Partition, Values] = dataclasses.field(default_factory=dict)

    def __str__(self) -> str:
        session = "a session" if self.uses_session else "no session"
        limits = f"limits {self.max_bytes}/{self.partition_max_bytes}"
        return f"v{self.version}, isolation {self.isolation_level}, {session}, {limits}"

    def has_loose_limits(self) -> bool:
        return min(self.max_bytes, self.partition_max_bytes) >= LOOSE_BYTES

    def key(self, partition: Partition) -> object:
        """Without topic ids, a session cannot tell two incarnations of a topic apart."""
        return partition if self.version >= FIRST_WITH_TOPIC_IDS else repr(partition)


class Fetcher:
    def __init__(
        self, side: int, port: int, subscription: Subscription, compare: Comparison,
    ) -> None:
        self.side = side
        self.port = port
        self.subscription = subscription
        self.compare = compare
        self.connection = Connection(port)
        self.session_id = 0
        # 0 begins a new session.
        self.session_epoch = 0
        self.in_session: dict[Partition, Values] = {}
        # By key, the latest result of each partition, since a session omits unchanged ones.
        self.latest: dict[object, Values] = {}
        # How many responses in a row had none of a partition's available records.
        self.times_skipped: dict[Partition, int] = {}

    def reconnect(self) -> None:
        self.connection.close()
        self.connection = Connection(self.port)

    def send(self, max_wait_ms: int = 0, min_bytes: int = 1) -> None:
        subscription = self.subscription
        if self.session_epoch == 0:
            self.in_session = {}
            self.latest = {}
            self.times_skipped = {}
        wanted = {
            partition: position | {"partition_max_bytes": subscription.partition_max_bytes}
            for partition, position in subscription.positions.items()
        }
        keys = {subscription.key(partition) for partition in wanted}
        changed = [entry for entry in wanted.items() if self.in_session.get(entry[0]) != entry[1]]
        forgotten = [(old, None) for old in self.in_session if subscription.key(old) not in keys]
        self.in_session = wanted
        self.latest = {key: result for key, result in self.latest.items() if key in keys}
        self.connection.send("Fetch", {
            "max_wait_ms": max_wait_ms, "min_bytes": min_bytes, "max_bytes": subscription.max_bytes,
            "isolation_level": subscription.isolation_level, "session_id": self.session_id,
            "session_epoch": self.session_epoch if subscription.uses_session else -1,
            "topics": by_topic(changed, self.side),
            "forgotten_topics_data": by_topic(forgotten, self.side),
        }, subscription.version)

    def receive(self) -> tuple[Values, dict[Partition, Values]]:
        """Returns the response, and its results with their decoded `batches`."""
        response = self.connection.receive()
        if response.get("session_id") and not response["error_code"]:
            self.session_id = response["session_id"]
            self.session_epoch += 1
        else:
            self.session_epoch = 0
        results = by_partition(response, self.subscription.positions, self.side)
        for partition, result in results.items():
            result["batches"] = batches.decode(result.pop("records") or b"")
            self.latest[self.subscription.key(partition)] = result
            if not all(batch.has_valid_crc() for batch in result["batches"]):
                self.report("returns a wrong checksum", partition)
        return response, results

    def report(self, violation: str, details: object) -> None:
        self.compare.report(
            f"Fetch: {NAMES[self.side]} {violation}", f"{self.subscription}: {details}")

    def check_limits(self, results: dict[Partition, Values]) -> None:
        """KIP-74: only the first batch of a response may exceed a limit."""
        served = [result["batches"] for result in results.values() if result["batches"]]
        sizes = [[batch.size for batch in partition] for partition in served]
        limited = sizes[1:] if sizes and len(sizes[0]) == 1 else sizes
        if any(sum(partition) > self.subscription.partition_max_bytes for partition in limited):
            self.report("exceeds a partition's limit", sizes)
        if sum(map(len, sizes)) > 1 and sum(map(sum, sizes)) > self.subscription.max_bytes:
            self.report("exceeds the response's limit", sizes)

    def check_progress(self, results: dict[Partition, Values]) -> None:
        """KIP-227: a fetch returns something if it can, and a session serves every partition."""
        served = [partition for partition, result in results.items() if result["batches"]]
        for partition, position in self.subscription.positions.items():
            if partition in served or not self.has_records(partition):
                self.times_skipped[partition] = 0
                continue
            self.times_skipped[partition] = self.times_skipped.get(partition, 0) + 1
            if not served:
                self.report("has records and returns none", f"{partition} {position}")
            elif self.times_skipped[partition] > max(len(self.times_skipped), 2):
                self.report("starves a partition", f"{partition} {position}")

    def has_records(self, partition: Partition) -> bool:
        result = self.latest.get(self.subscription.key(partition))
        if not result or result["error_code"] or "diverging_epoch" in result:
            return False
        end = "last_stable_offset" if self.subscription.isolation_level else "high_watermark"
        return bool(self.subscription.positions[partition]["fetch_offset"] < result[end])
