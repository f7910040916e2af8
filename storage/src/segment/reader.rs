//! Finds batches in a segment: the indexes say where to start, then the headers are followed. Data
//! in the page cache is read inline, the rest through the ring.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use ringlane_batch::{BatchHeader, BatchView, LeaderEpoch, Offset, TimestampMs, peek_len};
use ringlane_reactor::{Device, File, Reactor};

use super::batch::Batch;
use super::pages::{CachedRead, SegmentPages};
use super::walk::{BatchHeaders, ReadHeaders};
use super::{DirectQueue, Files, OffsetEntry, Searches, TimeEntry};
use crate::write_buffer::WriteBuffer;

/// How much a search reads at once: about the bytes between an index entry and the wanted batch.
const SLACK_BYTES: u64 = 8 << 10;

/// Linux's default window of readahead. Longer steps would look like random reads.
const READAHEAD_STEP_BYTES: usize = 128 << 10;

/// A read whose limit fits fewer batches than this finds their end by their headers. Otherwise it
/// reads up to the limit, and drops a part of the last batch.
const WALKED_BATCHES_MAX: u64 = 8;

/// Where a batch lies in its segment, and the header fields that finding needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Located {
    pub(crate) position: u64,
    /// Bytes of the batch.
    pub(crate) len: u64,
    pub(crate) base: Offset,
    pub(crate) last: Offset,
    pub(crate) epoch: LeaderEpoch,
    /// The largest timestamp of its records. `NONE` in a batch that compaction emptied, whatever
    /// its header has.
    pub(crate) max_timestamp: TimestampMs,
}

impl Located {
    /// Returns the batch at `position`.
    pub(crate) fn of(batch: &BatchView<'_>, position: u64) -> Self {
        Self {
            position,
            len: batch.len() as u64,
            base: batch.base_offset(),
            last: batch.last_offset(),
            epoch: batch.leader_epoch(),
            max_timestamp: match batch.record_count() {
                0 => TimestampMs::NONE,
                _ => batch.max_timestamp(),
            },
        }
    }

    /// Checks that the batch does not begin before `next_offset`, and moves that behind it. No
    /// checksum covers the offset. A batch with a wrong one would be skipped without notice.
    pub(crate) fn follows(&self, next_offset: &mut Offset) -> io::Result<()> {
        if self.base < *next_offset {
            return Err(damaged(self.position, "has an offset that overlaps the previous batch"));
        }
        *next_offset = self.last.plus(1);
        Ok(())
    }

    /// Returns the header at the start of `bytes`, read from `position`; `None` when it is cut
    /// short.
    pub(super) fn parse(bytes: &[u8], position: u64, limit: u64) -> io::Result<Option<Self>> {
        let Some(header) = bytes.get(..BatchHeader::LEN) else { return Ok(None) };
        let i64_at =
            |at: usize| i64::from_be_bytes(*header[at..].first_chunk().expect("in header"));
        let i32_at =
            |at: usize| i32::from_be_bytes(*header[at..].first_chunk().expect("in header"));
        let len = peek_len(header).filter(|len| position + *len as u64 <= limit);
        let (base, delta) =
            (i64_at(BatchHeader::BASE_OFFSET), i32_at(BatchHeader::LAST_OFFSET_DELTA));
        let (Some(len), true, true, BatchHeader::MAGIC_V2) =
            (len, base >= 0, delta >= 0, header[BatchHeader::MAGIC] as i8)
        else {
            return Err(damaged(position, "is not a batch header"));
        };
        Ok(Some(Self {
            position,
            len: len as u64,
            base: Offset(base),
            last: Offset(base).plus(i64::from(delta)),
            epoch: LeaderEpoch(i32_at(BatchHeader::LEADER_EPOCH)),
            max_timestamp: match i32_at(BatchHeader::RECORD_COUNT) {
                0 => TimestampMs::NONE,
                _ => TimestampMs(i64_at(BatchHeader::MAX_TIMESTAMP)),
            },
        }))
    }
}

pub(super) fn damaged(position: u64, what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the data at byte {position} {what}"))
}

/// The index names another batch than the one that is there. It belongs to another segment.
#[derive(Debug)]
struct IndexFault(String);

impl fmt::Display for IndexFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for IndexFault {}

fn index_fault(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, IndexFault(what))
}

/// Returns whether the error comes from the offset index, and not from the segment.
pub(crate) fn is_index_fault(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<IndexFault>())
}

/// Where a search begins, at or before the first batch that ends at the wanted offset or later.
#[derive(Clone, Copy)]
struct Begin {
    position: u64,
    /// The last offset of the batch there, by the index file.
    ends_with: Option<Offset>,
}

