"""The requests that Confluent's manual describes, our own reads, and bad input, on one broker."""
import base64
import collections
import concurrent.futures
import contextlib
import http.client
import json
import random
import subprocess
import zlib

from harness import check, wait_until
from proxy import V2, media, same

SCHEMAS = {
    "avro": json.dumps({"type": "record", "name": "Item", "fields": [{"name": "label", "type": "string"}]}),
    "jsonschema": json.dumps({"type": "object", "properties": {"label": {"type": "string"}}}),
    "protobuf": 'syntax = "proto3"; message Item { string label = 1; }',
}
VALUES = {"binary": "AP8=", "json": {"id": 2**63 + 1}, "string": "Grüße"} | {name: {"label": "tea"} for name in SCHEMAS}


def values(records):
    return [record["value"] for record in records] if isinstance(records, list) else records


def version_2(proxy):
    for name, value in VALUES.items():
        proxy.create(name)
        schema = {"value_schema": SCHEMAS[name]} if name in SCHEMAS else {}
        status, first = proxy.produce(name, [{"value": value}], name, **schema)
        by_id = {"value_schema_id": first.get("value_schema_id")}
        second = proxy.produce(name, [{"value": value}, {"value": None}], name, **by_id)[1]
        instance = proxy.consumer(name, name, format=name)
        same(f"{name}: the first poll has what was produced",
             (status, [row["offset"] for row in second.get("offsets", [])], values(proxy.poll(instance, name))),
             (200, [1, 2], [value, value, None]))
        proxy.call(instance, "-X", "DELETE")
    same("another client decodes the records",
         proxy.run("consume", "avro", "--until-end", "--decode", "--registry", proxy.registry).split("\n")[0], '{"label":"tea"}')

    proxy.produce("protobuf", [{"value": {}}], "protobuf", value_schema=SCHEMAS["protobuf"])
    same("Protobuf's default values are shown", data(proxy.read("protobuf", "offset=3")[1]), [{"label": ""}])

    proxy.create("keyed", 7)
    keys = [f"key-{number}" for number in range(20)]
    offsets = proxy.produce("keyed", [{"key": key, "value": "v"} for key in keys], "string")[1]["offsets"]
    kcat = ["kcat", "-b", proxy.broker.bootstrap, "-t", "keyed"]
    subprocess.run([*kcat, "-P", "-K:", "-X", "partitioner=murmur2_random"], check=True, text=True, timeout=60,
                   input="".join(f"{key}:v\n" for key in keys))
    stored = subprocess.run([*kcat, "-Ceq", "-f", r"%k %p\n"], check=True, capture_output=True, text=True, timeout=60)
    same("keys choose the partitions of Java's partitioner",
         set(stored.stdout.splitlines()), {f"{key} {row['partition']}" for key, row in zip(keys, offsets, strict=True)})
    proxy.create("hashed", 7)
    kcat[-1] = "hashed"
    subprocess.run([*kcat, "-P", "-K:"], check=True, text=True, timeout=60, input="".join(f"{key}:v\n" for key in keys[:10]))
    proxy.produce("hashed", [{"key": key, "value": "v"} for key in keys], "string")
    proxy.reports("hashed", *({"key": {"type": "STRING", "data": key}} for key in keys))
    proxy.call(f"/webhooks/hashed?key={keys[0]}", body={})
    stored = subprocess.run([*kcat, "-Ceq", "-f", r"%k %p\n"], check=True, capture_output=True, text=True, timeout=60)
    same("or those of the topic's other producers", collections.Counter(stored.stdout.splitlines()),
         {f"{key} {zlib.crc32(key.encode()) % 7}": 2 + (number < 10) + (number == 0) for number, key in enumerate(keys)})
    same("the path names a partition", proxy.produce("keyed/partitions/5", [{"value": 1}])[1]["offsets"][0]["partition"], 5)

    spread = proxy.produce("keyed", [{"value": "x" * 8000}] * 16, "string")[1]["offsets"]
    same("records without a key move on every 16 KiB", {row["partition"] for row in spread}, set(range(7)))

    partition = {"partition": 0, "leader": 1, "replicas": [{"broker": 1, "leader": True, "in_sync": True}]}
    topic = proxy.call("/topics/json")[1]
    same("a topic is described", (topic["name"], topic["partitions"], topic["configs"]["cleanup.policy"]),
         ("json", [partition], "delete"))
    paths = ["/brokers", "/topics/json/partitions", "/topics/json/partitions/0", "/topics/json/partitions/0/offsets"]
    same("so are brokers, partitions and offsets", [proxy.call(path)[1] for path in paths],
         [{"brokers": [1]}, [partition], partition, {"beginning_offset": 0, "end_offset": 3}])
    check("topics are listed", {"json", "keyed"} <= set(proxy.call("/topics")[1]))
    check("the OpenAPI file is served", "/topics/{topic}" in proxy.call("/openapi.json")[1]["paths"])


