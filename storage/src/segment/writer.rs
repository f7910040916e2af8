//! Writes to the active segment: one `pwrite` for each batch, or one for many that the journal
//! holds. Adds an index entry now and then. Decides when the segment is complete (Kafka's
//! `LogSegment.append` and `shouldRoll`).

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ringlane_batch::{BatchView, Offset, TimestampMs};
use ringlane_reactor::{DirectFile, File};

use super::index::EntriesWrite;
use super::offset_index::can_hold;
use super::{DirectQueue, Located, OffsetEntry, Segment, TimeEntry};
use crate::config::LogConfig;
use crate::counted::Counted;
use crate::write_buffer::reserve::reservation;
use crate::write_buffer::{SpareMemory, WriteBuffer};

/// When a segment is complete.
#[derive(Clone, Copy)]
pub(crate) struct RollLimits {
    segment_bytes: u64,
    segment_ms: i64,
    segment_jitter_ms: i64,
    index_bytes: u32,
}

impl RollLimits {
    pub(crate) fn of(config: &LogConfig) -> Self {
        Self {
            segment_bytes: config.segment_bytes_bounded(),
            // KIP-354: the active segment is not compacted, so it must be complete in time.
            segment_ms: match config.compaction {
                Some(compaction) => config.segment_ms.min(compaction.max_compaction_lag_ms),
                None => config.segment_ms,
            },
            segment_jitter_ms: config.segment_jitter_ms,
            index_bytes: config.segment_index_bytes,
        }
    }
}

/// What a kernel worker is to write.
pub(crate) struct Writeback {
    file: File,
    bytes: Arc<Vec<u8>>,
    position: u64,
    /// Up to where to reserve space first.
    reserve_to: Option<u64>,
}

impl Writeback {
    pub(crate) fn len(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Writes the bytes, unless there is no space to reserve. The shard may still find enough for
    /// them.
    pub(crate) async fn write(self) -> io::Result<()> {
        if let Some(len) = self.reserve_to {
            self.file.reserve_from(self.position, len).await?;
        }
        self.file.write_behind(self.bytes, self.position).await
    }
}

/// The entries of a segment's two indexes that workers are to write.
pub(crate) struct IndexWrite {
    offsets: Option<EntriesWrite>,
    times: Option<EntriesWrite>,
}

impl IndexWrite {
    pub(crate) async fn write(&self) -> io::Result<()> {
        for entries in self.offsets.iter().chain(&self.times) {
            entries.write().await?;
        }
        Ok(())
    }
}

/// What the direct writer is to write.
pub(crate) struct DirectWrite {
    /// The segment's usual descriptor, which uses the page cache.
    pub(crate) file: File,
    pub(crate) batches: DirectQueue,
    /// The memory that they keep.
    pub(crate) memory_bytes: u64,
    pub(crate) position: u64,
}

impl DirectWrite {
    /// Returns a copy of the bytes that belong at these positions of the file.
    pub(crate) fn gather(&self, range: Range<u64>) -> Vec<u8> {
        let from = range.start - self.position;
        self.batches.gather(from as usize, (range.end - range.start) as usize)
    }
}

impl RollLimits {
    /// How old a segment may become that drew `seed` (`LogConfig.randomSegmentJitter`).
    fn age_max_ms(&self, seed: u64) -> i64 {
        let jitter_max_ms = self.segment_jitter_ms.min(self.segment_ms);
        match u64::try_from(jitter_max_ms) {
            Ok(bound @ 1..) => self.segment_ms - (seed % bound) as i64,
            _ => self.segment_ms,
        }
    }
}

/// The file system preallocates little for a smaller segment.
const PREALLOCATED_BYTES_MIN: u64 = 256 << 10;

impl Segment {
    /// Returns whether a batch of `len` bytes that ends at `last` must go to a new segment.
    /// `late_age_ms` is how long it has taken batches with old timestamps, which may never advance.
    pub(crate) fn must_roll(
        &self,
        len: u64,
        last: Offset,
        (max_timestamp, late_age_ms): (TimestampMs, i64),
        limits: RollLimits,
        now_ms: i64,
    ) -> bool {
        if self.len == 0 {
            // An empty segment takes every offset that it can address. Rolling it would gain
            // nothing.
            return !can_hold(last, self.base);
        }
        let age_ms = match self.first_timestamp {
            TimestampMs(first) if first >= 0 => max_timestamp.0.saturating_sub(first),
            _ => now_ms.saturating_sub(self.created_ms),
        };
        self.len + len > limits.segment_bytes
            || age_ms.max(late_age_ms) > limits.age_max_ms(self.roll_jitter_seed)
            || self.offset_index.is_full(limits.index_bytes, 0)
            // The last slot is kept for the entry that closing adds.
            || self.time_index.is_full(limits.index_bytes, 1)
            || !can_hold(last, self.base)
    }

