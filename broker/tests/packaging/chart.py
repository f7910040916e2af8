"""Follows docs/kubernetes.md under a kubelet, and then checks the chart's other values."""

import json
import os
import re
import shutil
import signal
import time
from pathlib import Path

import rolls
import yaml
from helm import CHART, VALUES, VALUES_FILE, Release, create, get, is_ready, outcome
from manual import IMAGE, block, check_if_named, is_named, ledger, shell
from sandbox import PACKAGING, WORK, certificate, check, round_trip, run, until, write

NODE = "203.0.113.1"
BOOTSTRAP = "ringlane.default.svc.cluster.local:9092"
SECURED = "tls.secretName=tls,auth.secretName=auth,rack.enabled=true,external.enabled=true"


def follow(text):
    """Runs a block of the manual, with small brokers and the image of this run."""
    lines = block("kubernetes.md", text).replace("broker/packaging/chart", str(CHART))
    lines = lines.replace(
        "REGISTRY/ringlane,image.tag=TAG", f"{IMAGE},image.tag=latest -f {VALUES_FILE}"
    )
    return shell(re.sub(r"kubectl port-forward.*", "", lines))


def prepare():
    shutil.copytree(PACKAGING / "chart", CHART)
    run("helm", "lint", "--strict", CHART, "-f", VALUES_FILE, "--set", "podMonitor.enabled=true")
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
    assert version == run("ringlane", "--version").split()[1]
    run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
    run("kubectl", "label", "node", "node", "topology.kubernetes.io/zone=north")
    names = [
        f"DNS:*.{name}-pods.default.svc.cluster.local" for name in ["ringlane", "tls-ringlane"]
    ]
    keys = certificate(WORK / "tls", ",".join([*names, f"IP:{NODE}"]))
    files = {file.name: file.read_text() for file in keys.iterdir()}
    create(
        "Secret",
        {"name": "tls"},
        stringData=files | {"both.pem": files["tls.key"] + files["tls.crt"]},
    )
    create(
        "Secret",
        {"name": "auth"},
        stringData={"admin-password": "a,b]+/=\n", "node-password": "c;d $e"},
    )


def rendering():
    def render(values):
        text = run("helm", "template", "r", CHART, "--set", f"image.repository=r,{values}")
        return {it["kind"]: it for it in yaml.safe_load_all(text) if it}

    for cpu, shards in {"16": 16, "3500m": 3, "1.5": 1, "100m": 1}.items():
        settings = render(f"resources.requests.cpu={cpu}")["ConfigMap"]["data"]["server.properties"]
        assert f"ringlane.shards={shards}\n" in settings, cpu
        assert "\nringlane.shards.pinned=false\n" in settings
    assert (
        "pinned" not in render("resources.limits.cpu=2")["ConfigMap"]["data"]["server.properties"]
    )
    rule = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"
    objects = render(f"{rule}[0].topologyKey=row,prometheusRule.enabled=true")
    (rules,) = objects["StatefulSet"]["spec"]["template"]["spec"]["affinity"][
        "podAntiAffinity"
    ].values()
    assert [it["topologyKey"] for it in rules] == ["row", "kubernetes.io/hostname"]
    job = render("jobPodLabels.mesh=none,jobPodAnnotations.inject=never")["Job"]
    pod = job["spec"]["template"]["metadata"]
    assert pod["labels"]["mesh"] == "none" and pod["annotations"] == {"inject": "never"}
    monitored = render("podMonitor.enabled=true,auth.secretName=auth")
    (endpoint,) = monitored["PodMonitor"]["spec"]["podMetricsEndpoints"]
    user = monitored["Secret"]["metadata"]["name"]
    assert endpoint["basicAuth"]["password"] == {"name": user, "key": "password"}
    settings = monitored["ConfigMap"]["data"]
    assert f"ringlane.metrics.allowed.users=User:{user}\n" in settings["server.properties"]
    assert user in settings["resources.json"]
    assert objects["PrometheusRule"]["spec"] == yaml.safe_load(
        (PACKAGING / "../monitoring/alerts.yml").read_text()
    )


def corrected_install():
    release = Release("first-ringlane", "clusterId=chosen,storage.volumes=2")
    assert "not ready" in release.apply("onePerNode=true", "--wait", "--timeout=30s", fails=True)
    release.apply("", "--wait", "--timeout=4m")
    assert get("statefulset", release.name)["status"]["readyReplicas"] == 3
    assert until(release.status)["cluster"] == "chosen"
    release.uninstall()


