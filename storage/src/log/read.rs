//! Reads whole batches from an offset on, within one segment. Data below the high watermark never
//! changes. A read that overlapped a truncation or a replacement of segments is repeated. Damaged
//! batches are never served (`trusted.rs`).

pub(crate) mod damage;
pub(crate) mod files;
pub(crate) mod index_faults;
pub(crate) mod lookup;
pub(crate) mod span;
pub(crate) mod span_bounds;
mod trusted;

use std::io;
use std::sync::Arc;

use ringlane_batch::{LogEndOffset, Offset, batches};

use super::Log;
use super::write::route::note_file_read;
use crate::error::ReadError;
use crate::kafka_files::names::FileKind;
use crate::segment::pages::SegmentPages;
use crate::segment::{Files, ReadRequest, Source, is_index_fault};
use crate::types::Fetched;
use damage::{damage_around, damage_at, look_for_damage};
use files::files_of;
use index_faults::distrust_indexes;
use trusted::{Trusted, read_trusted, with_recorded_epochs};

/// How often a failed read re-checks its segment for damage. After that, suspect the index.
const LOOKS_MAX: usize = 1;

/// Returns whether these batches have no records. Compaction leaves such a batch at the end of a
/// segment.
fn is_empty(bytes: &[u8]) -> bool {
    batches(bytes).all(|batch| batch.is_ok_and(|batch| batch.record_count() == 0))
}

/// Who reads. This decides what happens to segments that compaction left without records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Skips them.
    Consumer,
    /// Gets their empty batches, which carry producers' sequences and leader epochs.
    Follower,
    /// Skips them, and reads each segment once.
    Upload,
}

/// See [`Log::read`].
pub(crate) async fn read(
    log: &Log,
    from: Offset,
    max_bytes: usize,
    until: Offset,
    at_least_one: bool,
    reader: Reader,
) -> Result<Fetched, ReadError> {
    let max_bytes = max_bytes as u64;
    let mut at = from;
    let mut looks = 0;
    loop {
        let log_end = check_range(log, from)?;
        let until = until.min(log_end.offset());
        let nothing = Fetched { batches: Vec::new(), next_offset: from, log_end };
        if at >= until {
            return Ok(nothing);
        }
        if let Some(damage) = damage_at(log, at) {
            return Err(ReadError::Damaged(damage));
        }
        let wanted = ReadRequest { from: at, until, max_bytes, at_least_one };
        let damage = damage_around(log, at);
        let epoch_at = |offset| log.epoch_at(offset);
        let read = async |source: &Source| read_trusted(source, &damage, wanted, epoch_at).await;
        match with_source(log, at, read).await? {
            Some((Trusted::Batches(bytes, _), _)) if bytes.is_empty() => return Ok(nothing),
            // The segment has no records, and more follows. librdkafka would take an answer without
            // records for one that is too small.
            Some((Trusted::Batches(bytes, next_offset), segment_end))
                if reader != Reader::Follower
                    && next_offset == segment_end
                    && next_offset < until
                    && is_empty(&bytes) =>
            {
                at = next_offset;
            }
            Some((Trusted::Batches(bytes, next_offset), _)) => {
                if reader != Reader::Upload {
                    note_file_read(log, from);
                }
                let bytes = with_recorded_epochs(bytes, &log.0.state.borrow().epochs);
                return Ok(Fetched { batches: vec![bytes], next_offset, log_end });
            }
            // A segment ends where the next one begins, so a batch is missing.
            Some((Trusted::Nothing, _)) if looks < LOOKS_MAX => {
                looks += 1;
                let looked = look_for_damage(log, at).await;
                looked.map_err(|error| disk_error(log, at, &error.to_string()))?;
            }
            Some((Trusted::Nothing, segment_end)) => at = segment_end,
            Some((Trusted::Damage(what), _)) if looks == LOOKS_MAX => {
                let base = segment_base(log, at);
                if !distrust_indexes(log, base, FileKind::OffsetIndex, &what).await {
                    return Err(disk_error(log, at, &what));
                }
            }
            Some((Trusted::Damage(what), _)) => {
                looks += 1;
                let looked = look_for_damage(log, at).await;
                looked.map_err(|error| disk_error(log, at, &format!("{what}; {error}")))?;
            }
            None => at = from,
        }
    }
}

/// Returns the base of the segment that holds `offset`.
pub(super) fn segment_base(log: &Log, offset: Offset) -> Offset {
    let state = log.0.state.borrow();
    state.segments[state.segment_index(offset.max(state.segments[0].base))].base
}

