//! Finds a span: whole batches that are sent from their file, and read only then. Its bytes never
//! change again. They are below the reader's high watermark, in a segment that is only appended to.
//! Only the index and the headers at both ends are read here, and must agree. Whatever is wrong is
//! left to `Log::read`, which finds out more (docs/internals/decisions.md, 20).

use std::io;
use std::ops::RangeInclusive;

use ringlane_batch::{LeaderEpoch, Offset, TimestampMs};
use ringlane_reactor::{FileRange, ReadBudget};

use super::trusted::is_intact;
use super::with_source;
use crate::log::Log;
use crate::log::write::route::note_file_read;
use crate::segment::span_reader::SpanReader;
use crate::segment::walk::{BatchHeaders, ReadHeaders};
use crate::segment::{Expected, HeaderWindow, Located, OffsetEntry, Source, locate_with_preceding};

/// A page this far after a span shows whether its reader follows somebody else's readahead.
const PROBE_BYTES: u64 = 4 << 20;

/// What [`Log::span`] gives.
#[derive(Clone, Debug)]
pub struct Span {
    /// Whole batches.
    pub range: FileRange,
    /// The offset behind the last of them, for the next read.
    pub next_offset: Offset,
}

/// Why a log has no span for a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSpan {
    /// The file has too few of the wanted bytes.
    Short,
    /// The log is offline or being changed, or something in the segment is wrong.
    Fault,
    /// Spans keep as many files open as they may.
    OpenFiles,
}

/// What a reader asks for.
pub(crate) struct SpanRequest {
    from: Offset,
    until: Offset,
    bytes: RangeInclusive<usize>,
    /// The first batch may be larger.
    at_least_one: bool,
    /// The next offset must not skip a gap after the last batch. That takes a second index search.
    ends_before_gap: bool,
}

impl SpanRequest {
    pub(crate) fn new(
        from: Offset,
        until: Offset,
        bytes: RangeInclusive<usize>,
        at_least_one: bool,
    ) -> Self {
        Self { from, until, bytes, at_least_one, ends_before_gap: false }
    }
}

impl SpanReader {
    /// Like [`Log::span_reader`] with `at_least_one`. The span's next offset is the log end offset
    /// of a follower that has appended it, even if compaction has left a gap there.
    ///
    /// # Errors
    /// As [`Log::span_reader`].
    pub async fn for_follower(
        log: &Log,
        from: Offset,
        bytes: RangeInclusive<usize>,
        until: Offset,
    ) -> Result<Self, NoSpan> {
        let wanted = SpanRequest::new(from, until, bytes, true);
        span_reader(log, SpanRequest { ends_before_gap: true, ..wanted }).await
    }
}

/// See [`Log::span`].
pub(crate) async fn span(log: &Log, wanted: SpanRequest) -> Option<Span> {
    let cached = |source: &Source, at, len| source.files.log.range(at, len).ok().flatten();
    let (range, expected, _) = take_span(log, wanted, cached).await.ok()?;
    Some(Span { range, next_offset: expected.next_offset })
}

/// See [`Log::span_reader`].
pub(crate) async fn span_reader(log: &Log, wanted: SpanRequest) -> Result<SpanReader, NoSpan> {
    let any = |source: &Source, at, len| source.files.log.any_range(at, len).ok();
    let (range, expected, source) = take_span(log, wanted, any).await?;
    let (_, pages) = source.pages.expect("the source of a reader has them");
    let probe = (expected.end + PROBE_BYTES).min(source.buffered_from - 1);
    if probe >= expected.end {
        pages.look_ahead(&source.files.log, expected.first.position, probe);
    }
    // The rest is not in the file yet, so the reader has caught up and should find it in memory.
    if expected.end == source.buffered_from && source.buffered_from < source.len {
        log.enable_batch_cache();
    }
    let history = source.history.map(|(device, end)| (ReadBudget::of(&device), end));
    Ok(SpanReader::new(range, expected, pages, history))
}

/// Finds a span, and notes that it is on its way. `range_of` returns its bytes.
async fn take_span(
    log: &Log,
    mut wanted: SpanRequest,
    range_of: impl FnOnce(&Source, u64, usize) -> Option<FileRange>,
) -> Result<(FileRange, Expected, Source), NoSpan> {
    let from = wanted.from;
    if wanted.bytes.is_empty() && !wanted.at_least_one {
        return Err(NoSpan::Short);
    }
    check_segment(log, from, *wanted.bytes.start())?;
    wanted.until = wanted.until.min(log.log_end().offset());
    let found = with_source(log, from, async |source| {
        let found = find_span(log, source, &wanted).await.unwrap_or(Err(NoSpan::Fault));
        Ok(found.map(|expected| (expected, source.clone())))
    });
    let (expected, source) = found.await.ok().flatten().ok_or(NoSpan::Fault)?.0?;
    // Damage that was found in the meantime counts, too.
    check_segment(log, from, 0)?;
    let (start, end) = (expected.first.position, expected.end);
    if source.pages.as_ref().is_some_and(|(_, pages)| pages.has_failed(start..end)) {
        return Err(NoSpan::Fault);
    }
    let loan = log.0.manager().spans_out().lend(&source.files).ok_or(NoSpan::OpenFiles)?;
    let range = range_of(&source, start, (end - start) as usize).ok_or(NoSpan::Fault)?;
    if !log.0.state.borrow_mut().spans.give(expected.next_offset) {
        return Err(NoSpan::Fault);
    }
    note_file_read(log, from);
    Ok((range.keeping(loan), expected, source))
}