def install(release):
    follow("helm install")
    assert len(until(release.status)["brokers"]) == 3
    round_trip(release.ringlane, 3)


def upgrade_under_load(release):
    services = {"ringlane.registry.listener": ":8081", "ringlane.rest.listener": ":8082"}
    ports = [{"name": "registry", "port": 8081}, {"name": "rest", "port": 8082}]
    values = write(WORK / "services.json", json.dumps({"config": services, "extraPorts": ports}))
    before = release.uids()
    with ledger(BOOTSTRAP, "upgraded"):
        release.apply("image.tag=8.0.0", "-f", values, "--wait", "--timeout=9m")
        assert not set(before) & set(release.uids()), "Helm has waited for the roll"
        assert "all pods are up to date" in follow("kubectl logs --follow")
    for name in ["ringlane", "ringlane.default", "ringlane.default.svc.cluster.local"]:
        release.exec(
            0, "curl", "-fsS", f"http://{name}:8081/subjects", f"http://{name}:8082/topics"
        )


def frozen_broker(release):
    def is_its_broker(process):
        try:
            return b"--set=node.id=1\0" in (process / "cmdline").read_bytes()
        except OSError:
            return False

    # The engine's PID namespace has no other processes than its own.
    (process,) = filter(is_its_broker, Path("/proc").glob("[0-9]*"))
    with ledger(BOOTSTRAP, "frozen"):
        os.kill(int(process.name), signal.SIGSTOP)
        began = time.monotonic()
        until(
            lambda: get("pod", "ringlane-1")["status"]["containerStatuses"][0]["restartCount"], 100
        )
        print(f"        restarted after {time.monotonic() - began:.0f} s")
        until(release.status, 120)


def offline_tools(release):
    try:
        assert "OTHER NODE" in follow("create configmap"), "the dry run of a recovery"
        release.exec(0, "curl", "-fsS", "http://127.0.0.1:9404/live")
        assert not is_ready("ringlane-0")
    finally:
        follow("delete configmap")
    until(release.status, 180)
    assert release.ringlane("consume", "orders", "-e") == "first\n"


def scale(release):
    uids, before = release.uids(), until(release.status)
    run("helm", "upgrade", "ringlane", CHART, "--reuse-values", "--set=replicas=4", "--wait")
    assert release.uids() == uids, "scaling restarts no broker"
    after = until(release.status)
    assert (after["cluster"], len(after["brokers"])) == (before["cluster"], 4)
    assert len(after["quorum"]["voters"]) == 3
    assert "decommission 3" in release.apply(fails=True)
    release.ringlane("topic", "create", "everywhere", "-r", 4)
    assert "would remove broker 3" in release.refusal_of_hook("decommissioned={3}")
    release.ringlane("topic", "delete", "everywhere")
    follow("cluster decommission")
    assert len(until(release.status)["brokers"]) == 3


def console_with_tls_alone():
    release = Release("tls-ringlane", "tls.secretName=tls,replicas=1,voters=1")
    release.apply("", "--wait")
    until(lambda: release.exec(0, "curl", "-fsS", "http://127.0.0.1:9480/api/overview"), 30)
    release.uninstall()


def install_secured(release):
    release.apply("", "--wait")
    round_trip(release.ringlane, 3)
    assert [broker["rack"] for broker in until(release.status)["brokers"]] == ["north"] * 3
    port = get("service", "ringlane-2-external")["spec"]["ports"][0]["nodePort"]
    write(WORK / "auth/admin-password", "a,b]+/=\n")
    write(WORK / "auth/node-password", "c;d $e")
    profile = get("configmap", release.name)["data"]["client.properties"].replace(
        "/run/", f"{WORK}/"
    )
    consume = [
        "ringlane",
        "consume",
        "orders",
        "-e",
        f"--bootstrap={NODE}:{port}",
        "--command-config=/dev/stdin",
    ]
    assert until(lambda: run(*consume, stdin=profile)) == "first\n"
    assert "AUTHENTICATION_FAILED" in run(
        *consume, stdin=profile.replace("admin-password", "node-password"), fails=True
    )


def invalid_settings(release):
    assert "72x" in release.refusal_of_hook(r"config.log\.retention\.hours=72x")
    assert "num.partition" in release.refusal_of_hook(r"config.num\.partition=3")
    release.apply()


