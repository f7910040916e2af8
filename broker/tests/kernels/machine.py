"""Runs one platform's checks in QEMU, without a network card.

The guest writes lines to its virtio console. Those that begin with `@` are for this module:

    @boot                     asks for the last state, as one line of JSON
    @state JSON               what must survive a reset: the remaining checks, and the ledger
    @reset                    resets the machine at once; the drives keep what has reached them
    @ok TITLE, @failed TITLE  a check's result
    @done                     no check remains
"""

import json
import select
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from harness import check
from images import boot_files_of, root_of, shell
from platforms import Platform

MEMORY_MIB = 2048
SILENCE_MAX_S = 1800
# Neoverse N1 is the core of Graviton2 and Ampere Altra.
EMULATORS = {
    "amd64": "qemu-system-x86_64 -machine q35,smm=off,sata=off -cpu Haswell-noTSX,check=off",
    "arm64": "qemu-system-aarch64 -machine virt,gic-version=3 -cpu neoverse-n1",
}
KERNEL_ARGUMENTS = (
    "console=ttyS0 console=ttyAMA0 quiet mitigations=off cryptomgr.notests no_timer_check "
    "tsc=reliable nowatchdog init_on_alloc=0 systemd.getty_auto=no "
    # An idle guest's clock follows the host's, whose disk may stall. After two timeouts, Linux
    # resets the NVMe controller, and QEMU 7.2 then completes no more I/O. Level 5 prints timeouts.
    "nvme_core.io_timeout=300 loglevel=5"
)


def cpu_arguments(platform: Platform) -> Iterator[str]:
    if not platform.is_numa:
        # The clock counts instructions, so that a busy host causes no timeouts in the guest.
        # QEMU 7.2 cannot start a second CPU that way.
        yield "-accel tcg -icount shift=0"
        return
    yield "-accel tcg,thread=single -smp 4,sockets=2,cores=2"
    for node in range(2):
        yield f"""-object memory-backend-ram,id=ram{node},size={MEMORY_MIB // 2}M
            -numa node,memdev=ram{node},cpus={2 * node}-{2 * node + 1}
            -device pxb-pcie,id=bus{node},bus=pcie.0,bus_nr={64 + 32 * node},numa_node={node}"""


def create_drives(platform: Platform, folder: Path) -> Iterator[str]:
    """Yields their arguments. The guest finds a volume's drives by their serial numbers."""
    drives = [(at, it) for at, it in enumerate(platform.volumes) for _ in range(it.drives)]
    for n, (index, volume) in enumerate(drives):
        # Volumes of equal size, because new logs also follow the free space.
        shell('truncate -s "$1"G "$2"', 8 // volume.drives, folder / f"nvme{n}")
        bus, subsystem, sector = "pcie.0", "", volume.sector_bytes
        if platform.is_numa:
            bus, subsystem = f"bus{volume.node}", f",subsys=subsys{n}"
            yield f"-device nvme-subsys,id=subsys{n},nqn=subsys{n}"
        yield f"""-drive file=nvme{n},format=raw,if=none,id=drive{n},cache=unsafe,discard=unmap
            -device pcie-root-port,id=port{n},bus={bus},chassis={n + 1}
            -device nvme,id=nvme{n},bus=port{n},serial=volume{index}-{n}{subsystem} -device
            nvme-ns,bus=nvme{n},drive=drive{n},logical_block_size={sector},physical_block_size={sector}"""


def prepare(platform: Platform, job: Path, folder: Path) -> list[str]:
    """Fills `folder`, and returns the command that starts the machine there."""
    shell('cp --sparse=always "$1/image" root; ln -s "$2"/{vmlinuz,initrd} .; ln -s "$3" job',
          root_of(platform.kernel), boot_files_of(platform.kernel), job, cwd=folder)
    common = f"""-nodefaults -nic none -display none -m {MEMORY_MIB} -kernel vmlinuz -initrd initrd
        -serial file:console -monitor unix:monitor,server,nowait -chardev stdio,id=job
        -device virtio-serial-pci,bus=pcie.0 -device virtconsole,chardev=job
        -drive file=root,format=raw,if=none,id=root,cache=unsafe
        -device virtio-blk-pci,drive=root,bus=pcie.0
        -drive file=job,format=raw,if=none,id=job,readonly=on
        -device virtio-blk-pci,drive=job,bus=pcie.0"""
    parts = [EMULATORS[platform.kernel.architecture], common, *cpu_arguments(platform),
             *create_drives(platform, folder)]
    return [*" ".join(parts).split(), "-append", KERNEL_ARGUMENTS]


def lines_of(output: IO[bytes]) -> Iterator[str]:
    """Ends when QEMU does, or when the guest has been silent for too long."""
    rest = b""
    while select.select([output], [], [], SILENCE_MAX_S)[0] and (data := output.read(65536)):
        *lines, rest = (rest + data).split(b"\n")
        yield from (line.decode(errors="replace") for line in lines)


def converse(name: str, platform: Platform, qemu: "subprocess.Popen[bytes]", folder: Path) -> bool:
    """Returns whether the guest has come to its end."""
    assert qemu.stdin and qemu.stdout
    state = json.dumps({"platform": name, "checks": platform.checks})
    began, is_boot_expected = time.monotonic(), True
    with socket.socket(socket.AF_UNIX) as monitor:
        for line in lines_of(qemu.stdout):
            verb, _, text = line.partition(" ")
            # A reset may have cut the line before it.
            if line.endswith("@boot"):
                if not is_boot_expected:
                    return False
                is_boot_expected = False
                qemu.stdin.write(state.encode() + b"\n")
            elif verb == "@state":
                state = text
            elif verb == "@reset":
                is_boot_expected = True
                monitor.connect(str(folder / "monitor"))
                monitor.sendall(b"system_reset\n")
            elif verb in ("@ok", "@failed"):
                check(f"{name}, {time.monotonic() - began:.0f} s: {text}", verb == "@ok")
            elif verb == "@done":
                return True
            else:
                print(f"        {name}: {line}", flush=True)
    return False


def run(name: str, platform: Platform, job: Path, folder: Path) -> None:
    """Boots the platform with the file system `job` at /job, and counts its checks."""
    # QEMU must not outlive a script that is killed.
    command = ["setpriv", "--pdeathsig", "KILL", *prepare(platform, job, folder)]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, cwd=folder, stdin=pipe, stdout=pipe, bufsize=0) as qemu:
        try:
            is_done = converse(name, platform, qemu, folder)
        finally:
            qemu.kill()
    if not is_done:
        console = shell("tail -n 40 console || true", cwd=folder)
        check(f"{name}: the guest ran all its checks", False, console)
