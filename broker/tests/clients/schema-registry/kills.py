"""Six writers register on three brokers, while the leader of _schemas is killed and paused."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import signal
import threading

from harness import NODES, RinglaneCluster, scratch, wait_until
from rest import call

LIMIT_S = 60


class Registries(RinglaneCluster):
    def launch(self, node):
        self.settings = [f"ringlane.registry.listener=127.0.0.1:{self.port(node) + 2}",
                         "ringlane.registry.compatibility=NONE", "ringlane.console.listener=",
                         "ringlane.shards=1"]
        return super().launch(node)

    def call(self, node, method, path, body=None):
        """Returns None if the broker is down, or says to try again."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            status, found = call(method, f"http://127.0.0.1:{self.port(node) + 2}{path}", body)
            assert status in (200, 500, 503), f"broker {node}, {method} {path}: {found}"
            return found if status == 200 else None
        return None

    def leader(self):
        topic = json.loads(self.run("topic", "describe", "_schemas", "--json"))
        return topic["partitions"][0]["leader"]


cluster, done = Registries(scratch()), threading.Event()
acknowledged = []


def write(writer):
    node = NODES[writer % 3]
    for number in itertools.count():
        text = json.dumps({"type": "fixed", "name": f"s{writer}_{number}", "size": 1})
        added = cluster.call(node, "POST", f"/subjects/s{number % 2}/versions", {"schema": text})
        if added:
            acknowledged.append(added)
            read = cluster.call(node % 3 + 1, "GET", f"/schemas/ids/{added['id']}")
            assert read is None or read["schema"] == added["schema"], (added, read)
        if done.wait(0.02):
            return


def progress():
    target = len(acknowledged) + 30
    wait_until("registrations succeed", lambda: len(acknowledged) >= target, LIMIT_S)


def disturb():
    for number in (signal.SIGKILL, signal.SIGSTOP, signal.SIGKILL):
        progress()
        wait_until("all are in sync", lambda: all(map(cluster.is_whole, NODES)), LIMIT_S, 0.1)
        leader = cluster.leader()
        if number == signal.SIGSTOP:
            cluster.send(leader, number)
            progress()
            cluster.send(leader, signal.SIGCONT)
        else:
            cluster.end(leader, number, 10)
            progress()
            cluster.start(leader)
    progress()


cluster.start_all()
with concurrent.futures.ThreadPoolExecutor(6) as pool:
    writers = [pool.submit(write, writer) for writer in range(6)]
    try:
        disturb()
    finally:
        done.set()
        for finished in writers:
            finished.result()
cluster.kill_all()
cluster.start_all()
assert len({added["id"] for added in acknowledged}) == len(acknowledged), "an id was given twice"
for node in NODES:
    wait_until("it responds", lambda node=node: cluster.call(node, "GET", "/mode"), LIMIT_S)
    stored = {}
    while page := cluster.call(node, "GET", f"/schemas?offset={len(stored)}"):
        assert not any(row["id"] in stored for row in page)
        stored.update((row["id"], row) for row in page)
    lost = [added for added in acknowledged if stored.get(added["id"]) != added]
    assert not lost, f"broker {node} lacks {lost[:3]}"
large = {"schema": json.dumps({"type": "fixed", "name": "large", "size": 1, "doc": "x" * 900_000})}
path, follower = "/subjects/large/versions", cluster.leader() % 3 + 1
wait_until("a follower passes a large schema on",
           lambda: cluster.call(follower, "POST", path, large), LIMIT_S)
print(f"{len(acknowledged)} registrations")
