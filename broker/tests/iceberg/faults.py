"""Two workers load transactions while they, the brokers and the catalog are killed."""
import collections
import json
import random
import signal
import threading

import pyarrow
from confluent_kafka import KafkaException, Producer
from harness import NODES, RinglaneCluster, check, free_port, wait_until
from lake import FOLDER, LIMIT_S, Gateway, Worker, eventually, status
from pyiceberg.exceptions import CommitFailedException
from topics import SMALL, avro, record

TOPIC, TABLE, PARTITIONS = "orders", "shop.orders", 6
TRANSACTION_RECORDS = 50
FIELDS = [("id", "long"), ("quantity", "int"), ("note", "string")]
LATER_FIELDS = [("id", "long"), ("quantity", "long"), ("note", "string"), ("coupon", "string")]
FOREIGN_ID = -1


class Brokers(RinglaneCluster):
    registry_port = free_port(len(NODES) + 1)

    def settings_of(self, node):
        return [*SMALL, f"ringlane.registry.listener=127.0.0.1:{self.registry_port + node}",
                "ringlane.registry.compatibility=NONE"]

    def wait_in_sync(self):
        wait_until("the cluster is whole", lambda: all(map(self.is_whole, NODES)), LIMIT_S, 0.2)


def retry(call):
    def succeeds():
        try:
            call(10)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            return False
        return True

    wait_until(f"{call.__name__} succeeds", succeeds, LIMIT_S, 0.1)


class Orders(threading.Thread):
    """Aborts every fifth transaction. One record in 97 is cut short."""

    def __init__(self, bootstrap, encode):
        super().__init__(daemon=True)
        self.producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "shop",
                                  "transaction.timeout.ms": 600_000, "log_level": 0})
        self.encode, self.ended = encode, threading.Event()
        self.good, self.bad = set(), set()

    def run(self):
        retry(self.producer.init_transactions)
        for transaction in range(10**9):
            self.producer.begin_transaction()
            ids = range(transaction * TRANSACTION_RECORDS, (transaction + 1) * TRANSACTION_RECORDS)
            for number in ids:
                value = self.encode({"id": number, "quantity": number % 9, "note": f"n{number}",
                                     "coupon": "spring"})
                self.producer.produce(TOPIC, value if number % 97 else value[:-1], str(number))
            assert self.producer.flush(LIMIT_S) == 0
            if transaction % 5 == 2:
                retry(self.producer.abort_transaction)
            else:
                retry(self.producer.commit_transaction)
                for number in ids:
                    (self.good if number % 97 else self.bad).add(number)
            if self.ended.wait(0.1):
                return


class Unreliable:
    """Loses the responses to commits, or sends a commit twice as a proxy may."""

    def __init__(self):
        self.random, self.seen = random.Random(1), collections.Counter()

    def __call__(self, request, forward):
        is_commit = request.command == "POST" and "/tables/" in request.path
        fault = self.random.choice(["lost", "repeated", "500", "", "", ""]) if is_commit else ""
        response = forward()
        self.seen[fault] += response[0] == 200
        if fault == "repeated":
            return forward()
        return {"lost": None, "500": (500, b"")}.get(fault, response)


def commit_foreign(catalog, change):
    """Another engine's commit, which competes with the workers."""
    def succeeds():
        try:
            change(catalog.table(TABLE))
        except CommitFailedException:
            return False
        return True

    wait_until("the foreign commit succeeds", succeeds, LIMIT_S)


def append_row(table):
    row = table.scan(limit=1).to_arrow().to_pylist()[0] | {"id": FOREIGN_ID}
    table.append(pyarrow.Table.from_pylist([row], table.schema().as_arrow()))


