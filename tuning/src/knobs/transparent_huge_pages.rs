//! Transparent huge pages.

use crate::change::{Change, chosen};
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "transparent_huge_pages",
    title: "transparent huge pages",
    wanted: "`enabled` madvise or never; `defrag` not always",
    why: "with `always`, the first access to a buffer may wait for 2 MiB of contiguous memory, and small allocations take 2 MiB each, which defeats the broker's memory limits",
    source: "kernel: admin-guide/mm/transhuge, Global THP controls",
    read,
};

const FOLDER: &str = "/sys/kernel/mm/transparent_hugepage";

fn read(machine: &Machine) -> Vec<Row> {
    let row = |name: &str| {
        let file = format!("{FOLDER}/{name}");
        match machine.root.setting(&file).as_deref().map(chosen) {
            Err(unread) => Row::unread(name, unread),
            Ok("always") => {
                Row::to_change(name, "always", "madvise", vec![Change::write(file, "madvise")])
            }
            Ok(is @ ("madvise" | "never" | "defer" | "defer+madvise")) => Row::well(name, is),
            Ok(other) => Row::unknown(name, other),
        }
    };
    ["enabled", "defrag"].map(row).to_vec()
}