    /// Writes the stamped `batch` behind the others. On an error, the segment's memory is
    /// unchanged. The file's contents behind its last whole batch are unknown: see
    /// [`Segment::cut_back`].
    pub(crate) fn append(&mut self, batch: &BatchView<'_>, interval: u32) -> io::Result<()> {
        self.flush_buffer()?;
        self.open_log().write_at(batch.as_bytes(), self.len)?;
        self.note(&Located::of(batch, self.len), interval);
        Ok(())
    }

    /// Takes `batch`, stamped, without writing it. Only for what the journal takes next, until
    /// [`Segment::flush_buffer`].
    pub(crate) fn append_buffered(&mut self, batch: &BatchView<'_>, interval: u32) {
        assert!(self.files.is_some(), "a segment that holds batches has its files open");
        assert!(self.direct_queue.is_empty(), "queued batches are written first");
        self.note(&Located::of(batch, self.len), interval);
        if self.needs_memory()
            && let Some(spare) = self.spare.take()
        {
            self.write_buffer.begin_in(spare);
        }
        self.write_buffer.push(batch.as_bytes());
    }

    /// Queues a stamped batch for a direct write. The write buffer is empty.
    pub(crate) fn append_queued(&mut self, batch: Bytes, interval: u32, counted: Counted) {
        assert!(self.write_buffer.is_empty(), "buffered batches are written or queued first");
        let view = BatchView::parse(&batch).expect("it was admitted");
        self.note(&Located::of(&view, self.len), interval);
        self.direct_queue.push(batch, counted);
    }

    /// Moves the write buffer, which is in no writeback, to the direct writer's queue.
    pub(crate) fn queue_buffer(&mut self, counted: Counted) {
        self.direct_queue.push(Bytes::copy_from_slice(self.write_buffer.gather()), counted);
        self.spare = self.write_buffer.clear();
    }

    pub(crate) fn direct_queue(&self) -> &DirectQueue {
        &self.direct_queue
    }

    /// Returns the write of the queued batches, if there are any.
    pub(crate) fn begin_direct_write(&mut self) -> Option<DirectWrite> {
        let batches = self.direct_queue.begin_write()?;
        let (file, position) = (self.open_log().clone(), self.file_len());
        Some(DirectWrite { file, memory_bytes: batches.memory_bytes(), batches, position })
    }

    /// Returns the file and the space to reserve in it, if batches are queued and `len` more bytes
    /// have no space. It is reserved in steps of at most `step_max`.
    pub(crate) fn reserve_ahead(&mut self, len: u64, step_max: u64) -> Option<(File, Range<u64>)> {
        if self.direct_queue.is_empty() {
            return None;
        }
        let (file, from) = (self.open_log().clone(), self.file_len().max(self.reserved));
        Some((file, from..self.reserve(self.file_len() + len, step_max)?))
    }

    /// Ends a direct write. `remainder` is what it left out, and `None` if it failed.
    pub(crate) fn end_direct_write(&mut self, remainder: Option<Bytes>) {
        match remainder {
            Some(remainder) => self.direct_queue.end_write(remainder),
            None => self.direct_queue.fail_write(),
        }
    }

    /// Returns the queued bytes behind the last whole block, if there are any, and their position.
    pub(crate) fn remainder(&self) -> Option<(u64, Vec<u8>)> {
        let queued = self.direct_queue.len();
        let len = queued.min(self.len % DirectFile::BLOCK_BYTES as u64);
        let bytes = || self.direct_queue.gather((queued - len) as usize, len as usize);
        (len > 0).then(|| (self.len - len, bytes()))
    }

