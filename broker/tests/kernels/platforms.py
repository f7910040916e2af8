"""The emulated hosts: their kernels, drives and file systems, and the checks that run on each."""

from typing import Literal, NamedTuple


class Kernel(NamedTuple):
    version: str
    suite: str
    # The suffix of Debian's package linux-image-*.
    flavour: str = "amd64"
    page_bytes: int = 4096

    @property
    def architecture(self) -> str:
        return self.flavour.split("-")[0]

    @property
    def has_io_uring(self) -> bool:
        """Whether its io_uring has all that the reactor needs."""
        return self.version != "5.10"


class Volume(NamedTuple):
    """The file system of one log directory."""

    file_system: Literal["xfs", "ext4"]
    # From the drives upwards.
    layers: tuple[Literal["raid0", "lvm", "crypt"], ...] = ()
    sector_bytes: int = 512
    node: int = 0

    @property
    def drives(self) -> int:
        return 2 if "raid0" in self.layers else 1

    def __str__(self) -> str:
        sectors = f"sectors of {self.sector_bytes} bytes"
        return " on ".join([self.file_system, *reversed(self.layers), sectors])


class Platform(NamedTuple):
    kernel: Kernel
    volumes: tuple[Volume, ...]
    checks: tuple[str, ...]
    # Two NUMA nodes with two CPUs each, and multipath NVMe. Otherwise there is one CPU.
    is_numa: bool = False


LINUX_5_10 = Kernel("5.10", "bullseye")
LINUX_6_1 = Kernel("6.1", "bookworm")
LINUX_6_12 = Kernel("6.12", "trixie")

DATA_CHECKS = (
    "records", "kill", "reset", "failover", "closes", "shards", "contract", "bench", "package")
HOST_CHECKS = ("tuner", "numa", "cpuset", "limits", "sysfs")

XFS, EXT4 = Volume("xfs"), Volume("ext4")
XFS_4096, EXT4_4096 = Volume("xfs", sector_bytes=4096), Volume("ext4", sector_bytes=4096)
# The first is on the second node, so that the order of log.dirs does not give the right answer.
NUMA_VOLUMES = (Volume("xfs", ("raid0", "lvm", "crypt"), node=1), EXT4)

PLATFORMS = {
    "5.10": Platform(LINUX_5_10, (Volume("xfs", ("lvm",)), EXT4_4096), DATA_CHECKS),
    "6.1": Platform(
        LINUX_6_1, (Volume("xfs", ("raid0",)), Volume("ext4", ("crypt",))), DATA_CHECKS),
    "6.12": Platform(LINUX_6_12, (XFS_4096, Volume("ext4", ("raid0", "lvm"))), DATA_CHECKS),
    # It charges rings to the limit of locked memory.
    "6.18": Platform(Kernel("6.18", "trixie-backports"), (XFS, EXT4), ("records", "shards")),
    "arm64": Platform(Kernel("6.1", "bookworm", "arm64"), (XFS, EXT4_4096), DATA_CHECKS),
    "arm64-16k": Platform(
        Kernel("6.12", "trixie", "arm64-16k", 16384), (XFS_4096, EXT4), DATA_CHECKS),
    "numa-5.10": Platform(LINUX_5_10, NUMA_VOLUMES, HOST_CHECKS, is_numa=True),
    "numa-6.1": Platform(LINUX_6_1, NUMA_VOLUMES, HOST_CHECKS, is_numa=True),
    "numa-6.12": Platform(LINUX_6_12, NUMA_VOLUMES, HOST_CHECKS, is_numa=True),
}
