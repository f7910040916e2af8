"""ClickHouse reads Avro records with the manual's statements, and the broker is killed three times.

Its table must hold each committed record once, with its values, and no aborted one.
"""
import collections
import contextlib
import decimal
import json
import re
import subprocess

from chdb.session import Session
from confluent_kafka import KafkaException, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from harness import ROOT, Ringlane, binary, check, finish, free_port, scratch, wait_until

LIMIT_S = 120
TOPIC, PARTITIONS = "orders", 4
TRANSACTION_RECORDS = 50
FIRST_TIMESTAMP_MS = 1_700_000_000_000
FIELDS = [
    {"name": "id", "type": "long"},
    {"name": "note", "type": "string"},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "price",
     "type": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}},
]
ADDED_FIELD = {"name": "coupon", "type": ["null", "string"], "default": None}

folder, port = scratch(), free_port(2)
bootstrap, registry = f"127.0.0.1:{port}", f"http://127.0.0.1:{port + 1}"


def start_broker() -> Ringlane:
    settings = [f"ringlane.registry.listener=127.0.0.1:{port + 1}", "ringlane.shards=2",
                "ringlane.metrics.listener=", "ringlane.console.listener=",
                "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"]
    return Ringlane(folder / "broker", settings, port=port)


def ringlane(*arguments: object) -> str:
    command = [binary(), *map(str, arguments), "--bootstrap", bootstrap]
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout


def recipe() -> list[str]:
    """The statements of the manual, with this run's addresses."""
    section = (ROOT / "docs/iceberg.md").read_text().split("\n## ClickHouse\n")[1]
    statements = re.search(r"```sql\n(.*?);\n```", section, re.DOTALL)[1]
    return statements.replace("BROKERS", bootstrap).replace("REGISTRY", registry).split(";")


def order(number: int) -> dict:
    return {"id": number, "note": f"order {number}", "at": FIRST_TIMESTAMP_MS + number,
            "price": decimal.Decimal(number * 7).scaleb(-2)}


def row(number: int) -> tuple:
    """What `table` returns for that order."""
    record = order(number)
    return number, record["note"], record["at"], int(record["price"] * 100)


def retry(call) -> None:
    """Repeats a call of the transactional producer for as long as Kafka's protocol allows it."""
    def succeeds() -> bool:
        try:
            call(10)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            return False
        return True

    wait_until(f"{call.__name__} succeeds", succeeds, LIMIT_S, 0.1)


class Orders:
    """Produces orders in transactions, and remembers how each one ended."""

    def __init__(self) -> None:
        self.producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "shop",
                                  "transaction.timeout.ms": 600_000, "log_level": 0,
                                  "reconnect.backoff.max.ms": 500})
        retry(self.producer.init_transactions)
        self.committed, self.aborted, self.open = set(), set(), range(0)
        self.use_schema(FIELDS)

    def use_schema(self, fields: list[dict]) -> None:
        schema = json.dumps({"type": "record", "name": "Order", "fields": fields})
        self.serialize = AvroSerializer(SchemaRegistryClient({"url": registry}), schema)

    def begin(self) -> None:
        """Returns when the broker has the records of a new transaction, which stays open."""
        self.producer.begin_transaction()
        self.open = range(self.open.stop, self.open.stop + TRANSACTION_RECORDS)
        for number in self.open:
            value = self.serialize(order(number), SerializationContext(TOPIC, MessageField.VALUE))
            self.producer.produce(TOPIC, value, partition=number % PARTITIONS)
        # Without this, librdkafka would drop the records of an aborted transaction unsent.
        assert self.producer.flush(LIMIT_S) == 0

    def end(self, commits: bool) -> None:
        retry(self.producer.commit_transaction if commits else self.producer.abort_transaction)
        (self.committed if commits else self.aborted).update(self.open)

    def send(self, transactions: int) -> None:
        """Aborts every fifth transaction, but never the last one."""
        for remaining in range(transactions, 0, -1):
            self.begin()
            self.end(commits=remaining % 5 != 0)


def table() -> list[tuple]:
    query = "select id, note, toUnixTimestamp64Milli(at), toInt64(price * 100) from t"
    lines = clickhouse.query(query, "TabSeparatedRaw").bytes().decode().splitlines()
    cells = (line.split("\t") for line in lines)
    return [(int(number), note, int(at), int(cents)) for number, note, at, cents in cells]


def has_all_committed() -> bool:
    return orders.committed <= {number for number, *_ in table()}


def both_consumers_read() -> bool:
    query = "select countIf(notEmpty(assignments.topic)) from system.kafka_consumers"
    return clickhouse.query(query, "CSV").bytes() == b"2\n"


def check_table(title: str) -> None:
    with contextlib.suppress(TimeoutError):
        wait_until("the table has all committed records", has_all_committed, LIMIT_S, 0.5)
    found = collections.Counter(table())
    expected = collections.Counter(map(row, orders.committed))
    missing, surplus = sorted(expected - found), sorted(found - expected)
    check(f"{title}: {len(expected)} committed records once, none of {len(orders.aborted)} aborted",
          found == expected,
          f"{len(missing)} missing: {missing[:3]}\n{len(surplus)} surplus: {surplus[:3]}")


def kill_and_restart() -> None:
    global broker
    broker.kill()
    broker = start_broker()


broker = start_broker()
ringlane("topic", "create", TOPIC, "--partitions", PARTITIONS)
orders = Orders()
with Session(str(folder / "clickhouse")) as clickhouse:
    for statement in recipe():
        clickhouse.query(statement)
    # The engine may insert a block again after a rebalance, so none may happen under load.
    wait_until("both consumers have partitions", both_consumers_read, LIMIT_S, 0.5)
    orders.send(10)
    check_table("before any kill")

    orders.send(10)
    orders.begin()
    kill_and_restart()
    orders.end(commits=True)
    check_table("a kill inside a transaction that commits")

    orders.use_schema([*FIELDS, ADDED_FIELD])
    orders.send(10)
    orders.begin()
    kill_and_restart()
    orders.end(commits=False)
    orders.send(10)
    check_table("a new field, and a kill inside a transaction that aborts")

    orders.send(10)
    kill_and_restart()
    orders.send(10)
    check_table("a kill right after a commit")

uncommitted = ringlane("consume", TOPIC, "--until-end", "--isolation-level", "read_uncommitted",
                       "--json")
records = len(uncommitted.splitlines())
check("the topic holds the aborted records too",
      records == len(orders.committed) + len(orders.aborted), f"it has {records} records")
finish()
