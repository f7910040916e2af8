"""Gaps, a move to another cluster, many topics, stock Kafka, S3, logins, and bounded memory."""
import json
import os
import pathlib
import re
import subprocess
import urllib.parse
import urllib.request

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import botocore.session
import tiered_setup
from confluent_kafka import Producer
from harness import StockKafka, check, free_port
from lake import FOLDER, WORKER, Gateway, Worker, eventually, status
from topics import Source


def values(source, topic, **properties):
    return [row["_kafka_value"].decode() for row in source.catalog.rows(f"shop.{topic}", **properties)]


def gaps(source):
    source.create("gaps")
    source.send("gaps", "ab")
    source.load("gaps")
    source.send("gaps", "cde")
    source.run("topic", "delete-records", "gaps", "--before", 4)
    code, log = source.load("gaps")
    check("removed records stop the table, with the gap and the flag",
          code == 1 and "offsets 2 to 3 of gaps-0" in log and "--accept-gaps" in log, log)
    check("status says so", status(source.bootstrap)["shop.gaps"]["state"] == "stopped")
    code, log = source.load("gaps", "--accept-gaps")
    check("the flag accepts it", code == 0 and values(source, "gaps") == list("abe"), log)

    worker = source.worker("gaps", "--table", "shop.gaps", "--commit-interval", 1)
    eventually(lambda: "loading" in worker.log)
    source.run("topic", "delete", "gaps")
    source.create("gaps")
    source.send("gaps", "tuvwxyz")
    check("a topic that is created again stops a running worker",
          worker.wait() == 1 and "created again" in worker.log and len(values(source, "gaps")) == 3, worker.log)
    source.load("gaps", "--accept-gaps")
    check("and is then loaded from its start", sorted(values(source, "gaps")) == list("abetuvwxyz"))


def rollback(source):
    source.create("undone", 2)
    worker = source.worker("undone", "--table", "shop.undone", "--commit-interval", 1)
    for partition in range(2):
        source.send("undone", [{"value": str(partition), "partition": partition}])
        assert eventually(lambda count=partition + 1: source.catalog.count("shop.undone") == count), worker.log
    table = source.catalog.table("shop.undone")
    table.manage_snapshots().rollback_to_snapshot(table.current_snapshot().parent_snapshot_id).commit()
    check("an idle worker loads again what a rollback has taken",
          eventually(lambda: values(source, "undone") == ["0", "1"], 30), worker.log)
    worker.stop()

    source.send("undone", [{"value": "2", "partition": number % 2} for number in range(50_000)])
    copies = [source.worker("undone", "--table", "shop.undone", "--until-end") for _ in range(3)]
    eventually(lambda: any(copy.process.poll() is not None for copy in copies))
    check("with --until-end, the first of three copies ends when the table is complete",
          source.catalog.count("shop.undone") == 50_002 and [copy.wait() for copy in copies] == [0] * 3, copies[0].log)


def open_transaction(source):
    source.create("held")
    slow = Producer({"bootstrap.servers": source.bootstrap, "transactional.id": "slow", "log_level": 0})
    slow.init_transactions(60)
    slow.begin_transaction()
    slow.produce("held", "0")
    slow.flush(60)
    source.send("held", ["1"])
    worker = source.worker("held", "--table", "shop.held", "--until-end")
    eventually(lambda: "waiting for the open transaction" in worker.log or worker.process.poll() is not None)
    slow.commit_transaction(60)
    check("--until-end waits for a transaction that is open at the start",
          worker.wait() == 0 and values(source, "held") == ["0", "1"], worker.log)


def location(source):
    """Glue's catalog wants a location for each new table."""
    def handle(request, forward):
        is_refused = request.path.endswith("/tables") and "location" not in json.loads(request.body)
        return (400, b"{}") if is_refused else forward()

    source.catalog.client().create_namespace("placed", {"location": f"file://{FOLDER}/placed"})
    source.create("placed")
    source.send("placed", "a")
    worker = source.worker("placed", "--namespace", "placed", "--until-end", catalog=Gateway(source.catalog, handle).url)
    check("a table goes below its namespace if the catalog chooses no location",
          worker.wait() == 0 and any((FOLDER / "placed/placed").rglob("*.parquet")), worker.log)


