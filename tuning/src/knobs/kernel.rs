//! The kernel's release: what the reactor's ring needs came with Linux 6.1.

use ringlane_reactor::requirements;

use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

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
