//! The block devices that matter: every NVMe device, and what holds the data directory (kernel:
//! Documentation/ABI/stable/sysfs-block).

use std::collections::BTreeSet;
use std::path::Path;

use crate::knob::Row;
use crate::machine::Machine;
use crate::root::Root;
use crate::{mounts, multipath};

/// A block device.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct BlockDevice {
    pub(crate) name: String,
    /// It has a head that moves.
    pub(crate) is_rotational: bool,
}

impl BlockDevice {
    /// A file of its queue.
    pub(crate) fn queue_file(&self, file: &str) -> String {
        format!("/sys/block/{}/queue/{file}", self.name)
    }

    /// Returns the node of the nearest parent device that has one, such as its PCI function.
    fn numa_node(&self, root: &Root) -> Option<usize> {
        let names = root.real_names(&format!("/sys/block/{}", self.name));
        let file = |depth| format!("/{}/numa_node", names[..depth].join("/"));
        (1..=names.len()).rev().find_map(|depth| root.setting(&file(depth)).ok()?.parse().ok())
    }
}

/// What has no device of its own beneath: memory, files, other block devices, and discs.
const NOT_DEVICES: [&str; 9] = ["loop", "ram", "zram", "dm-", "md", "sr", "fd", "nbd", "mtd"];

/// How many layers (partition, volume, crypt, RAID) are followed.
const LAYERS_MAX: usize = 8;

/// The devices that matter, in order. All there are where it cannot be told which hold the data.
pub(crate) fn read(machine: &Machine) -> Vec<BlockDevice> {
    let all = all(&machine.root);
    let held = holding_data(machine);
    let matters = |device: &BlockDevice| {
        held.is_empty() || device.name.starts_with("nvme") || held.contains(device)
    };
    all.into_iter().filter(matters).collect()
}

/// A row for each of the devices that matter, or that there is none.
pub(crate) fn rows(machine: &Machine, row: fn(&Machine, &BlockDevice) -> Row) -> Vec<Row> {
    let devices = read(machine);
    if devices.is_empty() {
        return vec![Row::not_here("block device")];
    }
    devices.iter().map(|device| row(machine, device)).collect()
}

/// The devices that hold the data directory; none where that cannot be told.
pub(crate) fn holding_data(machine: &Machine) -> Vec<BlockDevice> {
    holding(&machine.root, &machine.data)
}

/// Returns the NUMA node of the drives below `directory`, an absolute path that need not exist yet.
/// `None` if they are on different nodes, or if sysfs does not tell.
pub fn numa_node_of(root: &Root, directory: &Path) -> Option<usize> {
    let drives = holding(root, &root.real_path(directory));
    let mut nodes = drives.iter().map(|drive| drive.numa_node(root));
    let first = nodes.next()??;
    nodes.all(|node| node == Some(first)).then_some(first)
}

fn holding(root: &Root, path: &str) -> Vec<BlockDevice> {
    let held = mounted(root, path).map(|name| below(root, name)).unwrap_or_default();
    all(root).into_iter().filter(|device| held.contains(&device.name)).collect()
}

fn all(root: &Root) -> Vec<BlockDevice> {
    let device = |name: String| {
        let rotational = root.setting(&format!("/sys/block/{name}/queue/rotational"));
        // A virtual disk says that it is rotational where nobody told it otherwise.
        let is_rotational = rotational.as_deref() == Ok("1") && !is_virtual(&name);
        BlockDevice { name, is_rotational }
    };
    let blocks = root.names("/sys/block");
    blocks.iter().filter(|name| is_device(&blocks, name)).cloned().map(device).collect()
}

/// Returns whether `name` has the request queue of a drive.
fn is_device(blocks: &[String], name: &str) -> bool {
    !NOT_DEVICES.iter().any(|prefix| name.starts_with(prefix))
        && multipath::paths(blocks, name).is_empty()
}

fn is_virtual(name: &str) -> bool {
    name.starts_with("vd") || name.starts_with("xvd")
}

/// The name of the whole device whose file system holds `path`, which is mounted as
/// `/dev/mapper/data` or `/dev/nvme0n1p2`, for example.
pub(crate) fn mounted(root: &Root, path: &str) -> Option<String> {
    let mount = mounts::read(root, path).ok()?;
    let device = mount.kernel_name(root).unwrap_or(mount.device);
    let (name, blocks) = (device.rsplit('/').next()?, root.names("/sys/block"));
    let is_mapped = |block: &&String| {
        root.setting(&format!("/sys/block/{block}/dm/name")).as_deref() == Ok(name)
    };
    let name = blocks.iter().find(is_mapped).cloned().unwrap_or_else(|| whole(&blocks, name));
    blocks.contains(&name).then_some(name)
}

/// The names of a device and of those under it.
fn below(root: &Root, device: String) -> BTreeSet<String> {
    let (blocks, mut layer) = (root.names("/sys/block"), vec![device]);
    let mut found = BTreeSet::new();
    for _ in 0..LAYERS_MAX {
        let slaves = layer.iter().flat_map(|name| root.names(&format!("/sys/block/{name}/slaves")));
        let paths = layer.iter().flat_map(|name| multipath::paths(&blocks, name));
        let next: Vec<String> = slaves.map(|slave| whole(&blocks, &slave)).chain(paths).collect();
        found.extend(std::mem::replace(&mut layer, next));
    }
    found
}

/// The device that a partition is of: the longest name that its own begins with.
fn whole(blocks: &[String], partition: &str) -> String {
    let of_it = blocks.iter().filter(|block| partition.starts_with(block.as_str()));
    of_it.max_by_key(|block| block.len()).cloned().unwrap_or_else(|| partition.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_of_devices() {
        let blocks = ["nvme0n1", "nvme0n10", "sda", "dm-0"].map(str::to_owned);
        assert_eq!(whole(&blocks, "nvme0n1p2"), "nvme0n1");
        assert_eq!(whole(&blocks, "nvme0n10p2"), "nvme0n10");
        assert_eq!(whole(&blocks, "sdb1"), "sdb1");
        assert!(is_device(&blocks, "nvme0n1") && !is_device(&blocks, "zram0"));
    }
}
