"""The steps of a move from Kafka. Arguments: a working directory, and the Java command."""
import atexit
import collections
import json
import os
import pathlib
import secrets
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

from harness import NODES, RinglaneCluster, StockKafka, binary, enter_venv, free_port, wait_until

WORK = pathlib.Path(sys.argv[1])
PORT = int(os.environ.get("CLIENTS_PORT") or free_port(50))
KAFKA_PORT = PORT + 40
PASSWORD = secrets.token_hex(12)
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
PARTITIONS = 2
ANCIENT_START = 100_000_000_000
LIMIT_S = 180
# Applications and the mirror use the listener USERS, two ports above the administrator's.
OLD, NEW = f"127.0.0.1:{KAFKA_PORT + 2}", f"127.0.0.1:{PORT + 2},127.0.0.1:{PORT + 12}"

# Partition, offset, timestamp, key, value.
Record = tuple[int, int, int, bytes, bytes | None]


def settings(port: int) -> list[str]:
    names = enumerate(["PLAINTEXT", "CONTROLLER", "USERS"])
    listeners = ",".join(f"{name}://127.0.0.1:{port + index}" for index, name in names)
    return [
        f"listeners={listeners}", f"advertised.listeners={listeners}",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_SSL",
        "inter.broker.listener.name=PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256",
        f"listener.name.users.scram-sha-256.sasl.jaas.config={SCRAM};",
        f"ssl.keystore.location={WORK}/node.p12", f"ssl.keystore.password={PASSWORD}",
        "ssl.truststore.type=PEM", f"ssl.truststore.location={WORK}/node.pem",
        "listener.name.users.ssl.client.auth=required",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS", "group.initial.rebalance.delay.ms=0",
        "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
        "log.cleaner.backoff.ms=500", "auto.create.topics.enable=false",
    ]


class Secured(RinglaneCluster):
    def launch(self, node: int) -> int:
        audit = f"ringlane.audit.log.file={self.folder}/log-audit-{node}"
        self.settings = [*settings(self.port(node)), audit]
        return super().launch(node)


def write_credentials() -> None:
    for command in (
        ("req -x509 -newkey rsa:2048 -nodes -keyout node.key -out node.pem -subj /CN=node"
         " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"),
        f"pkcs12 -export -in node.pem -inkey node.key -out node.p12 -passout pass:{PASSWORD}",
    ):
        subprocess.run(["openssl", *command.split()], cwd=WORK, check=True, capture_output=True)
    for user in ("app", "mirror"):
        lines = [
            "security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256",
            f'sasl.jaas.config={SCRAM} username="{user}" password="{PASSWORD}";',
            *(line for line in settings(0) if line.startswith("ssl.")),
        ]
        (WORK / f"{user}.properties").write_text("\n".join(lines))


def as_app(bootstrap: str) -> dict[str, Any]:
    return {
        "bootstrap.servers": bootstrap, "security.protocol": "SASL_SSL", "log_level": 0,
        "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "app", "sasl.password": PASSWORD,
        "ssl.ca.location": f"{WORK}/node.pem", "ssl.key.location": f"{WORK}/node.key",
        "ssl.certificate.location": f"{WORK}/node.pem",
    }


def wait_all(futures: dict[Any, Any]) -> None:
    for future in futures.values():
        future.result(LIMIT_S)


def add_users(bootstrap: str, users: list[str]) -> None:
    from confluent_kafka import admin

    client = admin.AdminClient({"bootstrap.servers": bootstrap})
    info = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_256, 4096)
    wait_all(client.alter_user_scram_credentials(
        [admin.UserScramCredentialUpsertion(user, info, PASSWORD.encode()) for user in users]))