def move(source):
    source.create("moved", 2)
    source.send("moved", [{"value": f"a{n}", "partition": n % 2} for n in range(10)])
    source.load("moved")
    source.send("moved", ["b"] * 5)
    unrelated = Source("unrelated", source.catalog)
    unrelated.create("moved", 2)
    unrelated.send("moved", [{"value": "other", "partition": n % 2} for n in range(20)])
    code, log = unrelated.load("moved")
    check("another cluster's topic of the same name stops the table", code == 1 and "differs" in log, log)
    unrelated.run("topic", "delete", "moved")
    unrelated.run("mirror", "create", "old", "--source", source.bootstrap, "--topics", "moved")
    eventually(lambda: "moved" in unrelated.run("topic", "list"))
    unrelated.run("mirror", "promote", "old")
    unrelated.send("moved", ["c"] * 3)
    code, log = unrelated.load("moved")
    expected = [f"a{n}" for n in range(10)] + ["b"] * 5 + ["c"] * 3
    check("it goes on after a move by `ringlane mirror`", code == 0 and sorted(values(source, "moved")) == expected, log)
    unrelated.broker.stop()


def tiered(source):
    store = FOLDER / "bucket"
    store.mkdir()
    cold = Source("tiered", source.catalog, [
        "remote.log.storage.system.enable=true", f"ringlane.remote.url=file://{store}",
        "remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200",
        "log.segment.delete.delay.ms=0"])
    settings = ["remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1"]
    cold.run("topic", "create", "history", "--partitions", 1, *(f"--config={setting}" for setting in settings))
    cold.send("history", [f"{n:01000}" for n in range(5000)])
    is_remote = eventually(lambda: not list(cold.broker.folder.glob("data*/history-0/00000000000000000000.log")))
    code, log = cold.load("history")
    check("a backfill includes what is only in tiered storage",
          is_remote and code == 0 and list(map(int, values(source, "history"))) == list(range(5000)), log)
    cold.broker.stop()


def many_topics(source):
    config, port = FOLDER / "tables.properties", free_port()
    config.write_bytes("\r\n".join([
        "\ufeff# As Notepad saves it.", f"bootstrap.servers={source.bootstrap}", "topics.regex=web[.].*",
        f"catalog.uri={source.catalog.url}", "namespace=site.raw", "commit.interval.ms=500",
        "topic.web.b.table=shop.renamed", "topic.web.taken.table=shop.taken",
        f"metrics.listener=127.0.0.1:{port}"]).encode())
    for topic in "taken", "web.taken", "web.a":
        source.create(topic)
        source.send(topic, "x")
    source.load("taken")
    worker = Worker("--config", config)
    eventually(lambda: source.catalog.count("site.raw.web_a") == 1)
    source.create("web.b")
    source.run("topic", "alter", "web.a", "--partitions", 2)
    source.send("web.b", "yz")
    source.send("web.a", [{"value": "w", "partition": 1}])
    check("a pattern finds new topics and partitions, beside a table that has stopped",
          eventually(lambda: [source.catalog.count(name) for name in ("site.raw.web_a", "shop.renamed")] == [2, 2]),
          worker.log)
    lines = ['rows_total{topic="web.b",table="shop.renamed"} 2', 'lag_records{topic="web.b",table="shop.renamed"} 0',
             'stopped{topic="web.taken",table="shop.taken"} 1']

    def has_metrics():
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as response:
            text = response.read().decode()
        return all(f"ringlane_iceberg_{line}\n" in text for line in lines)

    check("metrics have rows, lag and the stopped table", eventually(has_metrics, 10))
    worker.stop()
    shown = subprocess.run([WORKER, "status", "--config", config], check=False, capture_output=True, text=True)
    check("status takes the same file", "site.raw.web_a" in shown.stdout and "no worker" in shown.stdout,
          shown.stdout + shown.stderr)


def memory(source):
    hours, count = 600, 60_000
    source.create("scattered", 16)
    source.send("scattered", [{"value": os.urandom(2000), "timestamp": 1 + n * 7 % hours * 3_600_000}
                              for n in range(count)])
    worker = source.worker("scattered", "--table", "shop.scattered", "--values", "bytes",
                           "--set", f"memory.bytes={32 << 20}")
    is_loaded = eventually(lambda: "lag=0" in worker.log)
    peak_kib = int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{worker.process.pid}/status").read_text())[1])
    worker.stop()
    check(f"120 MB over {hours} hours take {peak_kib >> 10} MiB, with 32 MiB for files",
          is_loaded and source.catalog.count("shop.scattered") == count and peak_kib < 128 << 10, worker.log)


def stock_kafka(source):
    kafka = Source.__new__(Source)
    kafka.broker = StockKafka(FOLDER / "kafka", ["group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"])
    kafka.catalog, kafka.bootstrap, kafka.registry = source.catalog, kafka.broker.bootstrap, source.registry
    kafka.create("stock", 3)
    kafka.send("stock", "abcdef")
    code, log = kafka.load("stock")
    check("it loads a topic of stock Kafka", code == 0 and sorted(values(source, "stock")) == list("abcdef"), log)
    check("whose group shows no lag", status(kafka.bootstrap)["shop.stock"]["lag"] == 0)
    kafka.broker.stop()


