"""A copy of the work tree in which bugs are planted, so that none can reach a commit or a build."""

import os
import pathlib
import shutil
import subprocess

from harness import ROOT

FOLDER = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "guards"


class Tree:
    """The copy and its build stay in target/guards/NAME, so the next run is incremental."""

    def __init__(self, name: str) -> None:
        self.folder = FOLDER / name
        self.path = self.folder / "tree"
        self.environment = os.environ | {
            "CARGO_TARGET_DIR": str(self.folder / "target"),
            "CARGO_INCREMENTAL": "1",
            "RINGLANE": str(self.folder / "target/debug/ringlane"),
            # A test that fails may keep its files, such as the image of a drive.
            "TMPDIR": str(self.folder / "tmp"),
            # A warning about a planted bug must not pass for a test that has found it.
            "RUSTC_WORKSPACE_WRAPPER": "",
            # Git would otherwise find the repository around it, and ignore a patch's paths.
            "GIT_CEILING_DIRECTORIES": str(self.folder),
        }
        self.reset()

    def reset(self) -> None:
        """Makes it equal to the work tree. Cargo sees a change only in the files that differed."""
        shutil.rmtree(self.folder / "tmp", ignore_errors=True)
        (self.folder / "tmp").mkdir(parents=True)
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.check_output(listing, cwd=ROOT, text=True).split("\0")[:-1]
        sources = {self.path / name: ROOT / name for name in names if os.path.lexists(ROOT / name)}
        for copy in list(self.path.rglob("*")):
            is_current = copy in sources and content(copy) == content(sources[copy])
            if not is_current and (copy.is_symlink() or copy.is_file()):
                copy.unlink()
        for copy, source in sources.items():
            if not os.path.lexists(copy):
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(source, copy, follow_symlinks=False)

    def run(self, *command: str | pathlib.Path) -> subprocess.CompletedProcess[str]:
        """Runs a command in the copy. `stdout` also has what it wrote to standard error."""
        return subprocess.run(
            command, cwd=self.path, env=self.environment, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def content(path: pathlib.Path) -> tuple[int, bytes]:
    data = bytes(path.readlink()) if path.is_symlink() else path.read_bytes()
    return path.lstat().st_mode, data
