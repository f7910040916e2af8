//! Removes records at a log's start: segments that have expired, and records that a client deletes
//! (KIP-107).

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{HighWatermark, LogStartOffset, Offset};

use super::Log;
use super::append::roll;
use super::journaled::wait_until_journaled;
use super::read::lookup::verified_max_timestamp;
use super::state::LogState;
use crate::checkpoint::log_part::{checkpoint_log, mark_dirty};
use crate::config::LogConfig;
use crate::error::{AppendError, ReadError, StorageError, is_storage_full};
use crate::journal::{DurabilityListener, EntryHead, EntryKind};
use crate::kafka_files::names::{FileKind, deleted_file};
use crate::manager::removals::{remove_files_later, warn_unless_missing};
use crate::segment::max_timestamps;

/// A log without an append for this long is idle.
const IDLE_MS: i64 = 60_000;

/// Bounds of age and size, in the units of `retention.ms` and `retention.bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Negative for no bound.
    pub ms: i64,
    /// Negative for no bound.
    pub bytes: i64,
}

impl Retention {
    /// Retains everything.
    pub const UNLIMITED: Self = Self { ms: -1, bytes: -1 };
}

/// The bounds of retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Policy {
    /// `retention.ms`; `None` for ever.
    pub(crate) retention_ms: Option<i64>,
    /// `retention.bytes`; `None` without bound.
    pub(crate) retention_bytes: Option<u64>,
}

impl Policy {
    /// The policy of a log whose `cleanup.policy` does not have `delete`. Only segments before its
    /// start go.
    pub(crate) const KEEP: Self = Self { retention_ms: None, retention_bytes: None };

    /// Returns what retention may take from a log of `config`.
    fn of(config: &LogConfig) -> Self {
        match config.cleanup_deletes {
            true => Self::new(config.retention_ms, config.retention_bytes),
            false => Self::KEEP,
        }
    }

    /// From the settings, where any negative number means no bound.
    pub(crate) fn new(retention_ms: i64, retention_bytes: i64) -> Self {
        Self {
            retention_ms: (retention_ms >= 0).then_some(retention_ms),
            retention_bytes: u64::try_from(retention_bytes).ok(),
        }
    }
}

/// One segment, as the decision sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    /// Where the next segment begins, or the log ends.
    pub(crate) end: Offset,
    /// Bytes of its batches.
    pub(crate) len: u64,
    /// The later of its largest timestamp and its last append. `None` until it was looked up.
    pub(crate) newest_ms: Option<i64>,
}

/// The result of a retention check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// How many of the oldest segments go. If that is all of them, roll the active one first.
    Remove(usize),
    /// The largest timestamp of the segment at this index must be known to go on.
    Ask(usize),
}

/// Which segments of `segments`, the oldest first and the last the active one, go at `now_ms`.
///
/// A segment that reaches the high watermark never goes, nor does an empty active segment.
///
/// # Panics
/// When there is no segment.
pub(crate) fn decide(
    segments: &[Facts],
    policy: Policy,
    log_start: LogStartOffset,
    high_watermark: HighWatermark,
    now_ms: i64,
) -> Decision {
    assert!(!segments.is_empty(), "a log has an active segment");
    let removable = removable(segments, high_watermark);
    let mut gone = before_start(segments, log_start).min(removable);
    gone += beyond_size(&segments[gone..removable], &segments[gone..], policy.retention_bytes);
    let Some(retention_ms) = policy.retention_ms else { return Decision::Remove(gone) };
    while let Some(segment) = segments[..removable].get(gone) {
        match segment.newest_ms {
            None => return Decision::Ask(gone),
            Some(newest_ms) if now_ms.saturating_sub(newest_ms) > retention_ms => gone += 1,
            Some(_) => break,
        }
    }
    assert!(gone <= removable, "only what may go goes");
    Decision::Remove(gone)
}

/// Returns how many segments end at the high watermark or before.
fn removable(segments: &[Facts], high_watermark: HighWatermark) -> usize {
    let below = segments.iter().take_while(|segment| segment.end <= high_watermark.offset());
    let count = below.count();
    let active = segments.last().expect("a log has an active segment");
    if count == segments.len() && active.len == 0 { count - 1 } else { count }
}