/// Checks that the segment file that holds `from` has enough bytes after it, without known faults.
fn check_segment(log: &Log, from: Offset, least_bytes: usize) -> Result<(), NoSpan> {
    let state = log.0.state.borrow();
    // The kernel may have dropped failed writes of an offline log.
    let is_well = !state.is_closed() && state.offline_reason().is_none();
    if !is_well || from < state.offsets().start.offset() {
        return Err(NoSpan::Fault);
    }
    let segment = &state.segments[state.segment_index(from)];
    let before = segment.offset_index.find_in_tail(|entry| entry.offset < from);
    let position = before.map_or(0, |entry| u64::from(entry.position));
    if segment.file_len().saturating_sub(position) < least_bytes as u64 {
        return Err(NoSpan::Short);
    }
    if segment.damage.is_empty() && segment.trusts_indexes() { Ok(()) } else { Err(NoSpan::Fault) }
}

async fn find_span(
    log: &Log,
    source: &Source,
    wanted: &SpanRequest,
) -> io::Result<Result<Expected, NoSpan>> {
    let headers = HeaderWindow::new(source);
    let found = locate_with_preceding(source, &headers, wanted.from).await?;
    // `Log::read` skips a batch without records, which compaction leaves at the end of a segment.
    let found = found.filter(|(first, _)| first.max_timestamp > TimestampMs::NONE);
    let Some((first, preceding)) = found else { return Ok(Err(NoSpan::Short)) };
    let least = if wanted.at_least_one { first.len } else { 0 };
    let limit = first.position.saturating_add(least.max(*wanted.bytes.end() as u64));
    let limit = limit.min(source.buffered_from);
    let least_end = first.position.saturating_add((*wanted.bytes.start()).max(1) as u64);
    if limit < least_end.max(first.position + first.len) {
        return Ok(Err(NoSpan::Short));
    }
    // Most partitions of a wide fetch are read up to the log's end, which needs no search.
    let is_all =
        limit == source.len && source.end <= wanted.until && source.end == log.log_end().offset();
    let (end, mut next_offset) = if is_all && first.last < source.end {
        (limit, source.end)
    } else {
        // Only for the first span of a response, or a wide fetch would be read before it is sent.
        if wanted.at_least_one && limit - first.position <= PROBE_BYTES {
            source.approach(first.position..limit)?;
        }
        span_end(log, source, &headers, &first, limit, wanted.until).await?
    };
    if end < least_end {
        return Ok(Err(NoSpan::Short));
    }
    if wanted.ends_before_gap {
        let (last, _) = span_end(log, source, &headers, &first, end - 1, wanted.until).await?;
        let last = headers.header_at(last).await?.ok_or(io::ErrorKind::InvalidData)?;
        next_offset = last.last.plus(1);
    }
    // Either compaction has left a gap, or a wrong length or offset delta has misled the search.
    if let Some(preceding) = preceding.filter(|_| first.base > wanted.from)
        && !is_intact(source, &preceding).await?
    {
        return Ok(Err(NoSpan::Fault));
    }
    let epochs = epochs_between(log, first.last, next_offset);
    Ok(Ok(Expected { first, end, next_offset, epochs }))
}

/// Returns the position and the offset after the last batch that ends by `limit` and before
/// `until`. The offset may skip a gap, where the index leads straight to the following batch.
async fn span_end(
    log: &Log,
    source: &Source,
    headers: &HeaderWindow<'_>,
    first: &Located,
    limit: u64,
    until: Offset,
) -> io::Result<(u64, Offset)> {
    let is_within =
        |entry: &OffsetEntry| u64::from(entry.position) <= limit && entry.offset < until;
    let entry = match waiting_index_entry(log, source.base, is_within) {
        Some(entry) => Some(entry),
        None => source.last_offset_entry(is_within).await?,
    };
    let (mut end, mut next_offset) = (first.position, first.base);
    if let Some(entry) = entry.filter(|entry| u64::from(entry.position) > first.position) {
        end = u64::from(entry.position);
        let named = headers.header_at(end).await?;
        let named = named.filter(|named| named.last == entry.offset && named.base > first.last);
        next_offset = named.ok_or(io::ErrorKind::InvalidData)?.base;
    }
    let mut following = BatchHeaders::from(headers, end);
    while let Some(batch) = following.next().await? {
        // The first batch that is left out shows whether the one before has a wrong offset.
        let mut after = next_offset;
        batch.follows(&mut after)?;
        if batch.position + batch.len > limit || batch.last >= until {
            break;
        }
        (end, next_offset) = (batch.position + batch.len, after);
    }
    if next_offset > source.end {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok((end, next_offset))
}

/// Returns the last matching entry of an offset index, if it is still in memory.
fn waiting_index_entry(
    log: &Log,
    base: Offset,
    is_within: impl Fn(&OffsetEntry) -> bool,
) -> Option<OffsetEntry> {
    let state = log.0.state.borrow();
    let index = state.segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
    state.segments[index].offset_index.find_in_tail(is_within)
}

/// Returns the leader epochs of the offsets `from..until`, each with its first offset.
fn epochs_between(log: &Log, from: Offset, until: Offset) -> Vec<(LeaderEpoch, Offset)> {
    let state = log.0.state.borrow();
    let entries = state.epochs.entries();
    let first = entries.partition_point(|(_, start)| *start <= from).saturating_sub(1);
    entries[first..].iter().copied().take_while(|(_, start)| *start < until).collect()
}
