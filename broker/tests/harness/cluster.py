"""Three brokers of either kind on this machine, each a controller, too: start and end them, and read what they say."""
import atexit
import concurrent.futures
import contextlib
import io
import json
import os
import pathlib
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Sequence

from .brokers import STOCK_KAFKA, TICK_S, binary, free_port, many_shards
from .checks import wait_until

NODES = (1, 2, 3)
METADATA, DESCRIBE_QUORUM = 3, 55
QUORUM_TOPIC = b"__cluster_metadata"


def is_running(pid: int) -> bool:
    with contextlib.suppress(ChildProcessError):
        os.waitpid(pid, os.WNOHANG)
    return pathlib.Path(f"/proc/{pid}").exists()


def age_s(pid: int) -> float:
    """How long ago the process was started: field 22 of proc_pid_stat(5)."""
    ticks = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19]
    return time.clock_gettime(time.CLOCK_BOOTTIME) - int(ticks) * TICK_S


class Answer:
    """Kafka's numbers and texts, one after the other."""

    def __init__(self, answer: bytes) -> None:
        self.rest = io.BytesIO(answer)

    def number(self, kind: str = "i") -> int:
        size = struct.calcsize(kind)
        return int(struct.unpack(">" + kind, self.rest.read(size))[0])

    def skip_text(self) -> None:
        self.rest.read(max(self.number("h"), 0))

    def numbers(self) -> list[int]:
        return [self.number() for _ in range(self.number())]


class Cluster:
    """Three brokers. Their data lies in `folder`; they are killed when the script ends."""

    # The nodes that `start_all` starts, and those of them that are brokers.
    nodes: Sequence[int] = NODES
    brokers: Sequence[int] = NODES
    settings: Sequence[str] = ()

    def __init__(self, folder: pathlib.Path, first_port: int = 0) -> None:
        self.folder = folder
        # With room for a fourth broker.
        self.first_port = first_port or free_port(10 * (len(self.nodes) + 1))
        self.pids: dict[int, int] = {}
        atexit.register(self.kill_all)

    def launch(self, node: int) -> int:
        """Starts the broker's process, and does not wait for it."""
        raise NotImplementedError

    def settings_of(self, node: int) -> Sequence[str]:
        return self.settings

    def port(self, node: int) -> int:
        """Where it takes clients; its controller listens on the next one."""
        return self.first_port + 10 * (node - 1)

    @property
    def bootstrap(self) -> str:
        return ",".join(f"127.0.0.1:{self.port(node)}" for node in self.brokers)

    def start(self, node: int) -> None:
        self.pids[node] = self.launch(node)

    def start_all(self) -> None:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.start, self.nodes))

    def send(self, node: int, number: signal.Signals) -> None:
        os.kill(self.pids[node], number)

    def end(self, node: int, number: signal.Signals, limit_s: float) -> None:
        """Sends the signal, and waits for the end of the process."""
        self.send(node, number)
        wait_until(f"broker {node} ends", lambda: not is_running(self.pids[node]), limit_s)
        del self.pids[node]

    def kill_all(self) -> None:
        for node in list(self.pids):
            if is_running(self.pids[node]):
                self.end(node, signal.SIGKILL, 10)

    def ask(self, node: int, key: int, version: int, rest: bytes) -> Answer | None:
        """Sends a request; the answer behind its correlation id, none if the broker does not give it in time."""
        request = struct.pack(">hhih", key, version, 1, -1) + rest
        try:
            with socket.create_connection(("127.0.0.1", self.port(node)), timeout=1) as connection:
                connection.sendall(struct.pack(">i", len(request)) + request)
                with connection.makefile("rb") as stream:
                    length = int.from_bytes(stream.read(4))
                    answer = stream.read(length)
        except OSError:
            return None
        return Answer(answer[4:]) if length and len(answer) == length else None

    def is_whole(self, node: int) -> bool:
        """Whether this broker says that all are there, and all replicas in sync."""
        answer = self.ask(node, METADATA, 1, struct.pack(">i", -1))
        if answer is None:
            return False
        brokers = answer.number()
        for _ in range(brokers):
            answer.number()
            answer.skip_text()
            answer.number()
            answer.skip_text()
        answer.number()
        is_in_sync = True
        for _ in range(answer.number()):
            answer.number("h")
            answer.skip_text()
            answer.number("b")
            for _ in range(answer.number()):
                answer.number("h")
                answer.number()
                has_leader = answer.number() >= 0
                replicas, in_sync = answer.numbers(), answer.numbers()
                is_in_sync &= has_leader and len(in_sync) == len(replicas)
        return brokers == len(self.brokers) and is_in_sync

    def active_controller(self) -> int | None:
        """The node that leads the controllers, if one does."""
        topic = bytes([2, len(QUORUM_TOPIC) + 1]) + QUORUM_TOPIC + b"\x02" + struct.pack(">i", 0) + bytes(3)
        for node in self.pids:
            answer = self.ask(node, DESCRIBE_QUORUM, 0, b"\0" + topic)
            if answer is not None:
                # Tags, error, one topic with its name, one partition with its index and error.
                answer.rest.read(1 + 2 + 1 + 1 + len(QUORUM_TOPIC) + 1 + 4 + 2)
                leader = answer.number()
                return leader if leader in self.pids else None
        return None


