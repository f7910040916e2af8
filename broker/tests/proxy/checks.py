"""What real clients see through HAProxy, and what the brokers see of them."""
import contextlib
import json
import signal
import socket
import struct
import subprocess
import time

from balanced import CLIENT, FRONT, PER_IP, PLAIN, PROXY, TRUSTED, Balanced, counter
from harness import (
    NODES,
    STOCK_KAFKA,
    Ringlane,
    binary,
    check,
    enter_venv,
    finish,
    free_port,
    scratch,
    wait_until,
)

enter_venv()
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient

LIMIT_S = 90
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)
TITLES = {"PLAINTEXT": "no header", "TEXT": "version 1", "BINARY": "version 2, TLS and SASL",
          "CLIENT": "the manual's configuration"}

folder = scratch()
cluster = Balanced(folder)


def settings(listener: str) -> dict:
    plain = {"bootstrap.servers": cluster.front(listener), "log_level": 0}
    if listener in ("PLAINTEXT", "TEXT"):
        return plain
    return plain | {"security.protocol": "SASL_SSL", "ssl.ca.location": str(cluster.certificate),
                    "sasl.mechanism": "PLAIN", "sasl.username": "app", "sasl.password": "tulip"}


def produce(config: dict, topic: str, count: int = 30) -> set:
    """The error code of each record, or None."""
    producer, errors = Producer(config | {"enable.idempotence": True}), set()
    for number in range(count):
        producer.produce(topic, str(number), partition=number % 3,
                         on_delivery=lambda error, _: errors.add(error and error.code()))
    return errors if producer.flush(LIMIT_S) == 0 else {"unsent"}


