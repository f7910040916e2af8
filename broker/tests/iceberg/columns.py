"""What becomes of each type, of a changed schema, and of a table that another engine changes."""
import datetime
import decimal
import json
import math
import uuid

from harness import check
from lake import eventually
from pyiceberg.io.pyarrow import PyArrowFileIO
from pyiceberg.schema import Schema
from pyiceberg.transforms import BucketTransform, DayTransform, MonthTransform
from pyiceberg.types import IntegerType, NestedField, TimeType
from topics import avro, record, register

NOON = datetime.datetime(2024, 2, 29, 12, 0, 0, 123000, datetime.UTC)
NOON_MS = int(NOON.timestamp() * 1000)


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


def own_columns(row):
    return {name: value for name, value in row.items() if not name.startswith("_kafka_")}


def check_rows(title, source, topic, expected, *arguments):
    code, log = source.load(topic, *arguments)
    rows = [own_columns(row) for row in source.catalog.rows(f"shop.{topic}")] if code == 0 else log
    check(title, rows == expected, f"{rows}\n{expected}")


def avro_types(source):
    node = {"type": "record", "name": "Node", "fields": [{"name": "next", "type": ["null", "Node"]}]}
    point = record(("x", "int"), ("tags", {"type": "array", "items": ["null", "string"]}))
    # Each has its type, a value, and the value in the table if that differs.
    cases = {
        "flag": ("boolean", True), "small": ("int", -7), "large": ("long", 2**62),
        "single": ("float", 1.5), "double": ("double", -0.25), "raw": ("bytes", b"\xff\0"),
        "text": ("string", "é" * 40), "absent": (["null", "string"], None),
        "color": ({"type": "enum", "name": "Color", "symbols": ["RED", "BLUE"]}, "BLUE"),
        "digest": ({"type": "fixed", "name": "Digest", "size": 3}, b"abc"),
        "cents": (logical("bytes", "decimal", precision=9, scale=2), decimal.Decimal("-1.28")),
        "price": (logical("bytes", "decimal", precision=18, scale=4), decimal.Decimal("12.5000")),
        "huge": (logical("bytes", "decimal", precision=38, scale=0), decimal.Decimal(-10**37)),
        "day": (logical("int", "date"), NOON.date()),
        "time": (logical("int", "time-millis"), NOON.time(), "12:00:00.123"),
        "at": (logical("long", "timestamp-millis"), NOON),
        "local": (logical("long", "local-timestamp-micros"), NOON.replace(tzinfo=None)),
        "id": (logical("string", "uuid"), uuid.UUID(int=2**100 + 5), "00000010-0000-0000-0000-000000000005"),
        "points": ({"type": "array", "items": point | {"name": "Point"}},
                   [{"x": 1, "tags": []}, {"x": 2, "tags": ["a", None]}]),
        "counts": ({"type": "map", "values": "long"}, {"a": 1, "b": 2}, [("a", 1), ("b", 2)]),
        "either": (["null", "int", "string"], "s", {"int": None, "string": "s"}),
        "chain": (node, {"next": {"next": None}}, {"next": '{"next":null}'}),
    }
    source.create("types")
    encode = avro(source.registry, "types-value", record(*((name, case[0]) for name, case in cases.items())))
    value = encode({name: case[1] for name, case in cases.items()})
    headers = [("trace", b"1"), ("trace", None)]
    source.send("types", [{"value": value, "key": b"k", "timestamp": NOON_MS, "headers": headers},
                          {"value": None, "key": b"k"}, b"plain text"])
    row = {name: case[-1] for name, case in cases.items()}
    # pyiceberg reads a null list of structs as an empty one.
    nulls = dict.fromkeys(row) | {"points": []}
    check_rows("Avro's types become columns", source, "types", [row, nulls, nulls])
    check("a null list is null for DuckDB",
          source.catalog.query("select count(*) from lake.shop.types where points is null") == [(2,)])
    first, tombstone, plain = source.catalog.rows("shop.types")
    envelope = [first[f"_kafka_{name}"] for name in ("partition", "offset", "timestamp", "key", "headers")]
    check("a row has its partition, offset, timestamp, key and headers",
          envelope == [0, 0, NOON, b"k", [{"key": "trace", "value": b"1"}, {"key": "trace", "value": None}]])
    check("a value without a schema stays bytes",
          [tombstone["_kafka_value"], plain["_kafka_value"]] == [None, b"plain text"])
    found = source.catalog.query(
        "select huge, cents, id, points[2].tags, counts['b'], either.string, text from lake.shop.types "
        "where small = -7 and cents < 0 and huge < 0 and text > 'é' and day = '2024-02-29' and single = 1.5")
    check("DuckDB reads them, through the statistics",
          found == [(row["huge"], row["cents"], row["id"], ["a", None], 2, "s", row["text"])], str(found))
    table = source.catalog.table("shop.types")
    filters = ["small = -7", "large > 5", "cents = -1.28", "price >= 12.5000", "double < 0", "flag = true",
               f"text = '{row['text']}'", "_kafka_timestamp < '2024-03-01T00:00:00+00:00'", "small > 0"]
    planned = [len(list(table.scan(row_filter=text).plan_files())) for text in filters]
    check("bounds and partitions prune exactly the files that cannot match",
          planned == [1] * 8 + [0], str(planned))


