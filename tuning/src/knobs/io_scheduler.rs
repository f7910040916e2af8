//! The I/O scheduler of block devices.

use crate::block_devices::{self, BlockDevice};
use crate::change::{Change, chosen};
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "io_scheduler",
    title: "I/O scheduler",
    wanted: "`none` for NVMe, SSD and virtual disks, `mq-deadline` for spinning disks",
    why: "sorting helps only a device that seeks, and adds CPU time and a lock to each write that an acknowledgement waits for. The host of a virtual disk does its own sorting",
    source: "kernel: block/switching-sched, block/deadline-iosched; Red Hat: Setting the disk scheduler",
    read,
};

fn read(machine: &Machine) -> Vec<Row> {
    block_devices::rows(machine, row)
}

fn row(machine: &Machine, device: &BlockDevice) -> Row {
    let file = device.queue_file("scheduler");
    let text = match machine.root.setting(&file) {
        Err(unread) => return Row::unread(&device.name, &unread),
        Ok(text) => text,
    };
    let wanted = if device.is_rotational { "mq-deadline" } else { "none" };
    let is = chosen(&text).to_owned();
    // A disk with heads is as well off with bfq; what is not offered cannot be had.
    let as_good = device.is_rotational && is == "bfq";
    let mut offers = text.split(|c: char| c.is_whitespace() || "[]".contains(c));
    if is == wanted || as_good {
        return Row::well(&device.name, is);
    }
    if text.contains('[') && !offers.any(|offer| offer == wanted) {
        let remedy = format!(
            "the kernel does not offer this scheduler for the device: run \
            `modprobe {wanted}`"
        );
        return Row::person(&device.name, is, wanted, remedy);
    }
    Row::to_change(&device.name, is, wanted, vec![Change::write(file, wanted)])
}
