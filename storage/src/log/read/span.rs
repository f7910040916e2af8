//! Sends whole batches straight from a file, without a copy. Only bytes that never change again are
//! sent. They are below the reader's high watermark, in a segment that is only appended to. Their
//! checksums are not checked here; the scrubber and the client do that. So both ends must be
//! batches that the offset index names and whose headers agree with it. Batches that are not in the
//! page cache are read the other way, which does check (docs/internals/decisions.md, 20).

use std::io;
use std::ops::RangeInclusive;

use ringlane_batch::{Offset, TimestampMs};
use ringlane_reactor::FileRange;

use super::with_source;
use crate::log::Log;
use crate::log::write::route::note_file_read;
use crate::segment::walk::ReadHeaders;
use crate::segment::{Located, OffsetEntry, Source, last_where, locate};

/// What [`Log::span`] gives.
#[derive(Clone, Debug)]
pub struct Span {
    /// Whole batches.
    pub range: FileRange,
    /// The offset behind the last of them, for the next read.
    pub next_offset: Offset,
}

/// Where a span ends.
struct End {
    position: u64,
    next_offset: Offset,
}

/// See [`Log::span`].
pub(crate) async fn span(
    log: &Log,
    from: Offset,
    bytes: RangeInclusive<usize>,
    until: Offset,
) -> Option<Span> {
    if bytes.is_empty() || !may_have_span(log, from, *bytes.start()) {
        return None;
    }
    let out = log.0.manager().spans_out().lend()?;
    let until = until.min(log.log_end().offset());
    let found = with_source(log, from, async |source| {
        Ok(find_span(log, source, from, bytes.clone(), until).await.ok().flatten())
    });
    let (span, _) = found.await.ok().flatten()?;
    // Damage that was found in the meantime counts, too.
    let Span { range, next_offset } = span.filter(|_| may_have_span(log, from, 0))?;
    note_file_read(log, from);
    let is_noted = log.0.state.borrow_mut().spans.give(next_offset);
    is_noted.then(|| Span { range: range.keeping(out), next_offset })
}

/// Returns whether the segment file that holds `from` has enough bytes behind it, without known
/// faults.
fn may_have_span(log: &Log, from: Offset, least_bytes: usize) -> bool {
    let state = log.0.state.borrow();
    // The kernel may have dropped failed writes of an offline log. Only a copy is checked.
    let is_well = !state.is_closed() && state.offline_reason().is_none();
    if !is_well || from < state.offsets().start.offset() {
        return false;
    }
    let segment = &state.segments[state.segment_index(from)];
    let before = segment.offset_index.find_in_tail(|entry| entry.offset < from);
    let position = before.map_or(0, |entry| u64::from(entry.position));
    segment.file_len().saturating_sub(position) >= least_bytes as u64
        && segment.damage.is_empty()
        && segment.trusts_indexes()
}

async fn find_span(
    log: &Log,
    source: &Source,
    from: Offset,
    bytes: RangeInclusive<usize>,
    until: Offset,
) -> io::Result<Option<Span>> {
    let first = locate(source, from).await?;
    // `Log::read` skips a batch without records, which compaction leaves at the end of a segment.
    let first = first.filter(|first| first.max_timestamp > TimestampMs::NONE);
    let Some(first) = first else { return Ok(None) };
    let max_bytes = *bytes.end() as u64;
    let Some(end) = span_end(log, source, &first, max_bytes, until).await? else {
        return Ok(None);
    };
    let len = end.position.saturating_sub(first.position) as usize;
    if !bytes.contains(&len) {
        return Ok(None);
    }
    let range = source.range(first.position, len)?;
    if range.is_some() {
        source.note_read(first.position, len);
    }
    Ok(range.map(|range| Span { range, next_offset: end.next_offset }))
}

/// Returns the last boundary of batches that is known without walking through them, within
/// `max_bytes` of `first` and below `until`.
async fn span_end(
    log: &Log,
    source: &Source,
    first: &Located,
    max_bytes: u64,
    until: Offset,
) -> io::Result<Option<End>> {
    let limit = first.position.saturating_add(max_bytes);
    if source.buffered_from <= limit && !source.direct_queue.begins_with_remainder() {
        let next_offset = next_offset_at(source, source.buffered_from).await?;
        if next_offset <= until {
            return Ok(Some(End { position: source.buffered_from, next_offset }));
        }
    }
    let limit = limit.min(source.buffered_from);
    let is_within =
        |entry: &OffsetEntry| u64::from(entry.position) <= limit && entry.offset < until;
    let entry = match waiting_index_entry(log, source.base, is_within) {
        Some(entry) => Some(entry),
        None => {
            let (file, count) = (&source.files.offset_index, source.offset_entries);
            last_where(file, source.base, count, is_within).await?
        }
    };
    let Some(entry) = entry.filter(|entry| u64::from(entry.position) > first.position) else {
        return Ok(None);
    };
    let position = u64::from(entry.position);
    // Wrong in the index or in the file: `Log::read` finds out which.
    let next = source.header_at(position).await.ok().flatten();
    let next = next.filter(|next| next.last == entry.offset && next.base > first.last);
    Ok(next.map(|next| End { position, next_offset: next.base }))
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

/// Returns the offset of the batch at `position`. At the segment's end it is the first one of the
/// next segment.
async fn next_offset_at(source: &Source, position: u64) -> io::Result<Offset> {
    Ok(source.header_at(position).await?.map_or(source.end, |next| next.base))
}