    /// Writes all batches that the file lacks. A writeback may run, but no direct write. On an
    /// error they stay in memory.
    pub(crate) fn flush_buffer(&mut self) -> io::Result<()> {
        if !self.direct_queue.is_empty() {
            let (file, position) = (self.open_log().clone(), self.file_len());
            self.direct_queue.flush(&file, position)?;
        }
        if !self.write_buffer.is_empty() {
            let (file, position) = (self.open_log().clone(), self.file_len());
            file.write_at(self.write_buffer.gather(), position)?;
            self.spare = self.write_buffer.clear();
        }
        Ok(())
    }

    /// Returns the writeback of the buffer, for [`Segment::writeback_done`]. `None` when the buffer
    /// is empty or one runs already. Space is reserved in steps of at most `step_max`.
    pub(crate) fn start_writeback(&mut self, step_max: u64) -> Option<Writeback> {
        let (file, position) = (self.open_log().clone(), self.file_len());
        let bytes = self.write_buffer.start_writeback()?;
        let reserve_to = self.reserve(position + bytes.len() as u64, step_max);
        Some(Writeback { file, bytes, position, reserve_to })
    }

    /// Ends a writeback: its bytes are in the file, unless they were buffered again.
    pub(crate) fn writeback_done(&mut self) {
        self.spare = self.write_buffer.finish_writeback();
    }

    /// Ends a failed writeback: its bytes are buffered like the rest.
    pub(crate) fn writeback_failed(&mut self) {
        self.write_buffer.gather();
    }

    /// Returns whether the next buffered batch needs memory.
    pub(crate) fn needs_memory(&self) -> bool {
        self.write_buffer.has_none()
    }

    /// Memory for it.
    pub(crate) fn lend_memory(&mut self, spare: SpareMemory) {
        self.spare = Some(spare);
    }

    /// Returns memory that the segment does not need any more.
    pub(crate) fn take_spare_memory(&mut self) -> Option<SpareMemory> {
        self.spare.take()
    }

    /// Closes the files. Buffered batches are in the journal alone from now on.
    pub(crate) fn close(&mut self) {
        self.write_buffer = WriteBuffer::default();
        self.direct_queue.clear();
        self.files = None;
    }

    /// Returns whether the file has all batches.
    pub(crate) fn is_written(&self) -> bool {
        self.file_len() == self.len
    }

    /// Returns the bytes in the write buffer.
    pub(crate) fn buffered_bytes(&self) -> u64 {
        self.write_buffer.len()
    }

    /// Returns whether the writeback has all of the buffer. The direct queue does not count.
    pub(crate) fn is_all_in_writeback(&self) -> bool {
        self.write_buffer.is_all_in_writeback()
    }

    /// Returns how many bytes of batches the file has. It ends within a batch if the direct
    /// writer's queue begins with a remainder.
    pub(crate) fn file_len(&self) -> u64 {
        self.len - self.write_buffer.len() - self.direct_queue.len()
    }

    fn open_log(&self) -> &File {
        &self.files.as_ref().expect("the active segment's files are open").log
    }

    /// Removes the bytes that a failed write may have left behind the last whole batch.
    pub(crate) fn cut_back(&self) -> io::Result<()> {
        self.open_log().set_len(self.file_len())
    }

    /// Notes `batch`, which lies in the file at `len`.
    pub(crate) fn note(&mut self, batch: &Located, interval: u32) {
        let (timestamp, last) = (batch.max_timestamp, batch.last);
        assert_eq!(batch.position, self.len, "batches lie one behind the other");
        assert!(last >= self.base, "offset {last} belongs before segment {}", self.base);
        if self.len == 0 {
            self.first_timestamp = timestamp;
        }
        if timestamp > self.max_timestamp.map_or(TimestampMs::NONE, |max| max.timestamp) {
            self.max_timestamp = Some(TimeEntry { timestamp, offset: last });
            self.batches_after_max = 0;
        } else {
            self.batches_after_max = self.batches_after_max.saturating_add(1);
        }
        if self.bytes_since_index_entry > u64::from(interval) {
            let position = u32::try_from(self.len).expect("a segment rolls below 2 GiB");
            self.offset_index.push(OffsetEntry { offset: last, position });
            self.index_max_timestamp();
            self.bytes_since_index_entry = 0;
        }
        self.bytes_since_index_entry += batch.len;
        self.len += batch.len;
        self.has_grown = true;
    }

