//! Truncates a log. The journal records the truncation first, durably. Then the files are cut, the
//! newest first, and the log is loaded from them as after a restart. So the producers are right by
//! construction. The last two checkpoints are kept for this: what a new leader does not have lies
//! behind one of them, and only what came since is read. A segment is not cut if clients were sent
//! more of it than stays. The remaining part is copied to a new file, which takes its place.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{DurableEndOffset, LogEndOffset, Offset, RecoveryPoint};
use ringlane_reactor::{File, OpenOptions};

use super::Log;
use super::cleaning::lower_checkpoint;
use super::journaled::wait_until_journaled;
use super::state::LogState;
use super::truncation::Truncation;
use super::write::sync::without_sync_entries;
use crate::checkpoint::log_part::{checkpoint_log, mark_dirty};
use crate::checkpoint::shard_file::CheckpointRecord;
use crate::error::StorageError;
use crate::journal::{DurabilityListener, EntryHead, EntryKind};
use crate::kafka_files::names::FileKind;
use crate::recovery::load::load;
use crate::recovery::proof::SyncPoint;
use crate::recovery::recovered::{Basis, FoundLog};
use crate::segment::{Files, locate, swap};

/// How often a truncation that has found the disk full looks for space.
const ROOM_INTERVAL: Duration = Duration::from_millis(100);

/// Where a log is cut.
struct Cut {
    /// The files of the segment that holds the cut.
    files: Files,
    base: Offset,
    position: u64,
    /// Where the log ends then.
    end: Offset,
    /// The checkpoint in this segment at which loading begins.
    record: Option<Arc<CheckpointRecord>>,
}

/// See [`Log::truncate_to`].
pub(crate) async fn truncate_to(log: &Log, offset: Offset) -> Result<LogEndOffset, StorageError> {
    let _files_guard = log.0.files_mutex.acquire().await;
    let _append_guard = log.0.append_mutex.acquire().await;
    // Retention may have moved the start while this call waited for its turn.
    let offset = offset.max(log.log_start().offset());
    if let Some(reason) = log.offline_reason() {
        return Err(StorageError::Offline(reason));
    }
    if offset >= log.log_end().offset() {
        return Ok(log.log_end());
    }
    without_sync_entries(log, truncate_locked(log, offset)).await
}

async fn truncate_locked(log: &Log, offset: Offset) -> Result<LogEndOffset, StorageError> {
    let prepared = prepare_cut(log, offset).await;
    let is_put_off = prepared.as_ref().is_err_and(is_of_another_time);
    let outcome = match prepared {
        Ok((cut, prefix)) => carry_out(log, &cut, prefix).await,
        Err(error) => Err(error),
    };
    {
        let mut state = log.0.state.borrow_mut();
        let end = state.offsets().end.offset();
        state.spans.resume(end);
        // No round may leave the log out. The journal would keep the entry for ever, and fill up.
        state.truncation.is_half_cut |= outcome.is_err() && state.truncation.entry.is_some();
    }
    if let Err(error) = &outcome
        && !is_put_off
    {
        log.go_offline(&error.to_string());
    }
    outcome
}

/// Returns where to cut, and the new file if clients were sent more of the segment than stays.
/// Nothing is removed yet.
async fn prepare_cut(log: &Log, offset: Offset) -> Result<(Cut, Option<PathBuf>), StorageError> {
    log.wait_for_workers().await;
    let dir = log.directory();
    log.flush_buffer().map_err(StorageError::io("write to a log in", &dir))?;
    let cut = find_cut(log, offset).await?;
    if cut.record.is_none() {
        // Loading begins at the snapshot before the cut, which a round must have written. From an
        // earlier snapshot it would rebuild the indexes of complete segments, and a crash would
        // find them half built.
        checkpoint_log(log).await?;
    }
    lower_checkpoint(&log.0.disk, &log.directory(), cut.end).await?;
    // This limit holds until the log has its new end. It decides whether a copy is needed.
    let was_sent = log.0.state.borrow_mut().spans.stop_at(cut.end);
    // A cut changes the page that holds it. Only the kernel knows what an earlier process has sent.
    let was_sent = was_sent
        || (cut.files.log.probe_page_in_use(cut.position).await)
            .map_err(StorageError::io("sync a segment in", &dir))?;
    let prefix = match was_sent {
        true => Some(copy_prefix(log, &cut.files.log, cut.base, cut.position).await?),
        false => None,
    };
    Ok((cut, prefix))
}

