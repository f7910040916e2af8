"""Three brokers with a proxy each: kills, a rolling restart behind HAProxy, forwarding, and the caller's identity."""
import atexit
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import signal
import subprocess
import threading
import time

from harness import NODES, RinglaneCluster, binary, check, free_port, wait_until
from harness.brokers import many_shards
from proxy import FOLDER, V2, Proxy, media, ringlane, same


class Cluster(RinglaneCluster):
    def settings_of(self, node):
        return [f"ringlane.rest.listener=127.0.0.1:{self.rest + node}", "ringlane.console.listener=",
                "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3"]


def kills():
    cluster = Cluster(FOLDER / "three")
    cluster.rest = free_port(max(NODES) + 1)
    cluster.start_all()
    proxies = {node: Proxy(f"http://127.0.0.1:{cluster.rest + node}") for node in NODES}
    for proxy in proxies.values():
        proxy.wait()
    cluster.run("topic", "create", "ledger", "--partitions", 6)
    acknowledged, is_done = {}, threading.Event()

    def produce(writer):
        for number in itertools.count():
            if is_done.is_set():
                return
            node, value = list(NODES)[number % 3], f"{writer}-{number}"
            connection = http.client.HTTPConnection("127.0.0.1", cluster.rest + node, timeout=60)
            with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                body = json.dumps({"records": [{"key": value, "value": value}]})
                connection.request("POST", "/topics/ledger", body, {"Content-Type": media("json")})
                for row in json.load(connection.getresponse()).get("offsets", []):
                    if row["error_code"] is None:
                        acknowledged[value] = row["partition"], row["offset"]

    def progress():
        count = len(acknowledged) + 300
        wait_until("more records are acknowledged", lambda: len(acknowledged) > count, 120)

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        writers = [pool.submit(produce, writer) for writer in range(8)]
        try:
            for victims in [*([node] for node in NODES), NODES]:
                progress()
                for node in victims:
                    cluster.end(node, signal.SIGKILL, 30)
                if len(victims) == 1:
                    progress()
                for node in victims:
                    cluster.start(node)
                for node in victims:
                    wait_until("it is in sync", lambda node=node: cluster.is_whole(node), 120, 0.2)
            progress()
        finally:
            is_done.set()
        for writer in writers:
            writer.result()

    one, two, three = proxies.values()
    for name in {}, {"name": "chosen"}:
        instance, read = one.consumer(f"group{len(name)}", **name), []
        two.call(f"{instance}/subscription", body={"topics": ["ledger"]})
        for proxy in itertools.cycle([three, one, two]):
            if not (records := proxy.poll(instance, query="max_bytes=20000&timeout=3000")):
                break
            read += [(record["value"], (record["partition"], record["offset"])) for record in records]
        check(f"all {len(acknowledged)} acknowledged records survive kill -9, once and at their offsets",
              acknowledged.items() <= set(read) and len(dict(read)) == len(read))
    for title, proxy in ("its own broker", one), ("another broker", two):
        proxy.text(f"{instance}/records?timeout=20000", "-m", 1)
        one.produce("ledger", [{"value": title}])
        same(f"a poll whose client has left {title} consumes nothing",
             [record["value"] for record in three.poll(instance, query="timeout=5000")], [title])
    same("a name is taken on every broker", three.code("/consumers/group1", body={"name": "chosen"}), 40902)
    cluster.end(min(NODES), signal.SIGKILL, 30)
    wait_until("the instance is gone with its broker", lambda: two.code(f"{instance}/subscription") == 40403, 60, 0.2)
    cluster.kill_all()


def start_haproxy(cluster):
    """Returns a caller of the balancer, whose settings are those of the manual."""
    port, path = free_port(), FOLDER / "haproxy.cfg"
    servers = "".join(f"  server b{node} 127.0.0.1:{cluster.rest + node} check inter 500ms\n" for node in NODES)
    path.write_text(f"""listen rest
  bind 127.0.0.1:{port}
  mode http
  option httpchk GET /
  option abortonclose
  option redispatch
  timeout connect 3s
  timeout client 70s
  timeout server 70s
{servers}""")
    atexit.register(subprocess.Popen(["haproxy", "-q", "-db", "-f", path]).kill)
    return Proxy(f"http://127.0.0.1:{port}")


