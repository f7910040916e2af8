"""One variant's run: a broker under load, its power cuts, and the audit afterwards.

There is only one broker, so that no replica hides a loss.
"""

import contextlib
import dataclasses
import pathlib
import random
import subprocess
import threading
import time
from collections.abc import Callable

from clients import Audit, Load, create_topics
from harness import ROOT, Ringlane, StartupFailed, binary, free_port, wait_until
from volume import Drive, Volume, run

TIMEOUT_S = 60
# On a fast drive, logs change their route with nearly every batch.
DRIVES = ["slow", "fast"]
SETTINGS = [
    "ringlane.metrics.listener=", "ringlane.console.listener=",
    # A missing sync of a segment shows only after the journal has reused its files.
    "ringlane.journal.file.bytes=2097152", "ringlane.journal.files=2",
    # Retention and compaction are at work between any two cuts.
    "log.cleaner.backoff.ms=500", "log.retention.check.interval.ms=1000",
    "log.segment.delete.delay.ms=500",
]
# Each startup has one of these, unless CLIENTS_SHARDS is set.
SHARDS = [1, 2, 3, 4]
PERSISTING_PERCENT = [0, 0, 30, 50, 80, 95]


@dataclasses.dataclass(frozen=True)
class Variant:
    title: str
    file_system: str
    default_cuts: int = 1
    sector_bytes: int = 512
    is_on_fuse: bool = False
    is_durable: bool = True
    has_flushes: bool = True
    # The system calls that the kernel refuses, as broker/tests/refusing names them.
    refused_calls: str = ""

    def is_control(self) -> bool:
        """A control must lose records, which proves that the test can notice a loss."""
        return not (self.is_durable and self.has_flushes)