def other_languages(source):
    proto = """syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Other { bool unused = 1; }
        message Event { uint64 id = 1; optional string name = 2; repeated sint32 deltas = 3;
          map<string, int32> counts = 4; google.protobuf.Timestamp at = 5; Kind kind = 6;
          enum Kind { PLAIN = 0; } }"""
    prefix = register(source.registry, "events-value", proto, "PROTOBUF") + b"\x02\x02"
    message = b"\x08" + b"\xff" * 9 + b"\x01\x1a\x02\x01\x04\x22\x05\x0a\x01a\x10\x07\x2a\x02\x08\x3c"
    source.create("events")
    source.send("events", [prefix + message])
    at = datetime.datetime(1970, 1, 1, 0, 1, tzinfo=datetime.UTC)
    check_rows("Protobuf's second message becomes columns", source, "events", [
        {"id": 2**64 - 1, "name": None, "deltas": [-1, 2], "counts": [("a", 7)], "at": at, "kind": "PLAIN"}])
    precise = prefix + b"\x2a\x04\x08\x3c\x10\x07"
    source.send("events", [precise])
    code, log = source.load("events")
    check("a timestamp with nanoseconds keeps its record's bytes",
          code == 0 and [row.get("_kafka_value") for row in source.catalog.rows("shop.events")] == [None, precise], log)

    schema = {"type": "object", "properties": {
        "id": {"type": "integer"}, "score": {"oneOf": [{"type": "null"}, {"type": "number"}]},
        "tags": {"type": "array", "items": {"type": "string"}}, "any": {}}}
    prefix = register(source.registry, "clicks-value", schema, "JSON")
    source.create("clicks")
    source.send("clicks", [prefix + b'{"id": 1, "score": 2, "tags": ["a"], "any": [1.10], "more": true}'])
    check_rows("JSON Schema becomes columns, and other members are kept", source, "clicks", [
        {"any": "[1.10]", "id": 1, "score": 2.0, "tags": ["a"], "_undeclared": '{"more":true}'}])


def evolution(source):
    def send(value, *fields):
        source.send("people", [avro(source.registry, "people-value", record(*fields))(value)])

    source.create("people")
    send({"age": 1, "name": "a"}, ("age", "int"), ("name", "string"))
    send({"age": 2**40, "size": math.inf}, ("age", "long"), ("size", "float"))
    send({"age": 0.5}, ("age", "double"))
    source.send("people", [b"\0\0\1\0\0unknown"])
    send({"age": 3, "name": "c"}, ("age", "int"), ("name", "string"))
    check_rows("columns are added and promoted", source, "people", [
        {"age": 1, "name": "a", "size": None}, {"age": 2**40, "name": None, "size": math.inf},
        {"age": 3, "name": "c", "size": None}], "--set", "schema.mismatch=dead-letters")
    dead = [(row["_kafka_offset"], row["reason"]) for row in source.catalog.rows("shop.people_dead_letters")]
    check("by a setting, a change that Iceberg cannot take and an unknown schema are dead letters with reasons",
          [offset for offset, _ in dead] == [2, 3] and "age is long" in dead[0][1] and "65536" in dead[1][1],
          str(dead))

    with source.catalog.table("shop.people").update_schema() as update:
        update.rename_column("name", "full_name")
    with source.catalog.table("shop.people").update_spec() as update:
        update.add_identity("age")
    send({"age": 4, "name": "d"}, ("age", "int"), ("name", "string"))
    source.load("people")
    found = source.catalog.query("select full_name from lake.shop.people where age in (1, 4) order by age")
    check("a column that was renamed in the table keeps its values, under a new spec",
          found == [("a",), ("d",)], str(found))

    table = source.catalog.table("shop.people")
    table.manage_snapshots().rollback_to_snapshot(table.current_snapshot().parent_snapshot_id).commit()
    source.load("people")
    check("what a rollback removes is loaded again", source.catalog.count("shop.people") == 4)


def identity(source):
    def load(name, number):
        schema = f'syntax = "proto3"; message Note {{ string {name} = 1; }} message Reply {{ string answer = 1; }}'
        prefix = register(source.registry, "notes-value", schema, "PROTOBUF")
        source.send("notes", [prefix + b"\0\x0a\x01" + str(number).encode()])
        source.load("notes")
        return prefix

    source.create("notes")
    load("title", 1)
    prefix = load("subject", 2)
    source.catalog.table("shop.notes").update_schema().rename_column("subject", "headline").commit()
    source.send("notes", [prefix + b"\x02\x02\x0a\x01r"])
    load("title", 3)
    found = source.catalog.query("select headline, answer, _kafka_schema_name from lake.shop.notes order by _kafka_offset")
    check("a Protobuf field keeps its column through renames, and rows name their message",
          found == [("1", None, "Note"), ("2", None, "Note"), (None, "r", "Reply"), ("3", None, "Note")], str(found))