def rolling_restart():
    cluster = Cluster(FOLDER / "rolling")
    cluster.rest = free_port(max(NODES) + 1)
    cluster.start_all()
    for node in NODES:
        Proxy(f"http://127.0.0.1:{cluster.rest + node}").wait()
    cluster.run("topic", "create", "orders", "--partitions", 6)
    balancer = start_haproxy(cluster)
    balancer.wait()
    acknowledged, received, is_produced, is_done = set(), {"true": [], "false": []}, threading.Event(), threading.Event()

    def call(path, *options, body=None, sending=V2):
        """HAProxy's own errors are HTML."""
        status, text = balancer.text(path, *options, "-H", f"Content-Type: {sending}", body=body and json.dumps(body))
        return status, json.loads(text) if status == 200 else None

    def produce(writer):
        for number in itertools.takewhile(lambda _: not is_produced.is_set(), itertools.count()):
            values = [f"{writer}-{number}-{index}" for index in range(5)]
            status, body = call("/topics/orders", body={"records": [{"key": value, "value": value} for value in values]}, sending=media("json"))
            if status == 200:
                acknowledged.update(value for value, row in zip(values, body["offsets"], strict=True) if row["error_code"] is None)

    def consume(commits):
        instance = None
        while not is_done.is_set():
            if not instance:
                status, body = call(f"/consumers/{commits}", body={"format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": commits})
                instance = status == 200 and body["base_uri"].removeprefix(balancer.url)
                instance = instance and call(f"{instance}/subscription", body={"topics": ["orders"]})[0] == 204 and instance
                continue
            status, records = call(f"{instance}/records?timeout=5000")
            received[commits] += [record["value"] for record in records or []]
            if records and commits == "false":
                call(f"{instance}/offsets", "-X", "POST")
            instance = status != 404 and instance

    def progress():
        wanted = set(acknowledged)
        wait_until("records flow", lambda: len(acknowledged) > len(wanted) + 100 and all(wanted <= set(own) for own in received.values()), 120, 0.2)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        writers, readers = [pool.submit(produce, writer) for writer in range(2)], [pool.submit(consume, commits) for commits in received]
        try:
            for node in NODES:
                progress()
                cluster.end(node, signal.SIGTERM, 60)
                progress()
                cluster.start(node)
                wait_until("it is in sync", lambda node=node: cluster.is_whole(node), 120, 0.2)
            progress()
            is_produced.set()
            for writer in writers:
                writer.result()
            wait_until("all records arrive", lambda: all(acknowledged <= set(own) for own in received.values()), 60, 0.2)
        finally:
            is_produced.set()
            is_done.set()
        for reader in readers:
            reader.result()
    stored = [json.loads(line) for line in cluster.run("consume", "orders", "--until-end").splitlines()]
    same("a rolling restart stores exactly the acknowledged records", (set(stored) ^ acknowledged, len(stored)), (set(), len(acknowledged)))
    for commits, own in received.items():
        same(f"auto.commit.enable={commits}: all {len(stored)} records have arrived, {len(own) - len(stored)} of them again", set(own), acknowledged)
    cluster.kill_all()


def start_secured(keys):
    """Returns the ports of the proxies."""
    port, rest = free_port(30), free_port(3)
    ringlane("security", "init", "--out", keys, "--nodes", ",".join(f"localhost:{port + 10 * n}" for n in range(3)))
    for index in range(3):
        settings = [f"ringlane.rest.listener=https://127.0.0.1:{rest + index}", "listener.name.https.ssl.client.auth=requested",
                    "ringlane.console.listener=", "ringlane.metrics.listener=", "group.initial.rebalance.delay.ms=0",
                    "offsets.topic.num.partitions=3", *many_shards(keys / f"data-{index}")]
        with open(keys / f"log-{index}", "wb") as log:
            command = [binary(), "start", "--config", keys / f"node-{index + 1}/server.properties"]
            process = subprocess.Popen([*command, *(f"--set={setting}" for setting in settings)], stdout=log, stderr=log, cwd=keys)
        atexit.register(process.kill)
    wait_until("all are ready", lambda: all("ringlane ready" in log.read_text() for log in keys.glob("log-*")), 120, 0.2)
    return range(rest, rest + 3)