def has_ring(broker: Ringlane) -> bool:
    """Returns whether it runs on io_uring, and not on epoll."""
    for descriptor in pathlib.Path(f"/proc/{broker.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if descriptor.readlink().name == "anon_inode:[io_uring]":
                return True
    return False


class Trial:
    def __init__(self, variant: Variant, folder: pathlib.Path, seed: int) -> None:
        self.variant = variant
        self.folder = folder
        self.seed = seed
        self.rng = random.Random(seed)
        self.port = free_port()
        self.image = folder / "disk.img"
        self.broker: Ringlane | None = None
        self.problems: list[str] = []
        self.cuts = 0
        self.promised_records = 0
        self.lost_records = 0

    def run(self, drive_program: pathlib.Path, cuts: int) -> None:
        with self.image.open("wb") as image:
            image.truncate((2048 + 64 * cuts) << 20)
        try:
            with contextlib.ExitStack() as cleanup:
                self.drive = Drive(drive_program, self.image, self.seed, self.variant.sector_bytes)
                cleanup.callback(self.drive.close)
                self.volume = Volume(
                    self.drive, self.folder, self.variant.file_system, self.variant.is_on_fuse)
                cleanup.callback(self.volume.unmount)
                cleanup.callback(self.kill_broker)
                self.volume.mount()
                self.audit(self.cut_under_load(cuts))
        except (OSError, StartupFailed, subprocess.TimeoutExpired) as error:
            self.problems.append(str(error))

    def start_broker(self) -> Ringlane:
        settings = [
            *SETTINGS, f"ringlane.shards={self.rng.choice(SHARDS)}",
            f"ringlane.journal.bypass.drive={self.rng.choice(DRIVES)}",
            f"ringlane.durable={str(self.variant.is_durable).lower()}",
        ]
        refused = self.variant.refused_calls
        wrapper = [str(ROOT / "broker/tests/refusing"), refused] if refused else []
        self.broker = Ringlane(self.folder, settings, port=self.port, wrapper=wrapper,
                               data=self.volume.path / "data", startup_timeout_s=TIMEOUT_S)
        return self.broker

    def kill_broker(self) -> None:
        if self.broker:
            self.broker.kill()

    def cut_under_load(self, cuts: int) -> Load:
        """Returns after the last cut and the reboot, with neither broker nor load running."""
        broker = self.start_broker()
        if has_ring(broker) == ("io_uring" in self.variant.refused_calls):
            self.problems.append("the broker does not run on the driver of this variant")
        create_topics(broker.bootstrap)
        if not self.variant.has_flushes:
            self.volume.disable_flushes()
        load = Load(broker.bootstrap, self.seed)
        try:
            while True:
                self.await_progress(load, broker)
                is_last = self.cuts + 1 == cuts or bool(self.problems or load.problems)
                fault = self.choose_fault(is_last)
                self.note(f"cut {self.cuts + 1}: {fault.__name__}")
                fault(load, broker)
                self.cuts += 1
                self.kill_broker()
                self.volume.reboot()
                if is_last:
                    return load
                broker = self.start_broker()
        finally:
            load.stop()
            self.problems += load.problems

    def choose_fault(self, is_last: bool) -> Callable[[Load, Ringlane], None]:
        # The last cut is the only one of a control, and so must be under load.
        if is_last:
            return self.cut_after_acknowledgement
        if self.cuts % 3 == 0:
            return self.cut_after_lone_record
        return self.rng.choice([
            self.cut_at_any_time, self.cut_at_any_time, self.cut_after_acknowledgement,
            self.cut_after_acknowledgement, self.cut_in_recovery, self.cut_after_shutdown,
        ])

    def note(self, text: str) -> None:
        """Puts the test's steps among the broker's log lines."""
        with (self.folder / "log").open("a") as log:
            print(f"== {text}", file=log)

    def await_progress(self, load: Load, broker: Ringlane) -> None:
        """Lets the load run for a random time after every partition has taken a new record."""
        sent = dict(load.sent)

        def stalled() -> list[str]:
            return [str(key) for key, count in sent.items() if load.acknowledged[key] <= count]

        def has_failed() -> bool:
            return bool(load.problems) or broker.process.poll() is not None

        try:
            wait_until("all partitions progress", lambda: not stalled() or has_failed(), TIMEOUT_S)
        except TimeoutError:
            self.problems.append(f"no acknowledgement for {TIMEOUT_S} s: {' '.join(stalled())}")
        time.sleep(self.rng.uniform(0.2, 2.5))
        if broker.process.poll() is not None:
            self.problems.append(f"the broker has ended with status {broker.process.returncode}")

    def choose_persisting_percent(self) -> int:
        # A control loses records, but keeps a file system that mounts.
        return 0 if self.variant.is_control() else self.rng.choice(PERSISTING_PERCENT)

    def cut_at_any_time(self, load: Load, broker: Ringlane) -> None:
        self.drive.cut_power(self.choose_persisting_percent())
        # Sometimes the broker sees its writes fail, and must not acknowledge them.
        time.sleep(self.rng.choice([0, 0.3]))

    def cut_after_acknowledgement(self, load: Load, broker: Ringlane) -> None:
        """An acknowledgement that precedes its flush shows only within a few milliseconds."""
        before = dict(load.acknowledged)
        with contextlib.suppress(TimeoutError):
            wait_until("a record is acknowledged", lambda: load.acknowledged != before, 1, 0.0005)
        self.drive.cut_power(self.choose_persisting_percent())

    def cut_after_lone_record(self, load: Load, broker: Ringlane) -> None:
        """Under load, the syncs of segments flush the whole drive, and with it the journal. Here
        only the journal's own write can have saved the record."""
        with load.after_lone_record():
            self.drive.cut_power(persisting_percent=0)

    def cut_in_recovery(self, load: Load, broker: Ringlane) -> None:
        """After `kill -9`, recovery finds records in the page cache that the drive never got."""
        broker.kill()
        delay_s = self.rng.uniform(0.1, 1.5) * broker.ready_ms / 1000
        cut = threading.Timer(delay_s, self.drive.cut_power, [self.choose_persisting_percent()])
        cut.start()
        with contextlib.suppress(StartupFailed):
            self.start_broker()
        cut.join()

    def cut_after_shutdown(self, load: Load, broker: Ringlane) -> None:
        broker.stop()
        self.drive.cut_power(self.choose_persisting_percent())

    def audit(self, load: Load) -> None:
        self.note("audit")
        broker = self.start_broker()
        promised_ends = load.promised_ends()
        audit = Audit(broker.bootstrap, promised_ends)
        self.promised_records = sum(promised_ends.values())
        self.lost_records = audit.lost_records
        self.problems += audit.problems
        broker.stop()
        for log_directory in sorted(self.volume.path.glob("data*")):
            run(binary(), "log", "verify", log_directory)
