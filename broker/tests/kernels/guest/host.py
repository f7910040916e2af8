"""Checks of what the broker and the tuner make of NUMA nodes, drives, control groups and sysfs."""

import contextlib
import os
from pathlib import Path

from confluent_kafka import Producer
from harness import Ringlane, wait_until

from .clients import BROKER, TOPIC, Load, create_topic, verify
from .system import PATIENCE_S, Guest, run

CGROUPS = Path("/sys/fs/cgroup")
ALL_CPUS = {0, 1, 2, 3}


def shard_cpus(broker: Ringlane) -> list[set[int]]:
    """Returns each shard's affinity. A later thread of the same name is glommio's, which sleeps."""
    found: dict[str, set[int]] = {}
    for thread in sorted(map(int, os.listdir(f"/proc/{broker.pid}/task"))):
        with contextlib.suppress(OSError):
            name = Path(f"/proc/{thread}/comm").read_text()
            found.setdefault(name, os.sched_getaffinity(thread))
    return [found[name] for name in sorted(found) if name.startswith("shard-")]


def create_cgroup(name: str, files: dict[str, str]) -> str:
    """Returns the command with which a shell enters it."""
    (CGROUPS / "cgroup.subtree_control").write_text("+cpu +cpuset +memory")
    (CGROUPS / name).mkdir()
    for file, text in files.items():
        (CGROUPS / name / file).write_text(text)
    return f"echo $$ >{CGROUPS / name}/cgroup.procs"


def round_trip() -> None:
    create_topic()
    load = Load()
    load.send(2)
    verify(load.finish())


def tuner(guest: Guest) -> str:
    queues = list(Path("/sys/block").glob("nvme*c*n1/queue"))
    assert len(queues) == sum(volume.drives for volume in guest.platform.volumes), queues
    for queue in queues:
        (queue / "scheduler").write_text("mq-deadline")
        (queue / "rq_affinity").write_text("1")
    run("/job/ringlane", "tune", "apply", "--yes", "--only", "io_scheduler",
        "--only", "io_completion", "--data", guest.mounts[0])
    for queue in queues:
        assert "[none]" in (queue / "scheduler").read_text(), queue
        assert (queue / "rq_affinity").read_text() == "2\n", queue
    return f"`tune apply` has set the queues of {len(queues)} multipath drives"


def numa(guest: Guest) -> str:
    broker = guest.start("ringlane.shards=4", "ringlane.core.endpoints=true")
    assert shard_cpus(broker) == [{0}, {1}, {2}, {3}]
    create_topic(partitions=16)
    topic = Producer({"bootstrap.servers": BROKER}).list_topics(TOPIC, PATIENCE_S).topics[TOPIC]
    # A core endpoint's node id names its shard, and each NUMA node has two of those.
    nodes = {number: (it.leader // 1_000_000 - 1) // 2 for number, it in topic.partitions.items()}
    for directory, volume in zip(guest.directories, guest.platform.volumes, strict=True):
        assert f"{directory} is on NUMA node {volume.node}" in guest.log()
        found = [nodes[int(log.name.split("-")[1])] for log in directory.glob(f"{TOPIC}-*")]
        assert found == [volume.node] * 8, f"{directory} has logs of the nodes {found}"
    return "each of 16 logs is on the NUMA node of its shard, also below dm-crypt, LVM and RAID"


def cpuset(guest: Guest) -> str:
    broker = guest.start(prelude=create_cgroup("cpuset", {"cpuset.cpus": "0-1"}))
    assert shard_cpus(broker) == [{0}, {1}]

    def change(steps: list[str], expected: list[set[int]]) -> None:
        for cpus in steps:
            (CGROUPS / "cpuset/cpuset.cpus").write_text(cpus)
        wait_until(f"the shards are on {expected}", lambda: shard_cpus(broker) == expected, 60, 0.5)

    change(["2-3"], [{2}, {3}])
    change(["3"], [{3}, {3}])
    change(["0-3"], [{0}, {2}])
    change(["1", "0-3"], [{0}, {2}])
    wait_until("the broker logs it", lambda: "have changed: pinned" in guest.log(), PATIENCE_S, 0.5)
    round_trip()
    return "the shards followed a cpuset that moved, shrank, grew, and changed back at once"


def limits(guest: Guest) -> str:
    enter = create_cgroup("limits", {"cpu.max": "200000 100000", "memory.high": "300M"})
    broker = guest.start("ringlane.shards=0", prelude=enter)
    assert shard_cpus(broker) == [ALL_CPUS, ALL_CPUS]
    assert "the CPU quota is only 2" in guest.log() and "may use 300 MiB" in guest.log()
    # As the kubelet's static policy does, after the container has started.
    (CGROUPS / "limits/cpuset.cpus").write_text("2-3")
    wait_until("the shards are pinned", lambda: shard_cpus(broker) == [{2}, {3}], 60, 0.5)
    (CGROUPS / "limits/cpuset.cpus").write_text("0-3")
    wait_until("the shards are unpinned", lambda: shard_cpus(broker) == [ALL_CPUS] * 2, 60, 0.5)
    broker.kill()
    assert shard_cpus(guest.start("ringlane.shards.pinned=true", prelude=enter)) == [{0}, {2}]
    return "memory.high counts, and a quota below the cpuset unpins unless the setting forbids it"


def sysfs(guest: Guest) -> str:
    system = "/sys/devices/system"
    lacks = [f"mount -t tmpfs none {system}/node", f"mount -t tmpfs none {system}/cpu/cpu1",
             f"mount --bind /dev/null {system}/node/node1/cpulist", "mount -t tmpfs none /sys"]
    for lack in lacks:
        guest.kill_brokers()
        cpus = shard_cpus(guest.start(prelude=lack))
        assert list(map(len, cpus)) == [1, 1] and cpus[0] != cpus[1], f"{cpus} after {lack}"
    round_trip()
    return f"the broker starts and pins its shards with {len(lacks)} kinds of gaps in sysfs"