async fn carry_out(
    log: &Log,
    cut: &Cut,
    prefix: Option<PathBuf>,
) -> Result<LogEndOffset, StorageError> {
    // First: from here on no replay restores the dropped batches.
    journal_truncation(log, cut).await?;
    let log_end = cut_files(log, cut, prefix).await?;
    // A replay of the truncation would drop later appends that are in no journal.
    checkpoint_when_there_is_room(log).await?;
    Ok(log_end)
}

/// Takes a checkpoint, and waits for space if the disk is full.
///
/// # Errors
/// The disk's, or `Offline`.
pub(super) async fn checkpoint_when_there_is_room(log: &Log) -> Result<(), StorageError> {
    loop {
        match checkpoint_log(log).await {
            Err(error) if is_of_another_time(&error) && log.is_online() => {
                log.0.reactor.sleep(ROOM_INTERVAL).await;
            }
            checkpointed => return checkpointed,
        }
    }
}

/// Cuts the files and loads the log from them. `prefix`, if there is one, replaces the segment that
/// holds the cut.
async fn cut_files(
    log: &Log,
    cut: &Cut,
    prefix: Option<PathBuf>,
) -> Result<LogEndOffset, StorageError> {
    let &Cut { base, position, end: new_end, .. } = cut;
    let mut shape_guard = log.0.shape_mutex.acquire().await;
    let (dir, config, removed, snapshots, before) = {
        let mut state = log.0.state.borrow_mut();
        assert!(!state.buffering.has_writeback(), "nothing is written behind a cut");
        let count = state.truncation.count + 1;
        state.truncation = Truncation { count, entry: None, is_half_cut: true, is_stalled: false };
        let later = state.segments.iter().map(|segment| segment.base).filter(|b| *b > base);
        let snapshots = state.snapshots.iter().copied().filter(|at| *at > new_end);
        let (removed, snapshots): (Vec<_>, Vec<_>) = (later.collect(), snapshots.collect());
        state.segments.retain(|segment| segment.base <= base);
        state.active_mut().len = position;
        state.durability.cut(new_end);
        state.move_offsets(|offsets| {
            offsets.end = LogEndOffset::at(new_end);
            offsets.durable = offsets.durable.min(DurableEndOffset::at(new_end));
            offsets.recovery_point = offsets.recovery_point.min(RecoveryPoint::at(new_end));
        });
        let last_entry = state.durability.last_entry();
        let before =
            (*state.offsets(), last_entry, state.epochs.clone(), aborted_before(&state, cut));
        (state.dir.clone(), state.config.clone(), removed, snapshots, before)
    };
    let (offsets, log_sequence, mut epochs, aborted) = before;
    let epoch = epochs.epoch_before(new_end);
    let basis = cut.record.clone().map_or(Basis::Truncation(epochs.clone()), Basis::Record);
    let (log_start, end) =
        (offsets.start.offset(), SyncPoint { base, position, offset: new_end, epoch });
    let found = FoundLog {
        log_sequence,
        log_start,
        basis,
        aborted,
        proof: None,
        replayed: None,
        cut: Some(end),
        unproven_from: None,
    };
    let mut is_cut = false;
    let (mut loaded, report) = loop {
        let attempt = async {
            if !is_cut {
                remove_files(log, &dir, FileKind::ProducerSnapshot, &snapshots).await?;
                for kind in FileKind::OF_SEGMENT {
                    remove_files(log, &dir, kind, &removed).await?;
                }
                cut_segment(log, &dir, cut, prefix.as_deref()).await?;
                is_cut = true;
            }
            load(&log.0.reactor, &dir, &config, log.0.reactor.wall_clock_ms(), &found).await
        };
        match attempt.await {
            Err(error) if error.is_shortage() && log.is_online() => {
                // Rounds must fail rather than wait: retention frees space only after its round.
                log.0.state.borrow_mut().truncation.is_stalled = true;
                drop(shape_guard);
                log.0.reactor.sleep(ROOM_INTERVAL).await;
                shape_guard = log.0.shape_mutex.acquire().await;
                log.0.state.borrow_mut().truncation.is_stalled = false;
            }
            outcome => break outcome?,
        }
    };
    // Below it where compaction left a gap before the cut.
    assert!(report.log_end.offset() <= new_end, "a truncated log ends where it was cut");
    // Data that was on disk before still is.
    let end = loaded.offsets.end.offset();
    loaded.offsets.recovery_point = offsets.recovery_point.min(RecoveryPoint::at(end));
    loaded.offsets.durable = offsets.durable.min(DurableEndOffset::at(end));
    // No checksum covers the epochs in the batches, so those in memory are more reliable.
    epochs.truncate_from_end(end);
    loaded.epochs = epochs;
    {
        let mut state = log.0.state.borrow_mut();
        state.truncation.count += 1;
        loaded.producers.keep_ages(&state.producers);
        let expiration_ms = config.producer_id_expiration_ms;
        loaded.producers.expire(log.0.reactor.expiry_clock_ms(expiration_ms), expiration_ms);
        state.replace_with(loaded);
    }
    log.0.manager().opened_files(log);
    Ok(report.log_end)
}