def prepare_kafka(bootstrap: str) -> None:
    """The mirror's user may only read."""
    from confluent_kafka import admin

    add_users(bootstrap, ["app", "mirror"])
    client = admin.AdminClient({"bootstrap.servers": bootstrap})
    rights = [("app", "ALL", kind, "*") for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID")] + [
        ("mirror", "READ", "TOPIC", "*"), ("mirror", "DESCRIBE_CONFIGS", "TOPIC", "*"),
        ("mirror", "DESCRIBE", "GROUP", "*"), ("mirror", "DESCRIBE", "TRANSACTIONAL_ID", "*"),
        ("mirror", "DESCRIBE_CONFIGS", "GROUP", "*"),
        ("mirror", "DESCRIBE", "BROKER", "kafka-cluster"),
        ("mirror", "DESCRIBE_CONFIGS", "BROKER", "kafka-cluster"),
    ]
    wait_all(client.create_acls([
        admin.AclBinding(kind, name, "LITERAL", f"User:{user}", "*", operation, "ALLOW")
        for user, operation, kind, name in rights]))
    compact = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
    topics = {"words": {}, "counts": {"message.timestamp.type": "LogAppendTime"}, "latest": compact}
    topics["ancient"] = {}
    wait_all(client.create_topics(
        [admin.NewTopic(name, PARTITIONS, config=config) for name, config in topics.items()]))


class Writer(threading.Thread):
    """Commits and aborts transactions until it is stopped, and leaves the last one open."""

    def __init__(self, bootstrap: str, committed: list[bytes]) -> None:
        from confluent_kafka import Producer

        super().__init__(daemon=True)
        own = {"transactional.id": "writer", "transaction.timeout.ms": 600_000}
        self.producer = Producer({**as_app(bootstrap), **own, "compression.type": "zstd"})
        self.committed, self.stopping = committed, threading.Event()
        self.start()

    def run(self) -> None:
        self.producer.init_transactions(LIMIT_S)
        for turn in range(sys.maxsize):
            self.producer.begin_transaction()
            words = [b"word-%d" % ((turn + index) % 23) for index in range(10)]
            for index, word in enumerate(words):
                self.producer.produce("words", word, b"%d" % (len(self.committed) + index))
                self.producer.produce("latest", b"%d" % turn if index else None, word)
            self.producer.flush(LIMIT_S)
            if self.stopping.wait(0.2):
                return
            if turn % 4 == 3:
                self.producer.abort_transaction(LIMIT_S)
            else:
                self.producer.commit_transaction(LIMIT_S)
                self.committed += words

    def write_more(self) -> None:
        goal = len(self.committed) + 80
        wait_until("the writer commits", lambda: len(self.committed) >= goal, LIMIT_S, 0.1)

    def stop(self) -> None:
        self.stopping.set()
        self.join(LIMIT_S)


def start_streams(bootstrap: str) -> subprocess.Popen[bytes]:
    command = [*sys.argv[2:], "Counter", bootstrap]
    with open(WORK / "streams.log", "ab") as log:
        process = subprocess.Popen(
            [*command, f"{WORK}/app.properties", f"{WORK}/state"], stdout=log, stderr=log)
    atexit.register(process.kill)
    return process


