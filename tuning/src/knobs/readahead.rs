//! How far the kernel reads ahead of a consumer of old records.

use crate::block_devices;
use crate::change::Change;
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "readahead",
    title: "readahead of the data's volume",
    wanted: "`read_ahead_kb` from 128 to 4096",
    why: "with less, a replay waits for many small reads. With more, each partition that is \
        replayed holds twice as much in the page cache, and journal writes wait behind the reads",
    source: "kernel: Documentation/ABI/stable/sysfs-block, read_ahead_kb",
    read,
};

const KIB_MIN: u64 = 128;
const KIB_MAX: u64 = 4096;

/// Only the mounted device's setting counts, not those of the drives below a RAID or a volume.
fn read(machine: &Machine) -> Vec<Row> {
    let Some(name) = block_devices::mounted(&machine.root, &machine.data) else {
        return vec![Row::not_here("block device")];
    };
    let file = format!("/sys/block/{name}/queue/read_ahead_kb");
    vec![match machine.root.setting(&file).map(|text| (text.parse::<u64>(), text)) {
        Err(unread) => Row::unread(name, &unread),
        Ok((Err(_), text)) => Row::unknown(name, format!("not a number: {text}")),
        Ok((Ok(KIB_MIN..=KIB_MAX), text)) => Row::well(name, text),
        Ok((Ok(kib), text)) => {
            let wanted = kib.clamp(KIB_MIN, KIB_MAX).to_string();
            Row::to_change(name, text, &wanted, vec![Change::write(file, &wanted)])
        }
    }]
}
