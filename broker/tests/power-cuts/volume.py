"""A file system on the drive of drive.c, which loses unflushed writes when its power is cut."""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

from harness import wait_until

TIMEOUT_S = 60
# The image is sparse, so it needs neither discards nor zeros.
MKFS = {
    "xfs": ["mkfs.xfs", "-q", "-K"],
    "ext4": ["mkfs.ext4", "-q", "-m0", "-b4096", "-Enodiscard,assume_storage_prezeroed=1"],
}


def run(*command: object) -> str:
    words = [str(word) for word in command]
    result = subprocess.run(words, capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    if result.returncode:
        raise OSError(f"{' '.join(words)} failed:\n{(result.stdout + result.stderr)[-2000:]}")
    return result.stdout


def build_drive(folder: pathlib.Path) -> pathlib.Path:
    program = folder / "drive"
    source = pathlib.Path(__file__).with_name("drive.c")
    libfuse = run("pkg-config", "--cflags", "--libs", "fuse3").split()
    run("cc", "-O2", "-Wall", "-pthread", source, "-o", program, *libfuse)
    return program


def unmount(path: pathlib.Path) -> None:
    """The kernel closes the files of a killed process's io_uring a little after its end."""

    def is_unmounted() -> bool:
        return subprocess.run(["umount", path], capture_output=True, check=False).returncode == 0

    wait_until(f"{path} is unmounted", is_unmounted, TIMEOUT_S, poll_s=0.05)


class Drive:
    """`disk` is the drive, and `image` what it stores."""

    def __init__(self, program: pathlib.Path, image: pathlib.Path, seed: int,
                 sector_bytes: int) -> None:
        mountpoint = image.with_name("drive")
        mountpoint.mkdir()
        self.disk, self.sector_bytes = mountpoint / "disk", sector_bytes
        # In a session of its own, Ctrl-C does not end it before the file system is unmounted.
        self.process = subprocess.Popen(
            [program, image, mountpoint, str(seed), str(sector_bytes)], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.await_confirmation()

    def await_confirmation(self) -> None:
        assert self.process.stdout
        if not self.process.stdout.readline():
            raise OSError(f"the drive has ended with status {self.process.wait()}")

    def command(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)
        self.await_confirmation()

    def cut_power(self, persisting_percent: int) -> None:
        self.command(f"cut {persisting_percent}")

    def restore_power(self) -> None:
        self.command("on")

    @contextlib.contextmanager
    def loop_device(self) -> Iterator[str]:
        """A device that is mounted meanwhile goes with its mount, and so does its cache."""
        device = run("losetup", "-f", "--show", "-b", self.sector_bytes, self.disk).strip()
        try:
            yield device
        finally:
            run("losetup", "-d", device)

    def close(self) -> None:
        self.process.communicate(timeout=TIMEOUT_S)


class Volume:
    """The broker's files go below `path`. With `is_on_fuse`, bindfs lies between."""

    def __init__(self, drive: Drive, folder: pathlib.Path, kind: str, is_on_fuse: bool) -> None:
        self.drive = drive
        self.kind = kind
        self.mountpoint = folder / kind
        self.path = folder / "fuse" if is_on_fuse else self.mountpoint
        self.bindfs: subprocess.Popen[bytes] | None = None
        self.is_mounted = False
        self.mountpoint.mkdir()
        self.path.mkdir(exist_ok=True)
        with drive.loop_device() as device:
            run(*MKFS[kind], device)

    def mount(self) -> None:
        with self.drive.loop_device() as device:
            run("mount", "-t", self.kind, device, self.mountpoint)
        self.is_mounted = True
        if self.path != self.mountpoint:
            bindfs = ["bindfs", "-f", str(self.mountpoint), str(self.path)]
            self.bindfs = subprocess.Popen(["setpriv", "--pdeathsig", "TERM", *bindfs])
            wait_until("bindfs is mounted", lambda: os.path.ismount(self.path), TIMEOUT_S)

    def unmount(self) -> None:
        if self.bindfs:
            if self.bindfs.poll() is None:
                unmount(self.path)
            self.bindfs.wait(TIMEOUT_S)
            self.bindfs = None
        if self.is_mounted:
            unmount(self.mountpoint)
            self.is_mounted = False

    def reboot(self) -> None:
        """Drops the page cache while the drive has no power, and mounts what is left."""
        self.unmount()
        self.drive.restore_power()
        self.mount()

    def disable_flushes(self) -> None:
        """From now on a sync reaches only the drive's cache. XFS has no such option."""
        run("sync", "--file-system", self.mountpoint)
        run("mount", "-o", "remount,nobarrier", self.mountpoint)