def round_trip(config: dict, topic: str) -> tuple[bool, list[str]]:
    """Whether a group reads what was produced to a new topic, and the hosts of its members."""
    errors = produce(config, topic)
    consumer = Consumer(config | {"group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    values = sorted(int(it.value()) for it in consumer.consume(30, LIMIT_S) if not it.error())
    admin = AdminClient(config)
    group = admin.describe_consumer_groups([topic])[topic].result(LIMIT_S)
    consumer.close()
    return errors == {None} and values == list(range(30)), [it.host for it in group.members]


def kcat_lists_brokers(listener: str) -> bool:
    options = [f"-X{key}={value}" for key, value in settings(listener).items()]
    run = subprocess.run(["kcat", *options, "-L", "-m", "20"], capture_output=True, text=True,
                         check=False, timeout=LIMIT_S)
    return run.returncode == 0 and " brokers:" in run.stdout


def served(source: str, to: tuple[str, int], count: int = 1, header: bytes = b"") -> int:
    """How many of `count` connections from `source` get a response, while all stay open."""
    responses = 0
    with contextlib.ExitStack() as connections:
        for _ in range(count):
            connection = connections.enter_context(socket.create_connection(to, 30, (source, 0)))
            with contextlib.suppress(ConnectionError):
                connection.sendall(header + API_VERSIONS)
                responses += bool(connection.recv(1))
    return responses


def is_logged(*texts: str) -> bool:
    def is_found() -> bool:
        lines = cluster.log(1).splitlines()
        return any(all(text in line for text in texts) for line in lines)

    with contextlib.suppress(TimeoutError):
        wait_until("the line is logged", is_found, 10)
    return is_found()


def audited() -> list[dict]:
    texts = [(folder / f"audit-{node}").read_text() for node in NODES]
    return [json.loads(line) for text in texts for line in text.split("\n")[:-1]]


def wait_for_health(node: int, status: str) -> None:
    wait_until(f"HAProxy says {status} of broker {node}",
               lambda: cluster.health(node) == {status}, LIMIT_S, 0.1)


def clients() -> None:
    for listener, title in TITLES.items():
        cluster.run("topic", "create", listener, "--partitions", 3)
        is_whole, hosts = round_trip(settings(listener), listener)
        check(f"{title}: librdkafka produces and consumes", is_whole)
        check(f"{title}: DescribeGroups has the client's host", hosts == [f"/{CLIENT}"], str(hosts))
        check(f"{title}: kcat bootstraps", kcat_lists_brokers(listener))
    properties = folder / "client.properties"
    properties.write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nsasl.mechanism=PLAIN\n"
        f"ssl.truststore.location={cluster.certificate}\n"
        f'sasl.jaas.config={PLAIN} username="app" password="tulip";\n')
    if subprocess.run([STOCK_KAFKA, "have"], check=False).returncode:
        subprocess.run([STOCK_KAFKA, "fetch"], check=True)
    for name, command in {
        "Java": [STOCK_KAFKA, "tool", "topics", "--list", "--bootstrap-server"],
        "ringlane": [binary(), "topic", "list", "--bootstrap"],
    }.items():
        run = subprocess.run([*command, cluster.front("BINARY"), "--command-config", properties],
                             capture_output=True, text=True, check=False, timeout=LIMIT_S)
        check(f"{name} lists the topics with TLS and SASL", "BINARY" in run.stdout, run.stderr)
    closed = [line for node in NODES for line in cluster.log(node).splitlines()
              if "connection closed" in line]
    check("health checks are neither refused nor logged",
          not closed and cluster.total("connections_refused") == 0, "\n".join(closed))


def acls() -> None:
    # A broker that knows a topic knows the ACLs that were created before it.
    for topic, host in {"for-client": CLIENT, "for-proxy": PROXY}.items():
        cluster.run("acl", "allow", "*", "--operation", "all", "--topic", topic, "--host", host)
    cluster.run("acl", "allow", "ANONYMOUS", "--operation", "create", "--operation", "describe",
                "--topic", "for-proxy", "--host", CLIENT)
    for topic in ("for-client", "for-proxy"):
        cluster.run("topic", "create", topic, "--partitions", 3)
    for listener in ("TEXT", "BINARY"):
        errors = produce(settings(listener), "for-client")
        check(f"{TITLES[listener]}: an ACL for the client's host admits it", errors == {None},
              str(errors))
        errors = produce(settings(listener), "for-proxy", 1)
        check(f"{TITLES[listener]}: one for the proxy's host does not",
              errors == {KafkaError.TOPIC_AUTHORIZATION_FAILED}, str(errors))
    expected = {("login", "BINARY"), ("denied", "BINARY"), ("denied", "TEXT"), ("login", "CLIENT")}
    wait_until("the audit log has the events",
               lambda: expected <= {(it["event"], it.get("listener")) for it in audited()}, 30, 0.1)
    hosts = {it["host"] for it in audited() if it.get("listener") in ("TEXT", "BINARY", "CLIENT")}
    check("the audit log has the client's host, and never the proxy's", hosts == {CLIENT},
          str(hosts))


def migration() -> None:
    """Each connection begins on a random shard, so one of several has to move."""
    errors, before = set(), cluster.total("connections_migrated")
    producers = [Producer(settings("BINARY") | {"linger.ms": 0}) for _ in range(8)]

    def send(topic: str) -> None:
        for producer in producers:
            producer.produce(topic, "x", partition=0,
                             on_delivery=lambda error, _: errors.add(error and error.code()))
        assert not sum(producer.flush(LIMIT_S) for producer in producers)

    deadline = time.monotonic() + LIMIT_S
    while cluster.total("connections_migrated") == before and time.monotonic() < deadline:
        for _ in range(20):
            send("for-client")
    send("for-client")
    check("a connection keeps the client's host when it moves to another shard",
          cluster.total("connections_migrated") > before and errors == {None}, str(errors))


def limits() -> None:
    front = (FRONT, cluster.port_of("TEXT", 1))
    counts = [served(source, front, PER_IP + 2) for source in ("127.0.0.10", "127.0.0.11")]
    check("max.connections.per.ip counts each client", counts == [PER_IP] * 2, str(counts))
    check("the log names the client", is_logged("max.connections.per.ip", "127.0.0.10:"))
    check("an override shuts a client out", served("127.0.0.12", front) == 0)
    cluster.run("quota", "set", "--ip", "127.0.0.13", "connection_creation_rate=1")
    wait_until("the quota applies", lambda: served("127.0.0.13", front) == 0
               and cluster.total("connections_throttled") > 0, LIMIT_S, 0.1)
    check("connection_creation_rate limits one client alone", served("127.0.0.14", front) == 1)


def trust() -> None:
    direct = ("127.0.0.1", cluster.port_of("TEXT", 1))
    header = f"PROXY TCP4 {CLIENT} 127.0.0.1 1 1\r\n".encode()
    check("another address is served without a header", served("127.0.0.15", direct) == 1)
    check("its header is not believed", served("127.0.0.16", direct, header=header) == 0
          and is_logged("unexpected PROXY header", "127.0.0.16:"))
    check("nor is one that it sends through the proxy",
          served("127.0.0.17", (FRONT, direct[1]), header=header) == 0
          and is_logged("unexpected PROXY header", "127.0.0.17:"))
    check("a trusted address is not served without a header",
          served(PROXY, direct) == 0 and is_logged("no PROXY header", f"{PROXY}:"))
    run = subprocess.run(
        [binary(), "start", "--set", f"listener.name.plaintext.{TRUSTED}={PROXY}",
         "--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", f"log.dirs={folder}/refused"],
        capture_output=True, text=True, check=False, timeout=LIMIT_S)
    check("a broker does not start with a proxy before its inter-broker listener",
          run.returncode != 0 and "inter.broker.listener.name" in run.stderr, run.stderr)


def core_ports() -> None:
    config = {"bootstrap.servers": f"{FRONT}:{alone_port}", "log_level": 0}
    check("a client bootstraps through the proxy and uses the cores' ports",
          round_trip(config, "cores") == (True, [f"/{CLIENT}"]))
    counts = [served(PROXY, ("127.0.0.1", alone_port + core), PER_IP + 2,
                     f"PROXY TCP4 192.0.2.{core} 127.0.0.1 1 1\r\n".encode()) for core in (1, 2)]
    check("a core's port takes the header, too", counts == [PER_IP] * 2, str(counts))
    check("and refuses only what exceeds the limit",
          counter(alone_port - 1, "connections_refused") == 4)


def dead_broker() -> None:
    cluster.end(1, signal.SIGKILL, 10)
    check("clients bootstrap right after a broker has died",
          all(kcat_lists_brokers(listener) for listener in ["PLAINTEXT", "CLIENT"] * 3))
    wait_for_health(1, "DOWN L4CON")
    for listener, title in TITLES.items():
        errors = produce(settings(listener), listener)
        check(f"{title}: producing continues without that broker", errors == {None}, str(errors))
    cluster.start(1)
    wait_for_health(1, "UP L4OK")
    wait_until("all replicas are in sync", lambda: cluster.is_whole(1), LIMIT_S, 0.1)
    check("it serves through the proxy again",
          served("127.0.0.18", (FRONT, cluster.port_of("TEXT", 1))) == 1)


def start_alone() -> int:
    """Starts a broker with a port for each core, and returns its shared port."""
    while abs((first := free_port(80)) - cluster.first_port) < 80:
        pass
    Ringlane(folder / "alone", [
        f"listeners=CLIENT://127.0.0.1:{first + 1},INTERNAL://127.0.0.1:{first + 40}",
        "listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT",
        "inter.broker.listener.name=INTERNAL", f"listener.name.client.{TRUSTED}={PROXY}/32",
        "ringlane.core.endpoints=true", "ringlane.shards=2", "num.partitions=3",
        "ringlane.journal.file.bytes=2097152", "ringlane.journal.files=2",
        f"max.connections.per.ip={PER_IP}", f"max.connections.per.ip.overrides={CLIENT}:1000",
        f"ringlane.metrics.listener=127.0.0.1:{first}", "ringlane.console.listener=",
        "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"])
    return first + 1


alone_port = start_alone()
for node in NODES:
    cluster.start(node)
wait_until("three brokers serve", lambda: all(map(cluster.is_whole, NODES)), LIMIT_S, 0.1)
cluster.start_haproxy(f"listen alone\n  bind {FRONT}:{alone_port}\n  source {PROXY}\n"
                      f"  server alone 127.0.0.1:{alone_port} check send-proxy-v2\n")
for node in NODES:
    wait_for_health(node, "UP L4OK")
for part in (clients, acls, migration, limits, trust, core_ports, dead_broker):
    part()
finish()
