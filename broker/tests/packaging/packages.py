"""The .deb and the archive, each installed in a minimal Debian root."""

import os
import re
import socket
from pathlib import Path

from sandbox import WORK, Host, build, check, remove_hosts, round_trip, run

DEBIAN = Path(os.environ["CACHE"]) / "debian"
UNIT = "lib/systemd/system/ringlane.service"
SETTINGS = "etc/ringlane/server.properties"
TRACE = WORK / "trace"


def unit(host, prefix="."):
    return dict(re.findall(r"^(\w+)=(.*)", (host.root / prefix / UNIT).read_text(), re.MULTILINE))


def start_service(host, prefix=".", tracer=()):
    """Does what systemd does with the unit, and returns the socket for notifications."""
    manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    path = host.root / "run/notify"
    path.unlink(missing_ok=True)
    manager.bind(str(path))
    path.chmod(0o666)
    manager.settimeout(90)
    service = unit(host, prefix)
    host.variables["NOTIFY_SOCKET"] = "/run/notify"
    host.mounts["/var/lib/ringlane"] = host.root / "var/lib" / service["StateDirectory"]
    host.user, host.read_only = f"{service['User']}:{service['Group']}", True
    host.start(*service["ExecStart"].split(), tracer=tracer)
    host.user, host.read_only = "0:0", False
    del host.mounts["/var/lib/ringlane"]
    assert manager.recv(256).startswith(b"READY=1\n")
    return manager


def dead_links(folder):
    pages = list(folder.rglob("*.md"))
    assert pages, folder
    links = [(page, to) for page in pages for to in re.findall(r"\]\(([\w./-]+)[#)]", page.read_text())]
    return [f"{page.name}: {to}" for page, to in links if not (page.parent / to).exists()]


def install(host, deb):
    host.run("dpkg", "--install", deb)
    assert host.run("stat", "-c", "%U:%G %a", "/etc/ringlane") == "root:ringlane 750\n"
    assert (host.root / "usr/share/man/man1/ringlane-start.1.gz").exists()
    assert not (dead := dead_links(host.root / "usr/share/doc/ringlane")), dead
    manager = start_service(host, tracer=["strace", "-D", "-f", "-e", "raw=all", "-o", TRACE])
    round_trip(host.ringlane)
    host.ringlane("topic", "create", "large")
    host.ringlane("produce", "large", stdin=("x" * 99_999 + "\n") * 10)
    host.ringlane("consume", "large", "-e")
    host.run("ringlane-bench", "--version")
    host.run("ringlane-iceberg", "--version")
    host.stop()
    assert manager.recv(256).startswith(b"STOPPING=1\n")


def system_calls(name):
    if not name.startswith("@"):
        return {name}
    members = re.findall(r"^ +([@\w-]+)$", run("systemd-analyze", "syscall-filter", name), re.MULTILINE)
    return set().union(*map(system_calls, members))


def hardening(host):
    run("systemd-analyze", "security", "--offline=yes", "--threshold=20", host.root / UNIT)
    assert "PrivateTmp" not in unit(host), "records in /tmp would be deleted at every stop"
    allowed = set().union(*map(system_calls, unit(host)["SystemCallFilter"].split()))
    # The broker is the last program of the trace. An old strace has no name for cachestat.
    trace = TRACE.read_text().rpartition("execve(")[2].replace("syscall_0x1c3", "cachestat")
    used = set(re.findall(r"^\d+ +(\w+)\(", trace, re.MULTILINE))
    assert "bind" in used and not used - allowed, used - allowed


def upgrade_and_purge(host, deb):
    host.run("sh", "-c", f"echo num.partitions=7 >> /{SETTINGS}")
    host.run("dpkg", "--install", deb)
    assert "num.partitions=7" in (host.root / SETTINGS).read_text()
    host.run("dpkg", "--purge", "ringlane")
    assert not (host.root / "etc/ringlane").exists()
    host.run("dpkg", "--install", deb)
    start_service(host)
    assert host.ringlane("consume", "orders", "-e") == "first\n"


def unpack(host, archive):
    host.run("tar", "-xf", archive, "-C", "/usr/local", "--strip-components=1", "--keep-directory-symlink")
    host.run("useradd", "--system", "--user-group", "ringlane")
    host.run("install", "-D", "-m", "640", "-g", "ringlane", "/usr/local/share/ringlane/server.properties", f"/{SETTINGS}")
    host.run("install", "-d", "-o", "ringlane", "/var/lib/ringlane")
    start_service(host, "usr/local")
    round_trip(host.ringlane)
    # Exit code 3 means that this machine was too busy for a valid measurement.
    load = "ringlane-bench run --target 127.0.0.1:9092 --rate 100 --warm-up 1s --duration 1s --out /tmp/result"
    host.run("sh", "-c", f"{load} || test $? = 3")
    assert list((host.root / "tmp/result").glob("*.json"))


def checks():
    deb, archive = (f"/mnt/{Path(line).name}" for line in build().splitlines())
    first, second = Host("deb", DEBIAN), Host("archive", DEBIAN)
    first.mounts["/mnt"] = second.mounts["/mnt"] = WORK / "out"
    check("the .deb installs, reports readiness and serves", install, first, deb)
    check("the unit is hardened and allows the broker's system calls", hardening, first)
    check("an upgrade retains the settings, and a purge the records", upgrade_and_purge, first, deb)
    check("the archive installs, serves and generates load", unpack, second, archive)
    remove_hosts()
