"""The guide's queries and repairs, with Debezium: after migrations, without the envelope, and for
MongoDB."""
import json
import re
import subprocess

import duckdb
import pymongo
from debezium import Postgres, start, start_connect
from harness import ROOT, VENV, check, free_port, wait_until
from lake import FOLDER, LIMIT_S, eventually

GUIDE = (ROOT / "docs/reference/iceberg.md").read_text()
ENVELOPE, FLAT, DOCUMENTS = re.findall(r"```sql\n(.*?);", GUIDE, re.DOTALL)
REWRITE = {"transforms.flat.delete.tombstone.handling.mode": "rewrite"}
NOT_DELETED = " " + re.search(r"`(and [^`]*__deleted[^`]*)`", GUIDE)[1]


def flattening(name):
    return {"transforms": "flat", "transforms.flat.type": f"io.debezium.{name}"}


class Capture:
    """Connect and a worker for one table. Each prefix of a topic has its connector and query."""

    def __init__(self, source, table, connectors, queries):
        topics = [f"{prefix}.{table}" for prefix in connectors]
        for topic in topics:
            source.create(topic, 2)
        self.queries = {
            topic: re.sub(r"lake\.shop\.\w+", f"lake.shop.{topic.replace('.', '_')}", query)
            for topic, query in zip(topics, queries, strict=True)}
        self.catalog, self.connect = source.catalog, start_connect(source, connectors)
        self.worker = source.worker(*topics, "--namespace", "shop", "--commit-interval", 1)

    def rows(self, query):
        try:
            return self.catalog.query(query)
        except duckdb.Error as error:
            # The table or a column may not exist yet.
            return error

    def expect(self, title, columns, expected):
        for topic, state in self.queries.items():
            query = f"select {columns} from ({state}) order by 1"
            is_right = eventually(lambda query=query: self.rows(query) == expected, 120)
            check(f"{topic}: {title}", is_right, "" if is_right else
                  f"{self.rows(query)}\n{self.worker.log}"
                  + (FOLDER / "connect.log").read_text()[-2000:])

    def stop(self, database):
        self.worker.stop()
        for process in self.connect, database:
            process.terminate()
            process.wait()


def migrations(source):
    postgres = Postgres()
    postgres.run("""
        create table people (id int primary key, city text, price numeric(10, 2), x int);
        insert into people select n, 'c' || n, n, n from generate_series(1, 3) n""")
    flat = postgres.connector | flattening("transforms.ExtractNewRecordState")
    connectors = {"whole": postgres.connector | {"skipped.operations": "none"},
                  "flat": flat | {"slot.name": "flat"},
                  "marked": flat | REWRITE | {"slot.name": "marked"}}
    # Otherwise the connectors compete to create it.
    postgres.run("create publication dbz_publication for all tables")
    capture = Capture(source, "public.people", connectors, [ENVELOPE, FLAT, FLAT + NOT_DELETED])
    capture.expect("the snapshot", "id", [(1,), (2,), (3,)])
    postgres.run("""alter table people rename city to town;
        alter table people add active boolean not null default true, add note text, drop x,
            alter price type numeric(12, 4);
        delete from people where id = 3; update people set price = 2.5 where id = 2""")
    capture.expect("a migration leaves older rows as the guide says",
                   "id, town, coalesce(town, city), active, note, x, price",
                   [(1, None, "c1", None, None, 1, 1), (2, "c2", "c2", True, None, None, 2.5)])
    repair = re.search(r"`(update customers set .*?)`", GUIDE)[1]
    postgres.run(repair.replace("customers", "people"))
    capture.expect("the guide's repair gives the database's rows", "id, town, city, active, x",
                   [(1, "c1", None, True, None), (2, "c2", None, True, None)])
    postgres.run("truncate people; insert into people (id) values (4)")
    capture.expect("a truncation neither removes a row nor adds one", "id", [(1,), (2,), (4,)])
    capture.stop(postgres.process)


def start_mongodb():
    """Returns the process and the URL of a replica set, which change streams need."""
    prefix, port, data = VENV.parent / "mongodb", free_port(), FOLDER / "mongodb"
    if not (prefix / "bin").exists():
        install = ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "mongodb"]
        subprocess.run(install, check=True)
    data.mkdir()
    process = start([prefix / "bin/mongod", "--dbpath", data, "--port", str(port),
                     "--replSet", "one", "--bind_ip", "127.0.0.1", "--nounixsocket"], "mongodb")
    with pymongo.MongoClient("127.0.0.1", port, directConnection=True) as client:
        members = [{"_id": 0, "host": f"127.0.0.1:{port}"}]
        client.admin.command("replSetInitiate", {"_id": "one", "members": members})
        wait_until("MongoDB has a primary",
                   lambda: client.admin.command("hello")["isWritablePrimary"], LIMIT_S, 0.2)
    return process, f"mongodb://127.0.0.1:{port}/?replicaSet=one"


def mongodb(source):
    process, url = start_mongodb()
    carts = pymongo.MongoClient(url).shop.carts
    carts.insert_many({"_id": number, "items": [], "owner": None, "home": {}}
                      for number in (1, 2, 3))
    connector = {"connector.class": "io.debezium.connector.mongodb.MongoDbConnector",
                 "mongodb.connection.string": url}
    flat = connector | flattening("connector.mongodb.transforms.ExtractNewDocumentState")
    shape = {"_id": "int", "items": [{"sku": "text"}], "owner": {"id": "int"},
             "home": {"zip": "int"}}
    by_id = FLAT.replace(" id is", " _id is")
    capture = Capture(
        source, "shop.carts", {"mongo": connector, "documents": flat, "flagged": flat | REWRITE},
        [f"select unnest(from_json(document, '{json.dumps(shape)}')) from ({DOCUMENTS})",
         by_id, by_id + NOT_DELETED])
    capture.expect("the snapshot", "_id", [(1,), (2,), (3,)])
    full = {"items": [{"sku": "tea"}], "owner": {"id": 7}, "home": {"zip": 1}}
    carts.update_many({}, {"$set": full})
    carts.update_one({"_id": 2}, {"$set": {"items": [], "owner": None, "home": {}}})
    carts.delete_one({"_id": 3})
    capture.expect("the query gives the collection", "_id, items, owner, home",
                   [(1, *full.values()), (2, [], None, {"zip": None})])
    carts.database.client.close()
    capture.stop(process)