/// Returns how many segments end at the log's start or before. They cannot be read any more. Unlike
/// in Kafka, that includes the active one, so that an emptied log keeps no records on the disk.
fn before_start(segments: &[Facts], log_start: LogStartOffset) -> usize {
    segments.iter().take_while(|segment| segment.end <= log_start.offset()).count()
}

/// Returns how many of `removable` go so that `all` of the log still holds `retention_bytes`.
fn beyond_size(removable: &[Facts], all: &[Facts], retention_bytes: Option<u64>) -> usize {
    let Some(retention_bytes) = retention_bytes else { return 0 };
    let size: u64 = all.iter().map(|segment| segment.len).sum();
    let Some(mut excess) = size.checked_sub(retention_bytes) else { return 0 };
    let fits = |segment: &&Facts| match excess.checked_sub(segment.len) {
        Some(rest) => {
            excess = rest;
            true
        }
        None => false,
    };
    removable.iter().take_while(fits).count()
}

/// See [`Log::expired_end`]. `bounds` replace those of the log's settings.
pub(super) async fn expired_end(
    log: &Log,
    bounds: Option<Retention>,
    limit: HighWatermark,
) -> Result<Offset, StorageError> {
    let _files_guard = log.0.files_mutex.acquire().await;
    let (count, _) = expired(log, bounds, limit).await?;
    let state = log.0.state.borrow();
    let end = count.checked_sub(1).map_or(state.segments[0].base, |last| state.segment_end(last));
    Ok(end.min(limit.offset()))
}

/// See [`Log::roll_if_expired`].
pub(super) async fn roll_if_expired(
    log: &Log,
    bounds: Retention,
    limit: HighWatermark,
) -> Result<(), StorageError> {
    let _files_guard = log.0.files_mutex.acquire().await;
    let (count, looked_at) = expired(log, Some(bounds), limit).await?;
    if count == looked_at && log.is_online() {
        roll_expired(log, Some(bounds), limit).await?;
    }
    Ok(())
}

/// See [`Log::enforce_retention`]. `bounds` replace those of the log's settings.
pub(crate) async fn enforce_retention(
    log: &Log,
    bounds: Option<Retention>,
    high_watermark: HighWatermark,
) -> Result<usize, StorageError> {
    let _files_guard = log.0.files_mutex.acquire().await;
    if let Some(reason) = log.offline_reason() {
        return Err(StorageError::Offline(reason));
    }
    let (mut count, looked_at) = expired(log, bounds, high_watermark).await?;
    // The active segment takes batches in the meantime, and may have been rolled. The next check
    // covers it.
    let was_rolled = looked_at < log.segment_count();
    if count == looked_at && (was_rolled || !roll_expired(log, bounds, high_watermark).await?) {
        count -= 1;
    }
    if count == 0 {
        return Ok(0);
    }
    let start = log.0.state.borrow().segments[count].base;
    match move_start_in_turn(log, start).await {
        // On a full device no checkpoint succeeds. Segments that the last one covers are removed
        // without, which makes space.
        Err(StorageError::NotCheckpointed(_)) if log.is_online() => {
            let covered = {
                let state = log.0.state.borrow();
                let point = state.offsets().recovery_point.offset();
                state.segments[state.segment_index(point)].base
            };
            move_start_in_turn(log, covered.min(start)).await
        }
        moved => moved,
    }
}

/// Returns how many of the oldest segments have to go, and how many there were.
async fn expired(
    log: &Log,
    bounds: Option<Retention>,
    high_watermark: HighWatermark,
) -> Result<(usize, usize), StorageError> {
    record_max_timestamps(log).await;
    let mut facts = facts_of(&log.0.state.borrow(), log.0.opened_ms);
    loop {
        let now_ms = log.0.reactor.wall_clock_ms();
        let decision = decide_for(log, &facts, bounds, high_watermark, now_ms);
        match decision {
            Decision::Remove(count) => return Ok((count, facts.len())),
            Decision::Ask(first) => {
                // A decision passes over all segments, so one for each would be quadratic.
                let retention_ms = bounds.map_or(log.config().retention_ms, |bounds| bounds.ms);
                for (index, segment) in facts.iter_mut().enumerate().skip(first) {
                    if segment.end > high_watermark.offset() {
                        break;
                    }
                    let newest = match segment.newest_ms {
                        Some(known) => known,
                        None => *segment.newest_ms.insert(newest_ms(log, index).await?),
                    };
                    if now_ms.saturating_sub(newest) <= retention_ms {
                        break;
                    }
                }
            }
        }
    }
}