def faults(catalog):
    brokers = Brokers(FOLDER / "three")
    brokers.start_all()
    brokers.wait_in_sync()
    brokers.run("topic", "create", TOPIC, "--partitions", PARTITIONS)
    registries = [f"http://127.0.0.1:{brokers.registry_port + node}" for node in NODES]
    orders = Orders(brokers.bootstrap, avro(registries[0], "orders-value", record(*FIELDS)))
    orders.start()
    unreliable = Unreliable()
    workers = [
        Worker(TOPIC, "--table", TABLE, "--catalog", gateway.url, "--bootstrap", brokers.bootstrap,
               "--registry", ",".join(registries), "--commit-interval", 1,
               "--set", "session.timeout.ms=4000", "--set", "upkeep.interval.ms=3000")
        for gateway in [Gateway(catalog, unreliable)] * 2]

    def goes_on(after):
        """Waits for rows that are produced from now on."""
        goal = len(orders.good) + 100
        check(f"rows arrive after {after}", eventually(lambda: catalog.count(TABLE) > goal),
              "\n".join(worker.log for worker in workers))

    goes_on("the start")
    quick = {"history.expire.max-snapshot-age-ms": "5000", "commit.manifest.min-count-to-merge": "5"}
    commit_foreign(catalog, lambda table: table.transaction().set_properties(quick).commit_transaction())
    for node, worker in zip(NODES, workers * 2, strict=False):
        worker.kill()
        brokers.end(node, signal.SIGKILL, 10)
        worker.start()
        brokers.start(node)
        brokers.wait_in_sync()
        goes_on(f"a kill of a worker and of broker {node}")
    orders.encode = avro(registries[1], "orders-value", record(*LATER_FIELDS))
    catalog.kill()
    catalog.start()
    goes_on("a kill of the catalog and a new schema")
    commit_foreign(catalog, append_row)
    workers[0].process.send_signal(signal.SIGSTOP)
    goes_on("a foreign commit, while a worker is frozen")
    workers[0].process.send_signal(signal.SIGCONT)
    goes_on("it has thawed")
    orders.ended.set()
    orders.join()

    def is_done():
        row = status(brokers.bootstrap)[TABLE]
        return (row["lag"], row["workers"], row["rows"]) == (0, 2, len(orders.good) + 1)

    check("status shows both workers, all rows and no lag", eventually(is_done),
          json.dumps(status(brokers.bootstrap)))

    def has_expired():
        oldest = sorted(catalog.table(TABLE).snapshots(), key=lambda snapshot: snapshot.sequence_number)[:2]
        return [bool(snapshot.summary["ringlane.position"]) for snapshot in oldest] == [True, False]

    check("the snapshots before the foreign one's parent expire", eventually(has_expired), "\n".join(worker.log for worker in workers))
    check("both workers end cleanly", [worker.stop() for worker in workers] == [0, 0])
    verify(catalog, orders)
    check(f"responses were lost: {dict(unreliable.seen)}",
          all(unreliable.seen[fault] for fault in ("lost", "repeated", "500")))
    brokers.kill_all()


def verify(catalog, orders):
    expected = sorted(orders.good | {FOREIGN_ID})
    rows = catalog.rows(TABLE)
    check(f"pyiceberg reads each of {len(orders.good)} committed records once",
          sorted(row["id"] for row in rows) == expected, f"it has {len(rows)} rows")
    found = catalog.query(f"select id from lake.{TABLE} order by id")
    check("and so does DuckDB", [number for number, in found] == expected)
    own = [row for row in rows if row["id"] != FOREIGN_ID]
    check("each row has its values and its key",
          all((row["quantity"], row["note"], int(row["_kafka_key"]))
              == (row["id"] % 9, f"n{row['id']}", row["id"]) for row in own))
    check("only later rows have the new column", {row["coupon"] for row in own} == {None, "spring"})
    dead = sorted(int(row["_kafka_key"]) for row in catalog.rows(f"{TABLE}_dead_letters"))
    check(f"each of {len(orders.bad)} bad records is a dead letter once", dead == sorted(orders.bad))
    table = catalog.table(TABLE)
    commits, manifests = table.metadata.last_sequence_number, table.current_snapshot().manifests(table.io)
    check(f"of {commits} commits, {len(manifests)} manifests remain", len(manifests) < commits / 2)
