"""Calls a REST proxy with curl, and starts a lone broker that has one."""
import json
import subprocess

from harness import Ringlane, binary, check, free_port, scratch, wait_until

FOLDER = scratch()
V2 = "application/vnd.kafka.v2+json"


def media(name):
    return f"application/vnd.kafka.{name}.v2+json"


def same(title, found, expected):
    check(title, found == expected, f"found    {found!r:.2000}\nexpected {expected!r:.2000}")


class Proxy:
    def __init__(self, url, *options):
        self.url, self.options = url, options

    def text(self, path, *options, body=None):
        """Returns the status, which is 0 without a response, and the body."""
        command = ["curl", "-q", "-sS", "--noproxy", "*", "-m", "60", "-w", "\n%{http_code}", *self.options, *options]
        command += [*(["--data-binary", "@-"] if body is not None else []), self.url + path]
        output = subprocess.run(list(map(str, command)), input=body or "", capture_output=True, text=True, check=False).stdout
        text, _, status = output.rpartition("\n")
        return int(status), text

    def call(self, path, *options, body=None, sending=V2):
        if body is not None:
            options, body = (*options, "-H", f"Content-Type: {sending}"), body if isinstance(body, str) else json.dumps(body)
        status, text = self.text(path, *options, body=body)
        return status, json.loads(text) if text else None

    def code(self, path, *options, **more):
        status, body = self.call(path, *options, **more)
        return body.get("error_code", status) if isinstance(body, dict) else status

    def produce(self, topic, records, name="json", **more):
        return self.call(f"/topics/{topic}", body={"records": records, **more}, sending=media(name))

    def reports(self, topic, *records):
        cluster = self.call("/v3/clusters")[1]["data"][0]["cluster_id"]
        body = "".join(record if isinstance(record, str) else json.dumps(record) for record in records)
        path = f"/v3/clusters/{cluster}/topics/{topic}/records"
        headers = ["-H", "Content-Type: application/json", *(["-H", "Transfer-Encoding: chunked"] * (len(records) > 1))]
        return [json.loads(line) for line in self.text(path, *headers, body=body)[1].splitlines()]

    def read(self, topic, query="", partition=0):
        return self.call(f"/topics/{topic}/partitions/{partition}/records?{query}")

    def consumer(self, group, topic=None, **options):
        """Returns the path of a new instance."""
        created = self.call(f"/consumers/{group}", body={"format": "json", "auto.offset.reset": "earliest", **options})[1]
        path = created["base_uri"].removeprefix(self.url)
        if topic:
            self.call(f"{path}/subscription", body={"topics": [topic]})
        return path

    def poll(self, path, name="json", query=""):
        return self.call(f"{path}/records?{query}", "-H", f"Accept: {media(name)}")[1]

    def wait(self):
        wait_until("the proxy responds", lambda: self.text("/")[0] == 200, 60, 0.1)


def ringlane(*arguments, text=""):
    command = [binary(), *map(str, arguments)]
    run = subprocess.run(command, input=text, capture_output=True, text=True, check=False, timeout=120)
    assert run.returncode == 0, f"{command}: {run.stdout}{run.stderr}"
    return run.stdout


class Lone(Proxy):
    def __init__(self, name="lone", *settings):
        port = free_port(2)
        super().__init__(f"http://127.0.0.1:{port}")
        self.port, self.registry = port, f"http://127.0.0.1:{port + 1}"
        self.broker = Ringlane(FOLDER / name, [
            f"ringlane.rest.listener=127.0.0.1:{port}", f"ringlane.registry.listener=127.0.0.1:{port + 1}",
            "ringlane.console.listener=", "ringlane.metrics.listener=", "auto.create.topics.enable=false",
            "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=2",
            "ringlane.rest.body.max.bytes=2000000", "ringlane.rest.consumers.max=4", "ringlane.rest.readers.max=2", *settings])
        self.wait()

    def run(self, *arguments, text=""):
        return ringlane(*arguments, "--bootstrap", self.broker.bootstrap, text=text)

    def create(self, topic, partitions=1):
        self.run("topic", "create", topic, "--partitions", partitions)
