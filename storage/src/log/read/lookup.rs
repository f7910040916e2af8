//! Finds records by time (ListOffsets; KIP-79, KIP-734). The time index names a batch, whose
//! records are then decoded.

use std::io;

use bytes::Bytes;
use ringlane_batch::{BatchView, Codec, LeaderEpoch, Offset, RecordStream, Records, TimestampMs};
use ringlane_reactor::LocalFuture;

use super::index_faults::{distrust_indexes, find_without_index, is_named_by, is_of_segment};
use super::with_source;
use crate::error::ReadError;
use crate::kafka_files::names::FileKind;
use crate::log::Log;
use crate::segment::{
    Located, Source, TimeEntry, batch_bytes, first_as_new_as, headers_near, largest_from, locate,
    max_timestamps, timestamps_below,
};

/// Limit for decompression. Every batch was decompressed and checked when it was appended.
const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// How many headers are read before other tasks run.
const HEADERS_PER_TURN: u64 = 512;

/// A record that was found by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampedOffset {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: TimestampMs,
    /// The leader epoch of its batch.
    pub leader_epoch: LeaderEpoch,
}

/// See [`Log::offset_for_timestamp`].
pub(crate) async fn offset_for_timestamp(
    log: &Log,
    timestamp: TimestampMs,
) -> Result<Option<TimestampedOffset>, ReadError> {
    unless_changed(log, async || find_timestamp(log, timestamp).await).await
}

/// See [`Log::max_timestamp`].
pub(crate) async fn max_timestamp(log: &Log) -> Result<Option<TimestampedOffset>, ReadError> {
    unless_changed(log, async || find_max_timestamp(log).await).await
}

/// Returns the result of `find`, and repeats it if the log was truncated or compacted in the
/// meantime. It may have missed records that moved to another segment.
async fn unless_changed<T>(
    log: &Log,
    find: impl AsyncFn() -> Result<T, ReadError>,
) -> Result<T, ReadError> {
    loop {
        let version = log.0.state.borrow().files_version();
        let found = find().await?;
        if log.0.state.borrow().files_version() == version {
            return Ok(found);
        }
    }
}

async fn find_timestamp(
    log: &Log,
    timestamp: TimestampMs,
) -> Result<Option<TimestampedOffset>, ReadError> {
    let mut from = log.log_start().offset();
    while let Some((base, end)) = segment_from(log, from)? {
        let max = segment_max_timestamp(log, base).await?;
        if max.is_some_and(|max| max.timestamp >= timestamp) {
            let found = first_in_segment(log, base, timestamp).await?;
            if let Some(found) = found {
                return Ok(Some(found));
            }
        }
        from = end;
    }
    Ok(None)
}

async fn find_max_timestamp(log: &Log) -> Result<Option<TimestampedOffset>, ReadError> {
    loop {
        let start = log.log_start();
        let found = max_timestamp_from(log, start.offset()).await?;
        // The record may have been deleted in the meantime.
        if found.is_some() || start == log.log_start() {
            return Ok(found);
        }
    }
}

async fn max_timestamp_from(
    log: &Log,
    mut from: Offset,
) -> Result<Option<TimestampedOffset>, ReadError> {
    let mut largest: Option<(Offset, TimeEntry)> = None;
    while let Some((base, end)) = segment_from(log, from)? {
        if let Some(max) = readable_max_timestamp(log, base).await?
            && largest.is_none_or(|(_, known)| max.timestamp > known.timestamp)
        {
            largest = Some((base, max));
        }
        from = end;
    }
    match largest {
        Some((base, max)) => first_in_segment(log, base, max.timestamp).await,
        None => Ok(None),
    }
}