def vended_credentials(source):
    """The catalog takes OAuth tokens that expire, and hands out keys of MinIO's STS."""
    minio, issued = tiered_setup.Minio(FOLDER), []
    keys = {"aws_access_key_id": tiered_setup.KEY_ID, "aws_secret_access_key": tiered_setup.SECRET}
    sts = botocore.session.get_session().create_client("sts", "us-east-1", endpoint_url=minio.endpoint, **keys)
    role = sts.assume_role(RoleArn="arn:minio:iam:::role/any", RoleSessionName="lake")["Credentials"]
    vended = {"s3.access-key-id": role["AccessKeyId"], "s3.secret-access-key": role["SecretAccessKey"],
              "s3.session-token": role["SessionToken"]}
    secret = os.urandom(8).hex() + "+&"

    def handle(request, forward):
        if request.path == "/v1/oauth/tokens":
            form = dict(urllib.parse.parse_qsl(request.body.decode()))
            if (form["client_id"], form["client_secret"]) != ("loader", secret):
                return 401, b'{"error": "invalid_client"}'
            issued.append([os.urandom(8).hex(), 4])
            return 200, json.dumps({"access_token": issued[-1][0], "expires_in": 3600}).encode()
        if not issued or request.headers["Authorization"] != f"Bearer {issued[-1][0]}" or not issued[-1][1]:
            return 401, b"{}"
        issued[-1][1] -= 1
        if request.path.startswith("/v1/config"):
            return 200, json.dumps({"defaults": {}, "overrides": {"prefix": "main"}}).encode()
        request.path = "/v1/" + request.path.removeprefix("/v1/main/")
        if request.path.endswith("/tables"):
            # This catalog has no S3 client, so it keeps its own files in a directory.
            table = json.loads(request.body) | {"location": "s3://history/lake/cloud"}
            table["properties"]["write.metadata.path"] = f"file://{FOLDER}/cloud"
            request.body = json.dumps(table).encode()
        code, body = forward()
        if code == 200 and request.headers["X-Iceberg-Access-Delegation"] == "vended-credentials":
            more = {"config": {"s3.endpoint": minio.endpoint, "s3.path-style-access": "true"},
                    "storage-credentials": [{"prefix": "s3://history/lake", "config": vended}]}
            body = json.dumps(json.loads(body) | more).encode()
        return code, body

    gateway = Gateway(source.catalog, handle)
    source.create("cloud")
    source.send("cloud", "abc")
    code, log = source.load("cloud", "--set", "catalog.credential=loader:wrong", catalog=gateway.url)
    check("a wrong secret ends it with a sentence", code == 1 and "catalog.credential" in log, log)
    code, log = source.load("cloud", "--set", f"catalog.credential=loader:{secret}", catalog=gateway.url)
    reader = vended | {"s3.endpoint": minio.endpoint, "s3.region": "us-east-1"}
    check("it writes to S3 with vended credentials, and renews its OAuth token",
          code == 0 and len(issued) > 1 and values(source, "cloud", **reader) == list("abc"), log)
    check("no secret is in its log", not any(text in log for text in [secret, *vended.values()]))
    minio.kill()


def signatures(source):
    """botocore computes each signature again."""
    secret, paths = os.urandom(12).hex(), []
    signer = botocore.auth.SigV4Auth(botocore.credentials.Credentials("id", secret, "session"), "glue", "eu-west-1")

    def handle(request, forward):
        names, signature = re.search("SignedHeaders=(.*), Signature=(.*)", request.headers["Authorization"]).groups()
        again = botocore.awsrequest.AWSRequest(request.command, gateway.url + request.path, data=request.body,
                                               headers={name: request.headers[name] for name in names.split(";")})
        again.context["timestamp"] = request.headers["X-Amz-Date"]
        expected = signer.signature(signer.string_to_sign(again, signer.canonical_request(again)), again)
        paths.append(request.path)
        is_valid = signature == expected and request.headers["Original-Authorization"] == "Bearer t"
        return forward() if is_valid else (403, b"{}")

    gateway = Gateway(source.catalog, handle)
    source.create("signed")
    source.send("signed", "a")
    settings = {"sigv4-enabled": "true", "signing-name": "glue", "signing-region": "eu-west-1",
                "access-key-id": "id", "secret-access-key": secret, "session-token": "session"}
    worker = source.worker("signed", "--table", "a.b.signed", "--until-end", "--warehouse", "1:x/y z",
                           "--set=catalog.token=t", *(f"--set=catalog.rest.{key}={value}" for key, value in settings.items()),
                           catalog=gateway.url)
    check("requests are signed with SigV4, beside a bearer token",
          worker.wait() == 0 and source.catalog.count("a.b.signed") == 1 and any("/namespaces/a%" in path for path in paths),
          worker.log)