def version_3(proxy):
    proxy.create("three", 2)
    headers = [{"name": "a", "value": "AQ=="}, {"name": "a", "value": None}]
    (report,) = proxy.reports("three", {
        "partition_id": 1, "headers": headers, "timestamp": "2021-02-05T19:14:42Z",
        "key": {"type": "BINARY", "data": "Zm9v"}, "value": {"type": "JSON", "data": {"a": 1}}})
    del report["cluster_id"]
    same("a report describes its record", report, {
        "error_code": 200, "topic_name": "three", "partition_id": 1, "offset": 0, "timestamp": "2021-02-05T19:14:42Z",
        "key": {"type": "BINARY", "size": 3}, "value": {"type": "JSON", "size": 7}})
    (record,) = proxy.read("three", partition=1)[1]["records"]
    same("headers and the timestamp are stored", (record["headers"], record["timestamp"]), (headers, 1612552482000))

    item = {"label": "rye"}
    reports = proxy.reports(
        "three", {"value": {"type": "AVRO", "schema": SCHEMAS["avro"], "data": item}},
        {"value": {"schema_version": 1, "data": item}}, {"value": {"data": {"wrong": 1}}}, {"value": {"data": item}})
    same("a stream takes schemas, and goes on after a bad record",
         [(row["error_code"], row.get("value", {}).get("subject")) for row in reports],
         [(200, "three-value"), (200, "three-value"), (400, None), (200, "three-value")])
    many = [{"partition_id": 0, "value": {"type": "STRING", "data": "x" * 100}}] * 5000
    offsets = [row.get("offset") for row in proxy.reports("three", *many)]
    same("5,000 reports come in order", offsets, list(range(offsets[0], offsets[0] + 5000)))

    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", proxy.port, timeout=30)) as connection:
        connection.putrequest("POST", "/v3/clusters/any/topics/three/records")
        connection.putheader("Transfer-Encoding", "chunked")
        connection.endheaders(b"2\r\n{}\r\n")
        same("a report comes while its request is open", json.loads(connection.getresponse().readline())["error_code"], 200)


