"""Checks of the other programs: the reactor's contract tests, the load generator, and the package."""

import re
import subprocess
from pathlib import Path

from harness import wait_until

from .clients import BROKER, SIZES, Load, create_topic, verify
from .system import AS_USER, PATIENCE_S, SETTINGS, Guest, drop_caches, metric, run

PACKAGING = Path("/job/broker/packaging")


def contract(guest: Guest) -> str:
    drivers = ["on_epoll", "on_the_ring"] if guest.platform.kernel.has_io_uring else ["on_epoll"]
    counts = []
    for mount in guest.mounts:
        command = f"TMPDIR={mount} /job/contract --quiet {' '.join(drivers)} 2>&1"
        output = run(*AS_USER, "sh", "-c", command)
        passed = re.search(r"([1-9]\d*) passed", output)
        assert passed and "SKIPPED" not in output, output
        counts.append(passed[1])
    return f"{' and '.join(counts)} tests of the reactor passed on the two volumes"


def bench(guest: Guest) -> str:
    guest.start()
    load = "--rate 100 --warm-up 1s --duration 2s --patience 100s"
    command = f"/job/ringlane-bench run --target {BROKER} {load} --out {guest.mounts[0]}/result"
    # The exit code also judges the latencies, which mean nothing here.
    done = subprocess.run([*AS_USER, *command.split()], capture_output=True, text=True,
                          check=False, timeout=PATIENCE_S)
    counts = re.search(r"([1-9]\d*) sent, \1 acknowledged \S+ \1 consumed, 0 lost, 0 duplicated, "
                       r"0 reordered, 0 corrupted", done.stdout)
    assert counts and (guest.mounts[0] / "result/result.json").exists(), done.stdout + done.stderr
    return f"ringlane-bench sent and consumed {counts[1]} records"


def install() -> str:
    for deb in Path("/job").glob("*.deb"):
        # The guest's own packages are only unpacked, so dpkg does not know them.
        run("dpkg", "--install", "--force-depends", deb)
        return deb.name
    run("install", "/job/ringlane", "/usr/bin")
    run("install", "-m644", PACKAGING / "ringlane.service", "/lib/systemd/system")
    run("install", "-m644", "-Dt", "/etc/ringlane", PACKAGING / "server.properties")
    run("sh", PACKAGING / "deb/postinst", "configure")
    return "the package's unit"


def unit(name: str) -> str:
    return run("systemctl", "show", "--value", "--property", name, "ringlane").strip()


def package(guest: Guest) -> str:
    guest.directories[0].mkdir()
    run("mount", "--mkdir", "--bind", guest.directories[0], "/var/lib/ringlane")
    installed = install()
    with open("/etc/ringlane/server.properties", "a") as settings:
        print(*SETTINGS, sep="\n", file=settings)
    try:
        run("systemctl", "enable", "--now", "ringlane")
        create_topic()
        load = Load()
        load.send(len(SIZES))
        run("systemctl", "kill", "--signal=KILL", "ringlane")
        wait_until("systemd has restarted the broker",
                   lambda: (unit("NRestarts"), unit("SubState")) == ("1", "running"), PATIENCE_S, 1)
        ledger = load.finish()
        drop_caches()
        assert verify(ledger) == ledger
        # So few records may all have been copied from the disk. Now the page cache has them.
        assert verify(ledger) == ledger
        spliced = metric("ringlane_bytes_spliced_total")
    finally:
        run("systemctl", "stop", "ringlane")
        (guest.folder / "log").write_text(run("journalctl", "--output=cat", "--unit=ringlane"))
    assert unit("Result") == "success" and "keeps its data in" in guest.log()
    if guest.platform.kernel.has_io_uring:
        assert spliced and "epoll" not in guest.log(), "the unit's filter blocks a system call"
    return f"systemd started, restarted and stopped {installed}, with {sum(ledger)} records intact"
