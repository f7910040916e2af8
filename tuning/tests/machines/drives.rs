//! Finding the drives below a directory: multipath NVMe, RAID, LVM and dm-crypt, and their NUMA
//! nodes.

use ringlane_tuning::{Host, check, numa_node_of};

use crate::tree::Tree;

/// Namespace `nvme3n1` is reached through controller 0 on node 1. `sda` and `sdb` are on node 0.
/// The data is on dm-crypt, over LVM, over a partition of a RAID of the latter two.
const HOST: &str = "\
== /sys/devices/pci{0..1}/numa_node
{n}
== /sys/devices/pci1/nvme/nvme0/nvme3c0n1/queue/scheduler
[mq-deadline] none
== /sys/class/nvme/nvme0 -> ../../devices/pci1/nvme/nvme0
== /sys/block/nvme3c0n1 -> ../devices/pci1/nvme/nvme0/nvme3c0n1
== /sys/block/nvme3n1/queue/scheduler
none
== /sys/devices/pci0/host0/sda/queue/scheduler
[bfq] none
== /sys/devices/pci0/host0/sdb/queue/scheduler
[bfq] none
== /sys/block/sda -> ../devices/pci0/host0/sda
== /sys/block/sdb -> ../devices/pci0/host0/sdb
== /sys/block/sdc/queue/scheduler
[bfq] none
== /sys/block/md127/slaves/sda1
== /sys/block/md127/slaves/sdb1
== /sys/block/dm-0/slaves/md127p1
== /sys/block/dm-1/slaves/dm-0
== /sys/block/md0/slaves/sda2
== /sys/block/md0/slaves/nvme3n1p2
== /sys/dev/block/253:1 -> ../../block/dm-1
== /proc/self/mounts
/dev/sdc1 / ext4 rw 0 0
/dev/disk/by-label/logs /var/lib/ringlane xfs rw 0 0
/dev/nvme3n1p1 /fast xfs rw 0 0
/dev/md0 /striped xfs rw 0 0
== /proc/self/mountinfo
30 1 253:1 / /var/lib/ringlane rw - xfs /dev/disk/by-label/logs rw
== /fast/lost+found
== /link -> fast
";

fn host() -> Tree {
    let tree = Tree::empty();
    tree.unpack(HOST);
    tree
}

#[test]
fn the_queues_of_nvme_paths_and_of_the_members_below_the_data_are_checked() {
    let report = check(&host().machine(), |knob| knob.name == "io_scheduler").to_string();
    let is_checked = |device: &&str| report.contains(device);
    let all = ["nvme3c0n1", "nvme3n1", "sda", "sdb", "sdc"];
    assert!(all.into_iter().filter(is_checked).eq(["nvme3c0n1", "sda", "sdb"]), "{report}");
}

#[test]
fn a_multipath_namespace_belongs_to_the_controller_of_its_path() {
    let drives = Host::read(&host().root()).nvmes;
    let found: Vec<_> = drives.iter().map(|it| (&*it.name, it.block_devices.join(" "))).collect();
    assert_eq!(found, [("nvme0", "nvme3n1".to_owned())]);
}

#[test]
fn a_directory_has_a_numa_node_if_all_its_drives_are_on_one() {
    let tree = host();
    let node = |directory: &str| numa_node_of(&tree.root(), directory.as_ref());
    assert_eq!(node("/var/lib/ringlane/data"), Some(0));
    assert_eq!((node("/fast"), node("/link/not/yet/created")), (Some(1), Some(1)));
    assert_eq!((node("/striped"), node("/elsewhere")), (None, None));
    assert_eq!(numa_node_of(&Tree::empty().root(), "/data".as_ref()), None);
}