def secured():
    keys = FOLDER / "keys"
    ports = start_secured(keys)

    def admin(*arguments):
        return ringlane(*arguments, "--command-config", keys / "admin.properties")

    def proxy(*options, index=0):
        return Proxy(f"https://localhost:{ports[index]}", "--cacert", keys / "ca.pem", *options)

    def stored(caller):
        """Produces to each partition, and so through each broker."""
        status, body = caller.produce("orders", [{"value": 1, "partition": partition} for partition in range(3)])
        return sum(row["offset"] is not None for row in body["offsets"]) if status == 200 else status

    proxy().wait()
    admin("topic", "create", "orders", "--partitions", 3)
    logins = {user: ["-u", f"{user}:{json.loads(admin('user', 'create', user, '--json'))['password']}"] for user in ("shop", "other")}
    subprocess.run(["openssl", "req", "-x509", "-CA", "ca.pem", "-CAkey", "ca.key", "-subj", "/CN=till", "-newkey", "ec",
                    "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", "till.pem", "-out", "till.pem",
                    "-addext", "basicConstraints=CA:FALSE"], cwd=keys, check=True, capture_output=True)
    admin("acl", "allow", "shop", "--producer", "--topic", "orders", "--host", "127.0.0.7")
    admin("acl", "allow", "User:CN=till", "--producer", "--topic", "orders")
    admin("acl", "allow", "shop", "--consumer", "--topic", "orders", "--group", "billing", "--host", "127.0.0.7")
    admin("acl", "allow", "other", "--consumer", "--topic", "orders", "--group", "billing")
    shop, till = proxy(*logins["shop"], "--ipv4", "--interface", "127.0.0.7"), proxy("--cert", keys / "till.pem")
    wait_until("the ACLs apply", lambda: stored(till) == 3, 30, 0.2)
    same("a password and a certificate log in", (stored(shop), stored(till)), (3, 3))
    same("no login and a wrong one do not", [stored(proxy(*login)) for login in ([], ["-u", "shop:x"], ["--oauth2-bearer", "x"])], [401] * 3)
    same("ACLs see the caller's name and address", [stored(proxy(*login)) for login in logins.values()], [403, 403])
    same("a producer that addresses share lets no other address in", stored(proxy(*logins["shop"], "--ipv4", "--interface", "127.0.0.8")), 403)
    admin("acl", "deny", "User:CN=till", "--producer", "--topic", "orders", "--host", "127.0.0.9")
    denied = proxy("--cert", keys / "till.pem", "--ipv4", "--interface", "127.0.0.9")
    wait_until("the denial applies", lambda: stored(denied) == 403, 30, 0.2)
    same("a webhook needs a login and an ACL", [caller.text("/webhooks/orders", body="1")[0] for caller in (proxy(), denied, till)], [401, 403, 200])
    same("reading needs its own ACL", [till.read("orders", partition=partition)[0] for partition in range(3)], [403] * 3)
    instance = shop.consumer("billing", "orders")
    callers = [proxy(*login, "--ipv4", "--interface", host, index=1) for host in ("127.0.0.7", "127.0.0.8") for login in logins.values()]
    same("an instance is forwarded only for its principal, and reads from the poll's address",
         [caller.call(f"{instance}/records?max_bytes=1")[0] for caller in callers], [200, 404, 403, 404])
    same("an instance needs an ACL for its group", till.code("/consumers/billing", body={}), 40301)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        report = pool.submit(admin, "top", "--json", "--count", 1)
        while not report.done():
            stored(shop)
        top = report.result()
    check("`top` shows the caller", "shop" in top, top)
    lines = [line for path in keys.rglob("*audit*") if path.is_file() for line in path.read_text().splitlines()]
    lines += [line for log in keys.glob("log-*") for line in log.read_text().splitlines()]
    check("so does the audit log, with logins and denials",
          all(any(all(word in line for word in words) for line in lines) for words in (["User:shop", "127.0.0.7", "REST"], ["User:other", "orders"])),
          "\n".join(lines[-30:]))

    admin("quota", "set", "--user", "shop", "producer_byte_rate=50000")
    durations = []
    for caller in till, shop:
        began = time.monotonic()
        for _ in range(8):
            caller.produce("orders", [{"value": "x" * 100_000, "partition": 0}])
        durations.append(time.monotonic() - began)
    check("a quota slows its user, and no other", durations[1] > durations[0] + 1, str(durations))
