"""Installs, upgrades and scales the chart, and runs brokers from what the API server stored."""

import json
import re
import shutil
import subprocess

import yaml
from kubernetes import Pod, create, get, start_api_server
from sandbox import GATEWAY, PACKAGING, WORK, certificate, check, remove_hosts, round_trip, run, until, write

CHART = WORK / "chart"
VALUES = {
    "image": {"repository": "localhost/ringlane"},
    "shards": 1,
    "config": {"ringlane.journal.file.bytes": 4 << 20, "log.retention.bytes": 10**12},
}
SECURED = "tls.secretName=tls,auth.secretName=auth,rack.enabled=true,external.enabled=true"


class Release:
    def __init__(self, name, values):
        self.name, self.values, self.pods = name, values, []

    def apply(self, values="", **options):
        # No controller runs the hook's Job, so `unhealthy` does.
        sources = ["-f", WORK / "values.json", "--set", self.values, "--set", values]
        return run("helm", "upgrade", "--install", "--no-hooks", self.name, CHART, *sources, **options)

    def template(self):
        return get("statefulset", self.name)["spec"]["template"]

    def add_pod(self):
        number, spec = len(self.pods), get("statefulset", self.name)["spec"]
        pod = Pod(f"{self.name}-{number}", f"node-{number % 3}", spec["serviceName"])
        self.pods.append(pod)
        pod.start(*pod.prepare(spec["template"]["spec"]))
        return pod

    def status(self):
        return json.loads(self.pods[0].ringlane("cluster", "status", "--check", "--json"))


