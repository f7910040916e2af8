//! The kernel's release: what the reactor's ring needs came with Linux 6.1.

use ringlane_reactor::requirements;

use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

// What else depends on the release, and what the broker does without it:
// - 4.7, RWF_DSYNC: the journal cannot be written.
// - 4.14, RWF_NOWAIT, which overlayfs also lacks: workers do every read, and fetches copy records.
// - 5.8, syncfs reports failed writebacks: checkpoints sync each file.
// - 6.2 and updates of 6.1, zero-copy sends report whether they copied: ordinary sends are used.
// - 6.5, cachestat: a fetch reads a few bytes of its range to learn whether that is cached.
// - 6.15, IORING_ENTER_NO_IOWAIT: a sleeping shard counts as iowait. Any other way to sleep would
//   add system calls to each wake-up.
// - 6.18, an ioctl for ext4's features: a broker that is not root syncs a temporary file to detect
//   fast_commit.
// - 7.0, XFS updates timestamps without blocking: lazytime saves no kernel worker.
pub(super) const SETTING: HostSetting = HostSetting {
    name: "kernel",
    title: "kernel version",
    wanted: "Linux 6.1 or newer",
    why: "the broker needs io_uring's multishot receives, provided buffer rings and deferred task work. Without them it runs on epoll, which takes more CPU",
    source: "io_uring_setup(2), IORING_SETUP_DEFER_TASKRUN",
    read,
};

fn read(machine: &Machine) -> Vec<Row> {
    let row = match machine.root.setting("/proc/sys/kernel/osrelease") {
        Err(unread) => Row::unread("kernel.osrelease", &unread),
        Ok(release) if requirements::is_too_old(&release) => Row::person(
            "kernel.osrelease",
            release,
            "6.1 or newer",
            format!(
                "{}; the broker also uses io_uring on an older kernel if the distribution has \
                 backported it",
                requirements::OLD_KERNEL_REMEDY
            ),
        ),
        Ok(release) if release.starts_with(|c: char| c.is_ascii_digit()) => {
            Row::well("kernel.osrelease", release)
        }
        Ok(release) => Row::unknown("kernel.osrelease", release),
    };
    vec![row]
}