    /// Adds the largest timestamp to the time index, if it is new.
    pub(crate) fn index_max_timestamp(&mut self) {
        let Some(max) = self.max_timestamp else { return };
        if self.time_index_end.is_none_or(|last| last.timestamp < max.timestamp) {
            assert!(
                self.time_index_end.is_none_or(|last| last.offset < max.offset),
                "a larger timestamp comes from a later batch"
            );
            self.time_index.push(max);
            self.time_index_end = Some(max);
        }
    }

    /// Starts the kernel's writeout of the whole pages that are new since the last call, if they
    /// have `least_bytes`. Returns how many bytes they have.
    pub(crate) fn start_writeout(&mut self, least_bytes: u64) -> u64 {
        let Some(files) = &self.files else { return 0 };
        // A page that is not full yet would be written twice.
        let end = self.file_len() - self.file_len() % files.log.page_bytes();
        // A truncation may have cut the pages of the last call.
        let start = u64::from(self.writeout_end).min(end);
        if end - start < least_bytes {
            return 0;
        }
        files.log.start_write_back(start, end - start);
        self.writeout_end = u32::try_from(end).unwrap_or(u32::MAX);
        end - start
    }

    /// Returns the write of `all` waiting index entries, with the largest timestamp among them, or
    /// else of some if there are many. `None` if there is nothing to write.
    pub(crate) fn begin_index_write(&mut self, all: bool) -> Option<IndexWrite> {
        if all {
            self.index_max_timestamp();
        }
        let files = self.files.as_ref()?;
        let offsets = self.offset_index.begin_write(&files.offset_index, self.base.0, all);
        let times = self.time_index.begin_write(&files.time_index, self.base.0, all);
        (offsets.is_some() || times.is_some()).then_some(IndexWrite { offsets, times })
    }

    /// Notes that `write` has succeeded.
    pub(crate) fn end_index_write(&mut self, write: &IndexWrite) {
        write.offsets.iter().for_each(|entries| self.offset_index.end_write(entries));
        write.times.iter().for_each(|entries| self.time_index.end_write(entries));
    }

    /// Returns whether [`Segment::finish`] and closing the files would write nothing.
    pub(crate) fn is_finished(&self) -> bool {
        let timestamp = |entry: Option<TimeEntry>| entry.map(|entry| entry.timestamp);
        let is_indexed = timestamp(self.max_timestamp) <= timestamp(self.time_index_end)
            && !self.index_entries_wait();
        self.files.is_none() || self.is_written() && is_indexed && self.unused_space().is_none()
    }

    /// Returns the file, if it may have space after its last batch. XFS preallocates for a file
    /// that grows, and never takes that back once any process has reserved space in the file.
    pub(crate) fn unused_space(&self) -> Option<&File> {
        let has_grown = self.has_grown && self.len >= PREALLOCATED_BYTES_MIN;
        self.files
            .as_ref()
            .filter(|_| self.reserved > self.len || has_grown)
            .map(|files| &files.log)
    }

    /// Notes that the file was truncated to its batches.
    pub(crate) fn space_released(&mut self) {
        (self.reserved, self.has_grown) = (0, false);
    }

    /// Returns whether index entries wait in memory.
    pub(crate) fn index_entries_wait(&self) -> bool {
        self.offset_index.waits() || self.time_index.waits()
    }

    /// Notes the reservation for a write up to `end`. Returns up to where to reserve.
    fn reserve(&mut self, end: u64, step_max: u64) -> Option<u64> {
        let wanted = reservation(end, self.reserved, step_max)?;
        self.reserved = wanted;
        Some(wanted)
    }

    /// Frees reserved space that was not needed. The buffer is empty.
    fn release_reserved_space(&mut self) -> io::Result<()> {
        assert!(self.is_written(), "what is held needs its space still");
        if let Some(file) = self.unused_space() {
            file.set_len(self.len)?;
        }
        self.space_released();
        Ok(())
    }

    /// Writes every index entry, and frees the space that the files do not need. The buffer is
    /// empty.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.flush_indexes()?;
        self.release_reserved_space()
    }