def prepare():
    shutil.copytree(PACKAGING / "chart", CHART)
    run(
        "helm",
        "lint",
        "--strict",
        CHART,
        "-f",
        write(WORK / "values.json", json.dumps(VALUES)),
        "--set",
        "podMonitor.enabled=true",
    )
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == run("ringlane", "--version").split()[1]
    until(lambda: run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted"))
    for number in range(3):
        create("Node", {"name": f"node-{number}", "labels": {"topology.kubernetes.io/zone": f"zone-{number}"}})
    keys = certificate(WORK / "tls", f"DNS:*.ringlane-pods.default.svc.cluster.local,IP:{GATEWAY}")
    files = {file.name: file.read_text() for file in keys.iterdir()}
    create("Secret", {"name": "tls"}, stringData=files | {"both.pem": files["tls.key"] + files["tls.crt"]})
    create("Secret", {"name": "auth"}, stringData={"admin-password": "a,b]+/=\n", "node-password": "c;d $e"})


def install(release):
    release.apply()
    spec = release.template()["spec"]
    spec["volumes"].append({"name": "data", "emptyDir": {}})
    create("Pod", {"name": "admitted"}, "--dry-run=server", spec=spec)
    first = release.add_pod()
    until(lambda: first.probe("liveness"))
    assert not first.probe("readiness"), "it has no quorum"
    for pod in [first, release.add_pod(), release.add_pod()]:
        pod.wait_until_ready()
    round_trip(first.ringlane, 3)


def from_outside(release):
    assert [broker["rack"] for broker in until(release.status)["brokers"]] == ["zone-0", "zone-1", "zone-2"]
    for pod in release.pods:
        port = get("service", f"{pod.name}-external")["spec"]["ports"][0]
        pod.publish(port["nodePort"], port["targetPort"])
    profile = get("configmap", release.name)["data"]["client.properties"].replace("/run/", f"{release.pods[0].volumes}/")
    consume = ["ringlane", "consume", "orders", "-e", f"--bootstrap={GATEWAY}:{port['nodePort']}", "--command-config=/dev/stdin"]
    assert until(lambda: run(*consume, stdin=profile)) == "first\n"
    assert "AUTHENTICATION_FAILED" in run(*consume, stdin=profile.replace("admin-password", "node-password"), fails=True)


def upgrade(release):
    before, file = release.template(), CHART / "Chart.yaml"
    file.write_text(re.sub(r"(?m)^(version|appVersion): .*", r"\1: 99.0.0", file.read_text()))
    release.values += ",tls.keystoreKey=both.pem"
    release.apply()
    after = release.template()
    assert before["metadata"]["annotations"] != after["metadata"]["annotations"]
    for number, pod in reversed(list(enumerate(release.pods))):
        pod.run(*pod.pre_stop())
        pod.stop()
        release.pods[number - 1].ringlane("produce", "orders", stdin="more\n" * 100)
        pod.start(*pod.prepare(after["spec"]))
        pod.wait_until_ready()
        partitions = json.loads(pod.ringlane("topic", "describe", "orders", "--json"))["partitions"]
        assert all(number in partition["isr"] for partition in partitions)
    assert release.pods[0].ringlane("consume", "orders", "-e").count("more") == 300


def unhealthy(release):
    job, (first, _, last) = Pod("check"), release.pods
    hook = job.prepare(yaml.safe_load(run("helm", "get", "hooks", release.name))["spec"]["template"]["spec"])
    first.stop()
    waiting = subprocess.Popen(last.command(last.pre_stop()), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    assert "not healthy" in job.run(*hook, fails=True)
    assert waiting.stderr.readline() and waiting.poll() is None
    # A pod that fails its probes stays too, because the quorum needs its vote.
    failing = write(last.root / "tmp/bin/curl", '#!/bin/sh\ncase "$*" in */live) ;; *) exit 22 ;; esac\n')
    failing.chmod(0o755)
    voter = last.command(["env", "PATH=/tmp/bin:/usr/bin", *last.pre_stop()])
    voting = subprocess.Popen(voter, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    assert "no majority" in voting.stderr.readline() and voting.poll() is None
    first.start(*first.container["command"])
    assert waiting.wait(90) == 0 and voting.wait(90) == 0
    until(lambda: job.run(*hook))


def scale(release):
    template, before = release.template(), until(release.status)
    release.apply("replicas=4")
    assert release.template() == template, "scaling restarts no broker"
    release.add_pod().wait_until_ready()
    after = until(lambda: len((status := release.status())["brokers"]) == 4 and status)
    assert after["cluster"] == before["cluster"] and len(after["quorum"]["voters"]) == 3
    assert "decommission 3" in release.apply(fails=True)
    release.pods[0].ringlane("cluster", "decommission", 3)
    release.apply("decommissioned={3}")
    release.pods.pop().stop()
    until(lambda: release.pods[0].ringlane("broker", "unregister", 3))
    until(release.status)


def refusals(release):
    for values, error in {
        "voters=1": "fixed at installation",
        "clusterId=other": "fixed at installation",
        "replicas=2": "at least voters",
        "replicas=4,decommissioned={3}": "take it out of decommissioned",
        "replicaCount=5": "replicaCount",
        "auth.secretName=": "would need no login",
        "config.listeners=x": "sets listeners itself",
        "external.type=LoadBalancer": "set external.host",
    }.items():
        assert error in release.apply(values, fails=True), values
    large = VALUES | {"config": {"log.retention.ms": 2**63 - 1}}
    rounded = write(WORK / "rounded.json", json.dumps(large))
    assert "put it in quotes" in run("helm", "template", CHART, "-f", rounded, fails=True)
    release.apply("external.type=LoadBalancer,external.host=kafka-{id}.test,onePerNode=false")


def console_with_tls_alone():
    release = Release("tls-ringlane", "tls.secretName=alone,replicas=1,voters=1")
    keys = certificate(WORK / "alone", "DNS:*.tls-ringlane-pods.default.svc.cluster.local")
    create("Secret", {"name": "alone"}, stringData={file.name: file.read_text() for file in keys.iterdir()})
    release.apply()
    pod = release.add_pod()
    until(lambda: pod.run("curl", "-fsS", "http://127.0.0.1:9480/api/overview"), 30)


def checks():
    servers = start_api_server()
    check("helm lint", prepare)
    check("three brokers with default values", install, Release("plain-ringlane", "clusterId=chosen"))
    remove_hosts()
    check("the console with TLS and without logins", console_with_tls_alone)
    remove_hosts()
    release = Release("ringlane", SECURED)
    check("three brokers with TLS, logins and racks", install, release)
    check("racks and external access", from_outside, release)
    check("a rolling upgrade to a new chart version", upgrade, release)
    check("the hook and the next pod wait for a missing broker", unhealthy, release)
    check("scaling retains the cluster id and the voters", scale, release)
    remove_hosts()
    check("unsafe values are refused", refusals, release)
    for server in servers:
        server.kill()