class RinglaneCluster(Cluster):
    """Ours. `program` and `settings` apply to the brokers that are started from then on."""

    program: pathlib.Path | None = None

    def log(self, node: int) -> str:
        return (self.folder / f"log-{node}").read_text()

    def run(self, *arguments: object, text: str = "") -> str:
        """Runs a command of `ringlane` with `text` as its input, and returns its output."""
        command = [str(binary()), *map(str, arguments), "--bootstrap", self.bootstrap]
        run = subprocess.run(command, input=text, capture_output=True, text=True, check=False,
                             timeout=600)
        if run.returncode:
            raise RuntimeError(f"{' '.join(command)} failed:\n{run.stdout}{run.stderr}")
        return run.stdout

    def is_live(self, node: int) -> bool:
        brokers = json.loads(self.run("cluster", "moves", "--json"))["brokers"]
        return any(broker["id"] == node and broker["live"] for broker in brokers)

    def launch(self, node: int) -> int:
        """A node beyond `nodes` is only a broker."""
        controllers = [f"{other}@127.0.0.1:{self.port(other) + 1}" for other in NODES]
        settings = [
            "process.roles=broker,controller",
            f"node.id={node}",
            f"controller.quorum.voters={','.join(controllers)}",
            f"listeners=PLAINTEXT://127.0.0.1:{self.port(node)},CONTROLLER://127.0.0.1:{self.port(node) + 1}",
            "controller.listener.names=CONTROLLER",
            f"log.dirs={self.folder}/{node}",
            "default.replication.factor=3",
            "min.insync.replicas=2",
            "ringlane.metrics.listener=",
            *self.settings_of(node),
            *many_shards(self.folder / str(node)),
        ]
        if node not in self.nodes:
            listener = f"PLAINTEXT://127.0.0.1:{self.port(node)}"
            settings += ["process.roles=broker", f"listeners={listener}"]
        command = [str(self.program or binary()), "start"]
        for setting in settings:
            command += ["--set", setting]
        self.folder.mkdir(parents=True, exist_ok=True)
        with open(self.folder / f"log-{node}", "ab") as log:
            return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=log, start_new_session=True).pid


class KafkaCluster(Cluster):
    """Stock Apache Kafka."""

    def launch(self, node: int) -> int:
        where = ["--node", f"{node}/{len(NODES)}", "--port", str(self.first_port), "--dir", str(self.folder)]
        subprocess.run([str(STOCK_KAFKA), "up", *where, *self.settings_of(node)], check=True,
                       stdout=subprocess.DEVNULL, timeout=120)
        return int(self.pid_file(node).read_text())

    def pid_file(self, node: int) -> pathlib.Path:
        return self.folder / str(node) / "pid"

    def end(self, node: int, number: signal.Signals, limit_s: float) -> None:
        super().end(node, number, limit_s)
        self.pid_file(node).unlink()

    def kill_all(self) -> None:
        # A start that was interrupted leaves no more than this file.
        self.pids |= {node: int(self.pid_file(node).read_text()) for node in self.nodes if self.pid_file(node).exists()}
        super().kill_all()