/// Returns the segment that holds `from`, as its base and end; `None` at the log's end.
fn segment_from(log: &Log, from: Offset) -> Result<Option<(Offset, Offset)>, ReadError> {
    let state = log.0.state.borrow();
    if state.is_closed() {
        return Err(ReadError::Closed);
    }
    if from >= state.offsets().end.offset() {
        return Ok(None);
    }
    let index = state.segment_index(from.max(state.segments[0].base));
    Ok(Some((state.segments[index].base, state.segment_end(index))))
}

/// Returns the largest timestamp among the readable records of the segment at `base`. The second
/// value is the last offset of the first batch with it.
async fn readable_max_timestamp(log: &Log, base: Offset) -> Result<Option<TimeEntry>, ReadError> {
    let max = segment_max_timestamp(log, base).await?;
    let start = log.log_start().offset();
    let Some(known) = max.filter(|_| base < start) else { return Ok(max) };
    // The log starts within the segment, so the record with the largest timestamp may have been
    // deleted.
    let largest = with_source(log, start, async |source| match locate(source, start).await? {
        Some(first) if known.offset > first.last => Ok(Some(known)),
        Some(first) => largest_readable(source, &first, start).await,
        None => Ok(None),
    });
    match largest.await {
        Err(_) if find_without_index(log, base, start).await.is_some() => Ok(None),
        largest => Ok(largest?.and_then(|(largest, _)| largest)),
    }
}

/// Returns the largest timestamp of the segment at `base`. For a complete one it is the last time
/// index entry.
#[inline(never)]
pub(crate) fn segment_max_timestamp(
    log: &Log,
    base: Offset,
) -> LocalFuture<'_, Result<Option<TimeEntry>, ReadError>> {
    Box::pin(async move {
        let (known, entries, is_unverified) = {
            let state = log.0.state.borrow();
            let index = state.segments.binary_search_by_key(&base, |segment| segment.base);
            let Ok(index) = index else { return Ok(None) };
            let segment = &state.segments[index];
            (segment.max_timestamp, segment.time_entries(), segment.is_max_timestamp_unverified)
        };
        if known.is_none() && entries == 0 && is_unverified {
            // An empty index is right only if no batch has a timestamp.
            return verify(log, base, TimeEntry { timestamp: TimestampMs::NONE, offset: base })
                .await;
        }
        if known.is_some() || entries == 0 {
            return Ok(known);
        }
        let found = with_source(log, base, async |source| {
            timestamps_below(&source.files.time_index, base, entries, Offset(i64::MAX)).await
        });
        let Some(((count, max), _)) = found.await? else { return Ok(None) };
        let is_right = match &max {
            Some(max) => {
                count == entries
                    && is_of_segment(log, base, max).await
                    && !has_newer_batch(log, base, log.segment_end(base), max.timestamp).await
            }
            None => false,
        };
        if !is_right {
            let what = "the last time index entry does not match the segment's batches";
            distrust_indexes(log, base, FileKind::TimeIndex, what).await;
        }
        let mut state = log.0.state.borrow_mut();
        let index = state.segments.binary_search_by_key(&base, |segment| segment.base);
        let Ok(index) = index else { return Ok(None) };
        let segment = &mut state.segments[index];
        if is_right {
            // After an index fault the timestamp comes from the batches themselves, which is
            // better.
            segment.is_max_timestamp_unverified |= segment.max_timestamp.is_none();
            segment.max_timestamp = segment.max_timestamp.or(max);
        }
        Ok(segment.max_timestamp)
    })
}

/// Like [`segment_max_timestamp`], for a decision to delete the segment. A lookup only compares the
/// time index with the last batches. This reads all headers after its last entry, once, unless
/// [`max_timestamps`] confirms that entry.
pub(crate) async fn verified_max_timestamp(
    log: &Log,
    base: Offset,
) -> Result<Option<TimeEntry>, ReadError> {
    let Some(max) = segment_max_timestamp(log, base).await? else { return Ok(None) };
    verify(log, base, max).await
}

