//! Where a process on this host has its data. Ringlane, Kafka and Redpanda hold a lock file in each
//! log directory. A proxy or tunnel that listens on a broker's port holds none.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use procfs::MountEntry;

use crate::proc::{open_files, process};

/// The directories in which the process has the file `.lock` open, as both brokers do.
pub(crate) fn log_directories(pid: u32) -> Vec<PathBuf> {
    let locks = open_files(pid).filter(|file| file.ends_with(".lock"));
    locks.filter_map(|lock| lock.parent().map(Path::to_owned)).collect()
}

/// Whether one of its log directories is on a file system without a drive.
pub(crate) fn has_data_in_memory(pid: u32) -> bool {
    let mounts = mounts_of(pid);
    let mut directories = log_directories(pid).into_iter();
    directories.any(|path| matches!(mount_of(&mounts, &path), Some((_, "tmpfs" | "ramfs"))))
}

/// The `st_dev` of the file system that holds an absolute path, or will hold it once it is created.
pub(crate) fn device_of(path: &Path) -> Option<u64> {
    path.ancestors().find_map(|existing| Some(fs::metadata(existing).ok()?.dev()))
}

/// The file system of an absolute path in words, such as `ext4 on /dev/vda`.
pub(crate) fn file_system(path: &Path) -> Option<String> {
    let mounts = mounts_of(std::process::id());
    let (device, kind) = mount_of(&mounts, &path.canonicalize().ok()?)?;
    Some(format!("{kind} on {device}"))
}

/// The file systems of the process's log directories in words, each with its drive's model if the
/// kernel knows that.
pub(crate) fn drive_of(pid: u32) -> Option<String> {
    let mounts = mounts_of(pid);
    let directories = log_directories(pid);
    let found = BTreeSet::from_iter(directories.iter().filter_map(|path| mount_of(&mounts, path)));
    let named = |(device, kind): (&str, &str)| {
        let block = Path::new("/sys/class/block").join(device.trim_start_matches("/dev/"));
        // The model of a partition is that of the drive above it.
        let places = ["device/model", "../device/model"].map(|place| block.join(place));
        let model = places.iter().find_map(|place| fs::read_to_string(place).ok());
        format!("{kind} on {}", model.as_deref().map_or(device, str::trim))
    };
    Some(Vec::from_iter(found.into_iter().map(named)).join(" and ")).filter(|it| !it.is_empty())
}

fn mounts_of(pid: u32) -> Vec<MountEntry> {
    process(pid).and_then(|it| it.read("mounts").ok()).unwrap_or_default()
}

/// The device and type of the file system that holds `path`.
fn mount_of<'a>(mounts: &'a [MountEntry], path: &Path) -> Option<(&'a str, &'a str)> {
    // `procfs` leaves the escape of a space.
    let holding = mounts.iter().filter(|it| path.starts_with(it.fs_file.replace("\\040", " ")));
    // Of several mounts on one point, the last hides the others.
    holding.max_by_key(|it| it.fs_file.len()).map(|it| (&*it.fs_spec, &*it.fs_vfstype))
}

#[test]
fn the_deepest_and_latest_mount_holds_a_path() {
    let text = "/dev/a / ext4 rw 0 0\n/dev/b /m\\040n xfs rw 0 0\ntmpfs /m\\040n tmpfs rw 0 0\n";
    let mounts: &Vec<MountEntry> = &procfs::FromRead::from_read(text.as_bytes()).expect("mounts");
    assert_eq!(mount_of(mounts, Path::new("/m n/data")), Some(("tmpfs", "tmpfs")));
    assert_eq!(mount_of(mounts, Path::new("/m no")), Some(("/dev/a", "ext4")));
}

#[test]
fn an_inherited_lock_of_another_name_marks_no_log_directory() {
    let root = std::env::temp_dir().join(format!("ringlane-locks-{}", std::process::id()));
    fs::create_dir_all(&root).expect("a directory");
    let root = root.canonicalize().expect("it exists");
    let is_found = |name| {
        let _open = fs::File::create(root.join(name)).expect("a file");
        log_directories(std::process::id()).contains(&root)
    };
    assert_eq!(["job.lock", ".lock"].map(is_found), [false, true]);
    fs::remove_dir_all(&root).expect("ours");
}
