//! Reads and lookups of a partition. Handlers use these, and never the log itself.
//!
//! Batches come from memory if the reader keeps up. Otherwise they stay in their file until they
//! are sent, or are copied and checked if they are few. Offsets before the local log come from the
//! remote store (`remote.rs`).

use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use ringlane_admin::forecast::Trend;
use ringlane_batch::{BatchView, HighWatermark, LeaderEpoch, Offset, ProducerId, TimestampMs};
use ringlane_reactor::{FileRange, Reactor};
use ringlane_remote::{ConsumerId, Head, ReadRequest};
use ringlane_storage::{
    AbortedTransaction, NoSpan, ProducerEntry, ReadError, SpanReader, TimestampedOffset,
};
use ringlane_wire::writer::SHARED_BYTES_MIN;

use super::{Partition, Watch};

/// Bounds the cached bytes that count as cold after a cold consumer has left.
const READ_AHEAD_BYTES_MAX: u64 = 32 << 20;

/// Whole batches, and where they are.
pub(crate) enum Batches {
    /// As slices that follow each other.
    Memory(Vec<Bytes>),
    /// In a file, from which they have not been read yet.
    File(Box<SpanReader>),
}

impl Default for Batches {
    fn default() -> Self {
        Self::Memory(Vec::new())
    }
}

impl Batches {
    /// Bytes of them.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Memory(batches) => batches.iter().map(Bytes::len).sum(),
            Self::File(span) => span.len(),
        }
    }

    /// How much memory they keep, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Memory(_) => self.len(),
            Self::File(_) => 0,
        }
    }

    /// Returns the bytes of the slices that a response copies, because they are small.
    pub(crate) fn copied_bytes(&self) -> usize {
        let Self::Memory(slices) = self else { return 0 };
        slices.iter().map(Bytes::len).filter(|len| *len < SHARED_BYTES_MIN).sum()
    }
}

/// What one partition may answer.
#[derive(Clone, Copy)]
pub(crate) struct Allowed {
    /// Bytes of batches.
    pub(crate) bytes_max: usize,
    /// Whether the first batch may be larger.
    pub(crate) at_least_one: bool,
    /// From so many bytes on they may stay in their file.
    pub(crate) span_bytes_min: usize,
    /// A further limit for batches that do not.
    pub(crate) memory_bytes_max: usize,
}

impl Allowed {
    /// Allows only batches in memory.
    pub(crate) fn in_memory(bytes_max: usize, at_least_one: bool) -> Self {
        Self { bytes_max, at_least_one, span_bytes_min: usize::MAX, memory_bytes_max: bytes_max }
    }

    /// Returns the limit of batches in memory.
    pub(crate) fn bytes_in_memory(&self) -> usize {
        self.bytes_max.min(self.memory_bytes_max)
    }
}

/// The result of a consumer's read.
pub(crate) struct Read {
    pub(crate) batches: Batches,
    /// The offset after the last batch.
    pub(crate) next_offset: Offset,
    /// Whether more is readable that only another read returns.
    pub(crate) has_more: bool,
    /// Why the batches were copied from their file, if they were.
    pub(crate) no_span: Option<NoSpan>,
}

/// The state of a partition at a read. A waiting fetch uses it to decide when to read again.
#[derive(Clone, Copy)]
pub(crate) struct ReadPoint {
    pub(crate) offset: Offset,
    leader_epoch: LeaderEpoch,
    pub(crate) read_committed: bool,
    /// Whose share of the cache a remote read uses.
    pub(crate) consumer: ConsumerId,
    pub(crate) log_start: Offset,
    pub(crate) last_stable: Offset,
    pub(crate) high_watermark: Offset,
    pub(crate) log_end: Offset,
    /// The lower bound of the visible bytes.
    visible_bytes: u64,
    /// See [`Partition::is_undecided`].
    pub(crate) is_undecided: bool,
}

impl ReadPoint {
    /// Returns the current state, for a read from `offset`.
    pub(crate) fn new(partition: &Partition, offset: Offset, read_committed: bool) -> Self {
        let (log, high_watermark) = (&partition.log, partition.high_watermark());
        Self {
            offset,
            leader_epoch: partition.leader_epoch(),
            read_committed,
            consumer: ConsumerId::default(),
            log_start: partition.log_start(),
            last_stable: log.last_stable_offset(high_watermark).offset(),
            high_watermark: high_watermark.offset(),
            log_end: log.log_end().offset(),
            visible_bytes: partition.visible_bytes.get().least(),
            is_undecided: high_watermark.offset() < partition.elected.get().1
                && partition.has_others(),
        }
    }