/// Adds the segments that were completed since the last call to [`max_timestamps`], if they need
/// it. The caller holds `files_mutex`.
pub(super) async fn record_max_timestamps(log: &Log) {
    if !log.is_online() || !log.config().cleanup_deletes {
        return;
    }
    let mut new = Vec::new();
    for segment in log.0.state.borrow_mut().segments.iter_mut().rev().skip(1).rev() {
        if std::mem::take(&mut segment.batches_after_max) >= max_timestamps::LATER_BATCHES_MIN {
            new.extend(segment.max_timestamp.map(|max| (segment.base, max)));
        }
    }
    if new.is_empty() {
        return;
    }
    let is_kept = |base| {
        log.0.state.borrow().segments.binary_search_by_key(&base, |segment| segment.base).is_ok()
    };
    // After a failure, as on a full disk, retention reads the batches instead.
    _ = max_timestamps::add(&log.0.disk, &log.directory(), &new, &is_kept).await;
}

/// Rolls the active segment if all segments still have to go while appends are blocked. Returns
/// whether it did. On a full device it cannot.
async fn roll_expired(
    log: &Log,
    bounds: Option<Retention>,
    high_watermark: HighWatermark,
) -> Result<bool, StorageError> {
    let _append_guard = log.0.append_mutex.acquire().await;
    let now_ms = log.0.reactor.wall_clock_ms();
    let facts = facts_of(&log.0.state.borrow(), log.0.opened_ms);
    if decide_for(log, &facts, bounds, high_watermark, now_ms) != Decision::Remove(facts.len()) {
        return Ok(false);
    }
    match roll(log, now_ms).await {
        Ok(()) => Ok(true),
        Err(AppendError::StorageFull) => Ok(false),
        Err(error) => Err(StorageError::Offline(error.to_string())),
    }
}

/// Rolls an active segment whose first batch is older than `lag_ms`, if no append has done so.
/// Compaction does not touch the active segment.
pub(crate) async fn roll_if_overdue(log: &Log, lag_ms: i64) {
    let is_due = || {
        let (state, now_ms) = (log.0.state.borrow(), log.0.reactor.wall_clock_ms());
        let active = state.active();
        let first_ms = match active.first_timestamp().0 {
            ..0 => active.created_ms(),
            // A timestamp in the future must not delay compaction.
            first_ms if active.appended_ms > 0 => first_ms.min(active.appended_ms),
            first_ms => first_ms,
        };
        // A backfill of old timestamps would otherwise be rolled at every look.
        let is_idle = now_ms.saturating_sub(active.appended_ms) > lag_ms.min(IDLE_MS);
        active.len > 0 && is_idle && now_ms.saturating_sub(first_ms) > lag_ms
    };
    if !is_due() {
        return;
    }
    let _files_guard = log.0.files_mutex.acquire().await;
    let _append_guard = log.0.append_mutex.acquire().await;
    if log.is_online() && is_due() {
        // The log reports its own faults. On a full disk, the next look tries again.
        _ = roll(log, log.0.reactor.wall_clock_ms()).await;
    }
}

/// Returns from when the age of the segment at `index` counts. The caller holds `files_mutex`.
async fn newest_ms(log: &Log, index: usize) -> Result<i64, StorageError> {
    let base = log.0.state.borrow().segments[index].base;
    match verified_max_timestamp(log, base).await {
        Ok(newest) => {
            let timestamp_ms = newest.map(|newest| newest.timestamp.0);
            Ok(aged_from_ms(&log.0.state.borrow(), index, timestamp_ms, log.0.opened_ms))
        }
        Err(ReadError::Disk(reason)) => Err(StorageError::corrupt(&log.directory(), reason)),
        Err(other) => Err(StorageError::Offline(other.to_string())),
    }
}