impl Begin {
    /// Holds the first batch that was found against what led there.
    fn check(&mut self, first: &Located) -> io::Result<()> {
        match self.ends_with.take() {
            Some(said) if said != first.last => Err(index_fault(format!(
                "the index entry for byte {} says offset {said}, but the batch there ends with \
                 offset {}",
                self.position, first.last
            ))),
            _ => Ok(()),
        }
    }
}

/// The view that a reader has of a segment, from when it was taken.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) files: Files,
    /// Reads from the disk before this position draw on the device's budget.
    pub(crate) history: Option<(Device, u64)>,
    /// Counts the bytes that the disk reads, with the readahead.
    pub(crate) disk_read_bytes: Option<Rc<Cell<u64>>>,
    /// The page in which the last counted read ended.
    pub(crate) counted_page: Cell<Option<u64>>,
    /// Whether its short reads lead up to no long one, as in a search by time. The little
    /// readahead that they start in cached bytes is then not worth counting.
    pub(crate) is_search: Cell<bool>,
    pub(crate) base: Offset,
    /// No offset of the segment reaches this.
    pub(crate) end: Offset,
    /// Bytes of whole batches.
    pub(crate) len: u64,
    /// The last of them, which were not in the file when this was taken.
    pub(crate) write_buffer: WriteBuffer,
    pub(crate) direct_queue: DirectQueue,
    /// Where they begin. Everything before is in the file.
    pub(crate) buffered_from: u64,
    /// Learns what the drive reads. Readers of the log have it, but not its upkeep.
    pub(crate) pages: Option<(Reactor, Arc<SegmentPages>)>,
    /// The first byte that may be read. The bytes before it are damaged.
    pub(crate) floor: u64,
    /// Entries in the offset index file.
    pub(crate) offset_entries: u32,
    /// What earlier searches have read of both index files.
    pub(crate) searches: Rc<Searches>,
    /// The position to start at, if it was in memory.
    pub(crate) start: Option<u32>,
}

/// `len` bytes from `at`, fewer only at the end of the file.
pub(crate) async fn read_fully(file: &File, at: u64, len: usize) -> io::Result<Vec<u8>> {
    let mut buffer = vec![0; len];
    if let Some(read) = file.read_resident(&mut buffer, at)? {
        buffer.truncate(read);
        return Ok(buffer);
    }
    file.read_at(buffer, at).await
}

impl Source {
    /// Returns the last entry of the offset index file for which `before` holds. It holds for all
    /// entries before that, too.
    pub(crate) async fn last_offset_entry(
        &self,
        before: impl Fn(&OffsetEntry) -> bool,
    ) -> io::Result<Option<OffsetEntry>> {
        let (file, count) = (&self.files.offset_index, self.offset_entries);
        self.searches.offsets.last_where(file, self.base, count, before).await
    }

    /// Returns the last of the `count` entries of the time index file that is below `timestamp`.
    pub(crate) async fn last_entry_older_than(
        &self,
        count: u32,
        timestamp: TimestampMs,
    ) -> io::Result<Option<TimeEntry>> {
        let is_older = |entry: &TimeEntry| entry.timestamp < timestamp;
        self.searches.times.last_where(&self.files.time_index, self.base, count, is_older).await
    }

    async fn begin_before(&self, offset: Offset) -> io::Result<Begin> {
        if let Some(position) = self.start {
            return Ok(Begin { position: u64::from(position).max(self.floor), ends_with: None });
        }
        let entry = self.last_offset_entry(|entry| entry.offset < offset).await?;
        let position = entry.map_or(0, |entry| u64::from(entry.position));
        if position > self.len {
            return Err(index_fault(format!(
                "an index entry points to byte {position}, past the end \
                of the segment"
            )));
        }
        let said = entry.filter(|_| position >= self.floor).map(|entry| entry.offset);
        Ok(Begin { position: position.max(self.floor), ends_with: said })
    }

    /// Makes the kernel read `range` ahead if it is cold, as it does for a sequential reader.
    ///
    /// A read that skips ahead of it makes Linux go on in single pages instead of large folios,
    /// which doubles the CPU for reading and sending them.
    pub(crate) fn approach(&self, range: Range<u64>) -> io::Result<()> {
        if self.pages.as_ref().is_some_and(|(_, pages)| pages.has_unchecked(range.clone()))
            && self.files.log.try_has_pages(range.end - 1, 1) != Some(true)
        {
            for at in range.step_by(READAHEAD_STEP_BYTES).skip(1) {
                self.read_cached(at, 1)?;
            }
        }
        Ok(())
    }

