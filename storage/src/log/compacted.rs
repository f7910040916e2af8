//! Tracks how far compaction has changed a log, so that replicas know when truncating and appending
//! cannot make their logs equal. The offsets are durable before the change, in the file
//! `compaction-checkpoint`.

use std::path::{Path, PathBuf};

use ringlane_batch::Offset;
use ringlane_reactor::Disk;

use super::Log;
use crate::error::StorageError;
use crate::kafka_files::offset_checkpoint::{decode, encode};

pub(crate) const FILE_NAME: &str = "compaction-checkpoint";
const FILE_BYTES_MAX: u64 = 4096;

/// How far compaction has changed this log, or the one that it was copied from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Compacted {
    /// Records before this offset were removed, or have caused the removal of others.
    pub(crate) end: Offset,
    /// The offset after the last tombstone or transaction marker that was purged.
    pub(crate) purged_end: Offset,
}

impl Compacted {
    pub(crate) const NOTHING: Self = Self { end: Offset::ZERO, purged_end: Offset::ZERO };

    fn parse(text: &[u8]) -> Option<Self> {
        let [end, purged_end] = decode::<2>(text).ok()?.first()?.map(str::parse);
        Some(Self { end: Offset(end.ok()?), purged_end: Offset(purged_end.ok()?) })
    }
}

pub(super) fn path(dir: &Path) -> PathBuf {
    dir.join(FILE_NAME)
}

/// Reads the file of the log in `dir`. If it is unreadable, anything before `log_end` may have been
/// purged.
pub(crate) async fn read(disk: &Disk, dir: &Path, log_end: Offset) -> Compacted {
    let text = disk.read(&path(dir), FILE_BYTES_MAX).await;
    text.ok().and_then(|text| Compacted::parse(&text)).unwrap_or_else(|| {
        let log = dir.display();
        tracing::warn!(%log, "cannot read {FILE_NAME}: replicas that lag will copy the whole log");
        Compacted { purged_end: log_end, ..Compacted::NOTHING }
    })
}

/// Raises both offsets to at least those of `to`, durably. The caller holds `files_mutex`.
pub(super) async fn raise(log: &Log, to: Compacted) -> Result<(), StorageError> {
    let before = log.0.state.borrow().cleaning.compacted;
    let (end, purged_end) = (before.end.max(to.end), before.purged_end.max(to.purged_end));
    let after = Compacted { end, purged_end };
    if after == before {
        return Ok(());
    }
    // Memory first: a follower that subscribes during the write must see the new offsets.
    log.0.state.borrow_mut().cleaning.compacted = after;
    let (path, text) =
        (path(&log.directory()), encode([format!("{end} {purged_end}")].into_iter()));
    let written = log.0.disk.replace(&path, text.as_bytes()).await;
    if written.is_err() {
        log.0.state.borrow_mut().cleaning.compacted = before;
    }
    written.map_err(StorageError::io("write", &path))
}

/// See [`Log::inherit_compaction`].
pub(super) async fn inherit(log: &Log, from: Compacted) -> Result<(), StorageError> {
    let _files_guard = log.0.files_mutex.lock().await;
    log.0.state.borrow().takes_entries()?;
    raise(log, from).await
}
