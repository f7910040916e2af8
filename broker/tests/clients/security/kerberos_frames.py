"""GSSAPI after SaslHandshake v0, and replayed or damaged tickets: kerberos_frames.py PORT."""

import socket
import struct
import sys

import gssapi


class Connection:
    def __init__(self) -> None:
        self.file = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 20).makefile("rwb")
        assert self.call(struct.pack(">hhihh", 17, 0, 1, -1, 6) + b"GSSAPI")[4:6] == b"\0\0"

    def send(self, frame: bytes) -> None:
        self.file.write(struct.pack(">i", len(frame)) + frame)
        self.file.flush()

    def call(self, frame: bytes) -> bytes:
        """Returns no bytes if the broker closes the connection."""
        self.send(frame)
        return self.file.read(int.from_bytes(self.file.read(4), "big"))


def context() -> gssapi.SecurityContext:
    service = gssapi.Name("kafka@localhost", gssapi.NameType.hostbased_service)
    return gssapi.SecurityContext(name=service, usage="initiate")


connection, client = Connection(), context()
ticket = client.step()
client.step(connection.call(ticket))
layers = client.unwrap(connection.call(b"")).message
connection.send(client.wrap(layers, encrypt=False).message)
assert b"logins" in connection.call(struct.pack(">hhihi", 3, 1, 2, -1, -1)), "no metadata"

fresh = context().step()
for token in [ticket, b"", b"\x60\x84\xff\xff\xff\xff", fresh[:-1], fresh[:-8] + bytes(8)]:
    assert not Connection().call(token), token