    /// Returns the same state, for a read from `offset`.
    pub(crate) fn at(self, offset: Offset) -> Self {
        Self { offset, ..self }
    }

    /// Returns the end of what the consumer could read.
    pub(crate) fn readable_end(&self) -> Offset {
        if self.read_committed { self.last_stable } else { self.high_watermark }
    }

    /// Returns whether there was nothing to read.
    pub(crate) fn is_at_end(&self) -> bool {
        self.offset >= self.readable_end()
    }

    /// Returns whether a read from `offset` would return neither records nor an error, until
    /// [`Self::growth`] says otherwise.
    pub(crate) fn is_idle_at(&self, offset: Offset) -> bool {
        let is_later = !self.is_undecided && (self.offset..=self.high_watermark).contains(&offset);
        offset >= self.readable_end() && (offset == self.offset || is_later)
    }

    /// Returns an upper bound of the bytes that have become readable since, or `None` if only
    /// another read can tell.
    pub(crate) fn growth(&self, partition: &Partition) -> Option<u64> {
        let is_same = partition.leader_epoch() == self.leader_epoch
            && !partition.is_gone()
            && partition.log.is_online();
        if !is_same {
            return None;
        }
        if self.offset < partition.local_log_start() {
            return partition.remote.get()?.is_loading(self.offset, self.consumer).then_some(0);
        }
        let readable_end = if self.read_committed {
            partition.last_stable_offset().offset()
        } else {
            partition.high_watermark().offset()
        };
        // The bounds of the visible bytes differ while batches await their commit. That is no
        // growth.
        if readable_end <= self.readable_end().max(self.offset) {
            return Some(0);
        }
        // A marker has released records that `visible_bytes` already included.
        if self.readable_end() < self.high_watermark {
            return None;
        }
        partition.visible_bytes().1.checked_sub(self.visible_bytes)
    }
}

impl Partition {
    /// Returns the offset before which retention may delete. A follower leaves the decision to its
    /// leader, because its settings may be outdated and its log start spreads once it leads. One
    /// whose disk is full receives no log start, and must free space by itself.
    pub(crate) fn retention_limit(&self) -> HighWatermark {
        if self.leads() || self.is_unfit() {
            self.high_watermark()
        } else {
            HighWatermark::at(self.log.log_start().offset())
        }
    }

    /// Returns the epoch and its end if a reader at `offset` has records of `last_epoch` that this
    /// log never had (KIP-595).
    pub(crate) fn diverging_epoch(
        &self,
        last_epoch: LeaderEpoch,
        offset: Offset,
    ) -> Option<(LeaderEpoch, Offset)> {
        if last_epoch.0 < 0 {
            return None;
        }
        let (epoch, end) = self.end_offset_for_epoch(last_epoch)?;
        (epoch < last_epoch || end < offset).then_some((epoch, end))
    }

    /// Returns how many bytes the disk has read for all readers together.
    pub(crate) fn disk_read_bytes(&self) -> u64 {
        self.log.disk_read_bytes()
    }

    /// Returns whether the disk has read the `len` bytes that a consumer just got, now or as
    /// readahead. `before` is [`Self::disk_read_bytes`] at the start of that consumer's read.
    pub(crate) fn claim_disk_reads(&self, before: u64, len: usize) -> bool {
        let read = self.disk_read_bytes().saturating_sub(before);
        let unclaimed = u64::from(self.read_ahead_bytes.get()) + read;
        let rest = unclaimed.saturating_sub(len as u64).min(READ_AHEAD_BYTES_MAX);
        self.read_ahead_bytes.set(rest as u32);
        unclaimed > 0
    }

    /// Returns what [`Partition::read_at`] would, if that is nothing or in memory.
    pub(crate) fn read_now(
        &self,
        point: &ReadPoint,
        allowed: Allowed,
    ) -> Option<(Read, Vec<AbortedTransaction>)> {
        let (from, until) = (point.offset, point.readable_end());
        if from < until && self.is_remote(from) {
            return None;
        }
        let read = self.read_memory(from, until, allowed)?;
        let aborted = match point.read_committed && from < read.next_offset {
            true => self.log.cached_aborted_transactions(from, read.next_offset)?,
            false => Vec::new(),
        };
        Some((read, aborted))
    }

    fn note_read(&self) {
        self.usage.read_at.set(Some(self.log.reactor().coarse_now()));
    }