async fn cut_segment(
    log: &Log,
    dir: &Path,
    cut: &Cut,
    prefix: Option<&Path>,
) -> Result<(), StorageError> {
    let outcome = match prefix {
        Some(prefix) => log.0.disk.rename(prefix, &FileKind::Segment.path(dir, cut.base)).await,
        None => cut.files.log.set_len_behind(cut.position).await,
    };
    outcome.map_err(StorageError::io("truncate a segment in", dir))
}

/// Returns how many entries the transaction indexes have of what is not read again after `cut`.
fn aborted_before(state: &LogState, cut: &Cut) -> BTreeMap<Offset, u32> {
    let counts = state.aborted.iter().flat_map(|aborted| aborted.counts());
    let recorded = cut.record.iter().flat_map(|record| &record.aborted).copied();
    let recorded = recorded.filter(|(base, _)| *base == cut.base);
    counts.filter(|(base, _)| *base < cut.base).chain(recorded).collect()
}

/// Adds the truncation to the journal, and waits until it is durable.
async fn journal_truncation(log: &Log, cut: &Cut) -> Result<(), StorageError> {
    let manager = log.0.manager();
    let journal = manager.journal().await.map_err(StorageError::Offline)?;
    let reservation = journal.reserve(0).await;
    let reservation = reservation.map_err(|error| StorageError::Offline(error.to_string()))?;
    let listener: Rc<dyn DurabilityListener> = log.0.clone();
    // The entry is added before the next round can look at the log.
    let sequence = {
        let mut state = log.0.state.borrow_mut();
        state.takes_entries()?;
        let log_sequence = state.durability.next_entry();
        let (topic_id, partition) = state.key;
        let head = EntryHead {
            kind: EntryKind::Truncate,
            topic_id,
            partition,
            log_sequence,
            base_offset: cut.end,
            segment_base: cut.base,
            position: u32::try_from(cut.position).expect("a segment rolls below 2 GiB"),
        };
        let added = journal.add(reservation, &head, &[], &listener);
        let mark = added.map_err(|error| StorageError::Offline(error.to_string()))?;
        state.truncation.entry = Some((log_sequence, mark));
        log_sequence
    };
    mark_dirty(log);
    wait_until_journaled(log, sequence).await
}

