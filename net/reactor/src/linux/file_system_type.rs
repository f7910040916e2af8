//! The type of a file system, and whether the kernel's own means of durability work on it.

use std::io;
use std::os::fd::AsFd;

use super::file::uninterrupted;

/// From linux/magic.h. OpenZFS defines its own.
pub(super) const BCACHEFS: u64 = 0xca45_1a4e;
pub(super) const BTRFS: u64 = 0x9123_683e;
pub(super) const ZFS: u64 = 0x2fc1_2fc1;
const EXT4: u64 = 0xef53;
const F2FS: u64 = 0xf2f5_2010;
pub(super) const OVERLAYFS: u64 = 0x794c_7630;
const RAMFS: u64 = 0x8584_58f6;
const SYSFS: u64 = 0x6265_6572;
const TMPFS: u64 = 0x0102_1994;
const XFS: u64 = 0x5846_5342;

const LOCAL: [u64; 9] = [XFS, EXT4, BTRFS, F2FS, BCACHEFS, ZFS, OVERLAYFS, TMPFS, RAMFS];

/// Returns the magic number of the file system of `fd`.
pub(super) fn of(fd: impl AsFd) -> io::Result<u64> {
    let found = uninterrupted(|| rustix::fs::fstatfs(&fd))?;
    // Only the lower 32 bits count, whatever their sign.
    Ok(found.f_type as u64 & 0xffff_ffff)
}

/// Returns whether only the fsync(2) of a file can be trusted on the file system of `fd`.
///
/// Linux does not pass syncfs(2) to an ordinary FUSE server, nor the `RWF_DSYNC` of a direct write,
/// and a server need not implement the sync of a directory. All three report success. Shared
/// folders and network file systems have similar gaps, so every type that is not listed counts.
pub(crate) fn needs_file_syncs(fd: impl AsFd) -> bool {
    !of(fd).is_ok_and(|magic| LOCAL.contains(&magic))
}

/// Returns whether the files on the file system of `fd` all claim one page, whatever they hold.
pub(crate) fn has_nominal_lengths(fd: impl AsFd) -> bool {
    of(fd).is_ok_and(|magic| magic == SYSFS)
}

#[test]
fn an_unknown_file_system_needs_file_syncs() {
    let needs = |path| needs_file_syncs(std::fs::File::open(path).expect("Linux has it"));
    assert!(needs("/proc"));
    assert!(!needs("/dev/shm"));
}