def consumers(proxy):
    proxy.create("read")
    proxy.produce("read", [{"value": number} for number in range(5)])
    place, manual = {"topic": "read", "partition": 0}, {"auto.commit.enable": "false"}
    first = proxy.consumer("group", "read", name="mine", **manual)
    same("a name stays, and is taken", (first, proxy.code("/consumers/group", body={"name": "mine"})),
         ("/consumers/group/instances/mine", 40902))
    same("a poll returns records with their places", proxy.poll(first)[0] | {"timestamp": 0},
         place | {"offset": 0, "key": None, "value": 0, "timestamp": 0, "headers": []})
    same("the subscription and the assignment are shown", [proxy.call(f"{first}/{part}")[1] for part in ("subscription", "assignments")],
         [{"topics": ["read"]}, {"partitions": [place]}])
    proxy.call(f"{first}/offsets", body={"offsets": []})
    same("an empty list commits nothing", proxy.call(f"{first}/offsets")[1], {"offsets": []})
    proxy.call(f"{first}/offsets", body={"offsets": [place | {"offset": 2}]})
    same("the group stores the offset after the committed one",
         proxy.call(f"{first}/offsets", "-X", "GET", body={"partitions": [place]})[1], {"offsets": [place | {"offset": 3, "metadata": ""}]})
    same("a deleted instance is gone", (proxy.code(first, "-X", "DELETE"), proxy.code(f"{first}/records")), (204, 40403))
    second = proxy.consumer("group", **manual)
    proxy.call(f"{second}/subscription", body={"topic_pattern": "re.d"})
    same("the next instance goes on there", values(proxy.poll(second)), [3, 4])
    same("another format is refused", proxy.poll(second, "avro")["error_code"], 40601)
    proxy.call(f"{second}/subscription", "-X", "DELETE")
    proxy.call(f"{second}/assignments", body={"partitions": [place]})
    found = []
    for part, body in [("", {"offsets": [place | {"offset": 4}]}), ("/beginning", {"partitions": []}), ("/end", {"partitions": [place]})]:
        proxy.call(f"{second}/positions{part}", body=body)
        found.append(values(proxy.poll(second, query="timeout=100")))
    same("an instance seeks", found, [[4], [0, 1, 2, 3, 4], []])
    proxy.call(f"{second}/positions", body={"offsets": [place | {"offset": 20}]})
    proxy.poll(second, query="max_bytes=1")
    proxy.call(f"{second}/offsets", "-X", "POST")
    same("an offset beyond the log is reset, not committed", proxy.call(f"{second}/offsets")[1]["offsets"][0]["offset"], 1)
    instances = [second, *(proxy.consumer("group") for _ in range(3))]
    same("one instance too many is refused", proxy.code("/consumers/group", body={}), 429)
    for instance in instances:
        proxy.call(instance, "-X", "DELETE")


def rebalances(proxy):
    proxy.create("shared", 2)
    proxy.produce("shared", [{"value": partition, "partition": partition} for partition in range(2)])
    first, second = (proxy.consumer("pair", "shared", **{"auto.commit.enable": "false"}) for _ in range(2))
    polled = values(proxy.poll(first))
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        joining = pool.submit(proxy.poll, second)
        # The first is still processing, for some of its heartbeats.
        concurrent.futures.wait([joining], timeout=4)
        status = proxy.code(f"{first}/offsets", "-X", "POST")
        same("a rebalance waits for the commit of the last poll", (sorted(polled), status, joining.result()), ([0, 1], 200, []))
    (lost,) = proxy.call(f"{second}/assignments")[1]["partitions"]
    same("a partition that was lost takes no commit", proxy.code(f"{first}/offsets", body={"offsets": [lost | {"offset": -1}]}), 40903)
    for instance in first, second:
        proxy.call(instance, "-X", "DELETE")


def shared_batches(proxy):
    proxy.run("topic", "create", "compacted", "--partitions", 1, "--config", "cleanup.policy=compact")

    def produce(number):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", proxy.port, timeout=30)) as connection:
            records = [{"key": "k" if number % 2 else None, "value": number}] * 2
            connection.request("POST", "/topics/compacted", json.dumps({"records": records}), {"Content-Type": media("json")})
            return [row["error_code"] for row in json.load(connection.getresponse())["offsets"]]

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        same("a record without a key fails no other request", list(pool.map(produce, range(200))), [[50002] * 2, [None] * 2] * 100)


@contextlib.contextmanager
def events(proxy, topic, **headers):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", proxy.port, timeout=30)) as connection:
        connection.request("GET", f"/topics/{topic}/partitions/0/records?format=json", headers={"Accept": "text/event-stream", **headers})
        yield (json.loads(line[6:])["value"]["data"] for line in connection.getresponse() if line.startswith(b"data: "))


def data(page):
    return [value["data"] for value in values(page["records"])]


