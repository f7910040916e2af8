//! Puts a new segment in the place of old ones with the same offsets. Memory changes first, so that
//! readers use the new files under whatever name. Then the names change (`segment/swap.rs` has the
//! steps, and what a crash leaves of them).

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use ringlane_batch::{Offset, ProducerId};
use ringlane_reactor::File;

use super::cleaning::Cleaning;
use super::cleaning::Compacted;
use super::compacted;
use super::durability::DESCRIPTORS_INTERVAL;
use super::retention::remove_later;
use super::state::LogState;
use super::{Log, batch_cache};
use crate::checkpoint::log_part::mark_dirty;
use crate::error::{StorageError, is_not_begun, is_storage_full};
use crate::kafka_files::names::{FileKind, replaced_segment};
use crate::producer_state::LastBatch;
use crate::segment::swap::{self, CLEANED, DELETED, SEGMENT_KINDS, SWAP};
use crate::segment::{IndexEntry, OffsetEntry, Segment, SegmentView, TimeEntry};

/// A new segment. Its `.cleaned` files are synced.
pub(crate) struct Replacement {
    pub(crate) segment: Segment,
    /// Its transaction index, with the number of entries; `None` without any.
    pub(crate) index: Option<(File, u32)>,
    /// How far the log is changed once it is in place.
    pub(crate) compacted: Compacted,
}

/// The old files that a new segment leaves behind.
struct Leftovers {
    /// Producer snapshots that lie within it now.
    snapshots: Vec<Offset>,
    /// Transaction indexes, by the segments' bases.
    indexes: Vec<Offset>,
}

/// The log's segments and how often it was truncated, as of now.
pub(crate) fn segment_views(log: &Log) -> (Vec<SegmentView>, u64) {
    let state = log.0.state.borrow();
    let view = |(index, segment): (usize, &Segment)| SegmentView {
        base: segment.base,
        end: state.segment_end(index),
        len: segment.len,
        offset_entries: segment.offset_index.flushed(),
        offset_index_bytes: u64::from(segment.offset_index.len()) * OffsetEntry::LEN as u64,
        time_index_bytes: u64::from(segment.time_index.len()) * TimeEntry::LEN as u64,
    };
    (state.segments.iter().enumerate().map(view).collect(), state.truncation.count())
}

/// Returns the base of the log's first segment.
pub(crate) fn first_base(log: &Log) -> Offset {
    log.0.state.borrow().segments[0].base
}

/// Returns whether the `old` segments are unchanged, and the log is still compacted. `truncations`
/// is the log's count from when they were seen.
pub(crate) fn still_has(log: &Log, old: &[SegmentView], truncations: u64) -> bool {
    let state = log.0.state.borrow();
    state.offline_reason().is_none()
        && !state.cleaning.is_paused
        && !state.cleaning.is_leaving
        && state.config.compaction.is_some()
        && state.truncation.count() == truncations
        && position_of(&state, old).is_some()
}

/// Returns whether the cleaner may look at the log.
pub(crate) fn is_cleanable(log: &Log) -> bool {
    let state = log.0.state.borrow();
    let Cleaning { is_uncleanable, is_paused, is_leaving, .. } = state.cleaning;
    state.offline_reason().is_none() && !is_uncleanable && !is_paused && !is_leaving
}

/// Returns whether the log waits for the cleaner, to move to another shard.
pub(crate) fn is_leaving(log: &Log) -> bool {
    log.0.state.borrow().cleaning.is_leaving
}

/// Notes whether the cleaner is working in the log's directory.
pub(crate) fn set_cleaner_running(log: &Log, is_running: bool) {
    log.0.state.borrow_mut().cleaning.is_running = is_running;
}

/// Has the cleaner leave the log alone, or lets it go on.
pub(super) fn pause_cleaning(log: &Log, is_paused: bool) {
    log.0.state.borrow_mut().cleaning.is_paused = is_paused;
}

/// Notes that the cleaning failed. The log is left alone until the next start (KIP-346).
pub(crate) fn mark_uncleanable(log: &Log) {
    log.0.state.borrow_mut().cleaning.is_uncleanable = true;
}

/// Returns the first offset that is not clean; `None` until [`take_over_cleaned`] was called.
pub(crate) fn cleaned_to(log: &Log) -> Option<Offset> {
    log.0.state.borrow().cleaning.cleaned_to()
}

/// See [`Cleaning::purge_at_ms`](super::cleaning::Cleaning::purge_at_ms).
pub(crate) fn purge_at_ms(log: &Log) -> i64 {
    log.0.state.borrow().cleaning.purge_at_ms
}

pub(crate) fn set_purge_at_ms(log: &Log, ms: i64) {
    log.0.state.borrow_mut().cleaning.purge_at_ms = ms;
}

/// Takes over the claim in the log's checkpoint file.
pub(crate) fn take_over_cleaned(log: &Log, file: Option<Offset>) {
    log.0.state.borrow_mut().cleaning.take_over(file);
}

