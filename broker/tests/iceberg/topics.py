"""One broker with a schema registry, and records for it."""
import io
import json
import subprocess
import urllib.request

import fastavro
from confluent_kafka import Producer
from harness import Ringlane, binary, free_port
from lake import FOLDER, LIMIT_S, Worker

SMALL = ["ringlane.shards=2", "ringlane.metrics.listener=", "ringlane.console.listener=",
         "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
         "group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000"]


def record(*fields):
    """An Avro schema from pairs of a name and a type."""
    return {"type": "record", "name": "Row",
            "fields": [{"name": name, "type": kind} for name, kind in fields]}


def register(registry, subject, schema, kind="AVRO"):
    """Returns the prefix of records with that schema."""
    text = schema if isinstance(schema, str) else json.dumps(schema)
    request = urllib.request.Request(
        f"{registry}/subjects/{subject}/versions",
        json.dumps({"schema": text, "schemaType": kind}).encode(),
        {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=LIMIT_S) as response:
        return b"\0" + json.load(response)["id"].to_bytes(4)


def avro(registry, subject, schema):
    """Returns a function that encodes a value."""
    prefix, parsed = register(registry, subject, schema), fastavro.parse_schema(schema)

    def encode(value):
        payload = io.BytesIO()
        fastavro.schemaless_writer(payload, parsed, value)
        return prefix + payload.getvalue()

    return encode


class Source:
    """A broker whose topics are loaded into `catalog`."""

    def __init__(self, name, catalog, settings=()):
        port, self.catalog = free_port(2), catalog
        self.registry = f"http://127.0.0.1:{port + 1}"
        own = [f"ringlane.registry.listener={self.registry}", "ringlane.registry.compatibility=NONE"]
        self.broker = Ringlane(FOLDER / name, [*SMALL, *own, *settings], port=port)
        self.bootstrap = self.broker.bootstrap

    def run(self, *arguments, text=""):
        command = [binary(), *map(str, arguments), "--bootstrap", self.bootstrap]
        run = subprocess.run(command, input=text, capture_output=True, text=True, check=False,
                             timeout=LIMIT_S)
        assert run.returncode == 0, run.stderr
        return run.stdout

    def create(self, topic, partitions=1):
        self.run("topic", "create", topic, "--partitions", partitions)

    def send(self, topic, values):
        """A value may also be the arguments of `produce`."""
        producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True,
                             "log_level": 3})
        for value in values:
            producer.produce(topic, **(value if isinstance(value, dict) else {"value": value}))
        assert producer.flush(LIMIT_S) == 0

    def worker(self, *arguments, catalog=None):
        return Worker(*arguments, "--bootstrap", self.bootstrap, "--registry", self.registry,
                      "--catalog", catalog or self.catalog.url)

    def load(self, topic, *arguments, catalog=None):
        """Loads all of a topic into shop.TOPIC. Returns the exit code and the log."""
        worker = self.worker(topic, "--table", f"shop.{topic}", "--until-end",
                             "--commit-interval", 1, *arguments, catalog=catalog)
        return worker.wait(), worker.log