def reads(proxy):
    proxy.create("log")
    proxy.reports("log", *({"timestamp": f"2020-01-0{day}T00:00:00Z", "value": {"type": "JSON", "data": day}} for day in range(1, 6)))
    page = proxy.read("log", "offset=1&count=2&format=json")[1]
    same("a read begins at an offset", (data(page), page["next_offset"], page["end_offset"]), ([2, 3], 3, 5))
    same("or at a time", data(proxy.read("log", "timestamp=2020-01-04T00:00:00Z&format=json")[1]), [4, 5])
    same("a time in seconds is refused", proxy.read("log", "timestamp=1578096000")[0], 400)
    same("an offset beyond the log is refused", proxy.read("log", "offset=6")[0], 416)
    proxy.create("decoded")
    schema_id = proxy.produce("decoded", [{"value": {"label": "tea"}}], "avro", value_schema=SCHEMAS["avro"])[1]["value_schema_id"]
    proxy.produce("decoded", [{"value": "/w=="}], "binary")
    same("each value is decoded as what it is", values(proxy.read("decoded")[1]["records"]),
         [{"type": "AVRO", "schema_id": schema_id, "data": {"label": "tea"}}, {"type": "BINARY", "data": "/w=="}])
    with events(proxy, "log", **{"Last-Event-ID": "3"}) as resumed, events(proxy, "log") as whole:
        same("a stream resumes after Last-Event-ID", (next(resumed), next(whole)), (5, 1))
        proxy.produce("log", [{"value": "new\nline"}])
        same("and gets new records", next(resumed), "new\nline")
        same("one reader too many is refused", proxy.read("log")[0], 429)
        status, text = proxy.text("/topics/log/partitions/0/records", "-H", "Accept: text/event-stream", "-H", "Last-Event-ID: 1")
        same("a browser that resumes is told to come again", (status, text.split("\n")[0]), (200, "event: error"))
    # The proxy notices a closed stream only when a keepalive fails.
    wait_until("closed streams no longer count", lambda: proxy.read("log")[0] == 200, 15, 0.1)


def refusals(proxy):
    proxy.create("strict")
    one, path = {"records": [{"value": "AA=="}]}, "/topics/strict"
    for title, code, at, options, body, sending in [
        ("a missing topic", 40401, "/topics/missing", [], one, V2),
        ("a missing partition", 40402, f"{path}/partitions/1", [], one, V2),
        ("broken JSON", 400, path, [], '{"records": [', V2),
        ("no records", 422, path, [], {"records": []}, V2),
        ("one value of two that is no base64", 400, path, [], {"records": [{"value": "AA=="}, {"value": "%"}]}, V2),
        ("Avro without a schema", 42202, path, [], one, media("avro")),
        ("a value that its schema forbids", 42203, path, [], one | {"value_schema": SCHEMAS["avro"]}, media("avro")),
        ("a body beyond the limit", 413, path, [], {"records": [{"value": "A" * 2_000_000}]}, V2),
        ("an HTML form", 415, path, [], one, "text/plain"),
        ("a page of another origin", 40301, path, ["-H", "Origin: http://pages.example"], one, V2),
        ("another host's name", 40301, path, ["-H", "Host: pages.example"], one, V2),
    ]:
        same(f"{title} gets {code}", proxy.code(at, *options, body=body, sending=sending), code)
    noise = base64.b64encode(random.Random(1).randbytes(1_200_000)).decode()  # Compression cannot make it fit.
    rows = proxy.produce("strict", [{"value": noise}, {"value": "small"}], "string")[1]["offsets"]
    same("a record beyond the topic's limit fails alone, and nothing else was stored",
         [(row["error_code"], row["offset"]) for row in rows], [(50002, None), (None, 0)])
    status, body = proxy.produce("strict", [{"value": noise}], "string")
    same("a request that stores nothing fails", (status, body["error_code"], body["offsets"][0]["error_code"]), (413, 413, 50002))
    bad, good = (json.dumps({"partition_id": partition}) for partition in (1, 0))
    for title, options in [("with a length", []), ("in chunks", ["-H", "Transfer-Encoding: chunked"])]:
        responses = [proxy.text("/v3/clusters/any/topics/strict/records", "-H", "Content-Type: application/json", *options, body=body)
                     for body in (bad + bad, bad + good)]
        same(f"so does one of version 3 {title}", [(status, len(text.splitlines())) for status, text in responses], [(404, 2), (200, 2)])
