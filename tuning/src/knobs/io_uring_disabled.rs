//! Whether processes may use io_uring.

use ringlane_reactor::requirements;

use crate::change::Change;
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;
use crate::sysctl;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "io_uring_disabled",
    title: "who may use io_uring",
    wanted: "`kernel.io_uring_disabled` 0",
    why: "with 2 the broker cannot use io_uring, and with 1 it must be privileged or in the group `kernel.io_uring_group`. It otherwise runs on epoll, which takes more CPU",
    source: "kernel: admin-guide/sysctl/kernel, io_uring_disabled",
    read,
};

const NAME: &str = "kernel.io_uring_disabled";

fn read(machine: &Machine) -> Vec<Row> {
    let group = sysctl::number(machine, "kernel.io_uring_group").unwrap_or(-1);
    let row = match sysctl::number(machine, NAME) {
        Err(unread) => Row::unread(NAME, &unread),
        Ok(0) => Row::well(NAME, "0"),
        // Somebody chose who may: that is not undone.
        Ok(1) if group >= 0 => Row::well(NAME, format!("1, allowed to group {group}")),
        Ok(value) => {
            let wanted = requirements::IO_URING_DISABLED_WANTED.to_string();
            let change = Change::write(sysctl::path(NAME), wanted.clone());
            Row::to_change(NAME, value.to_string(), wanted, vec![change])
        }
    };
    vec![row]
}
