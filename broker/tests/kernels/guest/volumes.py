"""Creates a platform's volumes on its NVMe drives, or assembles them again after a reset."""

import os
from pathlib import Path

from harness import wait_until
from platforms import Volume

from .system import PATIENCE_S, run

KEY = Path("/etc/volume.key")
MKFS_OPTIONS = {"xfs": ["-K"], "ext4": ["-E", "lazy_journal_init,nodiscard", "-N", "20000"]}


def drives_of(name: str) -> list[str]:
    def serial(device: Path) -> str:
        return Path("/sys/block", device.name, "device/serial").read_text()

    return [str(it) for it in Path("/dev").glob("nvme*n1") if serial(it).startswith(f"{name}-")]


def raid0(name: str, below: list[str], is_new: bool) -> str:
    device = f"/dev/md/{name}"
    run("modprobe", "raid0")
    if is_new:
        run("mdadm", "--create", device, "--level=0", f"--raid-devices={len(below)}", *below)
    else:
        run("mdadm", "--assemble", device, *below)
    return device


def lvm(name: str, below: list[str], is_new: bool) -> str:
    run("modprobe", "dm-mod")
    if is_new:
        run("vgcreate", name, *below)
        run("lvcreate", "--extents", "100%FREE", "--name", "logs", name)
    else:
        run("vgchange", "--activate", "y", name)
    return f"/dev/{name}/logs"


def crypt(name: str, below: list[str], is_new: bool) -> str:
    run("modprobe", "dm-crypt")
    if is_new:
        KEY.write_bytes(os.urandom(32))
        run("sync", "--file-system", KEY)
    run("cryptsetup", "open", "--type", "plain", "--cipher", "aes-xts-plain64", "--key-file", KEY,
        *below, name)
    return f"/dev/mapper/{name}"


def mount(index: int, volume: Volume, is_new: bool) -> Path:
    """Returns the mount point, where everybody may write."""
    name = f"volume{index}"
    wait_until("the drives appear", lambda: len(drives_of(name)) == volume.drives, PATIENCE_S, 0.2)
    devices = drives_of(name)
    for layer in volume.layers:
        devices = [{"raid0": raid0, "lvm": lvm, "crypt": crypt}[layer](name, devices, is_new)]
    if is_new:
        run(f"mkfs.{volume.file_system}", "-q", *MKFS_OPTIONS[volume.file_system], *devices)
    point = Path("/mnt", name)
    run("mount", "--mkdir", *devices, point)
    point.chmod(0o1777)
    return point
