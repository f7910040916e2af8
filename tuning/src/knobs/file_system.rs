//! The file system of the data directory.

use crate::fast_commit;
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "file_system",
    title: "file system of the data",
    wanted: "ext4 without `fast_commit`, or XFS",
    why: "the journal overwrites blocks in place, whereas a copy-on-write file system moves them and changes its metadata with each write. Network and in-memory file systems do not guarantee durability",
    source: "decision 8 (docs/internals/decisions.md); Apache Kafka documentation, Filesystem Selection",
    read,
};

const COPY_ON_WRITE: [&str; 4] = ["btrfs", "zfs", "bcachefs", "f2fs"];
const NOT_ON_DISK: [&str; 3] = ["tmpfs", "ramfs", "overlay"];
const ELSEWHERE: [&str; 8] = ["nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "9p", "fuse"];

fn read(machine: &Machine) -> Vec<Row> {
    let data = &machine.data;
    let mount = match machine.data_mount() {
        Err(unread) => return vec![Row::unread(data, &unread)],
        Ok(mount) => mount,
    };
    let is = format!("{} ({} on {})", mount.file_system, mount.device, mount.point);
    let name = mount.file_system.as_str();
    let person = |sentence: &str| Row::person(data, &is, "ext4 or XFS", sentence);
    let row = match name {
        // Only advice: a host that passes the check of an earlier release must still pass.
        "ext4" if fast_commit::is_enabled(&machine.root, &mount) => Row::advice(
            data,
            "ext4 with fast_commit",
            "no fast_commit",
            fast_commit::remedy(&mount),
        ),
        "ext4" | "xfs" => Row::well(data, is),
        _ if COPY_ON_WRITE.contains(&name) => {
            person("it is a copy-on-write file system: mount an ext4 or XFS file system there")
        }
        _ if NOT_ON_DISK.contains(&name) => person(
            "it is not a disk: mount an ext4 or XFS file system there (in a container: a volume)",
        ),
        _ if ELSEWHERE.contains(&name.split('.').next().unwrap_or(name)) => person(
            "it is served by another host or program: mount an ext4 or XFS file system of a local \
             disk there",
        ),
        _ => Row::unknown(data, is),
    };
    vec![row]
}
