"""Stands in for a container runtime: a root directory and a network namespace per host."""

import contextlib
import functools
import itertools
import json
import os
import shlex
import shutil
import signal
import subprocess
import time
import traceback
from pathlib import Path

import harness

WORK = Path(os.environ["WORK"])
PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
GATEWAY = "10.77.0.1"
HOSTS = []
NUMBERS = itertools.count(2)


def run(*command, stdin="", fails=False):
    """Returns the output of a command, or its error output if it is expected to fail."""
    ended = subprocess.run(list(map(str, command)), input=stdin, capture_output=True, text=True, timeout=600, check=False)
    assert bool(ended.returncode) == fails, f"{command[-8:]}: {ended.stdout}{ended.stderr}"
    return ended.stderr if fails else ended.stdout


def until(condition, seconds=90):
    """Polls until `condition` neither fails an assertion nor returns something false."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            result = condition()
            assert result, "gave up waiting"
            return result
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.3)


def check(title, function, *arguments):
    began, holds = time.monotonic(), True
    try:
        function(*arguments)
    except (AssertionError, OSError, subprocess.TimeoutExpired):
        holds = False
        traceback.print_exc()
        for host in HOSTS:
            print(*(f"{host.name} | {line}" for line in host.log().splitlines()[-6:]), sep="\n")
    harness.check(f"{title} ({time.monotonic() - began:.1f} s)", holds)


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


def set_up():
    assert os.getpid() == 1, "start this with `run`, which makes the namespaces"
    os.umask(0o022)
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "-batch", "-", stdin=f"link set lo up\nlink add hub up type bridge\naddr add {GATEWAY}/24 dev hub\n")
    storage = f'[storage]\ndriver="vfs"\ngraphroot="{WORK}/images"\nrunroot="/run/images"\n'
    os.environ["CONTAINERS_STORAGE_CONF"] = str(write(WORK / "storage.conf", storage))


def build(*kinds):
    return run(PACKAGING / "build", "--binaries", WORK / "bin", "--out", WORK / "out", "--fast", *kinds)


@functools.cache
def built_image():
    """Returns the image's unpacked root and its configuration."""
    name = build("image").split(",")[0]
    container = run("buildah", "from", "--pull-never", name).strip()
    config = json.loads(run("buildah", "inspect", "--type", "image", name))["OCIv1"]["config"]
    return Path(run("buildah", "mount", container).strip()), config


def certificate(directory, names):
    """Writes tls.key, and a self-signed certificate as tls.crt and ca.crt."""
    directory.mkdir(exist_ok=True)
    options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=test -addext"
    files = ["-keyout", directory / "tls.key", "-out", directory / "tls.crt"]
    run("openssl", *options.split(), f"subjectAltName={names}", *files)
    shutil.copy(directory / "tls.crt", directory / "ca.crt")
    return directory


def round_trip(ringlane, replicas=1):
    """The main job. `ringlane` runs the command with the given arguments."""
    until(lambda: ringlane("topic", "create", "orders", "-p", 3, "-r", replicas, "--if-not-exists"))
    ringlane("produce", "orders", stdin="first\n")
    assert ringlane("consume", "orders", "-e") == "first\n"


class Host:
    """Has its own copy of `root`, or of the image with that image's user and variables."""

    def __init__(self, name, root=None, alias=""):
        number = next(NUMBERS)
        self.name, self.alias, self.address = name, alias, f"10.77.0.{number}"
        self.namespace, self.root = f"host{number}", WORK / f"host{number}"
        self.output = write(WORK / f"host{number}.log", "")
        self.process, self.proxies, self.mounts, self.read_only = None, [], {}, False
        self.user, self.variables = "0:0", {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin"}
        run("cp", "-a" if root else "-al", root or built_image()[0], self.root)
        if not root:
            self.user = built_image()[1]["User"]
            self.variables = dict(pair.split("=", 1) for pair in built_image()[1]["Env"])
            # Containers edit these in place, so hard links would share the edits.
            run("cp", "-aT", "--remove-destination", built_image()[0] / "etc/kafka", self.root / "etc/kafka")
        run("cp", "-a", "--remove-destination", "/dev/null", "/dev/urandom", self.root / "dev")
        self.connect()

    def connect(self):
        name = self.namespace
        run("ip", "netns", "add", name)
        run(*f"ip link add {name} up master hub type veth peer eth0 netns {name}".split())
        inside = f"link set lo up\nlink set eth0 up\naddr add {self.address}/24 dev eth0\n"
        run("ip", "-n", name, "-batch", "-", stdin=inside)
        write(self.root / "etc/resolv.conf", "")
        for number, stream in enumerate(["stdin", "stdout", "stderr"]):
            run("ln", "-sfn", f"/proc/self/fd/{number}", self.root / "dev" / stream)
        run("ln", "-sfn", "/proc/self/fd", self.root / "dev/fd")
        HOSTS.append(self)
        names = "".join(f"{host.address} {host.alias} {host.name}\n" for host in HOSTS)
        for host in HOSTS:
            write(host.root / "etc/hosts", f"127.0.0.1 localhost\n{names}")

    def command(self, arguments, tracer=()):
        steps = [["hostname", self.name], ["mount", "--bind", self.root, self.root]]
        for target, source in self.mounts.items():
            steps.append(["mount", "--mkdir", "--bind", source, f"{self.root}{target}"])
        steps.append(["mount", "-t", "proc", "proc", self.root / "proc"])
        steps.append(["mount", "--bind", "-o", "ro", "/sys", self.root / "sys"])
        if self.read_only:
            steps.append(["mount", "-o", "remount,bind,ro", self.root])
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        enter = ["/usr/sbin/chroot", f"--userspec={self.user}", self.root]
        steps.append(["exec", *tracer, "env", "-i", *variables, *enter, *arguments])
        script = " && ".join(shlex.join(map(str, step)) for step in steps)
        return ["ip", "netns", "exec", self.namespace, "unshare", "--uts", "sh", "-c", script]

    def run(self, *arguments, **options):
        return run(*self.command(arguments), **options)

    def ringlane(self, *arguments, **options):
        return self.run("ringlane", *arguments, **options)

    def start(self, *arguments, tracer=()):
        with self.output.open("w") as log:
            command = self.command(arguments or built_image()[1]["Cmd"], tracer)
            self.process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def log(self):
        return self.output.read_text()

    def wait_for(self, text="ringlane ready on"):
        until(lambda: text in self.log() or self.process.poll() is not None)
        assert text in self.log(), f"{self.name} exited"

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def publish(self, outer, inner):
        """Forwards a port of the sandbox to this host."""
        proxy = f"busybox nc -ll -p {outer} -e busybox nc {self.address} {inner}"
        self.proxies.append(subprocess.Popen(proxy.split(), stderr=subprocess.DEVNULL, start_new_session=True))


def remove_hosts():
    while HOSTS:
        host = HOSTS.pop()
        for process in filter(None, [host.process, *host.proxies]):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        shutil.rmtree(host.root, ignore_errors=True)