/// Notes that everything before `end` is clean. Returns false when the log was truncated in the
/// meantime, or is closed.
pub(crate) fn advance_cleaned(log: &Log, end: Offset, truncations: u64) -> bool {
    let mut state = log.0.state.borrow_mut();
    let same = state.offline_reason().is_none() && state.truncation.count() == truncations;
    if same {
        assert!(
            end <= state.checkpoint.recorded_segment(),
            "only segments that no start writes to are cleaned"
        );
        state.cleaning.advance(end);
    }
    same
}

/// Returns the offset from which tombstones and markers must stay.
pub(crate) fn purge_limit(log: &Log) -> Offset {
    log.0.state.borrow().cleaning.purge_limit
}

/// Returns the last batch of each remembered producer. It must stay in the log.
pub(crate) fn last_batches(log: &Log) -> BTreeMap<ProducerId, LastBatch> {
    let state = log.0.state.borrow();
    let all = state.producers.last_batches();
    all.map(|(id, epoch, offset)| (id, LastBatch { epoch, offset })).collect()
}

/// Puts `new` in the place of `old`. It ends where the last of `old` does. Returns false, and has done nothing, when the log has changed since those were
/// looked at. Must be awaited to its end unless the log is not used afterwards.
///
/// # Errors
/// The disk's. The log is offline then, unless nothing was changed yet.
pub(crate) async fn replace_segments(
    log: &Log,
    old: &[SegmentView],
    new: Replacement,
    truncations: u64,
) -> Result<bool, StorageError> {
    let _files_guard = log.0.files_mutex.acquire().await;
    // A follower may have subscribed while the segment was rewritten.
    if !still_has(log, old, truncations) || new.compacted.purged_end > purge_limit(log) {
        return Ok(false);
    }
    compacted::raise(log, new.compacted).await?;
    let (dir, base) = (log.directory(), new.segment.base);
    if let Err(error) = decide(log, &dir, base).await {
        undecide(log, &dir, base).await?;
        return Err(error);
    }
    let has_index = new.index.is_some();
    let leftovers = install_cleaned(&mut log.0.state.borrow_mut(), old, new);
    batch_cache::evict_before(log, old[old.len() - 1].end);
    if has_index || !leftovers.indexes.is_empty() {
        // The log's record counts the entries.
        mark_dirty(log);
    }
    let moved = async {
        move_index(log, &dir, base, has_index, &leftovers.indexes).await?;
        move_names(log, &dir, old, &leftovers.snapshots).await
    };
    let moved = moved.await;
    if let Err(error) = &moved {
        log.go_offline(&error.to_string());
    }
    moved.map(|()| true)
}

/// Takes step 2. At its end the new segment counts.
async fn decide(log: &Log, dir: &Path, base: Offset) -> Result<(), StorageError> {
    let disk = &log.0.disk;
    let sync = async || sync_names(log, dir).await;
    let renamed = swap::rename_all(disk, dir, base, (CLEANED, SWAP), sync).await;
    renamed.map_err(StorageError::io("rename a cleaned segment in", dir))
}

/// Takes a failed step 2 back. If that fails, too, the state after a start is unknown.
async fn undecide(log: &Log, dir: &Path, base: Offset) -> Result<(), StorageError> {
    let disk = &log.0.disk;
    let undone = match swap::remove_all(disk, dir, base, SWAP).await {
        Ok(()) => sync_names(log, dir).await,
        Err(error) => Err(error),
    };
    undone.map_err(|source| {
        let error = StorageError::Io {
            tried: "roll back a segment swap \
            in",
            path: dir.into(),
            source,
        };
        log.go_offline(&error.to_string());
        error
    })
}

/// Syncs the names in a directory. Waits if there is no descriptor for it. A swap must not stop
/// half-way, and undoing it needs a descriptor as well.
pub(super) async fn sync_names(log: &Log, dir: &Path) -> io::Result<()> {
    loop {
        match log.0.disk.sync_dir(dir).await {
            Err(error) if is_not_begun(&error) && log.is_online() => {
                log.0.reactor.sleep(DESCRIPTORS_INTERVAL).await;
            }
            synced => return synced,
        }
    }
}

/// Removes the transaction indexes of the `old` segments, or puts the new one in their place. Its
/// name becomes durable with the next ones.
async fn move_index(
    log: &Log,
    dir: &Path,
    base: Offset,
    has_index: bool,
    old: &[Offset],
) -> Result<(), StorageError> {
    let (disk, kind) = (&log.0.disk, FileKind::TransactionIndex);
    for gone in old.iter().filter(|old| !has_index || **old != base) {
        let path = kind.path(dir, *gone);
        disk.remove_file(&path).await.map_err(StorageError::io("remove", &path))?;
    }
    if has_index {
        let from = swap::path(dir, kind, base, CLEANED);
        let renamed = disk.rename(&from, &kind.path(dir, base)).await;
        renamed.map_err(StorageError::io("rename", &from))?;
        if let Some(aborted) = &mut log.0.state.borrow_mut().aborted {
            aborted.finish_renaming();
        }
    }
    Ok(())
}

