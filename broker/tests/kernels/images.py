"""Builds the guests' root file systems and kernels from Debian's packages, once.

The packages are unpacked without running their scripts, so nothing is installed on the host, and
the host's architecture does not matter.
"""

import fcntl
import hashlib
import lzma
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from platforms import Kernel

CACHE = Path(os.environ.get("CLIENTS_CACHE", Path.home() / ".cache/ringlane-clients")) / "guests"
BOOT = Path(__file__).resolve().with_name("boot")
ROOT_SUITE = "bookworm"
PACKAGES = """?essential busybox-static cryptsetup-bin e2fsprogs kmod lvm2 mdadm mount passwd
    python3-confluent-kafka systemd xfsprogs"""
BOOT_MODULES = "virtio_pci virtio_blk virtio_console crc32c_generic ext4 nvme"
OTHER_MODULES = "xfs raid0 dm-crypt xts ecb aes_generic autofs4"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


def shell(script: str, *words: object, cwd: Path | None = None) -> str:
    """Runs a script, in which $1, $2, ... are the words, and returns its output."""
    command = ["bash", "-euo", "pipefail", "-c", script, "-", *map(str, words)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, cwd=cwd).stdout


def mirror() -> str:
    of_host = "apt-get indextargets --format '$(REPO_URI)' 'Label: Debian'"
    found = (os.environ.get("DEBIAN_MIRROR") or shell(of_host)).split()
    if not found:
        raise SystemExit("apt knows no Debian mirror: run `apt-get update`, or set DEBIAN_MIRROR")
    return found[0]


def unpack(suite: str, architecture: str, download: str, work: Path) -> Path:
    """Runs the apt command `download` with a state of its own, and returns the unpacked tree."""
    shell("""mkdir -p {lists,archives}/partial none tree/usr/{bin,sbin,lib,lib64}
        touch status; ln -s usr/{bin,sbin,lib,lib64} tree""", cwd=work)
    (work / "list").write_text(
        f"deb [arch={architecture} signed-by={KEYRING}] {mirror()} {suite} main\n")
    options = {
        "Dir::Etc::SourceList": work / "list", "Dir::Etc::SourceParts": work / "none",
        "Dir::Etc::Parts": work / "none", "Dir::State::Lists": work / "lists",
        "Dir::State::status": work / "status", "Dir::Cache": work,
        "APT::Architecture": architecture, "APT::Sandbox::User": "root",
        "Acquire::Languages": "none", "Acquire::Retries": 3,
    }
    (work / "conf").write_text("".join(f'{key} "{value}";\n' for key, value in options.items()))
    shell(f"""export APT_CONFIG=$PWD/conf; cd archives
        apt-get -qq update --error-on=any
        (set -f; {download})
        for package in *.deb; do
          dpkg-deb --fsys-tarfile "$package" |
            tar -x --keep-directory-symlink --exclude=./usr/share/{{doc,locale,man}} -C ../tree
        done""", cwd=work)
    return work / "tree"


def build_root(architecture: str, work: Path, out: Path) -> None:
    install = "apt-get -qq install --download-only --no-install-recommends"
    tree = unpack(ROOT_SUITE, architecture, " ".join([install, *PACKAGES.split()]), work)
    # Without bytecode, the emulated CPU would compile Python's library at each boot.
    shell("""touch var/lib/dpkg/status etc/fstab; mkdir job
        cp usr/share/libc-bin/nsswitch.conf etc
        for name in passwd group; do cp "usr/share/base-passwd/$name.master" "etc/$name"; done
        echo guest >etc/hostname; echo 127.0.0.1 localhost guest >etc/hosts
        printf '%032d\n' 1 >etc/machine-id
        /usr/bin/python3 -m compileall -qq -s "$PWD" -p / "$PWD"/usr/lib/python3* || true
        cp usr/bin/busybox "$1"; mkfs.ext4 -q -d . "$1/image" 3G""", out, cwd=tree)


def build_kernel(kernel: Kernel, work: Path, out: Path) -> None:
    package = (f"apt-cache pkgnames linux-image-{kernel.version}. | "
               f"grep '[0-9]-{kernel.flavour}$' | sort -V | tail -1")
    unpack(kernel.suite, kernel.architecture, f"apt-get -qq download $({package})", work)
    shutil.copytree(BOOT, work / "initrd")
    (work / "initrd/modules").write_text(BOOT_MODULES)
    shell("""release=$(ls tree/lib/modules); modules=initrd/lib/modules/$release
        mkdir -p "$modules" initrd/bin; depmod -b tree "$release"
        cp tree/boot/vmlinuz-* "$1/vmlinuz"; cp "$2/busybox" initrd/bin
        cp "tree/lib/modules/$release"/modules.{order,builtin*} "$modules"
        # Newer kernels lack some of these modules, and do not need them.
        (modprobe -q -C /dev/null -d tree -S "$release" --show-depends -a $3 || true) |
          awk '/^insmod/ {print $2}' | sort -u | xargs cp -t "$modules"
        find "$modules" -name '*.xz' -exec unxz {} +; depmod -b initrd "$release"
        cd initrd; find . | cpio --quiet -o -H newc -R 0:0 >"$1/initrd"
        """, out, root_of(kernel), f"{BOOT_MODULES} {OTHER_MODULES}", cwd=work)
    if kernel.architecture == "amd64":
        decompress(out / "vmlinuz")


def decompress(path: Path) -> None:
    """Replaces a bzImage with the ELF file inside, because an emulated CPU is slow at xz. The
    offsets are setup_sects and payload_offset of the kernel's x86 boot protocol."""
    image = path.read_bytes()
    payload = image[(image[0x1F1] + 1) * 512 + int.from_bytes(image[0x248:0x24C], "little") :]
    if payload.startswith(b"\xfd7zXZ"):
        path.write_bytes(lzma.LZMADecompressor().decompress(payload))


def cached(name: str, recipe: str, build: Callable[[Path, Path], None]) -> Path:
    """Returns the directory that `build` has filled, now or earlier with the same recipe."""
    CACHE.mkdir(parents=True, exist_ok=True)
    done = CACHE / f"{name}-{hashlib.sha256(recipe.encode()).hexdigest()[:8]}"
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not done.exists():
            print(f"building the image {name}", flush=True)
            with tempfile.TemporaryDirectory(dir=CACHE) as work:
                (out := Path(work, "out")).mkdir()
                build(Path(work), out)
                out.rename(done)
    return done


def root_of(kernel: Kernel) -> Path:
    """Returns a directory with the file system `image`, and `busybox`."""
    return cached(f"root-{kernel.architecture}", ROOT_SUITE + PACKAGES,
                  lambda work, out: build_root(kernel.architecture, work, out))


def boot_files_of(kernel: Kernel) -> Path:
    """Returns a directory with `vmlinuz` and `initrd`."""
    recipe = [BOOT_MODULES, OTHER_MODULES, *(path.read_text() for path in sorted(BOOT.iterdir()))]
    return cached(f"{kernel.suite}-{kernel.flavour}", "".join(recipe),
                  lambda work, out: build_kernel(kernel, work, out))