    /// Writes every index entry, with the largest timestamp among them. The files then cover all
    /// batches so far.
    pub(crate) fn flush_indexes(&mut self) -> io::Result<()> {
        self.index_max_timestamp();
        let Some(files) = &self.files else {
            let waiting = self.index_entries_wait();
            assert!(!waiting, "a segment's files are closed after its indexes are written");
            return Ok(());
        };
        self.offset_index.flush(&files.offset_index, self.base.0)?;
        self.time_index.flush(&files.time_index, self.base.0)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::path::Path;

    use ringlane_batch::{BatchBuilder, BatchFields, Codec};
    use ringlane_reactor::OpenOptions;
    use ringlane_reactor::sim::{Options, Simulation};

    use super::super::Files;
    use super::*;

    const KIB: u64 = 1 << 10;

    #[test]
    fn jitter_takes_less_than_the_smaller_of_both_bounds() {
        let limits = |segment_ms, segment_jitter_ms| {
            RollLimits::of(&LogConfig { segment_ms, segment_jitter_ms, ..LogConfig::default() })
        };
        for (segment_ms, jitter_ms, seed, expected) in [
            (100, 0, 7, 100),
            (100, 10, 7, 93),
            (100, 10, 19, 91),
            (100, 10, 20, 100),
            (5, i64::MAX, 9, 1),
            (i64::MAX, i64::MAX, u64::MAX, i64::MAX - 1),
        ] {
            assert_eq!(limits(segment_ms, jitter_ms).age_max_ms(seed), expected, "{seed}");
        }
    }

    #[test]
    fn what_is_reserved_and_not_needed_is_given_back() {
        let mut simulation = Simulation::new(Options::seed(1));
        let host = simulation.host("broker", IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)), 1);
        simulation.block_on(host, |reactor| async move {
            let (disk, dir) = (reactor.disk(), Path::new("/orders-0"));
            disk.create_dir_all(dir).await.unwrap();
            let free = || disk.space(dir).unwrap().free_bytes;
            let open = Files::open(&disk, dir, Offset(0), OpenOptions::CREATE_EMPTY);
            let mut segment = Segment::new(Offset(0), open.await.unwrap(), 0);
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(TimestampMs(1), None, Some(&[7; 9000]), &[]);
            let batch = builder.finish(&BatchFields::default()).to_vec();
            segment.append_buffered(&BatchView::parse(&batch).unwrap(), 4096);
            let empty = free();
            segment.start_writeback(16 * KIB).expect("something is held").write().await.unwrap();
            segment.writeback_done();
            assert_eq!(empty - free(), 16 * KIB, "for nine");
            segment.flush_indexes().unwrap();
            let before = free();
            segment.finish().unwrap();
            assert_eq!(free() - before, 4 * KIB);
            let file = disk.open(&dir.join("00000000000000000000.log"), OpenOptions::READ).await;
            assert_eq!(file.unwrap().len().unwrap(), batch.len() as u64);
        });
    }

    #[test]
    fn a_large_segment_that_has_grown_is_trimmed_once_although_it_reserved_nothing() {
        let mut simulation = Simulation::new(Options::seed(1));
        let host = simulation.host("broker", IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)), 1);
        simulation.block_on(host, |reactor| async move {
            let (disk, dir) = (reactor.disk(), Path::new("/orders-0"));
            disk.create_dir_all(dir).await.unwrap();
            let open = Files::open(&disk, dir, Offset(0), OpenOptions::CREATE_EMPTY);
            let mut segment = Segment::new(Offset(0), open.await.unwrap(), 0);
            let mut grow = |offset| {
                let (position, len) = (segment.len, PREALLOCATED_BYTES_MIN / 2);
                let (last, max_timestamp) = (Offset(offset), TimestampMs(1));
                let (base, epoch) = (last, ringlane_batch::LeaderEpoch(0));
                segment
                    .note(&Located { position, len, base, last, epoch, max_timestamp }, u32::MAX);
                segment.unused_space().is_some()
            };
            assert_eq!([grow(0), grow(1)], [false, true]);
            segment.space_released();
            assert!(segment.unused_space().is_none());
        });
    }
}
