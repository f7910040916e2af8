//! Tests whether failed writes and reads would still fail.

use std::path::{Path, PathBuf};

use ringlane_batch::Offset;
use ringlane_reactor::OpenOptions;
use ringlane_sorted::SortedMap;
use ringlane_storage::{Log, ReadError, reserve_bytes};

use super::next_tick;
use crate::shard::Shard;

/// A full disk needs this much free space to count as healthy, or a twentieth of its size.
const HEADROOM_BYTES: u64 = 64 << 20;
const WRITE_BYTES: usize = 64 << 10;
/// As much as a scan reads at once, so that the test meets the same bad sector.
const READ_BYTES: usize = 1 << 20;

pub(crate) async fn run(shard: &Shard) {
    loop {
        next_tick(shard).await;
        test_writes(shard).await;
        test_reads(shard).await;
    }
}

async fn test_writes(shard: &Shard) {
    let now = shard.reactor.now();
    let mut results = SortedMap::<PathBuf, bool>::new();
    for (key, _) in shard.logs.disks.select(|health| health.writes.needs_test(now)) {
        let Some(partition) = shard.partitions.find(key) else { continue };
        let mut directory = partition.log.directory();
        directory.pop();
        let has_passed = match results.get(&directory) {
            Some(known) => *known,
            None => is_writable(shard, &directory).await,
        };
        results.insert(directory, has_passed);
        shard.logs.disks.watch(key, |health| health.writes.tested(has_passed, now));
    }
}

async fn test_reads(shard: &Shard) {
    let now = shard.reactor.now();
    for (key, health) in shard.logs.disks.select(|health| health.reads.needs_test(now)) {
        let has_passed = match shard.partitions.find(key).zip(health.unreadable) {
            Some((partition, offset)) => is_readable(&partition.log, offset).await,
            None => true,
        };
        shard.logs.disks.watch(key, |health| health.reads.tested(has_passed, shard.reactor.now()));
    }
}

/// Returns whether a log directory has room and takes a new file. Free space alone says nothing of
/// quotas, inodes and file descriptors.
pub(crate) async fn is_writable(shard: &Shard, directory: &Path) -> bool {
    let disk = shard.reactor.disk();
    let Ok(space) = disk.space(directory) else { return false };
    let reserve = reserve_bytes(shard.config.disk_reserve_bytes.unsigned_abs(), space);
    if space.free_bytes < HEADROOM_BYTES.min(space.total_bytes / 20).max(2 * reserve) {
        return false;
    }
    let path = directory.join(format!(".probe-{}", shard.reactor.shard().0));
    let Ok(file) = disk.open(&path, OpenOptions::CREATE_EMPTY).await else { return false };
    let written = file.write_behind(vec![0; WRITE_BYTES].into(), 0).await;
    // The next probe reuses a file that stays.
    let _ = disk.remove_file(&path).await;
    written.is_ok()
}

pub(crate) async fn is_readable(log: &Log, offset: Offset) -> bool {
    let from = offset.max(log.log_start().offset());
    let read = log.read(from, READ_BYTES, log.log_end().offset(), true).await;
    !matches!(read, Err(ReadError::Disk(_)))
}