/// Rebuilds the indexes of the segment at `base` if a batch after `max` is newer. Returns its
/// largest timestamp.
async fn verify(log: &Log, base: Offset, max: TimeEntry) -> Result<Option<TimeEntry>, ReadError> {
    let is_confirmed = max_timestamps::confirms(&log.0.disk, &log.directory(), base, max).await;
    if !is_confirmed && has_newer_batch(log, base, max.offset, max.timestamp).await {
        distrust_indexes(
            log,
            base,
            FileKind::TimeIndex,
            "the last time index entries are \
            missing",
        )
        .await;
    }
    let mut state = log.0.state.borrow_mut();
    let index = state.segments.binary_search_by_key(&base, |segment| segment.base);
    let Ok(index) = index else { return Ok(None) };
    state.segments[index].is_max_timestamp_unverified = false;
    Ok(state.segments[index].max_timestamp)
}

/// Returns whether the segment at `base` has a batch that is newer than `timestamp`, from the last
/// offset index entry before `from` on.
#[inline(never)]
fn has_newer_batch(
    log: &Log,
    base: Offset,
    from: Offset,
    timestamp: TimestampMs,
) -> LocalFuture<'_, bool> {
    Box::pin(async move {
        let search = async |source: &Source| {
            // A damaged header says nothing about the time index.
            let Ok(mut headers) = headers_near(source, from).await else { return Ok(false) };
            let mut count = 0_u64;
            while let Ok(Some(batch)) = headers.next().await {
                if batch.max_timestamp > timestamp {
                    return Ok(true);
                }
                count += 1;
                if count.is_multiple_of(HEADERS_PER_TURN) {
                    log.0.reactor.yield_now().await;
                }
            }
            Ok(false)
        };
        matches!(with_source(log, base, search).await, Ok(Some((true, _))))
    })
}

/// Returns the first record of the segment at `base` that is as new as `timestamp`.
#[inline(never)]
fn first_in_segment(
    log: &Log,
    base: Offset,
    timestamp: TimestampMs,
) -> LocalFuture<'_, Result<Option<TimestampedOffset>, ReadError>> {
    Box::pin(async move {
        let Some(floor) = time_index_floor(log, base, timestamp).await? else { return Ok(None) };
        let start = log.log_start().offset();
        // The search checks an entry of the file on its way, unless it begins later.
        let (mut from, mut unchecked) = match floor {
            Floor::Known(from) => (from.max(start), None),
            Floor::Entry(entry) if entry.offset >= start => (entry.offset, Some(entry)),
            Floor::Entry(_) => (base.max(start), None),
        };
        loop {
            let search = async |source: &Source| {
                source.is_search.set(true);
                let first = locate(source, from).await?;
                if unchecked.is_some_and(|entry| !first.is_some_and(|it| is_named_by(&it, &entry)))
                {
                    return Ok(None);
                }
                first_record_from(source, first, timestamp, start).await.map(Some)
            };
            match with_source(log, from, search).await {
                Ok(Some((Some(found), _))) => return Ok(found),
                Ok(Some((None, _))) => distrust_time_index(log, base).await,
                Ok(None) => return Ok(None),
                // The index was wrong, and the caller looks once more.
                Err(_) if find_without_index(log, base, from).await.is_some() => return Ok(None),
                Err(error) => return Err(error),
            }
            (from, unchecked) = (base.max(start), None);
        }
    })
}

/// Returns the first record from the batch `next` on that is as new as `timestamp`, and not before
/// `start`.
async fn first_record_from(
    source: &Source,
    mut next: Option<Located>,
    timestamp: TimestampMs,
    start: Offset,
) -> io::Result<Option<TimestampedOffset>> {
    while let Some(first) = next
        && let Some(batch) = first_as_new_as(source, timestamp, first).await?
    {
        let bytes = batch_bytes(source, &batch).await?;
        if let Some(found) = first_record(&bytes, timestamp, start)? {
            return Ok(Some(found));
        }
        // The header promised such a record. It lies before the log's start, or the batch is
        // damaged.
        next = locate(source, batch.last.plus(1)).await?;
    }
    Ok(None)
}