/// Returns the error for `offset`, with the file that should hold it.
fn disk_error(log: &Log, offset: Offset, what: &str) -> ReadError {
    let state = log.0.state.borrow();
    if state.is_closed() {
        return ReadError::Closed;
    }
    let base = state.segments[state.segment_index(offset.max(state.segments[0].base))].base;
    let file = FileKind::Segment.path(&state.dir, base);
    log.0.manager().0.faults.report_unreadable(state.key, offset);
    ReadError::Disk(format!("cannot read offset {offset} in {}: {what}", file.display()))
}

fn check_range(log: &Log, from: Offset) -> Result<LogEndOffset, ReadError> {
    let state = log.0.state.borrow();
    let offsets = state.offsets();
    if state.is_closed() {
        return Err(ReadError::Closed);
    }
    if from < offsets.start.offset() || from > offsets.end.offset() {
        return Err(ReadError::OffsetOutOfRange { start: offsets.start, end: offsets.end });
    }
    Ok(offsets.end)
}

/// Calls `read` with the segment that holds `offset`. Returns its result, and where the segment
/// ends. `None` when the log was truncated or compacted in the meantime, or retention took the
/// segment.
pub(crate) async fn with_source<T>(
    log: &Log,
    offset: Offset,
    read: impl AsyncFnOnce(&Source) -> io::Result<T>,
) -> Result<Option<(T, Offset)>, ReadError> {
    let (base, segment_end, version) = {
        let state = log.0.state.borrow();
        if offset < state.segments[0].base {
            return Ok(None);
        }
        let index = state.segment_index(offset);
        (state.segments[index].base, state.segment_end(index), state.files_version())
    };
    let outcome = match files_of(log, base).await {
        // Take the source once the files are open, so that it includes later appends.
        Ok(files) => match source_of(log, base, files, offset) {
            Some(source) => read(&source).await,
            None => return Ok(None),
        },
        Err(error) => Err(error),
    };
    if let Err(error) = &outcome
        && is_index_fault(error)
    {
        // From here on the version is another one.
        distrust_indexes(log, base, FileKind::OffsetIndex, &error.to_string()).await;
    }
    let state = log.0.state.borrow();
    if state.is_closed() {
        return Err(ReadError::Closed);
    }
    let is_gone = || state.segments.binary_search_by_key(&base, |segment| segment.base).is_err();
    if state.files_version() != version || outcome.is_err() && is_gone() {
        return Ok(None);
    }
    let segment = || state.dir.join(format!("{:020}.log", base.0)).display().to_string();
    match outcome {
        Ok(value) => Ok(Some((value, segment_end))),
        Err(error) => {
            log.0.manager().0.faults.report_unreadable(state.key, offset);
            Err(ReadError::Disk(format!("cannot read {}: {error}", segment())))
        }
    }
}

/// Followers and consumers that keep up read this close to the end of a log, and never wait.
const TAIL_BYTES: u64 = 64 << 20;

fn source_of(log: &Log, base: Offset, files: Files, offset: Offset) -> Option<Source> {
    let state = &mut *log.0.state.borrow_mut();
    let index = state.segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
    let end = state.segment_end(index);
    let segment = &mut state.segments[index];
    // A move to another log directory has made new files.
    let moved = segment.pages.take_if(|pages| pages.path.parent() != Some(state.dir.as_ref()));
    let unchecked_len = if moved.is_some() { segment.len } else { segment.loaded_len };
    let pages = segment.pages.get_or_insert_with(|| {
        let cold = log.0.manager().0.cold_pages.clone();
        Arc::new(SegmentPages::new(&FileKind::Segment.path(&state.dir, base), cold, unchecked_len))
    });
    let pages = Some((log.0.reactor.clone(), pages.clone()));
    let mut lengths = state.segments[index..].iter().map(|segment| segment.len);
    let enough = state.segments[index].len + TAIL_BYTES;
    let to_end = lengths.try_fold(0, |sum, len| Some(sum + len).filter(|sum| *sum < enough));
    let history_end = to_end.unwrap_or(enough).saturating_sub(TAIL_BYTES);
    let history = (history_end > 0).then(|| (log.0.manager().device().clone(), history_end));
    let disk_read_bytes = Some(state.open_files.disk_read_bytes.clone());
    let searches = files.searches(state.files_version().number());
    let source = state.segments[index].source(files, searches, offset);
    Some(Source { end, pages, history, disk_read_bytes, ..source })
}