    /// Returns the beginning of the bytes that the page cache has, and counts what the drive reads.
    fn read_cached(&self, at: u64, len: usize) -> io::Result<Vec<u8>> {
        let file = &self.files.log;
        let [first, last] = [at, at + len as u64].map(|at| Some(at / file.page_bytes()));
        // Only the first read of a page starts readahead, and a walk reads many headers in each.
        let is_repeated = self.counted_page.replace(last) == first && first == last;
        let CachedRead { bytes, drive_bytes } = match self.pages.as_ref().filter(|_| !is_repeated) {
            Some((_, pages)) if self.is_search.get() => pages.read_for_search(file, at, len)?,
            Some((_, pages)) => pages.read_cached(file, at, len)?,
            None => CachedRead { bytes: file.read_cached(at, len)?, drive_bytes: 0 },
        };
        if let Some(count) = &self.disk_read_bytes {
            count.set(count.get() + drive_bytes);
        }
        if let Some((_, pages)) = &self.pages
            && drive_bytes > 0
            && len as u64 <= SLACK_BYTES
        {
            pages.defer_admission(drive_bytes);
        }
        Ok(bytes)
    }

    async fn read_file(&self, at: u64, len: usize) -> io::Result<Vec<u8>> {
        let bytes = self.read_cached(at, len)?;
        if bytes.len() == len {
            return Ok(bytes);
        }
        if let Some((device, end)) = &self.history
            && at < *end
            && len as u64 > SLACK_BYTES
        {
            device.admit_read(len as u64).await;
        }
        self.files.log.read_uncached(bytes, at, len).await
    }

    /// `len` bytes from `at`, fewer only at the end.
    async fn read(&self, at: u64, len: usize) -> io::Result<Vec<u8>> {
        let in_file =
            usize::try_from(self.buffered_from.saturating_sub(at)).unwrap_or(usize::MAX).min(len);
        let mut bytes = match in_file {
            0 => Vec::with_capacity(len),
            _ => self.read_file(at, in_file).await?,
        };
        if bytes.len() == in_file {
            let from = at.max(self.buffered_from) - self.buffered_from;
            self.write_buffer.read(from as usize, len - in_file, &mut bytes);
            let queued = self.direct_queue.slices(from as usize, len - in_file);
            queued.for_each(|piece| bytes.extend_from_slice(piece));
        }
        Ok(bytes)
    }