    /// Returns how its log will grow, and over how many milliseconds that was measured.
    pub(crate) fn trend(&self) -> (Trend, i64) {
        let (appended, size) = (self.visible_bytes.get().appended(), self.log.size_bytes());
        let window = self.usage.window(self.log.reactor().now(), appended, size);
        (Trend::new(size, window, &self.config()), window.ms)
    }

    fn read_memory(&self, from: Offset, until: Offset, allowed: Allowed) -> Option<Read> {
        let Allowed { bytes_max, at_least_one, .. } = allowed;
        let read = |batches, next_offset| {
            Some(Read { batches, next_offset, has_more: false, no_span: None })
        };
        if from >= until {
            self.log.enable_batch_cache();
            return read(Batches::default(), from);
        }
        if bytes_max == 0 && !at_least_one {
            return read(Batches::default(), from);
        }
        self.note_read();
        let fetched = self.log.read_cached(from, allowed.bytes_in_memory(), until, at_least_one)?;
        // Slow consumers may hold the memory. The file can then give what the cache may not.
        let is_short = allowed.memory_bytes_max < bytes_max && fetched.next_offset < until;
        if is_short && allowed.span_bytes_min <= bytes_max {
            return None;
        }
        read(Batches::Memory(fetched.batches), fetched.next_offset)
    }

    /// Reads what was readable at `point`. For a `read_committed` consumer it also returns the
    /// aborted transactions among the batches.
    ///
    /// # Errors
    /// As `Log::read`.
    pub(crate) async fn read_at(
        &self,
        point: &ReadPoint,
        allowed: Allowed,
    ) -> Result<(Read, Vec<AbortedTransaction>), ReadError> {
        let (from, until) = (point.offset, point.readable_end());
        if self.is_remote(from) && from < until {
            return Box::pin(self.read_remote(from, until, allowed, point.consumer)).await;
        }
        if point.read_committed && from < until {
            return Box::pin(self.read_committed(from, until, allowed)).await;
        }
        Ok((self.read(from, until, allowed).await?, Vec::new()))
    }

    /// Reads for a consumer, up to `until`: the high watermark or the last stable offset.
    ///
    /// # Errors
    /// As `Log::read`.
    pub(crate) async fn read(
        &self,
        from: Offset,
        until: Offset,
        allowed: Allowed,
    ) -> Result<Read, ReadError> {
        if let Some(read) = self.read_memory(from, until, allowed) {
            return Ok(read);
        }
        // Boxed, so that a read from memory does not carry its state.
        Box::pin(self.read_segment(from, until, allowed)).await
    }

    async fn read_segment(
        &self,
        from: Offset,
        until: Offset,
        allowed: Allowed,
    ) -> Result<Read, ReadError> {
        let Allowed { bytes_max, at_least_one, span_bytes_min, .. } = allowed;
        let span =
            self.log.span_reader(from, span_bytes_min..=bytes_max, until, at_least_one).await;
        let (no_span, bytes_max) = (span.as_ref().err().copied(), allowed.bytes_in_memory());
        let (next_offset, batches) = match span {
            Ok(span) => (span.next_offset(), Batches::File(Box::new(span))),
            Err(_) if bytes_max == 0 && !at_least_one => (from, Batches::default()),
            Err(_) => match self.log.read(from, bytes_max, until, at_least_one).await {
                Err(ReadError::OffsetOutOfRange { .. }) if self.is_remote(from) => {
                    let read = self.read_remote(from, until, allowed, ConsumerId::default());
                    return Ok(Box::pin(read).await?.0);
                }
                Err(error) => return Err(error),
                Ok(fetched) => (fetched.next_offset, Batches::Memory(fetched.batches)),
            },
        };
        if next_offset >= until {
            self.log.enable_batch_cache();
        }
        let has_more = batches.len() > 0 && next_offset.max(self.log.segment_end(from)) < until;
        Ok(Read { batches, next_offset, has_more, no_span })
    }