/// Steps 3 and 4.
async fn move_names(
    log: &Log,
    dir: &Path,
    old: &[SegmentView],
    snapshots: &[Offset],
) -> Result<(), StorageError> {
    let disk = &log.0.disk;
    let base = old[0].base;
    let device = log.0.manager().device().clone();
    let is_kept = keeps_replaced(log);
    let first = FileKind::Segment.path(dir, base);
    let replaced = if is_kept { None } else { device.hold(&first).await };
    if is_kept {
        keep(log, dir, old).await?;
    }
    let mut deleted = Vec::new();
    for segment in &old[1..] {
        for kind in SEGMENT_KINDS.into_iter().filter(|it| !is_kept || *it != FileKind::Segment) {
            let from = kind.path(dir, segment.base);
            let to = swap::path(dir, kind, segment.base, DELETED);
            disk.rename(&from, &to).await.map_err(StorageError::io("rename", &from))?;
            deleted.push(to);
        }
    }
    for snapshot in snapshots {
        let path = FileKind::ProducerSnapshot.path(dir, *snapshot);
        disk.remove_file(&path).await.map_err(StorageError::io("remove", &path))?;
    }
    let sync = async || sync_names(log, dir).await;
    let renamed = swap::rename_all(disk, dir, base, (SWAP, ""), sync).await;
    renamed.map_err(StorageError::io("rename a swapped segment in", dir))?;
    finish_names(&mut log.0.state.borrow_mut(), base);
    replaced.into_iter().for_each(|file| device.free_later(file));
    for path in deleted {
        let held = device.hold(&path).await;
        disk.remove_file(&path).await.map_err(StorageError::io("remove", &path))?;
        held.into_iter().for_each(|file| device.free_later(file));
    }
    Ok(())
}

/// Returns whether the segments that are being replaced wait for `file.delete.delay.ms`.
fn keeps_replaced(log: &Log) -> bool {
    let end = log.log_end().offset();
    let is_first_pass = log.0.state.borrow_mut().cleaning.begin_replacement(end);
    is_first_pass && log.config().file_delete_delay_ms > 0 && !log.0.manager().device().is_filling()
}

/// Gives the `.log` files of the `old` segments names under which they wait for their removal.
async fn keep(log: &Log, dir: &Path, old: &[SegmentView]) -> Result<(), StorageError> {
    let (disk, mut kept) = (&log.0.disk, Vec::new());
    for segment in old {
        let from = FileKind::Segment.path(dir, segment.base);
        let to = replaced_segment(dir, segment.base..segment.end, segment.len);
        let renamed = match disk.rename(&from, &to).await {
            // A longer name may need a block, which a full quota does not have.
            Err(error) if is_storage_full(&error) => disk.remove_file(&from).await,
            renamed => renamed,
        };
        renamed.map_err(StorageError::io("rename", &from))?;
        kept.push(to);
    }
    remove_later(log, (kept, old.iter().map(|segment| segment.len).sum()));
    Ok(())
}

/// Returns where `old` lie among the segments, if they are there as they were and follow each
/// other.
fn position_of(state: &LogState, old: &[SegmentView]) -> Option<usize> {
    let first = state.segments.binary_search_by_key(&old.first()?.base, |s| s.base).ok()?;
    let here = state.segments.get(first..first + old.len())?;
    let same = here.iter().zip(old).all(|(s, view)| s.base == view.base && s.len == view.len);
    let ends = state.segment_end(first + old.len() - 1) == old.last()?.end;
    (same && ends).then_some(first)
}

/// Readers use `new` from here on, by its open files. Returns the old files that it leaves behind.
fn install_cleaned(state: &mut LogState, old: &[SegmentView], new: Replacement) -> Leftovers {
    let Replacement { segment: new, index, .. } = new;
    let first = position_of(state, old).expect("the file turn keeps the segments as they are");
    let (base, end) = (new.base, state.segment_end(first + old.len() - 1));
    assert_eq!(base, old[0].base, "a new segment begins where the old ones do");
    assert!(
        end <= state.checkpoint.recorded_segment(),
        "only what is below the recovery point is replaced"
    );
    assert!(new.files.is_some(), "its files are open while their names change");
    state.segments.splice(first..first + old.len(), [new]);
    state.cleaning.replacements += 1;
    state.cleaning.renaming = Some(base);
    state.open_files.forget();
    state.checkpoint.forget_records_before(end);
    let within: Vec<_> = state.snapshots.range(base.plus(1)..end).copied().collect();
    state.snapshots.retain(|at| !within.contains(at));
    let aborted = state.aborted.as_mut();
    let indexes = aborted.map_or_else(Vec::new, |aborted| aborted.replace(base..end, index));
    Leftovers { snapshots: within, indexes }
}

/// Notes that the new segment has its final names. It is opened by them from here on.
fn finish_names(state: &mut LogState, base: Offset) {
    assert_eq!(state.cleaning.renaming.take(), Some(base), "one replacement at a time");
    if let Ok(index) = state.segments.binary_search_by_key(&base, |segment| segment.base) {
        state.segments[index].files = None;
    }
}
