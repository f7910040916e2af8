"""The state of an idempotent or transactional producer, and its requests to the coordinator."""

import dataclasses
import functools
from collections.abc import Callable

from admin import Admin
from comparison import KAFKA, SIDES, require_same_effect
from connections import TIMEOUT_S
from harness import wait_until
from harness.protocol import Values
from messages import Partition, by_topic, result_pairs

# From this version of Produce on, the broker adds partitions, and each transaction bumps the epoch.
TRANSACTIONS_V2 = 12
TRANSACTION_KEY = 1
# Returns a batch for one side, with that broker's producer id.
Encoder = Callable[[int], bytes]


@dataclasses.dataclass
class SentBatch:
    """An acknowledged batch, which may be sent again."""

    partition: Partition
    encode: Encoder
    # Its own transaction or a later one in its partition was aborted without a new epoch.
    precedes_abort: bool = False


class Producer:
    def __init__(self, admin: Admin, transactional_id: str | None) -> None:
        self.brokers = admin.brokers
        self.compare = admin.compare
        self.transactional_id = transactional_id
        self.version = admin.rng.choice([3, 7, 9, 11, 12, 13, 13])
        self.ids = [-1, -1]
        self.epoch = -1
        # Both brokers' ids after each InitProducerId.
        self.id_history: list[list[int]] = []
        self.sequences: dict[Partition, int] = {}
        self.sent: list[SentBatch] = []
        # The partitions of the open transaction, and those of them that have its records.
        self.added: set[Partition] = set()
        self.written: set[Partition] = set()
        # Partitions that got an old batch before the first one of the next transaction.
        self.late_copies: set[Partition] = set()

    def __str__(self) -> str:
        return f"{self.transactional_id or 'idempotent'}, epoch {self.epoch}"

    def identity(self, side: int) -> Values:
        return {
            "transactional_id": self.transactional_id, "producer_id": self.ids[side],
            "producer_epoch": self.epoch,
        }

    def init(self) -> None:
        """Gets a new id or epoch, which aborts an open transaction."""
        self.compare.trace("InitProducerId", self)
        if self.transactional_id:
            key = {"key": self.transactional_id, "key_type": TRANSACTION_KEY}
            self.brokers.call_coordinator("FindCoordinator", 3, lambda _: key)
        request = {"transactional_id": self.transactional_id, "transaction_timeout_ms": 900_000}
        pair = self.brokers.call_coordinator("InitProducerId", 4, lambda _: request)
        self.compare.results("InitProducerId", pair, ["producer_epoch"], self)
        require_same_effect(pair, "producer_epoch")
        self.ids = [response["producer_id"] for response in pair]
        self.id_history.append(self.ids)
        self.begin_epoch(pair[KAFKA]["producer_epoch"])
        self.added.clear()
        self.written.clear()

    def begin_epoch(self, epoch: int) -> None:
        self.epoch = epoch
        self.sequences.clear()
        self.late_copies.clear()

    def add_partitions(self, partitions: list[Partition]) -> None:
        new = [partition for partition in partitions if partition not in self.added]
        if not new or not self.transactional_id or self.version >= TRANSACTIONS_V2:
            return

        def request(side: int) -> Values:
            fields = self.identity(side) | {"topics": by_topic(dict.fromkeys(new).items(), side)}
            return {f"v3_and_below_{name}": value for name, value in fields.items()}

        responses = self.brokers.call_coordinator("AddPartitionsToTxn", 3, request)
        for partition, pair in result_pairs(responses, new).items():
            self.compare.errors("AddPartitionsToTxn", pair, f"{partition}, {self}")
            require_same_effect(pair)
            if not pair[KAFKA]["error_code"]:
                self.added.add(partition)

    def note_append(self, partition: Partition, encode: Encoder) -> None:
        self.sent.append(SentBatch(partition, encode))
        if self.transactional_id:
            self.added.add(partition)
            self.written.add(partition)
            self.late_copies.discard(partition)

    def end_transaction(self, is_commit: bool) -> None:
        if not self.added:
            return
        self.compare.trace("commit" if is_commit else "abort", self)
        version = 5 if self.version >= TRANSACTIONS_V2 else 3
        pair = self.brokers.call_coordinator(
            "EndTxn", version, lambda side: self.identity(side) | {"committed": is_commit})
        self.compare.results("EndTxn", pair, ["producer_epoch"], f"v{version}, {self}")
        require_same_effect(pair, "producer_epoch")
        for side in SIDES:
            wait_until("markers are written", functools.partial(self.has_markers, side), TIMEOUT_S)
        if self.version < TRANSACTIONS_V2:
            for batch in self.sent:
                batch.precedes_abort |= not is_commit and batch.partition in self.added
        elif not pair[KAFKA]["error_code"]:
            self.begin_epoch(pair[KAFKA]["producer_epoch"])
        self.added.clear()
        self.written.clear()

    def has_markers(self, side: int) -> bool:
        request = {"transactional_ids": [self.transactional_id]}
        response = self.brokers.call_one(side, "DescribeTransactions", 0, request)
        return not response["transaction_states"][0]["transaction_state"].startswith("Prepare")
