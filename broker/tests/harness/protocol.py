"""A Kafka client that encodes any request from the wire crate's schemas.

Values are given by field name, at whichever depth the field is. An array of structs has one
element unless it is given, so that one flat dictionary describes most requests in all versions.
"""

import collections
import dataclasses
import functools
import io
import pathlib
import re
import socket
import struct
from typing import Any

WIRE = pathlib.Path(__file__).resolve().parents[3] / "net/wire/src"
FORMATS = {
    "bool": ">?", "int8": ">b", "int16": ">h", "uint16": ">H", "int32": ">i", "int64": ">q",
    "float64": ">d", "uuid": "16s",
}
Values = dict[str, Any]


@dataclasses.dataclass
class Field:
    """A line of kafka_schemas.txt, split into words, and the lines nested in it."""

    words: list[str]
    children: list["Field"]

    def option(self, name: str) -> str | None:
        return self.words[self.words.index(name) + 1] if name in self.words[1:] else None

    def default(self) -> Any:
        kind, text = self.words[1], self.option("default")
        if self.children:
            return [{}] if kind.startswith("[]") else None if self.option("nullable") else {}
        if text:
            return {"null": None, "true": True}[text] if text.isalpha() else int(text)
        return 0 if kind in FORMATS and kind != "uuid" else b""


@functools.cache
def span(text: str) -> range:
    first, _, last = text.rstrip("+").partition("-")
    return range(0) if text == "none" else range(int(first), int(last or 99) + 1)


def read_schemas() -> dict[str, Field]:
    path = [Field([], [])]
    for line in (WIRE / "tests/kafka_schemas.txt").read_text().splitlines():
        if not line.startswith("#"):
            del path[(len(line) - len(line.lstrip())) // 2 + 1 :]
            path.append(Field(line.split(), []))
            path[-2].children.append(path[-1])
    return {message.words[0]: message for message in path[0].children}


SCHEMAS = read_schemas()
KEYS = {m[0]: int(m[1]) for m in re.findall(r"(\w+) = (\d+),", (WIRE / "api_key.rs").read_text())}
ERROR_NAMES = {
    int(code): name
    for name, code in re.findall(r"([A-Z_]+) = (-?\d+),", (WIRE / "error_code.rs").read_text())
}


def versions(api: str) -> range:
    return span(SCHEMAS[api + "Request"].words[1])


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def read_varint(data: io.BytesIO) -> int:
    byte = data.read(1)[0]
    return byte if byte < 128 else byte & 127 | read_varint(data) << 7


@dataclasses.dataclass
class Codec:
    version: int
    is_flexible: bool

    def fields(self, parent: Field) -> list[Field]:
        present = (field for field in parent.children if self.version in span(field.words[2]))
        return [field for field in present if "tag" not in field.words]

    def encode_struct(self, parent: Field, values: Values) -> bytes:
        parts = (
            self.encode(field, field.words[1], values.get(field.words[0], field.default()), values)
            for field in self.fields(parent)
        )
        return b"".join(parts) + b"\0" * self.is_flexible

    def encode(self, field: Field, kind: str, value: Any, values: Values) -> bytes:
        if kind in FORMATS:
            return struct.pack(FORMATS[kind], value)
        if field.children and not kind.startswith("[]"):
            if value is None:
                return b"\xff"
            marker = b"\x01" if kind == field.words[1] and field.option("nullable") else b""
            inner = values | value if isinstance(value, dict) else values
            return marker + self.encode_struct(field, inner)
        value = value.encode() if isinstance(value, str) else value
        length = -1 if value is None else len(value)
        head = struct.pack(">h" if kind == "string" else ">i", length)
        if kind.startswith("[]"):
            value = b"".join(self.encode(field, kind[2:], item, values) for item in value or [])
        return (varint(length + 1) if self.is_flexible else head) + (value or b"")

    def decode_struct(self, parent: Field, data: io.BytesIO) -> Values:
        values = {it.words[0]: self.decode(it, it.words[1], data) for it in self.fields(parent)}
        for _ in range(read_varint(data) if self.is_flexible else 0):
            tag, content = str(read_varint(data)), io.BytesIO(data.read(read_varint(data)))
            for field in (it for it in parent.children if it.option("tag") == tag):
                values[field.words[0]] = self.decode(field, field.words[1], content)
        return values

    def decode(self, field: Field, kind: str, data: io.BytesIO) -> Any:
        if kind in FORMATS:
            return struct.unpack(FORMATS[kind], data.read(struct.calcsize(FORMATS[kind])))[0]
        if field.children and not kind.startswith("[]"):
            if kind == field.words[1] and field.option("nullable") and data.read(1) == b"\xff":
                return None
            return self.decode_struct(field, data)
        width = "int16" if kind == "string" else "int32"
        length = read_varint(data) - 1 if self.is_flexible else self.decode(field, width, data)
        if length < 0:
            return None
        if kind.startswith("[]"):
            return [self.decode(field, kind[2:], data) for _ in range(length)]
        return data.read(length).decode() if kind == "string" else data.read(length)


class Connection:
    """A connection to a port on loopback. With a user, it logs in with PLAIN.

    To pipeline requests, `send` several, and then `receive` as many."""

    def __init__(self, port: int, user: str = "", password: str = "") -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.correlation_id = 0
        self.in_flight: collections.deque[tuple[str, Codec, int]] = collections.deque()
        if user:
            self.call("SaslHandshake", {"mechanism": "PLAIN"})
            login = self.call("SaslAuthenticate", {"auth_bytes": f"\0{user}\0{password}"})
            assert login["error_code"] == 0, login

    def send(self, api: str, values: Values, version: int | None = None) -> None:
        schema = SCHEMAS[api + "Request"]
        version = versions(api)[-1] if version is None else version
        codec = Codec(version, version in span(schema.words[3]))
        self.correlation_id += 1
        frame = struct.pack(">hhih", KEYS[api], version, self.correlation_id, 4) + b"test"
        frame += b"\0" * codec.is_flexible + codec.encode_struct(schema, values)
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        if api != "Produce" or values.get("acks"):
            self.in_flight.append((api, codec, self.correlation_id))

    def receive(self) -> Values:
        """Returns the next response. ConnectionError if the broker has closed the connection."""
        api, codec, correlation_id = self.in_flight.popleft()
        data = io.BytesIO(self.read(int.from_bytes(self.read(4))))
        assert int.from_bytes(data.read(4)) == correlation_id, f"{api}: a response is out of order"
        data.read(codec.is_flexible and api != "ApiVersions")
        response = codec.decode_struct(SCHEMAS[api + "Response"], data)
        assert not data.read(), f"{api}: the response is longer than its fields"
        return response

    def call(self, api: str, values: Values, version: int | None = None) -> Values:
        self.send(api, values, version)
        try:
            return self.receive()
        except ConnectionError:
            return {"error_code": "disconnected"}

    def read(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            part = self.socket.recv(min(count - len(data), 1 << 20))
            if not part:
                raise ConnectionError("the broker has closed the connection")
            data += part
        return bytes(data)

    def close(self) -> None:
        self.socket.close()
