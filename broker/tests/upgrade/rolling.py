"""The steps of the upgrade test. `run` starts it with the path of the old binary."""
import contextlib
import pathlib
import shutil
import signal
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator

from harness import NODES, RinglaneCluster, binary, check, enter_venv, finish, is_running, scratch, wait_until

API_VERSIONS = 18
FEATURE = b"ringlane.metadata.version"
LATEST_LEVEL = 11
HOLD = "ringlane.metadata.auto.upgrade=false"
SETTINGS = ["offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
            "group.initial.rebalance.delay.ms=0", "ringlane.shards=2",
            "leader.imbalance.check.interval.seconds=1"]
# More commands than lie between two snapshots of the controller.
SNAPSHOT_COMMANDS = 1100


class Upgraded(RinglaneCluster):
    """A cluster whose nodes change their binary."""

    def use(self, program: pathlib.Path, *settings: str) -> None:
        self.program, self.settings = program, [*SETTINGS, *settings]

    def wait_in_sync(self) -> None:
        wait_until("all replicas are in sync", lambda: all(map(self.is_whole, NODES)), 90)

    def roll(self, after_each: Callable[[], None]) -> None:
        for node in NODES:
            self.end(node, signal.SIGTERM, 30)
            self.start(node)
            self.wait_in_sync()
            after_each()

    def level(self, node: int) -> int:
        """The finalized level. It follows the last mention of the feature in ApiVersions."""
        response = self.ask(node, API_VERSIONS, 3, b"\0\2a\2a\0")
        return int.from_bytes(response.rest.read().rpartition(FEATURE)[2][:2]) if response else 0

    def wait_for_level(self, level: int) -> None:
        wait_until(f"the level is {level}", lambda: set(map(self.level, NODES)) == {level}, 30)

    def force_snapshot(self, topic: str) -> None:
        from confluent_kafka import admin

        client = admin.AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0})
        operation = admin.AlterConfigOpType.SET
        for number in range(SNAPSHOT_COMMANDS):
            value = str(10**9 + number)
            entry = admin.ConfigEntry("retention.ms", value, incremental_operation=operation)
            resource = admin.ConfigResource("topic", topic, incremental_configs=[entry])
            client.incremental_alter_configs([resource])[resource].result()
        files = [self.folder / f"{node}/__cluster_metadata-0/snapshot" for node in NODES]
        wait_until("each node has a snapshot", lambda: all(file.exists() for file in files), 30)

    def files(self, node: int) -> dict[pathlib.Path, int]:
        paths = (self.folder / str(node)).rglob("*")
        return {path: hash(path.read_bytes()) for path in paths
                if path.is_file() and path.name != ".lock"}


def old_binary_is_refused(cluster: Upgraded, old: pathlib.Path) -> Iterator[str]:
    cluster.end(3, signal.SIGTERM, 30)
    before = cluster.files(3)
    cluster.use(old)
    cluster.start(3)
    wait_until("the old binary exits", lambda: not is_running(cluster.pids[3]), 30)
    assert "written by a newer version" in cluster.log(3)
    assert cluster.files(3) == before
    yield "the old binary refuses the upgraded directory and changes nothing"
    data = cluster.folder / "3"
    aside = data.rename(cluster.folder / "aside")
    cluster.start(3)
    wait_until("the old binary is refused", lambda: "has finalized" in cluster.log(3), 30)
    cluster.end(3, signal.SIGKILL, 10)
    shutil.rmtree(data)
    aside.rename(data)
    cluster.use(binary())
    cluster.start(3)
    cluster.wait_in_sync()
    yield "the old binary cannot join with an empty directory"


def steps(cluster: Upgraded, old: pathlib.Path) -> Iterator[str]:
    """Yields the title of each step that has passed."""
    from load import PARTITIONS, PLAIN, TRANSACTIONAL, Load

    cluster.use(old)
    cluster.start_all()
    cluster.wait_in_sync()
    for topic in (PLAIN, TRANSACTIONAL):
        create = ["topic", "create", topic, "-p", str(PARTITIONS), "--bootstrap", cluster.bootstrap]
        subprocess.run([old, *create], check=True, capture_output=True)
    with contextlib.closing(Load(cluster.bootstrap)) as load:
        load.wait_for_progress()
        old_level = cluster.level(1)
        cluster.use(binary(), HOLD)
        cluster.roll(load.wait_for_progress)
        cluster.force_snapshot(PLAIN)
        cluster.wait_for_level(old_level)
        yield "upgrade with the metadata level held"
        cluster.use(old)
        cluster.roll(load.wait_for_progress)
        yield "roll back"
        cluster.use(binary())
        cluster.roll(load.wait_for_progress)
        cluster.wait_for_level(LATEST_LEVEL)
        yield "upgrade; the metadata level rises by itself"
        assert "altered" in cluster.run("broker", "config", "--set", "ringlane.commit=quorum")
        cluster.roll(load.wait_for_progress)
        yield "switch all topics to quorum commit, and restart again"
        if old_level < LATEST_LEVEL:
            yield from old_binary_is_refused(cluster, old)
        load.wait_for_progress()
        load.verify()
        yield "no record is lost, duplicated or reordered, and no aborted one is read"
    assert not any("panicked" in cluster.log(node) for node in NODES)


def main() -> None:
    enter_venv()
    cluster = Upgraded(scratch())
    try:
        for title in steps(cluster, pathlib.Path(sys.argv[1])):
            check(title, True)
    except Exception:  # noqa: BLE001 - any failure must end with the logs and the count
        check("the next step", False, traceback.format_exc())
        for node in NODES:
            print(f"broker {node}:", *cluster.log(node).splitlines()[-20:], sep="\n  | ")
    finish()


if __name__ == "__main__":
    main()
