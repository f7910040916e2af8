"""Starts and stops one broker of either kind, reads what it costs, and runs Kafka's own tools.

    RINGLANE=path           the broker to start (default: the release build)
    CLIENTS_SHARDS=count    give each of our brokers that many shards and three log directories
    TEST_PORTS=first-last   where free ports are looked for (default: 20000-31999)

Every broker listens on 127.0.0.1 only, keeps its data in a folder that goes when the script ends, however it ends, and
only processes that the script itself started are ended.
"""
import atexit
import os
import pathlib
import random
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable

ROOT = pathlib.Path(__file__).resolve().parents[3]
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
    lowest, highest = map(int, os.environ.get("TEST_PORTS", "20000-31999").split("-"))
    while True:
        first = random.randint(lowest, highest - count + 1)
        try:
            for port in range(first, first + count):
                with socket.socket() as listener:
                    listener.bind(("127.0.0.1", port))
            return first
        except OSError:
            continue


def many_shards(directory: pathlib.Path) -> list[str]:
    """The settings that CLIENTS_SHARDS asks for. They come after a script's own."""
    shards = os.environ.get("CLIENTS_SHARDS")
    if not shards:
        return []
    return [f"ringlane.shards={shards}", f"log.dirs={directory},{directory}-b,{directory}-c",
            "ringlane.journal.file.bytes=2097152", "ringlane.journal.files=2"]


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

    @property
    def port(self) -> int:
        return int(self.bootstrap.rpartition(":")[2])

    def stop(self) -> None:
        raise NotImplementedError


class StartupFailed(SystemExit):
    """Ends the script with its message, unless the script expects it."""


class Ringlane(Broker):
    """Our broker. `ready_ms` is the time from starting the process to its line on stdout.

    Its log is in `folder`, and so is its log directory unless `data` names another place.
    `wrapper` is a command that executes the broker in its own process."""

    def __init__(
        self, folder: pathlib.Path, settings: Iterable[str] = (), cpus: str | None = None,
        port: int = 0, program: pathlib.Path | None = None, data: pathlib.Path | None = None,
        startup_timeout_s: float | None = None, wrapper: Iterable[str] = (),
    ) -> None:
        self.folder = folder
        self.folder.mkdir(parents=True, exist_ok=True)
        command = ["taskset", "-c", cpus] if cpus else []
        command += [*wrapper, str(program or binary()), "start"]
        data = data or self.folder / "data"
        listen = [f"listeners=PLAINTEXT://127.0.0.1:{port}", f"log.dirs={data}"]
        for setting in [*listen, *settings, *many_shards(data)]:
            command += ["--set", setting]
        began = time.perf_counter()
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        atexit.register(self.stop)
        assert self.process.stdout is not None
        try:
            has_output = select.select([self.process.stdout], [], [], startup_timeout_s)[0]
        except BaseException:
            # After an interruption the caller has no broker that it could stop.
            self.kill()
            raise
        line = self.process.stdout.readline() if has_output else ""
        self.ready_ms = (time.perf_counter() - began) * 1000
        if not line.startswith("ringlane ready on "):
            self.kill()
            log_end = (self.folder / "log").read_text()[-800:]
            raise StartupFailed(f"the broker did not start: see {self.folder}/log\n{log_end}")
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