/// A place in a segment before which all records are older than a timestamp.
enum Floor {
    Known(Offset),
    /// It is from the time index file, and may be wrong.
    Entry(TimeEntry),
}

async fn time_index_floor(
    log: &Log,
    base: Offset,
    timestamp: TimestampMs,
) -> Result<Option<Floor>, ReadError> {
    let (waiting, entries, end) = {
        let state = log.0.state.borrow();
        let index = state.segments.binary_search_by_key(&base, |segment| segment.base);
        let Ok(index) = index else { return Ok(None) };
        let (segment, end) = (&state.segments[index], state.segment_end(index));
        let older = |entry: &TimeEntry| entry.timestamp < timestamp;
        (segment.time_index.find_in_tail(older), segment.time_entries(), end)
    };
    if let Some(entry) = waiting {
        return Ok(Some(Floor::Known(entry.offset.plus(1).min(end.plus(-1)))));
    }
    let search = async |source: &Source| source.last_entry_older_than(entries, timestamp).await;
    match with_source(log, base, search).await? {
        Some((Some(entry), _)) if (base..end).contains(&entry.offset) => {
            return Ok(Some(Floor::Entry(entry)));
        }
        Some((Some(_), _)) => distrust_time_index(log, base).await,
        _ => {}
    }
    Ok(Some(Floor::Known(base)))
}

async fn distrust_time_index(log: &Log, base: Offset) {
    let what = "a time index entry does not match the segment's batches";
    distrust_indexes(log, base, FileKind::TimeIndex, what).await;
}

/// Returns the largest timestamp from `start` on, which lies in the batch `first`. Only some
/// records of that batch count.
async fn largest_readable(
    source: &Source,
    first: &Located,
    start: Offset,
) -> io::Result<Option<TimeEntry>> {
    let bytes = batch_bytes(source, first).await?;
    let batch = BatchView::parse(&bytes).map_err(damaged)?;
    let mut largest: Option<TimeEntry> = None;
    let mut records = RecordStream::new(&batch, DECOMPRESSED_BYTES_MAX).map_err(damaged)?;
    while let Some(piece) = records.next_piece().map_err(damaged)? {
        for record in piece {
            let record = record.map_err(damaged)?;
            let known = largest.map_or(TimestampMs::NONE, |largest| largest.timestamp);
            if record.offset >= start && record.timestamp > known {
                largest = Some(TimeEntry { timestamp: record.timestamp, offset: first.last });
            }
        }
    }
    let behind = largest_from(source, first.last.plus(1)).await?;
    let is_larger = |behind: &TimeEntry| largest.is_none_or(|own| behind.timestamp > own.timestamp);
    Ok(behind.filter(is_larger).or(largest))
}

fn damaged(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// Returns the first record in the batch `bytes` that is as new as `timestamp` and lies at `start`
/// or behind.
fn first_record(
    bytes: &Bytes,
    timestamp: TimestampMs,
    start: Offset,
) -> io::Result<Option<TimestampedOffset>> {
    let batch = BatchView::parse(bytes).map_err(damaged)?;
    let find = |records: Records<'_>| {
        for record in records {
            let record = record.map_err(damaged)?;
            if record.timestamp >= timestamp && record.offset >= start {
                let (offset, timestamp) = (record.offset, record.timestamp);
                let leader_epoch = batch.leader_epoch();
                return Ok(Some(TimestampedOffset { offset, timestamp, leader_epoch }));
            }
        }
        Ok(None)
    };
    if batch.codec() == Ok(Codec::None) {
        return find(batch.records_in(batch.payload()));
    }
    let mut records = RecordStream::new(&batch, DECOMPRESSED_BYTES_MAX).map_err(damaged)?;
    while let Some(piece) = records.next_piece().map_err(damaged)? {
        if let Some(found) = find(piece)? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}
