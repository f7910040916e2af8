"""What the measuring scripts share: start and stop one broker of either kind, read what it costs, run Kafka's own tools,
and load a broker until it is warm.

    RINGLANE=path   the broker to measure (default: the release build)

Every broker listens on 127.0.0.1 only, keeps its data in a folder that goes when the script ends, however it ends, and
only processes that the script itself started are ended.
"""
import atexit
import json
import os
import pathlib
import platform
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
STOCK_KAFKA = ROOT / "broker/tests/clients/kafka-tools/stock-kafka"
VENV = pathlib.Path(os.environ.get("CLIENTS_CACHE", pathlib.Path.home() / ".cache/ringlane-clients")) / "confluent-kafka"
VERSION = "confluent-kafka==2.16.1"
TICK_S = 1 / os.sysconf("SC_CLK_TCK")
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


def binary() -> pathlib.Path:
    target = os.environ.get("CARGO_TARGET_DIR", ROOT / "target")
    path = pathlib.Path(os.environ.get("RINGLANE", pathlib.Path(target) / "release/ringlane"))
    if not path.exists():
        sys.exit(f"no broker at {path}: run `cargo build --release` first, or set RINGLANE")
    return path


def enter_venv() -> None:
    """Starts the script again in the environment that has librdkafka's client, made if need be."""
    if pathlib.Path(sys.prefix).resolve() == VENV.resolve():
        return
    if not (VENV / "installed").exists():
        subprocess.run([sys.executable, "-m", "venv", str(VENV)], check=True)
        pip = [str(VENV / "bin/pip"), "install", "--quiet", "--disable-pip-version-check", VERSION]
        subprocess.run(pip, check=True)
        (VENV / "installed").write_text(VERSION)
    python = str(VENV / "bin/python")
    os.execv(python, [python, *sys.argv])


def scratch() -> pathlib.Path:
    """A folder for this run, gone when the script ends."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="ringlane-bench."))
    atexit.register(lambda: shutil.rmtree(folder, ignore_errors=True))
    return folder


def free_port(count: int = 1) -> int:
    """The first of `count` free ports in a row, below those that the kernel hands to clients."""
    while True:
        first = random.randrange(20000, 32000)
        try:
            for port in range(first, first + count):
                with socket.socket() as listener:
                    listener.bind(("127.0.0.1", port))
            return first
        except OSError:
            continue


def cpu_seconds(pid: int) -> tuple[float, float]:
    """User and system time of all threads so far, the ring's kernel workers included: fields 14 and 15 of proc_pid_stat(5)."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) * TICK_S, int(fields[12]) * TICK_S


def rss_kib(pid: int) -> int:
    for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1])
    raise RuntimeError("no VmRSS")


class Broker:
    """A broker that runs here."""

    folder: pathlib.Path
    bootstrap: str
    pid: int
    ready_ms: float

    def stop(self) -> None:
        raise NotImplementedError


class Ringlane(Broker):
    """Our broker. `ready_ms` is the time from starting the process to its line on stdout."""

    def __init__(
        self, folder: pathlib.Path, settings: Iterable[str] = (), cpus: str | None = None,
        port: int = 0, program: pathlib.Path | None = None,
    ) -> None:
        self.folder = folder
        self.folder.mkdir(parents=True, exist_ok=True)
        command = ["taskset", "-c", cpus] if cpus else []
        command += [str(program or binary()), "start"]
        listen = [f"listeners=PLAINTEXT://127.0.0.1:{port}", f"log.dirs={self.folder}/data"]
        for setting in [*listen, *settings]:
            command += ["--set", setting]
        began = time.perf_counter()
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        atexit.register(self.stop)
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        self.ready_ms = (time.perf_counter() - began) * 1000
        if not line.startswith("ringlane ready on "):
            sys.exit(f"the broker did not start: see {self.folder}/log\n{(self.folder / 'log').read_text()[-800:]}")
        self.bootstrap = line.split()[-1]
        self.pid = self.process.pid

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        if self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(timeout=20)
            except subprocess.TimeoutExpired:
                self.kill()