    async fn read_exact(&self, at: u64, len: u64) -> io::Result<Vec<u8>> {
        let bytes = self.read(at, len as usize).await?;
        if bytes.len() as u64 == len { Ok(bytes) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

impl ReadHeaders for Source {
    async fn header_at(&self, position: u64) -> io::Result<Option<Located>> {
        if position >= self.len {
            return Ok(None);
        }
        let bytes = self.read(position, BatchHeader::LEN).await?;
        header_in(&bytes, position, self.len).map(Some)
    }
}

/// Reads the headers of a segment a few kilobytes at a time, as many may lie between two entries of
/// its index.
pub(crate) struct HeaderWindow<'a> {
    source: &'a Source,
    /// The last read, and its position.
    window: RefCell<(u64, Vec<u8>)>,
}

impl<'a> HeaderWindow<'a> {
    pub(crate) fn new(source: &'a Source) -> Self {
        Self { source, window: RefCell::default() }
    }

    fn known(&self, position: u64) -> io::Result<Option<Located>> {
        let (start, bytes) = &*self.window.borrow();
        let rest = position.checked_sub(*start).and_then(|skipped| bytes.get(skipped as usize..));
        Located::parse(rest.unwrap_or(&[]), position, self.source.len)
    }
}

impl ReadHeaders for HeaderWindow<'_> {
    async fn header_at(&self, position: u64) -> io::Result<Option<Located>> {
        if position >= self.source.len {
            return Ok(None);
        }
        if let known @ Some(_) = self.known(position)? {
            return Ok(known);
        }
        let len = (self.source.len - position).min(SLACK_BYTES / 2);
        let bytes = self.source.read(position, len as usize).await?;
        let header = header_in(&bytes, position, self.source.len);
        self.window.replace((position, bytes));
        header.map(Some)
    }
}

/// Returns the header of the batch at `position` of a file with `limit` bytes of batches; `None` at
/// its end.
pub(crate) async fn header_at(
    file: &File,
    position: u64,
    limit: u64,
) -> io::Result<Option<Located>> {
    if position >= limit {
        return Ok(None);
    }
    let bytes = read_fully(file, position, BatchHeader::LEN).await?;
    header_in(&bytes, position, limit).map(Some)
}

/// Returns the header that `bytes` begin with, which were read at `position`.
fn header_in(bytes: &[u8], position: u64, limit: u64) -> io::Result<Located> {
    let header = Located::parse(bytes, position, limit)?;
    header.ok_or_else(|| damaged(position, "ends within a batch header"))
}

/// Returns the first batch that ends at `offset` or later; `None` when the segment ends before.
pub(crate) async fn locate(source: &Source, offset: Offset) -> io::Result<Option<Located>> {
    Ok(locate_with_preceding(source, source, offset).await?.map(|(batch, _)| batch))
}

/// Like [`locate`], with the `headers` of `source`. Also returns the batch before, unless the
/// search began with the one that it found.
pub(crate) async fn locate_with_preceding(
    source: &Source,
    headers: impl ReadHeaders,
    offset: Offset,
) -> io::Result<Option<(Located, Option<Located>)>> {
    let mut begin = source.begin_before(offset).await?;
    let mut headers = BatchHeaders::from(headers, begin.position);
    let (mut next_offset, mut preceding) = (source.base, None);
    while let Some(batch) = headers.next().await? {
        begin.check(&batch)?;
        batch.follows(&mut next_offset)?;
        if batch.last >= offset {
            return Ok(Some((batch, preceding)));
        }
        preceding = Some(batch);
    }
    Ok(None)
}

/// Returns the first batch from `first` on that has a record as new as `timestamp`.
pub(crate) async fn first_as_new_as(
    source: &Source,
    timestamp: TimestampMs,
    first: Located,
) -> io::Result<Option<Located>> {
    if first.max_timestamp >= timestamp {
        return Ok(Some(first));
    }
    let mut headers = BatchHeaders::from(source, first.position + first.len);
    while let Some(batch) = headers.next().await? {
        if batch.max_timestamp >= timestamp {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}

/// Returns the largest timestamp of the batches that end at `from` or later. The second value is
/// the last offset of the first batch with it.
pub(crate) async fn largest_from(source: &Source, from: Offset) -> io::Result<Option<TimeEntry>> {
    let mut largest: Option<TimeEntry> = None;
    let Some(first) = locate(source, from).await? else { return Ok(None) };
    let mut headers = BatchHeaders::from(source, first.position);
    while let Some(batch) = headers.next().await? {
        let known = largest.map_or(TimestampMs::NONE, |largest| largest.timestamp);
        if batch.max_timestamp > known {
            largest = Some(TimeEntry { timestamp: batch.max_timestamp, offset: batch.last });
        }
    }
    Ok(largest)
}

/// Returns the headers from the last offset index entry before `offset` on.
pub(crate) async fn headers_near(
    source: &Source,
    offset: Offset,
) -> io::Result<BatchHeaders<&Source>> {
    Ok(BatchHeaders::from(source, source.begin_before(offset).await?.position))
}

/// Like [`locate`], with all fields of the header. The checksum is not verified.
pub(crate) async fn header_of(source: &Source, offset: Offset) -> io::Result<Option<Batch>> {
    let Some(Located { position, len, .. }) = locate(source, offset).await? else {
        return Ok(None);
    };
    let header = source.read_exact(position, BatchHeader::LEN as u64).await?;
    // A truncation may have replaced the batch since it was located.
    Located::parse(&header, position, position + len)?;
    Ok(header.try_into().ok().map(|header| Batch::of(header, position, len, 0)))
}

/// Returns all bytes of `batch`.
pub(crate) async fn batch_bytes(source: &Source, batch: &Located) -> io::Result<Bytes> {
    Ok(source.read_exact(batch.position, batch.len).await?.into())
}

/// What a reader asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadRequest {
    /// The offset to start at. The first batch holds it, or is the first behind it.
    pub(crate) from: Offset,
    /// The last batch ends before this.
    pub(crate) until: Offset,
    /// Bytes, in whole batches.
    pub(crate) max_bytes: u64,
    /// The first batch may be larger.
    pub(crate) at_least_one: bool,
}

/// Whole batches, and what a search has passed on its way to them.
pub(crate) struct ReadBatches {
    pub(crate) bytes: Bytes,
    pub(crate) next_offset: Offset,
    pub(crate) first: Located,
    /// The header before `first`, unless the search began there.
    pub(crate) preceding: Option<Located>,
}

/// Reads whole batches as `wanted`. Returns `None` when the segment has none from there on.
pub(crate) async fn read_batches(
    source: &Source,
    wanted: ReadRequest,
) -> io::Result<Option<ReadBatches>> {
    let mut begin = source.begin_before(wanted.from).await?;
    let mut position = begin.position;
    let (mut preceding, mut window) = (None, SLACK_BYTES);
    while position < source.len {
        let bytes = source.read_exact(position, (source.len - position).min(window)).await?;
        if begin.ends_with.is_some()
            && let Some(first) = Located::parse(&bytes, position, source.len)?
        {
            begin.check(&first)?;
        }
        let (skipped, first) = skip_before(source, &bytes, position, wanted.from, &mut preceding)?;
        match first {
            Some(first) => {
                let (bytes, next_offset) = take(source, bytes, skipped, &first, wanted).await?;
                return Ok(Some(ReadBatches { bytes, next_offset, first, preceding }));
            }
            None if skipped == 0 => return Err(damaged(position, "ends within a batch header")),
            None => position += skipped,
        }
        // With a large `index.interval.bytes`, many small batches may lie in between.
        if preceding.is_some_and(|batch| batch.len < SLACK_BYTES) {
            window = (2 * window).min(32 * SLACK_BYTES);
        }
    }
    Ok(None)
}

/// Returns how many of `bytes` belong to batches that end before `from`. The second value is the
/// next batch, if its header is there. `preceding` is the last batch that was skipped.
fn skip_before(
    source: &Source,
    bytes: &[u8],
    position: u64,
    from: Offset,
    preceding: &mut Option<Located>,
) -> io::Result<(u64, Option<Located>)> {
    let mut skipped = 0;
    while let Some(rest) = bytes.get(skipped as usize..) {
        let Some(batch) = Located::parse(rest, position + skipped, source.len)? else { break };
        batch.follows(&mut preceding.map_or(source.base, |preceding| preceding.last.plus(1)))?;
        if batch.last >= from {
            return Ok((skipped, Some(batch)));
        }
        skipped += batch.len;
        *preceding = Some(batch);
    }
    Ok((skipped, None))
}

/// Returns how many bytes to read from `first` on, which the reader gets in any case. `known`
/// has the first of those bytes.
async fn extent(source: &Source, first: &Located, known: &[u8], wanted: ReadRequest) -> u64 {
    let rest = source.len - first.position;
    let limit = rest.min(wanted.max_bytes.max(first.len));
    if limit <= SLACK_BYTES || limit == rest && source.end <= wanted.until {
        return limit;
    }
    let mut len = first.len;
    for count in 1..WALKED_BATCHES_MAX {
        // One small batch says little: it may be a marker, or the rest of a burst.
        if len == limit || count > 2 && len / count * WALKED_BATCHES_MAX < limit {
            break;
        }
        let (position, header) = (first.position + len, known.get(len as usize..).unwrap_or(&[]));
        let next = match Located::parse(header, position, source.len) {
            Ok(None) => source.header_at(position).await,
            parsed => parsed,
        };
        match next {
            Ok(Some(next)) if len + next.len <= limit && next.last < wanted.until => {
                len += next.len
            }
            // The read that begins with a damaged header reports it.
            _ => return len,
        }
    }
    limit
}

/// Returns the wanted batches from `first` on. The search has found it at `start` of `bytes`.
async fn take(
    source: &Source,
    mut bytes: Vec<u8>,
    mut start: u64,
    first: &Located,
    wanted: ReadRequest,
) -> io::Result<(Bytes, Offset)> {
    let nothing = (Bytes::new(), wanted.from);
    if first.last >= wanted.until || (first.len > wanted.max_bytes && !wanted.at_least_one) {
        return Ok(nothing);
    }
    let len = extent(source, first, &bytes[start as usize..], wanted).await;
    if start + len > bytes.len() as u64 {
        (bytes, start) = (source.read_exact(first.position, len).await?, 0);
    }
    if Located::parse(&bytes[start as usize..], first.position, source.len)? != Some(*first) {
        return Err(damaged(first.position, "changed between two reads"));
    }
    let (mut end, mut next) = (start, wanted.from);
    while let Some(batch) =
        Located::parse(&bytes[end as usize..], first.position + (end - start), source.len)?
    {
        let fits = end + batch.len <= bytes.len() as u64
            && end + batch.len - start <= wanted.max_bytes.max(first.len);
        if !fits || batch.last >= wanted.until {
            break;
        }
        end += batch.len;
        next = batch.last.plus(1);
    }
    Ok((Bytes::from(bytes).slice(start as usize..end as usize), next))
}
