"""Three brokers behind one HAProxy. Every party has a loopback address of its own.

| listener  | protocol | HAProxy sends       | clients then connect to    |
| PLAINTEXT | none     | nothing             | the brokers                |
| TEXT      | none     | version 1           | a HAProxy port per broker  |
| BINARY    | SASL_SSL | version 2 with TLVs | a HAProxy port per broker  |
| CLIENT    | SASL_SSL | as the manual says  | the brokers                |
"""
import atexit
import csv
import pathlib
import re
import socket
import subprocess
import urllib.request

from harness import NODES, ROOT, RinglaneCluster, free_port

# Linux gives this source to every client that does not choose one.
CLIENT = "127.0.0.1"
PROXY, FRONT, PLAIN_PROXY = "127.0.0.2", "127.0.0.3", "127.0.0.4"
TRUSTED = "ringlane.proxy.protocol.trusted.addresses"
PER_IP = 3
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
# Offsets from a broker's first port.
PORTS = {"PLAINTEXT": 0, "CONTROLLER": 1, "TEXT": 2, "BINARY": 3, "CLIENT": 4, "metrics": 5}
SENDS = {"TEXT": "send-proxy",
         "BINARY": "send-proxy-v2 proxy-v2-options crc32c,unique-id"}


def counter(port: int, name: str) -> float:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        lines = response.read().decode().splitlines()
    prefix = f"ringlane_{name}_total"
    return sum(float(line.split()[-1]) for line in lines if line.startswith(prefix))


class Balanced(RinglaneCluster):
    """HAProxy has each broker's ports on FRONT. Those of a fourth node lead to any broker."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder, free_port(40))
        self.certificate = folder / "crt"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
             "-nodes", "-days", "2", "-subj", "/CN=broker", "-keyout", folder / "key",
             "-addext", f"subjectAltName=IP:127.0.0.1,IP:{FRONT}", "-out", self.certificate],
            check=True, capture_output=True)
        (folder / "pem").write_text((folder / "key").read_text() + self.certificate.read_text())

    def port_of(self, name: str, node: int = 4) -> int:
        return self.port(node) + PORTS[name]

    def front(self, name: str) -> str:
        return f"{FRONT}:{self.port_of(name)}"

    def launch(self, node: int) -> int:
        def urls(fronted: str) -> str:
            hosts = {name: fronted if name in SENDS else "127.0.0.1" for name in PORTS}
            del hosts["metrics"]
            return ",".join(f"{it}://{host}:{self.port_of(it, node)}" for it, host in hosts.items())

        self.settings = [
            f"listeners={urls('127.0.0.1')}", f"advertised.listeners={urls(FRONT)}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
            + "TEXT:PLAINTEXT,BINARY:SASL_SSL,CLIENT:SASL_SSL",
            "inter.broker.listener.name=PLAINTEXT",
            *(f"listener.name.{name}.{TRUSTED}={PROXY}" for name in ("text", "binary", "client")),
            f"max.connections.per.ip={PER_IP}",
            f"max.connections.per.ip.overrides={CLIENT}:1000,{PLAIN_PROXY}:1000,127.0.0.12:0",
            "ssl.keystore.type=PEM", f"ssl.keystore.location={self.folder / 'pem'}",
            "sasl.enabled.mechanisms=PLAIN",
            *(f"listener.name.{name}.plain.sasl.jaas.config={PLAIN} user_app=tulip;"
              for name in ("binary", "client")),
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
            f"ringlane.audit.log.file={self.folder}/audit-{node}",
            f"ringlane.metrics.listener=127.0.0.1:{self.port_of('metrics', node)}",
            "ringlane.console.listener=", "ringlane.shards=4",
            "ringlane.journal.file.bytes=2097152", "ringlane.journal.files=2",
            f"ringlane.reactor={'epoll' if node == 3 else 'auto'}",
            "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0",
        ]
        return super().launch(node)

    def total(self, name: str) -> float:
        return sum(counter(self.port_of("metrics", node), name) for node in self.pids)

    def manual_config(self) -> str:
        """The manual's configuration, with the addresses of this cluster."""
        page = (ROOT / "docs/production.md").read_text()
        found = re.search(r"```haproxy\n(.*?)```", page, re.DOTALL)
        assert found, "docs/production.md has a configuration"
        text = found[1].replace("bind :9092", f"bind {self.front('CLIENT')}")
        for node in NODES:
            text = text.replace(f"10.0.0.{node}:9092", f"127.0.0.1:{self.port_of('CLIENT', node)}")
        text = text.replace("10.0.1.5", PROXY)
        assert "10.0." not in text and "bind :" not in text, "it stays on loopback"
        return text

    def section(self, name: str, front: int, nodes: tuple[int, ...]) -> str:
        lines = [f"listen {name}-{front}", f"bind {FRONT}:{self.port_of(name, front)}",
                 f"source {PROXY if name in SENDS else PLAIN_PROXY}", "unique-id-format %ci:%cp"]
        lines += [f"server broker-{node} 127.0.0.1:{self.port_of(name, node)} check inter 1s "
                  + SENDS.get(name, "") for node in nodes]
        return "\n  ".join(lines) + "\n"

    def start_haproxy(self, more: str) -> None:
        parts = [f"global\n  nbthread 1\n  maxconn 500\n  stats socket {self.folder}/stats\n",
                 self.manual_config(), more]
        parts += [self.section(name, 4, NODES) for name in ("PLAINTEXT", *SENDS)]
        parts += [self.section(name, node, (node,)) for name in SENDS for node in NODES]
        (self.folder / "haproxy.cfg").write_text("".join(parts))
        command = ["haproxy", "-db", "-f", str(self.folder / "haproxy.cfg")]
        subprocess.run([*command, "-c", "-q"], check=True)
        with open(self.folder / "haproxy.log", "wb") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        atexit.register(process.wait)
        atexit.register(process.kill)

    def health(self, node: int) -> set[str]:
        """What HAProxy's checks say about a broker, on all of its listeners."""
        try:
            with socket.socket(socket.AF_UNIX) as stats:
                stats.connect(str(self.folder / "stats"))
                stats.sendall(b"show stat\n")
                with stats.makefile() as lines:
                    rows = list(csv.DictReader(lines))
        except OSError:
            return set()
        return {f"{row['status']} {row['check_status'].strip('* ')}"
                for row in rows if row["svname"] == f"broker-{node}"}