class StockKafka(Broker):
    """Stock Apache Kafka, one KRaft node. `ready_ms` is the time from starting the process to its first answer.

    What it costs before it is warm is the compiler's: see `warm_up`."""

    def __init__(
        self, folder: pathlib.Path, settings: Iterable[str] = (), cpus: str | None = None,
        port: int = 0,
    ) -> None:
        self.folder = folder
        port = port or free_port(2)
        self.bootstrap = f"127.0.0.1:{port}"
        if subprocess.run([STOCK_KAFKA, "have"], check=False).returncode:
            subprocess.run([STOCK_KAFKA, "fetch"], check=True)
        command = [str(STOCK_KAFKA), "up", "--port", str(port), "--dir", str(self.folder)]
        command += [*(["--cpus", cpus] if cpus else []), *settings]
        atexit.register(self.stop)
        said = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout
        answered = re.search(r"answered after ([0-9.]+) s", said)
        assert answered, said
        self.ready_ms = float(answered[1]) * 1000
        self.pid = int((self.folder / "pid").read_text())

    def stop(self) -> None:
        if (self.folder / "pid").exists():
            down = [str(STOCK_KAFKA), "down", "--dir", str(self.folder)]
            subprocess.run(down, check=False, stdout=subprocess.DEVNULL, timeout=60)


def tool(broker: Broker, name: str, *arguments: object, cpus: str | None = None, timeout: int = 300) -> str:
    """Runs one of Kafka's tools against `broker`; what it printed."""
    command = ["taskset", "-c", cpus] if cpus else []
    command += [str(STOCK_KAFKA), "tool", name, "--bootstrap-server", broker.bootstrap, *map(str, arguments)]
    run = subprocess.run(
        command, check=False, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=timeout)
    if run.returncode:
        sys.exit(f"{name} failed:\n{run.stdout[-2000:]}")
    return run.stdout


# A broker is warm when so many turns of load in a row cost no less CPU a record than this share of the cheapest before them.
LAST_TURNS, STILL_THE_SAME = 2, 0.95
TURN_RECORDS = 400_000
WARM_UP_MAX_S = 120


def has_settled(turns: Sequence[float]) -> bool:
    """Whether the CPU for a record has stopped falling: the rule above."""
    before, last = turns[:-LAST_TURNS], turns[-LAST_TURNS:]
    return bool(before) and min(last) >= STILL_THE_SAME * min(before)


def warm(name: str, turn: Callable[[], float]) -> list[float]:
    """Calls `turn`, which loads a broker and gives its CPU a record or GB, until that has stopped falling.

    A JVM compiles what is hot, for millions of records, and costs several times as much meanwhile."""
    began, turns = time.monotonic(), list[float]()
    while not has_settled(turns) and time.monotonic() - began < WARM_UP_MAX_S:
        turns.append(turn())
    verdict = "its CPU has stopped falling" if has_settled(turns) else "NOT WARM: its CPU may still be falling"
    costs = ", ".join(f"{cost:.2f}" for cost in turns)
    print(f"{name}: warmed up for {time.monotonic() - began:.0f} s, {verdict}: {costs}", file=sys.stderr, flush=True)
    return turns


def warm_up(name: str, broker: Broker, cpus: str | None = None) -> list[float]:
    """Produces to `broker` by Kafka's own tool until it is warm; its CPU in µs for a record of each turn."""
    topic = f"warm-up-{random.randrange(1 << 32):08x}"
    tool(broker, "topics", "--create", "--topic", topic, "--partitions", 12)

    def turn() -> float:
        before = sum(cpu_seconds(broker.pid))
        tool(broker, "producer-perf-test", "--topic", topic, "--num-records", TURN_RECORDS, "--record-size", 1024,
             "--throughput", -1, "--command-property", "acks=all", cpus=cpus)
        return (sum(cpu_seconds(broker.pid)) - before) / TURN_RECORDS * 1e6

    turns = warm(name, turn)
    tool(broker, "topics", "--delete", "--topic", topic)
    return turns


def median(values: Iterable[float]) -> float:
    ordered = sorted(values)
    middle = len(ordered) // 2
    return ordered[middle] if len(ordered) % 2 else (ordered[middle - 1] + ordered[middle]) / 2


def span(values: Sequence[float], digits: int = 2) -> str:
    """`median (least–most)`: the noise is part of the figure."""
    if len(values) == 1:
        return f"{values[0]:.{digits}f}"
    return f"{median(values):.{digits}f} ({min(values):.{digits}f}–{max(values):.{digits}f})"


def machine() -> dict[str, Any]:
    cpuinfo = pathlib.Path("/proc/cpuinfo").read_text().splitlines()
    models = [line.split(":", 1)[1].strip() for line in cpuinfo if line.startswith("model name")]
    gib = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return {
        "date": time.strftime("%Y-%m-%d"),
        "cpus": f"{len(models)} × {models[0]}",
        "memory_gib": round(gib),
        "kernel": platform.release(),
        "load_average": os.getloadavg()[0],
    }


def save(path: str | None, result: dict[str, Any]) -> None:
    """Writes `result`, with the machine it is from, as JSON."""
    if path:
        text = json.dumps({"machine": machine(), **result}, indent=2, ensure_ascii=False)
        pathlib.Path(path).write_text(text + "\n")
