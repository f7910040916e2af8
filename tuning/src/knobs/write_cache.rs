//! What the kernel believes of a device's write cache, which decides whether a durable write is durable.

use crate::block_devices::{self, BlockDevice};
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "write_cache",
    title: "write cache of block devices",
    wanted: "`queue/write_cache` as the device reports it: `write through` with power-loss protection or without a cache, and otherwise `write back`",
    why: "with `write through` the kernel sends no flushes, which is safe only on a drive with power-loss protection or without a cache. `apply` never changes this setting; `ringlane tune disk` measures what a durable write costs",
    source: "kernel: block/writeback_cache_control; sysfs-block, write_cache; NVMe base specification, VWC",
    read,
};

fn read(machine: &Machine) -> Vec<Row> {
    block_devices::rows(machine, row)
}

fn row(machine: &Machine, device: &BlockDevice) -> Row {
    let root = &machine.root;
    let cache = match root.setting(&device.queue_file("write_cache")) {
        Err(unread) => return Row::unread(&device.name, &unread),
        Ok(cache) => cache,
    };
    let fua = root.setting(&device.queue_file("fua")).is_ok_and(|fua| fua == "1");
    match (cache.as_str(), own_word(machine, device).as_deref()) {
        ("write through", Some(own)) if own.starts_with("write back") => Row::person(
            &device.name,
            format!("{cache}; the device says {own}"),
            "write back",
            format!(
                "the device has a write cache, but the kernel is set not to flush it: a power cut \
                 loses acknowledged records. Unless the cache is protected, run `echo 'write back' \
                 > {}`",
                device.queue_file("write_cache")
            ),
        ),
        ("write through", _) => Row::well(&device.name, "write through: protected, or none"),
        ("write back", _) if fua => Row::well(&device.name, "write back, durable writes by FUA"),
        ("write back", _) => Row::well(&device.name, "write back, flushed for durable writes"),
        _ => Row::unknown(&device.name, cache),
    }
}

/// What a SCSI or SATA device says of its cache itself; NVMe devices tell only the driver.
fn own_word(machine: &Machine, device: &BlockDevice) -> Option<String> {
    let folder = format!("/sys/block/{}/device/scsi_disk", device.name);
    let disk = machine.root.names(&folder).into_iter().next()?;
    machine.root.setting(&format!("{folder}/{disk}/cache_type")).ok()
}
