//! Tracks up to where compaction has purged tombstones and transaction markers. A replica that ends
//! before that offset may hold records that they delete or abort, and can no longer learn of it.
//! The offset is durable before the purge, in the file `purged-offset-checkpoint`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ringlane_batch::Offset;
use ringlane_reactor::Disk;

use super::Log;
use crate::error::StorageError;
use crate::kafka_files::offset_checkpoint::{read_offsets, write_offsets};

pub(crate) const FILE_NAME: &str = "purged-offset-checkpoint";

pub(super) fn path(dir: &Path) -> PathBuf {
    dir.join(FILE_NAME)
}

/// Reads the file of the log in `dir`. If it is unreadable, anything before `log_end` may have been
/// purged.
pub(crate) async fn read(disk: &Disk, dir: &Path, log_end: Offset) -> Offset {
    match read_offsets(disk, &path(dir)).await {
        Ok(offsets) => offsets.into_values().next().unwrap_or(log_end).max(Offset::ZERO),
        Err(error) => {
            tracing::warn!("{error}; replicas that lag behind this log will copy all of it again");
            log_end
        }
    }
}

/// Raises the purged end to `end`, durably. The caller holds `files_mutex`.
pub(super) async fn raise(log: &Log, end: Offset) -> Result<(), StorageError> {
    // Memory first: a follower that subscribes during the write must see the new value.
    let before = log.0.state.borrow().cleaning.purged_end;
    if end <= before {
        return Ok(());
    }
    log.0.state.borrow_mut().cleaning.purged_end = end;
    let dir = log.directory();
    let name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let written = write_offsets(&log.0.disk, &path(&dir), &BTreeMap::from([(name, end)])).await;
    if written.is_err() {
        log.0.state.borrow_mut().cleaning.purged_end = before;
    }
    written
}
