"""A client for `instructions`: it produces one record at a time, and has a fetch waiting for each.

It writes its requests itself, so that every run sends the same bytes. Without a session it fetches
as librdkafka does: `read_committed`, and all partitions in rotating order. With one it fetches as
the Java consumer does, and names only the partition whose offset has moved.
"""
import collections
import socket
import struct
import time

TOPIC = b"t"
VALUE = bytes(range(256)) * 4
# Records go to these partitions in turn, however many the consumer has.
BUSY_PARTITIONS = 12


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def compact(data: bytes) -> bytes:
    return varint(len(data) + 1) + data


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def batch() -> bytes:
    record = b"\0\0\0\x01" + varint(2 * len(VALUE)) + VALUE + b"\0"
    now_ms = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, -1, -1, -1, 1) + varint(2 * len(record)) + record
    return struct.pack(">qiibI", 0, len(checked) + 9, 0, 2, crc32c(checked)) + checked


class Connection:
    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=300)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def send(self, api: int, version: int, body: bytes) -> None:
        frame = struct.pack(">hhih", api, version, 1, 5) + b"bench\0" + body
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def receive(self) -> bytes:
        """Returns the body of the next response."""
        return self.file.read(struct.unpack(">i", self.file.read(4))[0])[5:]

    def close(self) -> None:
        self.file.close()
        self.socket.close()


class LoneRecords:
    """`ends` has the end offset of each partition, and is kept up to date."""

    def __init__(self, address: str, ends: list[int], has_session: bool) -> None:
        self.consumer, self.producer = Connection(address), Connection(address)
        self.ends, self.batch, self.count = ends, compact(batch()), 0
        self.session_id, self.epoch = 0, 0 if has_session else -1
        self.partitions = collections.deque(self.partition(index) for index in range(len(ends)))
        self.named = list(self.partitions)

    def partition(self, index: int) -> bytes:
        return struct.pack(">iiqiqib", index, -1, self.ends[index], -1, -1, 1 << 20, 0)

    def send_one(self) -> None:
        index = self.count % min(BUSY_PARTITIONS, len(self.ends))
        limits = struct.pack(">iiiibii", -1, 300_000, 1, 50 << 20, self.epoch < 0, self.session_id, self.epoch)
        topics = b"\2" + compact(TOPIC) + varint(len(self.named) + 1) + b"".join(self.named) + b"\0"
        self.consumer.send(1, 12, limits + topics + b"\1\1\0")
        topics = b"\2" + compact(TOPIC) + b"\2" + struct.pack(">i", index) + self.batch + b"\0\0"
        self.producer.send(0, 9, struct.pack(">bhi", 0, -1, 30_000) + topics + b"\0")
        error, offset = struct.unpack_from(">hq", self.producer.receive(), len(TOPIC) + 7)
        fetched = self.consumer.receive()
        if error or offset != self.ends[index] or VALUE not in fetched:
            raise SystemExit(f"record {self.count} was not delivered: error {error}, offset {offset}")
        self.ends[index] += 1
        if self.epoch < 0:
            self.partitions[(index - self.count) % len(self.ends)] = self.partition(index)
            self.partitions.rotate(-1)
            self.named = list(self.partitions)
        else:
            self.session_id, self.epoch = struct.unpack_from(">i", fetched, 6)[0], self.epoch + 1
            self.named = [self.partition(index)]
        self.count += 1

    def close(self) -> None:
        self.consumer.close()
        self.producer.close()
