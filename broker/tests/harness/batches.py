"""Encodes and decodes record batches, for scripts that send their own requests."""

import functools
import gzip
import struct
from collections.abc import Sequence
from typing import NamedTuple

from .protocol import varint

# Bits of a batch's attributes.
GZIP, LOG_APPEND_TIME, TRANSACTIONAL, CONTROL = 1, 8, 16, 32
# The header up to the checksum, and the rest of it, where the checksum's coverage begins.
PREFIX = struct.Struct(">qiibI")
HEADER = struct.Struct(">hiqqqhii")
# The base offset and the length, which the length does not count.
LOG_OVERHEAD = 12


class Record(NamedTuple):
    timestamp: int
    key: bytes | None
    value: bytes | None


class Batch(NamedTuple):
    """The fields of a batch in their order. `records` are still encoded."""

    base_offset: int
    length: int
    leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    record_count: int
    records: bytes

    @property
    def size(self) -> int:
        return LOG_OVERHEAD + self.length

    @property
    def next_offset(self) -> int:
        return self.base_offset + self.last_offset_delta + 1

    def has_valid_crc(self) -> bool:
        return crc32c(HEADER.pack(*self[5:-1]) + self.records) == self.crc

    def control_key(self) -> bytes:
        """Returns the version and type of a marker. Five fields of one byte precede them."""
        return self.records[5:9]


def crc_of_byte(crc: int) -> int:
    for _ in range(8):
        crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc


CRC_TABLE = [crc_of_byte(byte) for byte in range(256)]


# Python computes it slowly, and a test fetches the same batches many times.
@functools.lru_cache(maxsize=4096)
def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def zigzag(number: int) -> bytes:
    return varint(number << 1 ^ number >> 63)


def encode(
    records: Sequence[Record], attributes: int = 0, producer_id: int = -1, epoch: int = -1,
    base_sequence: int = -1,
) -> bytes:
    base_timestamp = records[0].timestamp
    body = b""
    for offset_delta, record in enumerate(records):
        fields = b"\0" + zigzag(record.timestamp - base_timestamp) + zigzag(offset_delta)
        for data in (record.key, record.value):
            fields += zigzag(-1) if data is None else zigzag(len(data)) + data
        no_headers = zigzag(0)
        body += zigzag(len(fields + no_headers)) + fields + no_headers
    if attributes & GZIP:
        body = gzip.compress(body, compresslevel=1, mtime=0)
    max_timestamp = max(record.timestamp for record in records)
    header = HEADER.pack(attributes, len(records) - 1, base_timestamp, max_timestamp, producer_id,
                         epoch, base_sequence, len(records))
    covered = header + body
    length = PREFIX.size - LOG_OVERHEAD + len(covered)
    return PREFIX.pack(0, length, -1, 2, crc32c(covered)) + covered


def decode(data: bytes) -> list[Batch]:
    """Returns the whole batches. Kafka may truncate the last one of a response."""
    batches = []
    start = 0
    while start + PREFIX.size + HEADER.size <= len(data):
        prefix = PREFIX.unpack_from(data, start)
        header = HEADER.unpack_from(data, start + PREFIX.size)
        end = start + LOG_OVERHEAD + prefix[1]
        if end > len(data):
            break
        records = data[start + PREFIX.size + HEADER.size : end]
        assert end > start, f"a batch has the length {prefix[1]}"
        batches.append(Batch._make((*prefix, *header, records)))
        start = end
    return batches
