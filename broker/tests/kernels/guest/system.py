"""What a check has of the guest: its volumes, and brokers that run as an ordinary user."""

import json
import socket
import subprocess
from pathlib import Path
from typing import Any

from harness import Ringlane
from platforms import Platform

PATIENCE_S = 300
AS_USER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
# Small files, so that a short load rolls segments and turns the journal over.
SETTINGS = ["ringlane.journal.file.bytes=2097152", "ringlane.journal.files=2",
            "log.segment.bytes=2097152", "offsets.topic.num.partitions=1"]


def run(*command: object) -> str:
    """Returns the standard output of a command, which must succeed."""
    done = subprocess.run(list(map(str, command)), stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, check=False, timeout=3 * PATIENCE_S)
    assert done.returncode == 0, f"{command} failed:\n{done.stdout[-6000:]}{done.stderr[-3000:]}"
    return done.stdout


def metric(name: str) -> float:
    """Returns the sum of a metric's series."""
    with socket.create_connection(("127.0.0.1", 9404), PATIENCE_S) as connection:
        connection.sendall(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")
        lines = [line for line in connection.makefile() if line.startswith(name)]
    assert lines, f"there is no metric {name}"
    return sum(float(line.split()[-1]) for line in lines)


def drop_caches() -> None:
    run("sync")
    Path("/proc/sys/vm/drop_caches").write_text("3")


class Guest:
    """The surroundings of one check, which has a log directory of its own on each volume."""

    def __init__(self, platform: Platform, mounts: list[Path], state: dict[str, Any]) -> None:
        self.platform, self.mounts, self.state = platform, mounts, state
        self.check: str = state["checks"][0]
        self.directories = [mount / self.check for mount in mounts]
        self.folder = Path("/run/checks", self.check)
        self.folder.mkdir(parents=True)
        self.brokers: list[Ringlane] = []

    def save(self, **more: object) -> None:
        """Gives the host the state for the next boot."""
        print(f"@state {json.dumps(self.state | more)}")

    def program(self, prelude: str = ":") -> Path:
        """Returns a broker that runs the shell commands `prelude` as root, with private mounts."""
        path = self.folder / "ringlane"
        path.write_text("#!/usr/bin/env -S unshare --mount sh -e\n"
                        f'{prelude}\nexec {" ".join(AS_USER)} /job/ringlane "$@"\n')
        path.chmod(0o755)
        return path

    def start(self, *settings: str, prelude: str = ":") -> Ringlane:
        directories = ",".join(map(str, self.directories))
        all_settings = [*SETTINGS, "ringlane.shards=2", f"log.dirs={directories}", *settings]
        self.brokers.append(Ringlane(self.folder, all_settings, port=9092,
                                     program=self.program(prelude), startup_timeout_s=PATIENCE_S))
        return self.brokers[-1]

    def log(self) -> str:
        """Returns the brokers' logs, without the stalls that emulation causes."""
        text = "".join(path.read_text() for path in sorted(self.folder.glob("log*")))
        return "".join(line for line in text.splitlines(True) if "reactor stalled" not in line)

    def kill_brokers(self) -> None:
        for broker in self.brokers:
            broker.kill()