    /// Returns no batches, and `from` as the next offset, while they are being downloaded.
    async fn read_remote(
        &self,
        from: Offset,
        until: Offset,
        allowed: Allowed,
        consumer: ConsumerId,
    ) -> Result<(Read, Vec<AbortedTransaction>), ReadError> {
        let remote = self.remote.get().filter(|_| self.leads()).ok_or(ReadError::Closed)?;
        self.note_read();
        if from >= remote.head().end.max(self.log_start()) {
            // Local segments were lost before their upload. Consumers skip the gap.
            remote.confirm_gap(self)?;
            return Box::pin(self.read_committed(self.local_log_start(), until, allowed)).await;
        }
        let (bytes_max, at_least_one) = (allowed.bytes_in_memory(), allowed.at_least_one);
        let request = ReadRequest { from, until, bytes_max, at_least_one };
        let (batches, next_offset, aborted) = match remote.read(self, request, consumer).await? {
            Some(records) => (records.batches, records.next_offset, records.aborted),
            None => (Vec::new(), from, Vec::new()),
        };
        let has_more = from < next_offset && next_offset < until;
        Ok((
            Read { batches: Batches::Memory(batches), next_offset, has_more, no_span: None },
            aborted,
        ))
    }

    /// Returns batches from `from` on for a follower, which also gets what is not committed yet, and
    /// the offset behind them. Records in memory are not copied.
    ///
    /// # Errors
    /// As `Log::read`.
    pub(crate) async fn read_for_follower(
        &self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<(Vec<Bytes>, Offset), ReadError> {
        let log_end = self.log.log_end().offset();
        if from >= log_end {
            self.log.enable_batch_cache();
            return Ok((Vec::new(), from));
        }
        let fetched = match self.log.read_cached(from, bytes_max, log_end, true) {
            Some(fetched) => fetched,
            None => Box::pin(self.log.read_for_follower(from, bytes_max)).await?,
        };
        if fetched.next_offset >= log_end {
            self.log.enable_batch_cache();
        }
        Ok((fetched.batches, fetched.next_offset))
    }

    /// Returns whether `offset` is committed, and a read of it goes to a local file.
    pub(crate) fn is_in_file(&self, offset: Offset) -> bool {
        offset < self.high_watermark().offset()
            && !self.log.is_cached(offset)
            && !self.is_remote(offset)
    }

    /// Returns committed batches from `from` on as a range of their file, and the offset after
    /// them. They have been checked, because a follower stores them, and no checksum covers their
    /// offsets and epochs.
    ///
    /// # Errors
    /// Why [`Self::read_for_follower`] has to copy them.
    pub(crate) async fn range_for_follower(
        &self,
        reactor: &Reactor,
        from: Offset,
        bytes: RangeInclusive<usize>,
    ) -> Result<(FileRange, Offset), NoSpan> {
        let until = self.high_watermark().offset();
        let span = SpanReader::for_follower(&self.log, from, bytes, until).await?;
        let next_offset = span.next_offset();
        Ok((span.into_checked(reactor).await.map_err(|_| NoSpan::Fault)?, next_offset))
    }

    /// Finds the committed batches of `offsets` in their file, if they have exactly `len` bytes.
    ///
    /// # Errors
    /// As `Log::span_reader`.
    pub(crate) async fn span_of(
        &self,
        offsets: Range<Offset>,
        len: usize,
    ) -> Result<SpanReader, NoSpan> {
        let span = self.log.span_reader(offsets.start, len..=len, offsets.end, false).await?;
        if span.next_offset() == offsets.end { Ok(span) } else { Err(NoSpan::Short) }
    }

    /// Like [`Partition::read`], with the aborted transactions that overlap the batches.
    pub(crate) async fn read_committed(
        &self,
        offset: Offset,
        until: Offset,
        allowed: Allowed,
    ) -> Result<(Read, Vec<AbortedTransaction>), ReadError> {
        loop {
            if self.is_remote(offset) {
                let read = self.read_remote(offset, until, allowed, ConsumerId::default());
                return Box::pin(read).await;
            }
            let compactions = self.log.compaction_count();
            let read = self.read(offset, until, allowed).await?;
            if read.batches.len() == 0 {
                return Ok((read, Vec::new()));
            }
            let aborted = self.log.aborted_transactions(offset, read.next_offset).await?;
            // Compaction or deletion between the two reads may have dropped these batches' entries.
            if self.log.compaction_count() == compactions && offset >= self.local_log_start() {
                return Ok((read, aborted));
            }
        }
    }

    /// Returns the first offset that clients can read.
    pub(crate) fn log_start(&self) -> Offset {
        let local = self.local_log_start();
        let start = self.remote.get().map_or(local, |remote| remote.head().log_start(local));
        // Storage and tiering move it in many places, but every response takes it from here.
        if self.reported_log_start.replace(start) != start {
            self.notify_readers();
        }
        start
    }

    /// Has `watch` report the changes since `point`, which was just taken.
    pub(crate) fn watch(&self, watch: &Watch, point: ReadPoint) {
        let is_first_on_follower = !self.leads() && !self.has_readers();
        self.readers.insert(watch, point);
        if is_first_on_follower {
            self.notify_observers();
        }
    }

    /// Returns whether a fetch plan has this replica.
    pub(crate) fn has_readers(&self) -> bool {
        !self.readers.is_empty()
    }

    /// Has the next batch cached, for a reader that has all others.
    pub(crate) fn cache_next_batch(&self) {
        self.readers.set_is_awaited();
    }

    /// Returns the first offset on this replica's disk.
    pub(crate) fn local_log_start(&self) -> Offset {
        self.log.log_start().offset()
    }

    /// Returns the committed state of the remote records.
    pub(crate) fn remote_head(&self) -> Option<Rc<Head>> {
        self.remote.get().map(|remote| remote.head())
    }

    /// Returns whether the partition has remote records, or is to get some.
    pub(crate) fn is_tiered(&self) -> bool {
        self.config.borrow().remote_storage_enable
            || self.remote_head().is_some_and(|head| head.manifest.is_some())
    }

    /// Returns whether only the remote store can have `offset`.
    pub(crate) fn is_remote(&self, offset: Offset) -> bool {
        self.remote.get().is_some() && offset < self.local_log_start()
    }

    /// Returns the offset of the next record to be appended.
    pub(crate) fn log_end(&self) -> Offset {
        self.log.log_end().offset()
    }

    /// Returns the leader epoch in which `offset` was written, if it is known.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        if self.is_remote(offset) {
            return self.remote_head()?.epoch_at(offset);
        }
        Some(self.log.epoch_at(offset)).filter(|epoch| *epoch != LeaderEpoch::NONE)
    }

    /// Returns the latest epoch up to `epoch`, and its end offset (KIP-279).
    pub(crate) fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let local = self.log.end_offset_for_epoch(epoch)?;
        // The local log takes every epoch before its first one to end at its start.
        let head = self.remote_head().filter(|_| local.1 <= self.local_log_start());
        Some(head.map_or(local, |head| head.epoch_end(epoch, local.1)))
    }

    /// Finds the first record at or after `timestamp`. It may be above the high watermark.
    pub(crate) async fn offset_for_timestamp(
        &self,
        timestamp: TimestampMs,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        match self.remote.get().filter(|_| self.is_tiered()) {
            Some(remote) => Box::pin(remote.search(self, Some(timestamp))).await,
            None => self.log.offset_for_timestamp(timestamp).await,
        }
    }

    /// Finds the record with the largest timestamp. It may be above the high watermark.
    pub(crate) async fn max_timestamp(&self) -> Result<Option<TimestampedOffset>, ReadError> {
        match self.remote.get().filter(|_| self.is_tiered()) {
            Some(remote) => Box::pin(remote.search(self, None)).await,
            None => self.log.max_timestamp().await,
        }
    }

    /// Returns the state of each idempotent or transactional producer.
    pub(crate) fn producers(&self) -> Vec<ProducerEntry> {
        self.log.producers()
    }

    /// Returns whether the partition has state for that producer.
    pub(crate) fn knows_producer(&self, producer: ProducerId) -> bool {
        self.log.producer_state().contains(producer)
    }

    /// Lets a producer that the log does not know begin at any sequence.
    pub(crate) fn let_skip_sequences(&self, producer: ProducerId) {
        self.log.producer_state().assume_forgotten(producer);
    }

    /// Returns whether a producer that the log does not know may continue at any sequence.
    pub(crate) fn may_have_forgotten(&self, producer: ProducerId) -> bool {
        self.log.producer_state().may_have_forgotten(producer)
    }

    /// Returns whether `batch` is out of order because it goes back into an aborted transaction.
    pub(crate) fn refuse_reused_sequence(&self, batch: &BatchView<'_>) -> bool {
        self.log.refuse_reused_sequence(batch)
    }

    /// Returns the entry of `log.dirs` that holds this replica.
    pub(crate) fn log_dir(&self) -> Option<PathBuf> {
        self.log.directory().parent().map(Path::to_path_buf)
    }

    /// Returns the size of this replica's segments.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.log.size_bytes()
    }

    /// Returns about when the newest record was appended, unless the log is empty.
    pub(crate) async fn last_append_ms(&self) -> Result<Option<i64>, ReadError> {
        self.log.dating().last_append_ms().await
    }
}