def read(bootstrap: str, topic: str) -> list[Record]:
    from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

    own = {"enable.partition.eof": True, "enable.auto.commit": False, "check.crcs": True}
    consumer = Consumer({**as_app(bootstrap), **own, "group.id": "audit", "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(PARTITIONS)])
    records, ended = list[Record](), set[int]()
    while len(ended) < PARTITIONS:
        it: Any = consumer.poll(LIMIT_S)
        if it.error():
            assert it.error().code() == KafkaError._PARTITION_EOF, it.error()
            ended.add(it.partition())
        else:
            records.append((it.partition(), it.offset(), it.timestamp()[1], it.key(), it.value()))
    consumer.close()
    return sorted(records)


def table(bootstrap: str) -> dict[bytes, Record]:
    return {record[3]: record for record in read(bootstrap, "latest")}


def numbers(bootstrap: str) -> list[int]:
    return sorted(int(record[3]) for record in read(bootstrap, "words"))


def restart(cluster: Secured, node: int, writer: Writer) -> None:
    cluster.end(node, signal.SIGKILL, 10)
    writer.write_more()
    cluster.start(node)
    wait_until("all replicas are in sync", lambda: cluster.is_whole(node), LIMIT_S, 0.2)


def restart_kafka(kafka: StockKafka) -> StockKafka:
    """One partition comes back with a log start beyond 32 bits, as after years of retention."""
    kafka.stop()
    for file in list((kafka.folder / "data/ancient-0").glob("0*")):
        file.rename(file.with_stem(f"{ANCIENT_START:020}"))
    kafka = StockKafka(kafka.folder, settings(KAFKA_PORT), port=KAFKA_PORT)
    produce = ["produce", "ancient", "--partition", "0", "--bootstrap", kafka.bootstrap]
    subprocess.run([str(binary()), *produce], input=b"record\n", check=True)
    return kafka


def assert_counted_once(committed: list[bytes]) -> None:
    wait_until("all is counted", lambda: len(read(NEW, "counts")) >= len(committed), LIMIT_S, 2)
    counts = collections.defaultdict(list)
    for *_, word, count in read(NEW, "counts"):
        counts[word].append(int(count or 0))
    totals = collections.Counter(committed)
    assert counts == {word: list(range(1, total + 1)) for word, total in totals.items()}
    assert numbers(NEW) == list(range(len(committed)))


def go_back(cluster: Secured, kafka: StockKafka, promotion: dict[str, Any]) -> None:
    for promoted in (it for it in promotion["partitions"] if it["topic"] == "words"):
        where = ["words", "--partition", str(promoted["partition"]), "--json"]
        since = ["--from", promoted["end"], "--isolation-level", "read_committed", "-e"]
        subprocess.run(
            [str(binary()), "produce", *where, "--bootstrap", kafka.bootstrap],
            input=cluster.run("consume", *where, *since), text=True, check=True)


def steps() -> Iterator[str]:
    write_credentials()
    kafka = StockKafka(WORK / "kafka", settings(KAFKA_PORT), port=KAFKA_PORT)
    prepare_kafka(kafka.bootstrap)
    committed = list[bytes]()
    writer, streams = Writer(OLD, committed), start_streams(OLD)
    cluster = Secured(WORK / "ringlane", PORT)
    for node in NODES:
        cluster.start(node)
    wait_until("Streams counts", lambda: bool(read(OLD, "counts")), LIMIT_S, 2)
    wait_until("Kafka compacts", lambda: read(OLD, "latest")[0][1] > 0, LIMIT_S, 2)
    add_users(cluster.bootstrap, ["app"])

    source = ["--source", OLD, "--source-config", WORK / "mirror.properties"]
    yield cluster.run("mirror", "check", *source)
    yield cluster.run("mirror", "create", "old", *source, "--replication-factor", 3)
    for node in NODES:
        restart(cluster, node, writer)
    kafka = restart_kafka(kafka)
    writer.write_more()
    yield cluster.run("mirror", "status")
    yield cluster.run("mirror", "verify", "old")

    streams.kill()
    writer.write_more()
    writer.stop()
    promotion = json.loads(cluster.run("mirror", "promote", "old", "--json"))
    assert any(it["aborted_transactions"] for it in promotion["partitions"])
    assert all(read(OLD, topic) == read(NEW, topic) for topic in ("words", "counts"))
    assert table(OLD) == table(NEW)
    writer.producer.abort_transaction(LIMIT_S)
    yield f"promoted with the same offsets after {len(committed)} records: {promotion['warnings']}"

    writer, streams = Writer(NEW, committed), start_streams(NEW)
    restart(cluster, 2, writer)
    writer.stop()
    assert_counted_once(committed)
    assert [record[1] for record in read(NEW, "ancient")] == [ANCIENT_START]
    streams.kill()
    yield cluster.run("mirror", "verify", "old")
    # `consume --until-end` waits for the open transaction.
    writer.producer.abort_transaction(LIMIT_S)
    go_back(cluster, kafka, promotion)
    assert numbers(OLD) == list(range(len(committed)))
    yield cluster.run("mirror", "delete", "old")
    assert not any(PASSWORD in log.read_text() for log in cluster.folder.glob("log-*"))


if __name__ == "__main__":
    enter_venv()
    for output in steps():
        assert PASSWORD not in output
        print(output, flush=True)
