"""A consumer that sends each fetch to both brokers, and compares what it learns from them.

It continues each partition at the later of the two positions, which is a seek for the other broker.
Under loose limits, both must return the same batches.
"""

import hashlib
from collections.abc import Callable, Sequence

from admin import READ, Admin
from comparison import KAFKA, NAMES, RINGLANE, SIDES, error_name
from fetcher import LOOSE_BYTES, Fetcher, Subscription
from harness import batches
from harness.protocol import Values
from messages import Partition
from produce import Producers

ABORT_KEY = bytes(4)
FIRST_WITH_SESSIONS = 7
PARTITION_FIELDS = (
    "high_watermark", "last_stable_offset", "log_start_offset", "diverging_epoch", "current_leader",
    "preferred_read_replica",
)


class Consumer:
    def __init__(self, name: str, ports: Sequence[int], admin: Admin, producers: Producers) -> None:
        self.name = name
        self.admin = admin
        self.producers = producers
        self.rng = admin.rng
        self.compare = admin.compare
        version = self.rng.choice([4, 6, 7, 10, 11, 12, 12, 13, 15, 16, 17, 18])
        uses_session = version >= FIRST_WITH_SESSIONS and self.rng.random() < 0.7
        self.subscription = Subscription(version, self.rng.randrange(2), uses_session)
        self.positions = self.subscription.positions
        self.fetchers = [
            Fetcher(side, ports[side], self.subscription, self.compare) for side in SIDES
        ]
        self.choose_limits()
        for _ in range(3):
            self.assign()

    def __str__(self) -> str:
        return f"{self.name} ({self.subscription})"

    def change(self) -> None:
        """Changes what the next fetch requests, or how."""
        weights: dict[Callable[[], None], int] = {
            self.assign: 4, self.pause: 2, self.seek: 4, self.handle_errors: 6, self.rotate: 2,
            self.choose_limits: 1, self.choose_epochs: 1, self.reconnect: 1, self.end_sessions: 1,
            self.skip_session_epoch: 1, self.switch_isolation: 1,
        }
        [change] = self.rng.choices(list(weights), list(weights.values()))
        if not self.positions:
            change = self.assign
        self.compare.trace(self, change.__name__)
        change()

    def choose_partition(self) -> Partition:
        return self.rng.choice(list(self.positions))

    def assign(self) -> None:
        for partition in self.admin.choose_partitions(10):
            # A request names only one incarnation of a topic.
            topics = {assigned.topic.name: assigned.topic for assigned in self.positions}
            if topics.get(partition.topic.name, partition.topic) is partition.topic:
                self.positions.setdefault(partition, {
                    "fetch_offset": self.rng.choice(self.admin.bounds(partition)),
                    "current_leader_epoch": self.rng.choice([-1, 0]),
                })

    def pause(self) -> None:
        count = self.rng.choice([1, 1, 1, len(self.positions)])
        for partition in self.rng.sample(list(self.positions), count):
            del self.positions[partition]

    def seek(self) -> None:
        partition = self.choose_partition()
        start, end = self.admin.bounds(partition)
        offsets = [start, end, start - 1, end + 1, self.rng.randint(start, end)]
        self.positions[partition]["fetch_offset"] = self.rng.choice(offsets)

    def handle_errors(self) -> None:
        """Drops the partitions that it cannot read, and resets invalid offsets and epochs."""
        for partition, position in list(self.positions.items()):
            if not partition.exists() or self.admin.is_denied(partition, READ):
                del self.positions[partition]
                continue
            start, end = self.admin.bounds(partition)
            position["fetch_offset"] = min(max(position["fetch_offset"], start), end)
            position["current_leader_epoch"] = min(position["current_leader_epoch"], 0)

    def rotate(self) -> None:
        partition = self.choose_partition()
        self.positions[partition] = self.positions.pop(partition)

    def choose_limits(self) -> None:
        subscription = self.subscription
        subscription.max_bytes = self.rng.choice([8 * LOOSE_BYTES] * 4 + [1, 3000, 40_000])
        subscription.partition_max_bytes = self.rng.choice([LOOSE_BYTES] * 4 + [1, 500, 12_000])

    def choose_epochs(self) -> None:
        position = self.positions[self.choose_partition()]
        position["current_leader_epoch"] = self.rng.choice([-1, 0, 1])
        position["last_fetched_epoch"] = self.rng.choice([-1, 0])

    def reconnect(self) -> None:
        for fetcher in self.fetchers:
            fetcher.reconnect()

    def end_sessions(self) -> None:
        for fetcher in self.fetchers:
            fetcher.session_epoch = 0

    def skip_session_epoch(self) -> None:
        for fetcher in self.fetchers:
            if fetcher.session_epoch:
                fetcher.session_epoch += 1

    def switch_isolation(self) -> None:
        self.subscription.isolation_level ^= 1
        self.end_sessions()

    def fetch(self) -> bool:
        """Returns whether Kafka's response had neither records nor errors."""
        for fetcher in self.fetchers:
            fetcher.send()
        responses, results = zip(*(fetcher.receive() for fetcher in self.fetchers))
        self.compare.totals.work["fetches"] += 1
        self.compare.errors("Fetch session", responses, self)
        # Responses stay comparable only while both brokers have a session, or neither.
        if any(response.get("error_code") for response in responses):
            self.end_sessions()
            return False
        kind = "Fetch: has a session" if self.positions else "Fetch of nothing: has a session"
        has_session = [fetcher.session_epoch > 0 for fetcher in self.fetchers]
        if not self.compare.values(kind, has_session, self):
            self.end_sessions()
        for side in SIDES:
            self.check_response(side, results[side])
        for partition, position in self.positions.items():
            pair = [results[side].get(partition) for side in SIDES]
            self.compare_partition(partition, pair)
            returned = (batch for result in pair if result for batch in result["batches"])
            position["fetch_offset"] = max(
                (batch.next_offset for batch in returned), default=position["fetch_offset"])
        return not any(
            result["batches"] or result["error_code"] or "diverging_epoch" in result
            for result in results[KAFKA].values())

    def check_response(self, side: int, results: dict[Partition, Values]) -> None:
        summary = {}
        for partition, result in results.items():
            offset = self.positions[partition]["fetch_offset"]
            summary[partition] = (offset, error_name(result), len(result["batches"]))
            # After a DeleteRecords within an open transaction, Kafka's stays below the log start.
            if side == KAFKA and not result["error_code"]:
                log_start_offset = self.admin.log_start_offset(partition)
                result["last_stable_offset"] = max(result["last_stable_offset"], log_start_offset)
        self.compare.trace(self, f"(offset, error, batches) from {NAMES[side]}:", summary)
        self.fetchers[side].check_limits(results)
        self.fetchers[side].check_progress(results)

    def compare_partition(self, partition: Partition, pair: list[Values | None]) -> None:
        """A session may have omitted the partition from one response of the `pair`, or both."""
        context = f"{self}, {partition} {self.positions[partition]}"
        key = self.subscription.key(partition)
        latest = [fetcher.latest.get(key, {}) for fetcher in self.fetchers]
        self.compare.values("Fetch: has had a result", list(map(bool, latest)), context)
        kind = "Fetch" if partition.topic.exists else "Fetch of a deleted topic"
        if not all(latest) or not self.compare.errors(kind, latest, context):
            return
        if latest[KAFKA]["error_code"]:
            context += f", {error_name(latest[KAFKA])}"
        for field in PARTITION_FIELDS:
            values = [result.get(field) for result in latest]
            self.compare.values(f"{kind}: {field}", values, context)
        read = [self.read(side, result) if result else [] for side, result in enumerate(pair)]
        if self.subscription.has_loose_limits():
            self.compare.values(f"{kind}: is in the response", list(map(bool, pair)), context)
            is_partial = 0 < len(read[RINGLANE]) < len(read[KAFKA])
            name = "Ringlane leaves some batches for later" if is_partial else "number of batches"
            self.compare.values(f"{kind}: {name}", list(map(len, read)), context)
        for batch_pair in zip(*read):
            self.compare.totals.work["batches"] += 1
            if not self.compare.values(f"{kind}: batch", batch_pair, context):
                break

    def read(self, side: int, result: Values) -> list[Values]:
        """Describes the batches without what a broker chooses, and says which Java would skip."""
        aborted = sorted(
            (transaction["first_offset"], transaction["producer_id"])
            for transaction in result["aborted_transactions"] or [])
        aborting = set()
        described = []
        for batch in result["batches"]:
            while aborted and aborted[0][0] < batch.next_offset:
                aborting.add(aborted.pop(0)[1])
            fields = {
                "offsets": (batch.base_offset, batch.next_offset),
                "leader_epoch": batch.leader_epoch,
                "attributes": batch.attributes,
                "producer": (self.producers.kafka_id(side, batch.producer_id),
                             batch.producer_epoch, batch.base_sequence),
            }
            if batch.attributes & batches.CONTROL:
                fields["marker"] = batch.control_key()
                if batch.control_key() == ABORT_KEY:
                    aborting.discard(batch.producer_id)
            else:
                fields["records"] = hashlib.sha256(batch.records).hexdigest()[:16]
                is_transactional = bool(batch.attributes & batches.TRANSACTIONAL)
                fields["is_aborted"] = is_transactional and batch.producer_id in aborting
                if not batch.attributes & batches.LOG_APPEND_TIME:
                    fields["timestamps"] = (batch.base_timestamp, batch.max_timestamp)
            described.append(fields)
        return described