/// Returns the known facts about the segments, without looking into their files.
fn facts_of(state: &LogState, opened_ms: i64) -> Vec<Facts> {
    let facts = |index: usize| {
        let segment = &state.segments[index];
        let without_timestamps = segment.time_index.len() == 0;
        let newest_ms = match segment.max_timestamp {
            _ if segment.is_max_timestamp_unverified => None,
            Some(newest) => Some(aged_from_ms(state, index, Some(newest.timestamp.0), opened_ms)),
            None => without_timestamps.then(|| aged_from_ms(state, index, None, opened_ms)),
        };
        Facts { end: state.segment_end(index), len: segment.len, newest_ms }
    };
    (0..state.segments.len()).map(facts).collect()
}

/// Returns the later of a segment's largest timestamp and its last append. If neither is known, its
/// age counts from its last write, as in Kafka, or from when the log was opened.
fn aged_from_ms(state: &LogState, index: usize, timestamp_ms: Option<i64>, opened_ms: i64) -> i64 {
    let segment = &state.segments[index];
    let appended_ms = state.appended_ms(segment.base..state.segment_end(index));
    let stand_in_ms = || segment.appended_ms.max(segment.created_ms()).max(opened_ms);
    timestamp_ms.max(appended_ms).unwrap_or_else(stand_in_ms)
}

fn decide_for(
    log: &Log,
    facts: &[Facts],
    bounds: Option<Retention>,
    high_watermark: HighWatermark,
    now_ms: i64,
) -> Decision {
    let state = log.0.state.borrow();
    let start = state.offsets().start;
    let Some(bounds) = bounds else {
        return decide(facts, Policy::of(&state.config), start, high_watermark, now_ms);
    };
    // These bounds only move records to another tier. One timestamp in the future must not keep
    // its segment, and all later ones, on the disk (KAFKA-20609).
    let mut facts = facts.to_vec();
    for (segment, next) in facts.iter_mut().zip(1..state.segments.len()) {
        let closed_ms = state.segments[next].created_ms().max(log.0.opened_ms);
        segment.newest_ms = segment.newest_ms.map(|newest_ms| newest_ms.min(closed_ms));
    }
    decide(&facts, Policy::new(bounds.ms, bounds.bytes), start, high_watermark, now_ms)
}

/// What a log no longer has, and its directory still does.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Removed {
    /// The bases of the segments, in order.
    pub(crate) segments: Vec<Offset>,
    /// Their size.
    pub(crate) bytes: u64,
    /// The offsets of the producer snapshots before the first segment that stays.
    pub(crate) snapshots: Vec<Offset>,
}

/// See [`Log::delete_records_before`].
pub(crate) async fn delete_records_before(
    log: &Log,
    offset: Offset,
    high_watermark: HighWatermark,
) -> Result<LogStartOffset, StorageError> {
    assert!(
        offset <= high_watermark.offset(),
        "records before {offset} are to go, the high watermark is {high_watermark}"
    );
    let _files_guard = log.0.files_mutex.acquire().await;
    // An earlier truncation may have left less.
    let offset = offset.min(log.log_end().offset());
    move_start_in_turn(log, offset).await?;
    Ok(log.log_start())
}

/// Moves the start forward to `offset`, and removes the segments before it. The caller holds
/// `files_mutex`. Returns how many segments were removed.
pub(crate) async fn move_start_in_turn(log: &Log, offset: Offset) -> Result<usize, StorageError> {
    if let Some(reason) = log.offline_reason() {
        return Err(StorageError::Offline(reason));
    }
    let start = log.log_start().offset();
    let offset = offset.max(start);
    if offset == start && log.0.state.borrow().segment_index(start) == 0 {
        return Ok(0);
    }
    if offset > log.recovery_point().offset() {
        // The log must not end before its start after a crash.
        checkpoint_log(log).await?;
    }
    let removed = journal_start(log, offset).await?;
    remove_files(log, &removed).await;
    Ok(removed.segments.len())
}

/// Removes the files of what the log no longer has. The next start repeats what fails here.
pub(super) async fn remove_files(log: &Log, removed: &Removed) {
    let dir = log.directory();
    set_segments_aside(log, &dir, removed).await;
    remove_snapshots(log, &dir, &removed.snapshots).await;
}

