//! Handles index files that do not belong to their segment. Offsets and times are looked up without
//! reading the whole index. So each entry that is found is compared with the batch that it names.
//! An entry of a foreign file is never right by chance.
//!
//! A wrong index file is not used again in this run. For a complete segment the entries are rebuilt
//! in memory from the batches. The active segment is searched from the entries in memory, or from
//! its start. The file stays as it is: `ringlane log index --rebuild` mends it.

use std::io;

use ringlane_batch::Offset;
use ringlane_reactor::LocalFuture;

use super::damage::look_for_damage;
use super::files::files_of;
use super::with_source;
use crate::kafka_files::names::FileKind;
use crate::log::Log;
use crate::log::state::{FilesVersion, LogState};
use crate::segment::{
    Files, Found, IndexEntry, Located, Segment, SegmentScan, Source, TimeEntry, last_entry, locate,
};

pub(super) fn is_named_by(batch: &Located, entry: &TimeEntry) -> bool {
    batch.last == entry.offset && batch.max_timestamp == entry.timestamp
}

/// Returns whether a time index entry of the segment at `base` matches its batches. One of them
/// must end there and have that timestamp. An entry counts as right if the batch is damaged.
pub(crate) async fn is_of_segment(log: &Log, base: Offset, entry: &TimeEntry) -> bool {
    if entry.offset < base || entry.offset >= log.segment_end(base) {
        return false;
    }
    let says_so = |found: Option<Located>| found.is_some_and(|batch| is_named_by(&batch, entry));
    let found = with_source(log, entry.offset, async |source| locate(source, entry.offset).await);
    match found.await {
        Ok(Some((found, _))) => says_so(found),
        // Something has changed in the meantime, and the caller looks again.
        Ok(None) => true,
        // The batch is damaged, or the offset index leads astray.
        Err(_) => match find_without_index(log, base, entry.offset).await {
            Some(found) => says_so(found),
            None => true,
        },
    }
}

/// Finds `offset` in the segment at `base` from the segment's start on, after an index entry led to
/// no batch. If that works, the offset index is wrong, and not used again. Returns `None` if it
/// fails, as the segment itself is damaged.
#[inline(never)]
pub(crate) fn find_without_index(
    log: &Log,
    base: Offset,
    offset: Offset,
) -> LocalFuture<'_, Option<Option<Located>>> {
    Box::pin(async move {
        let walk = async |source: &Source| {
            let from_start = Source { offset_entries: 0, start: None, ..source.clone() };
            locate(&from_start, offset).await
        };
        let (found, _) = with_source(log, offset, walk).await.ok()??;
        let what = "an index entry points at a byte of the log where no batch begins";
        distrust_indexes(log, base, FileKind::OffsetIndex, what).await.then_some(found)
    })
}

/// Marks an index file of the segment at `base` as wrong, for the reason `what`. Returns whether
/// that is new: earlier results may be wrong, too.
#[inline(never)]
pub(crate) fn distrust_indexes<'a>(
    log: &'a Log,
    base: Offset,
    kind: FileKind,
    what: &'a str,
) -> LocalFuture<'a, bool> {
    Box::pin(async move {
        let guard = log.0.damage_mutex.acquire().await;
        let version = log.0.state.borrow().files_version();
        let Some((path, len, is_active)) = trusted_index(log, base, kind) else { return false };
        tracing::warn!(
            index = %path.display(), what,
            "an index is corrupt and is not used until the broker restarts; to repair it, stop the \
             broker and run `ringlane log index --rebuild`"
        );
        let rebuilt = if is_active { None } else { rebuild_indexes(log, base, len).await.ok() };
        let (rebuilt, damaged_at) = rebuilt.unzip();
        replace_indexes(&mut log.0.state.borrow_mut(), base, version, rebuilt);
        drop(guard);
        if let Some(offset) = damaged_at.flatten() {
            // The log reports a failure of this scan itself.
            let _ = look_for_damage(log, offset).await;
        }
        true
    })
}

fn replace_indexes(
    state: &mut LogState,
    base: Offset,
    version: FilesVersion,
    rebuilt: Option<Segment>,
) {
    let found = state.segments.binary_search_by_key(&base, |segment| segment.base);
    if let Ok(index) = found
        && state.files_version() == version
        && !state.is_closed()
    {
        state.segments[index].distrust_indexes(rebuilt);
        state.indexes_distrusted += 1;
    }
}

/// Returns the index file of the segment at `base`, the segment's bytes, and whether it is the
/// active one. `None` if the index is already known to be wrong.
fn trusted_index(
    log: &Log,
    base: Offset,
    kind: FileKind,
) -> Option<(std::path::PathBuf, u64, bool)> {
    let state = log.0.state.borrow();
    let index = state.segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
    let segment = &state.segments[index];
    let is_active = index + 1 == state.segments.len();
    let is_trusted = segment.trusts_indexes() && !state.is_closed();
    is_trusted.then(|| (kind.path(&state.dir, base), segment.len, is_active))
}

/// Returns the complete segment at `base` with index entries up to its first damaged batch, and the
/// offset of that.
async fn rebuild_indexes(
    log: &Log,
    base: Offset,
    len: u64,
) -> io::Result<(Segment, Option<Offset>)> {
    let files: Files = files_of(log, base).await?;
    let (interval, end) = (log.config().index_interval_bytes, log.segment_end(base));
    let mut scan = SegmentScan::over(files.log.clone(), None, base, len, end);
    let mut segment = Segment::new(base, files.clone(), 0);
    let mut intact_end = base;
    while let Some(Found::Batch(batch)) = scan.next().await? {
        segment.note(&batch.located(), interval);
        intact_end = batch.next_offset();
    }
    if intact_end >= end {
        return Ok((segment, None));
    }
    // Then the index is probably right, and retention must not take the segment for older.
    let count = (files.time_index.len()? / TimeEntry::LEN as u64) as u32;
    let stored: Option<TimeEntry> = last_entry(&files.time_index, base, count).await?;
    let candidates = [segment.max_timestamp, stored].into_iter().flatten();
    segment.max_timestamp = candidates.max_by_key(|entry| entry.timestamp);
    Ok((segment, Some(intact_end)))
}