def released_table(source):
    """Release 0.5 has set this property in each table that it created."""
    source.catalog.client().create_namespace_if_not_exists("shop")
    schema = Schema(NestedField(1, "born", IntegerType()), NestedField(2, "time", TimeType()))
    source.catalog.client().create_table("shop.released", schema, properties={"ringlane.max-snapshot-age-ms": "86400000"})
    fields = [("born", {"type": "int", "connect.name": "io.debezium.time.Date"}), ("time", logical("int", "time-millis"))]
    value = avro(source.registry, "released-value", record(*fields))({"born": 7, "time": NOON.time()})
    source.create("released")
    source.send("released", [{"value": value, "key": "k"}])
    check_rows("a table of release 0.5 keeps its types", source, "released", [{"born": 7, "time": NOON.time()}])
    names = set(source.catalog.table("shop.released").schema().column_names)
    check("and gets no columns for keys and schemas", not names & {"_kafka_key_text", "_kafka_schema_id"}, str(names))


def partitions(source):
    fields = [("id", "long"), ("region", ["null", "string"]), ("at", logical("long", "timestamp-micros"))]
    encode = avro(source.registry, "sales-value", record(*fields))
    source.create("sales")
    sales = [{"id": n, "region": [None, "north/é", "süd"][n % 3], "at": NOON - datetime.timedelta(days=n * 4000)}
             for n in range(9)]
    source.send("sales", [{"value": encode(sale), "timestamp": NOON_MS} for sale in sales])
    code, log = source.load("sales", "--partition-by", "day, month(at), bucket(16, id), truncate(2, region)")
    table = source.catalog.table("shop.sales")

    def partition(sale):
        day, month, bucket = (transform.transform(table.schema().find_type(column)) for transform, column
                              in [(DayTransform(), "at"), (MonthTransform(), "at"), (BucketTransform(16), "id")])
        return day(NOON), month(sale["at"]), bucket(sale["id"]), sale["region"] and sale["region"][:2]

    found = {tuple(task.file.partition[index] for index in range(4)) for task in table.scan().plan_files()}
    check("each transform gives what pyiceberg's gives", code == 0 and found == set(map(partition, sales)),
          f"{log}{found}")


def upkeep(source):
    source.create("logs")
    worker = source.worker("logs", "--table", "shop.logs", "--partition-by", "none",
                           "--set", "commit.interval.ms=100", "--set", "upkeep.interval.ms=1000")

    def send(count):
        for _ in range(count):
            before = source.catalog.count("shop.logs")
            source.send("logs", [b"line"])
            assert eventually(lambda before=before: source.catalog.count("shop.logs") > before), worker.log

    send(3)
    table = source.catalog.table("shop.logs")
    data = next((source.catalog.folder / "shop/logs/data").glob("ringlane-*"))
    replaced = list(data.iterdir())
    orphan, foreign = data / "0000000000001-0.parquet", data.parent / "0000000000001-0.parquet"
    for path in orphan, foreign:
        path.touch()
    # What a compaction does.
    table.overwrite(table.scan().to_arrow())
    quick = {"history.expire.max-snapshot-age-ms": "1", "commit.manifest.min-count-to-merge": "3"}
    table.transaction().set_properties(quick).commit_transaction()
    send(5)
    check("its own orphan is deleted, and the other engine's snapshots stay with their files",
          eventually(lambda: not orphan.exists(), 30) and all(path.exists() for path in replaced), worker.log)
    table = source.catalog.table("shop.logs")
    compaction = [snapshot.snapshot_id for snapshot in table.snapshots() if not snapshot.summary["ringlane.position"]]
    table.maintenance.expire_snapshots().by_ids(compaction).commit()
    check("once it has expired them, the files that it replaced are deleted",
          eventually(lambda: not any(path.exists() for path in replaced), 30), worker.log)
    worker.stop()
    table = source.catalog.table("shop.logs")
    offsets = [row["_kafka_offset"] for row in source.catalog.rows("shop.logs")]
    check("all rows and the other engine's file remain", offsets == list(range(8)) and foreign.exists())
    entries = [entry for manifest in table.current_snapshot().manifests(PyArrowFileIO())
               for entry in manifest.fetch_manifest_entry(PyArrowFileIO())]
    check("merged entries keep their sequence numbers",
          len({entry.sequence_number for entry in entries}) == 6 and any(entry.status == 0 for entry in entries))
    check("DuckDB reads the merged manifests", source.catalog.query("select count(*) from lake.shop.logs") == [(8,)])
    table.append(table.scan(limit=1).to_arrow())
    own = [snapshot.snapshot_id for snapshot in table.snapshots() if snapshot.summary["ringlane.position"]]
    table.maintenance.expire_snapshots().by_ids(own).commit()
    source.send("logs", [b"line"])
    source.load("logs")
    check("the offsets survive the expiry of all its snapshots", source.catalog.count("shop.logs") == 10,
          json.dumps(source.catalog.table("shop.logs").properties))