/// Moves the start in memory, and waits until the journal says so durably.
async fn journal_start(log: &Log, start: Offset) -> Result<Removed, StorageError> {
    let manager = log.0.manager();
    let journal = manager.journal().await.map_err(StorageError::Offline)?;
    let reservation = journal.reserve(0).await;
    let reservation = reservation.map_err(|error| StorageError::Offline(error.to_string()))?;
    let listener: Rc<dyn DurabilityListener> = log.0.clone();
    // Both change at once: a round of checkpoints sees both or neither.
    let (sequence, removed) = {
        let mut state = log.0.state.borrow_mut();
        state.takes_entries()?;
        let head = start_head(&mut state, start);
        let added = journal.add(reservation, &head, &[], &listener);
        added.map_err(|error| StorageError::Offline(error.to_string()))?;
        (head.log_sequence, move_start(&mut state, start))
    };
    mark_dirty(log);
    log.0.notify_start();
    wait_until_journaled(log, sequence).await?;
    Ok(removed)
}

/// Renames the files of segments to names that wait for their removal, and removes them later.
/// Readers that hold them go on.
async fn set_segments_aside(log: &Log, dir: &Path, removed: &Removed) {
    let bases = &removed.segments;
    let mut waiting = Vec::with_capacity(bases.len() * FileKind::OF_SEGMENT.len());
    for base in bases {
        for path in FileKind::OF_SEGMENT.map(|kind| kind.path(dir, *base)) {
            let deleted = deleted_file(&path);
            match log.0.disk.rename(&path, &deleted).await {
                Ok(()) => waiting.push(deleted),
                // A new name may need a block, and the space is needed now.
                Err(error) if is_storage_full(&error) => {
                    let removed = log.0.disk.remove_file(&path).await;
                    removed.unwrap_or_else(|error| warn_unless_missing("remove", &path, &error));
                }
                Err(error) => warn_unless_missing("rename", &path, &error),
            }
        }
    }
    remove_later(log, (waiting, removed.bytes));
}

/// Removes the files of deleted segments, which hold `bytes`, after `file.delete.delay.ms`.
pub(super) fn remove_later(log: &Log, (files, bytes): (Vec<PathBuf>, u64)) {
    if files.is_empty() {
        return;
    }
    let weak = Rc::downgrade(&log.0);
    let delay = move || {
        let log = weak.upgrade().filter(|log| !log.is_closed())?;
        let delay_ms = log.state.borrow().config.file_delete_delay_ms;
        Some(Duration::from_millis(u64::try_from(delay_ms).unwrap_or(0)))
    };
    remove_files_later(&log.0.manager(), log.key(), (files, bytes), Box::new(delay));
}

async fn remove_snapshots(log: &Log, dir: &Path, offsets: &[Offset]) {
    for offset in offsets {
        let path = FileKind::ProducerSnapshot.path(dir, *offset);
        let removed = log.0.disk.remove_file(&path).await;
        removed.unwrap_or_else(|error| warn_unless_missing("remove", &path, &error));
    }
}

/// Returns the journal's entry for a start at `start`.
fn start_head(state: &mut LogState, start: Offset) -> EntryHead {
    let log_sequence = state.durability.next_entry();
    let ((topic_id, partition), segment_base) = (state.key, state.active().base);
    EntryHead {
        kind: EntryKind::LogStart,
        topic_id,
        partition,
        log_sequence,
        base_offset: start,
        segment_base,
        position: 0,
    }
}

/// Moves the log's start to `start`. Forgets the segments wholly before it, with all that belongs
/// to them.
fn move_start(state: &mut LogState, start: Offset) -> Removed {
    assert!(start >= state.offsets().start.offset(), "the log's start never goes back");
    assert!(start <= state.offsets().end.offset(), "the log starts within itself");
    let first = state.segment_index(start);
    let bytes = state.segments[..first].iter().map(|gone| gone.len).sum();
    let segments: Vec<Offset> = state.segments.drain(..first).map(|gone| gone.base).collect();
    let base = state.segments[0].base;
    state.open_files.forget_before(base);
    state.checkpoint.forget_snapshots_before(base);
    let kept = state.snapshots.split_off(&base);
    let snapshots = std::mem::replace(&mut state.snapshots, kept);
    state.epochs.truncate_from_start(start);
    if let Some(aborted) = &mut state.aborted {
        aborted.forget_before(base);
    }
    state.move_offsets(|offsets| offsets.start = LogStartOffset::at(start));
    Removed { segments, bytes, snapshots: snapshots.into_iter().collect() }
}

#[cfg(test)]
mod tests;
