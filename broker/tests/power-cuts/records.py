"""The topics of the test, and records that say where they belong.

Each partition has one idempotent producer, so its nth record must be at offset n. A lost or
duplicated record moves all later ones.
"""

import random
import struct
from typing import NamedTuple

SMALL_SEGMENTS = {"segment.bytes": str(1 << 20)}
# The number of partitions, and the settings.
TOPICS = {
    # Enough logs for a checkpoint to sync the whole file system at once.
    "many": (20, SMALL_SEGMENTS),
    # Its largest batches bypass the journal.
    "large": (2, {"segment.bytes": str(8 << 20)}),
    "expiring": (1, SMALL_SEGMENTS | {"retention.bytes": str(2 << 20)}),
    "compacted": (
        1, SMALL_SEGMENTS | {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1"}),
}
KEYS = 30
NOISE = random.Random(0).randbytes(1 << 20)
# The index of the partition in PARTITIONS, the offset, and the size of the rest.
HEADER = struct.Struct(">iqi")


class Partition(NamedTuple):
    topic: str
    number: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.number}"


PARTITIONS = [
    Partition(topic, number) for topic, (count, _) in TOPICS.items() for number in range(count)
]


def key(offset: int) -> bytes:
    return b"%d" % (offset % KEYS)


def value(partition: Partition, offset: int, size: int) -> bytes:
    start = offset % 1000
    return HEADER.pack(PARTITIONS.index(partition), offset, size) + NOISE[start : start + size]


def belongs_at(partition: Partition, offset: int, found_key: bytes, found_value: bytes) -> bool:
    if found_key != key(offset) or len(found_value) < HEADER.size:
        return False
    _, _, size = HEADER.unpack_from(found_value)
    return found_value == value(partition, offset, size)


def required_offsets(partition: Partition, promised_end: int, found: set[int]) -> list[int]:
    """Returns the offsets below `promised_end` that retention and compaction must have kept."""
    offsets = range(promised_end)
    if partition.topic == "expiring":
        # Retention deletes only a prefix, and keeps more than these last records.
        return list(offsets[min([*found, *offsets[-KEYS:]], default=0) :])
    if partition.topic == "compacted":
        newest = {key(offset): offset for offset in sorted([*offsets, *found])}
        return [offset for offset in newest.values() if offset < promised_end]
    return list(offsets)
