"""Debezium captures a PostgreSQL table, and the guide's query gives that table back."""
import atexit
import datetime
import decimal
import json
import random
import re
import subprocess

from harness import ROOT, VENV, check, free_port, wait_until
from lake import FOLDER, HERE, LIMIT_S, eventually, status

TOPIC, TABLE = "db.public.customers", "shop.customers"
COLUMNS = """id int, region text, name text default 'none', balance numeric(10, 2), rate numeric, born date, created timestamp,
    paid timestamptz, opens time, token uuid, ends timestamp(3), primary key (id, region)"""
INFINITIES = """insert into customers (id, region, born, created, paid, ends) values
    ({0}, '+', 'infinity', 'infinity', 'infinity', 'infinity'), ({0}, '-', '-infinity', '-infinity', '-infinity', '-infinity');"""
ROW = """{id}, 'r{region}', 'né''{id}', {cents} / 100.0, {cents} / 8.0, date '1969-12-01' + {id},
    timestamp '2024-03-01 10:22:47.048491' + interval '{id} minutes', '2024-03-01 00:00:00.5+02', '08:30:01.25', gen_random_uuid()"""


class Postgres:
    def __init__(self):
        prefix, self.port = VENV.parent / "postgresql", free_port()
        self.programs, data = prefix / "bin", FOLDER / f"postgres-{self.port}"
        self.connector = {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1", "database.port": self.port, "database.user": "postgres",
            "database.dbname": "postgres", "plugin.name": "pgoutput"}
        if not self.programs.exists():
            subprocess.run(["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "postgresql"], check=True)
        # PostgreSQL refuses to run as root.
        user = ["unshare", "--user", "--map-user=1000"]
        subprocess.run([*user, self.programs / "initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-sync", data],
                       check=True, stdout=subprocess.DEVNULL)
        settings = ["wal_level=logical", "listen_addresses=127.0.0.1", "unix_socket_directories=", f"port={self.port}", "timezone=UTC"]
        self.process = start([*user, self.programs / "postgres", "-D", data, *(f"--{each}" for each in settings)], "postgres")
        ready = [self.programs / "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(self.port)]
        wait_until("PostgreSQL is ready", lambda: subprocess.call(ready) == 0, LIMIT_S, 0.2)

    def run(self, sql):
        command = [self.programs / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", f"postgresql://postgres@127.0.0.1:{self.port}"]
        return subprocess.run(command, input=sql, text=True, stdout=subprocess.PIPE, check=True, timeout=LIMIT_S).stdout


def start(command, name):
    with open(FOLDER / f"{name}.log", "ab") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
    atexit.register(process.terminate)
    return process


def start_connect(source, connectors):
    """Debezium and Connect's JSON converter have their default settings, but for the one of the guide."""
    jars = subprocess.run([HERE / "catalog", "jars", "debezium"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    files = {FOLDER / "connect.properties": {
        "bootstrap.servers": source.bootstrap, "listeners": f"http://127.0.0.1:{free_port()}",
        "key.converter": "org.apache.kafka.connect.json.JsonConverter", "plugin.discovery": "service_load",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter", "offset.storage.file.filename": FOLDER / "offsets",
        "value.converter.replace.null.with.default": "false",
    }}
    for prefix, settings in connectors.items():
        files[FOLDER / f"{prefix}.properties"] = settings | {"name": prefix, "topic.prefix": prefix}
    for path, settings in files.items():
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return start(["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/connect/*:{jars}/debezium/*",
                  "org.apache.kafka.connect.cli.ConnectStandalone", *files], "connect")


def changes(draw, count):
    """Inserts, updates and deletes, which also change keys and bring deleted ones back."""
    for _ in range(count):
        number, cents = draw.randrange(200), draw.randrange(-10**6, 10**6)
        row = ROW.format(id=number, region=number % 3, cents=cents)
        yield draw.choice([
            *[f"insert into customers values ({row}) on conflict do nothing;"] * 3,
            *[f"update customers set balance = {cents} / 100.0, name = null where id = {number};"] * 2,
            f"update customers set region = region || '{cents}' where id = {number};",
            f"delete from customers where id = {number};"])


def comparable(name, value):
    """Takes a value of either database."""
    if value is None or name not in ("balance", "rate", "born", "created", "paid", "ends"):
        return value
    if name in ("balance", "rate"):
        return decimal.Decimal(value)
    ends = {"infinity": "9999-12-31T23:59:59.999999Z", "-infinity": "0001-01-01T00:00:00Z"}
    moment = datetime.datetime.fromisoformat(ends.get(value, value)).replace(tzinfo=None)
    return moment.date() if name == "born" else moment


def by_key(lines):
    rows = (json.loads(line, parse_float=decimal.Decimal) for line in lines)
    return sorted(([(name, comparable(name, value)) for name, value in sorted(row.items())] for row in rows), key=lambda row: (dict(row)["id"], dict(row)["region"]))


def change_data_capture(source):
    postgres, draw = Postgres(), random.Random(1)
    postgres.run(f"create table customers ({COLUMNS});" + INFINITIES.format(-1) + "".join(changes(draw, 100)))
    source.create(TOPIC, 3)
    connect = start_connect(source, {"db": postgres.connector})
    worker = source.worker(TOPIC, "--table", TABLE, "--commit-interval", 1, "--set", "session.timeout.ms=3000",
                           "--partition-by", "day(after.created)")
    for turn in range(4):
        before = source.catalog.count(TABLE)
        postgres.run("".join(changes(draw, 300)))
        check(f"changes arrive after {turn} kills", eventually(lambda before=before: source.catalog.count(TABLE) > before),
              worker.log + (FOLDER / "connect.log").read_text()[-2000:])
        postgres.run("".join(changes(draw, 300)))
        worker.kill()
        worker.start()
    # The keys' inline schema changes, and with it their partitions.
    postgres.run("alter table customers add column level int, alter id type bigint;"
                 + "".join(changes(draw, 300)) + INFINITIES.format(-2) + "update customers set level = 1 where id = -2;")
    expected = by_key(postgres.run("select row_to_json(customers) from customers").splitlines())
    query = re.search(r"```sql\n(select \"after\".*?);", (ROOT / "docs/reference/iceberg.md").read_text(), re.DOTALL)[1]

    def current():
        rows = source.catalog.query(f"set timezone = 'UTC'; select to_json(state) from ({query}) state")
        return by_key(line for line, in rows)

    is_equal = eventually(lambda: current() == expected, 60)
    check(f"the guide's query gives the {len(expected)} rows that PostgreSQL has", is_equal,
          f"{worker.log}{next((pair for pair in zip(current(), expected, strict=False) if pair[0] != pair[1]), '')}")
    schema = source.catalog.table(TABLE).schema()
    types = [str(schema.find_type(f"after.{name}")) for name in ("balance", "born", "created", "paid")]
    check("dates, times and decimals have their types", types == ["decimal(10, 2)", "date", "timestamp", "timestamptz"], str(types))
    places = [(row["_kafka_partition"], row["_kafka_offset"]) for row in source.catalog.rows(TABLE)]
    check("no change is there twice, or a dead letter",
          len(set(places)) == len(places) and status(source.bootstrap)[TABLE]["dead_letters"] == 0)
    worker.stop()
    for process in connect, postgres.process:
        process.terminate()
        process.wait()