def topics_and_users(release):
    create("Secret", {"name": "billing"}, stringData={"password": "secret"})
    acls = [
        {
            "resource": {"type": "topic", "name": "shop.", "patternType": "prefix"},
            "operations": ["Read"],
        }
    ]
    user = {
        "authentication": {"type": "scram-sha-512"},
        "authorization": {"type": "simple", "acls": acls},
    }
    topics = {"shop.orders": {"partitions": 2, "config": {"retention.bytes": 10**12}}}
    values = {"topics": topics, "users": {"billing": user}, "prune": ["shop.", "admin", "node"]}
    ringlane = release.ringlane

    def export():
        items = json.loads(ringlane("export", "--json"))["items"]
        return {item["metadata"]["name"]: item["spec"] for item in items}

    def declare(**more):
        release.apply("", "-f", write(WORK / "declared.json", json.dumps(values | more)))
        return export()

    ringlane("topic", "create", "shop.own")
    assert "shop.old" in declare(topics=topics | {"shop.old": {}})
    exported = declare()
    assert sorted(exported) == ["admin", "billing", "node", "orders", "shop.orders", "shop.own"]
    assert str(exported["shop.orders"]["config"]["retention.bytes"]) == str(10**12)
    larger = topics["shop.orders"] | {"partitions": 3}
    grown = declare(topics={"shop.orders": larger, "shop.new": {}})
    run("helm", "rollback", release.name)
    assert outcome("ringlane-rollback") and export() == grown
    topics["shop.orders"]["partitions"] = 3
    assert declare() == grown, "what a rollback has spared is no longer managed"
    assert not {"shop.own", "shop.new"} & declare(pruneUnmanaged=True).keys()


def iceberg_workers(release):
    """No catalog listens, so the worker joins its group and then waits for one."""
    config = {
        "topics": "shop.orders",
        "namespace": "raw",
        "catalog.uri": "http://127.0.0.1:1",
        "file.bytes": 10**8,
    }
    workers = {"config": config, "resources": {"requests": {"cpu": "100m"}}}
    release.apply("", "-f", write(WORK / "lake.json", json.dumps({"iceberg": workers})))
    probe = ["curl", "-fsS", "http://127.0.0.1:9404/live"]
    until(lambda: run("kubectl", "exec", f"deployment/{release.name}-iceberg", "--", *probe))
    until(lambda: "iceberg-raw-" in release.ringlane("group", "list"))


def refusals(release):
    for values, error in {
        "voters=1": "fixed at installation",
        "clusterId=other": "fixed at installation",
        "storage.volumes=2": "fixed at installation",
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
    release.apply("external.type=LoadBalancer,external.host=kafka-{id}.test", "--dry-run=server")


def check_release(title, installation, release, steps):
    steps = {step: function for step, function in steps.items() if is_named(f"{title}: {step}")}
    if steps:
        check(title, installation, release)
        for step, function in steps.items():
            check(f"{title}: {step}", function, release)
        check(f"{title}: its pods end with `helm uninstall`", release.uninstall)


check("helm lint", prepare)
check_if_named("shards, affinity and alerts", rendering)
check_if_named(
    "`--wait` fails an installation that cannot start, and an upgrade corrects it",
    corrected_install,
)
check_if_named("the console with TLS and without logins", console_with_tls_alone)
PLAIN_STEPS = {
    "a ledger through a rolling upgrade, and the Service's names": upgrade_under_load,
    "a frozen broker is restarted": frozen_broker,
    "commands on a stopped broker's volume": offline_tools,
    "scaling keeps the cluster id and the voters": scale,
}
check_release("the manual's cluster", install, Release("ringlane"), PLAIN_STEPS)
SECURED_STEPS = {
    "an upgrade to a new chart version takes the dead pod first": rolls.upgrade,
    "the hook refuses invalid settings": invalid_settings,
    "topics and users from values": topics_and_users,
    "a worker for Iceberg tables logs in": iceberg_workers,
    "unsafe values are refused": refusals,
    "the hook and the next pod wait for a missing broker": rolls.unhealthy,
    "a roll ends a maintenance, and removes earlier Jobs": rolls.interrupted,
    "a roll that cannot ask the cluster": rolls.without_the_cluster,
}
check_release(
    "with TLS, logins, racks and external access",
    install_secured,
    Release("ringlane", SECURED),
    SECURED_STEPS,
)
