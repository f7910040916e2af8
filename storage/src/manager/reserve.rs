//! Keeps the space that deleting, trimming and starting need on a full disk. Appends stop while
//! some is still free. In case another program takes that, a file holds as much again.

use std::path::Path;
use std::time::Duration;

use ringlane_reactor::{Disk, OpenOptions, RESERVE_FILE, Space};

use super::LogManager;
use crate::journal::Journal;

/// The reserve is at most one such part of the file system.
const ONE_IN: u64 = 40;
/// Each shard may append one such part of the usable space before it checks again.
const ALLOWANCE_ONE_IN: u64 = 256;
/// Other programs use the file system, too.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The file is created when this many reserves are free, so that it does not fill the disk itself.
const RESERVES_FREE_MIN: u64 = 4;

/// Returns the reserve of a file system, if `configured` bytes are wanted.
pub fn reserve_bytes(configured: u64, space: Space) -> u64 {
    configured.min(space.total_bytes / ONE_IN)
}

/// Frees the reserve file of a log directory whose file system is full. Call it before a startup
/// writes anything.
pub async fn release_reserve_if_full(disk: &Disk, directory: &Path, configured: u64) {
    if disk.space(directory).is_ok_and(|it| it.free_bytes < reserve_bytes(configured, it) / 2) {
        disk.release_reserve(directory).await;
    }
}

/// Returns whether `bytes` more leave the reserve free, and counts them if so.
pub(crate) fn claim_space(manager: &LogManager, bytes: u64) -> bool {
    let configured = manager.io().reserve_bytes;
    if configured == 0 {
        return true;
    }
    let (now, cell) = (manager.0.reactor.coarse_now(), &manager.0.allowance.0);
    let (allowance, until) = cell.get();
    if bytes <= allowance && now < until {
        cell.set((allowance - bytes, until));
        return true;
    }
    // The write reports a failed device.
    let Ok(space) = manager.0.disk.space(&manager.0.directory) else { return true };
    if space.total_bytes == 0 {
        // Some FUSE file systems report no size.
        return true;
    }
    let rest = space.free_bytes.checked_sub(reserve_bytes(configured, space) + bytes);
    cell.set((rest.unwrap_or(0) / ALLOWANCE_ONE_IN, now + CHECK_INTERVAL));
    rest.is_some()
}

/// Frees the reserve file after an operation that frees space has found none. Returns whether
/// that operation should be repeated.
pub(crate) async fn release_reserve(manager: &LogManager) -> bool {
    manager.io().reserve_bytes > 0 && manager.0.disk.release_reserve(&manager.0.directory).await
}

/// Creates the reserve file if it is missing and there is space. `is_startup`: an existing one
/// may be a copy without blocks, or have the size of an earlier setting.
///
/// Shard 0 does that. If space is deferred, it may never get a log, so each shard with one does.
pub(crate) async fn restore_reserve(manager: &LogManager, journal: &Journal, is_startup: bool) {
    let (disk, configured) = (&manager.0.disk, manager.io().reserve_bytes);
    if configured == 0 || (manager.0.shard != 0 && !manager.io().defers_space) {
        return;
    }
    let Ok(space) = disk.space(&manager.0.directory) else { return };
    let (bytes, path) = (reserve_bytes(configured, space), manager.0.directory.join(RESERVE_FILE));
    let is_renewed = is_startup && manager.0.shard == 0;
    let is_due = match journal.is_space_deferred() {
        true => is_renewed && disk.metadata(&path).await.is_ok(),
        false => is_renewed || disk.metadata(&path).await.is_err(),
    };
    if !is_due || space.free_bytes < RESERVES_FREE_MIN * bytes {
        return;
    }
    let Ok(file) = disk.open(&path, OpenOptions::CREATE_EMPTY).await else { return };
    // It gets blocks but no length, so backups do not copy it.
    if file.reserve(bytes).await.is_err() {
        // The next round tries again.
        _ = disk.remove_file(&path).await;
    }
}