async fn find_cut(log: &Log, offset: Offset) -> Result<Cut, StorageError> {
    let dir = log.directory();
    let (base, start) = {
        let state = log.0.state.borrow();
        let base = state.segments[state.segment_index(offset)].base;
        (base, state.offsets().start.offset())
    };
    let disk = &log.0.disk;
    let opened = Files::open(disk, &dir, base, ringlane_reactor::OpenOptions::WRITE).await;
    let files = opened.map_err(StorageError::io("open a segment in", &dir))?;
    let source = {
        let state = log.0.state.borrow();
        let index = state.segment_index(offset);
        state.segments[index].source(files.clone(), Default::default(), offset)
    };
    let batch = locate(&source, offset).await;
    let batch = batch.map_err(StorageError::io("read a segment in", &dir))?;
    let (position, end) = match batch {
        // The log's start may lie within the batch; the log never ends before it.
        Some(batch) => (batch.position, batch.base.min(offset).max(start)),
        // Only a gap that compaction left is behind the last batch.
        None => (source.len, offset),
    };
    let record = {
        let state = log.0.state.borrow();
        // Otherwise the segment's indexes are built anew.
        let trusts_indexes = state.segments[state.segment_index(offset)].trusts_indexes();
        state.checkpoint.record_before(base, end).filter(|_| trusts_indexes)
    };
    Ok(Cut { files, base, position, end, record })
}

async fn remove_files(
    log: &Log,
    dir: &Path,
    kind: FileKind,
    offsets: &[Offset],
) -> Result<(), StorageError> {
    for offset in offsets.iter().rev() {
        let path = kind.path(dir, *offset);
        match log.0.disk.remove_file(&path).await {
            // A snapshot may have become superfluous a moment ago.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            removed => removed.map_err(StorageError::io("remove", &path))?,
        }
    }
    Ok(())
}

/// Returns whether nothing was done and nothing is known to be wrong. A round with a worse error
/// has taken its logs offline.
fn is_of_another_time(error: &StorageError) -> bool {
    error.is_shortage() || matches!(error, StorageError::NotCheckpointed(_))
}

/// How much is copied at once, by a kernel worker.
const CHUNK_BYTES: u64 = 1 << 20;
/// A start removes files of this name.
const TEMPORARY: &str = ".tmp";

/// Copies the first `len` bytes of `old`, the `.log` file of the segment at `base`, and syncs them.
/// Returns the new file's path, which is temporary. Clients may still be sent the old file's pages,
/// from a span or a socket's queue. So later appends must not be written there
/// (docs/internals/decisions.md, 20).
pub(crate) async fn copy_prefix(
    log: &Log,
    old: &File,
    base: Offset,
    len: u64,
) -> Result<PathBuf, StorageError> {
    let path = swap::path(&log.directory(), FileKind::Segment, base, TEMPORARY);
    let copied = async {
        let new = log.0.disk.open(&path, OpenOptions::CREATE_EMPTY).await?;
        copy_bytes(old, &new, 0..len).await?;
        new.sync_data().await
    };
    if let Err(error) = copied.await {
        // What stays is removed at the next start.
        let _ = log.0.disk.remove_file(&path).await;
        return Err(StorageError::Io { tried: "copy a segment to", path, source: error });
    }
    Ok(path)
}

/// Copies a range of `old` to the same place in `new`. The caller syncs it.
pub(super) async fn copy_bytes(old: &File, new: &File, range: Range<u64>) -> io::Result<()> {
    let Range { start: mut at, end } = range;
    while at < end {
        let chunk = old.read_at(vec![0; (end - at).min(CHUNK_BYTES) as usize], at).await?;
        if chunk.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (from, chunk) = (at, Arc::new(chunk));
        at += chunk.len() as u64;
        new.write_behind(chunk.clone(), from).await?;
        // The sync at the end finds little left to do.
        new.start_write_back(from, chunk.len() as u64);
    }
    Ok(())
}
