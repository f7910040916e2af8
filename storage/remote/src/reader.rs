//! Reads the remote records of a partition by offset and by time.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{BatchError, Offset, ProducerId, RecordStream, batches};
use ringlane_reactor::Queue;
use ringlane_storage::{AbortedTransaction, LogKey, TimestampedOffset};

use crate::cache::leases::{ConsumerId, END, Lease};
use crate::cache::{Cache, OnMiss};
use crate::error::Error;
use crate::format::{Aborted, Block, Directory, Entry, SegmentIndex};
use crate::head::Head;
use crate::tree::Walk;

/// Read-ahead covers the rest of the current segment, and further segments up to these bounds.
const READ_AHEAD_BYTES: u64 = 36 << 20;
/// Without leases, more would be evicted before it is read.
const UNLEASED_READ_AHEAD_BYTES: u64 = 12 << 20;
const READ_AHEAD_SEGMENTS: usize = 8;
/// How long a load waits for its consumer to free a part of the cache.
const ADMISSION_WAIT: Duration = Duration::from_millis(500);
/// Every batch was decompressed and checked when it was appended.
const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// What a consumer wants.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest {
    /// The first batch holds this offset, or follows it.
    pub from: Offset,
    /// No batch begins here or later.
    pub until: Offset,
    /// The limit of the batches' size.
    pub bytes_max: usize,
    /// Whether the first batch may be larger.
    pub at_least_one: bool,
}

/// The result of a read, which ends with its segment at the latest.
#[derive(Debug)]
pub struct Records {
    /// Whole batches, as slices that follow each other.
    pub batches: Vec<Bytes>,
    /// The offset after the last batch, or the requested offset if there is none.
    pub next_offset: Offset,
    /// The aborted transactions that overlap the batches.
    pub aborted: Vec<AbortedTransaction>,
}

/// Reads what one head commits. Its objects may be deleted once there is a newer head.
#[derive(Clone)]
pub struct Reader {
    cache: Rc<Cache>,
    directory: Directory,
    head: Rc<Head>,
    key: LogKey,
    consumer: Option<ConsumerId>,
}

impl Reader {
    /// Returns a reader of the partition `key`.
    pub fn new(cache: Rc<Cache>, key: LogKey, head: Rc<Head>) -> Self {
        Self { cache, directory: Directory::new(&head.topic, key), head, key, consumer: None }
    }

    /// Keeps downloaded blocks cached until `consumer` has read them, within its share.
    #[must_use]
    pub fn for_consumer(self, consumer: ConsumerId) -> Self {
        Self { consumer: Some(consumer), ..self }
    }

    /// Returns the serial of its head.
    pub fn serial(&self) -> u64 {
        self.head.serial
    }

    async fn walk(&self, on_miss: OnMiss) -> Result<Walk<'_>, Error> {
        let Self { cache, directory, head, .. } = self;
        let Some(id) = head.manifest else { return Ok(Walk::new(cache, directory, &[], on_miss)) };
        let manifest = cache.manifest(directory, id, on_miss).await?;
        // A restored copy reads through the later manifests of its original.
        let own = manifest.entries.partition_point(|entry| entry.base < head.end);
        Ok(Walk::new(cache, directory, &manifest.entries[..own], on_miss))
    }

    /// Reads batches. `on_miss` applies to the first block: the read ends before a later block
    /// that is not cached. A read that finishes a block starts the download of the next ones.
    pub async fn read(&self, request: ReadRequest, on_miss: OnMiss) -> Result<Records, Error> {
        let from = request.from;
        let mut records = Records { batches: Vec::new(), next_offset: from, aborted: Vec::new() };
        let lease = self.renew(from);
        let needed = lease.as_ref().filter(|it| it.start == from).map_or(0, |it| it.batch_bytes);
        if !request.at_least_one && request.bytes_max < needed.max(1) {
            return Ok(records);
        }
        let Some(segment) = self.segment(from, lease, on_miss).await? else { return Ok(records) };
        let key = segment.key(&self.directory);
        let index = self.cache.index(&key, segment, on_miss).await?;
        let (mut rest, mut is_sequential) = (request, false);
        for block in index.blocks.iter().filter(|block| block.end > from) {
            let on_miss = if is_sequential { OnMiss::Fail } else { on_miss };
            let bytes = match self.cache.block(&key, *block, on_miss).await {
                Err(_) if is_sequential => break,
                bytes => bytes?,
            };
            let (taken, batch_bytes) =
                take(&bytes, &mut rest).map_err(|error| Error::corrupt(&key, error))?;
            records.batches.extend(Some(taken).filter(|taken| !taken.is_empty()));
            if rest.from < block.end {
                let lease = self.cache.lease(&key, segment, block, rest.from);
                self.hold(block.end, Lease { batch_bytes, ..lease });
                break;
            }
            is_sequential = true;
        }
        self.release(if rest.from < request.until { rest.from } else { END });
        if is_sequential {
            let cursor = self.cache.advance((self.consumer, self.key), rest.from);
            if rest.from < request.until && self.may_read_ahead() {
                self.spawn(self.clone().read_ahead(rest.from..request.until, cursor));
            }
        }
        Ok(Records { next_offset: rest.from, aborted: aborted(&index, from..rest.from), ..records })
    }

    /// Brings the block with the offset `from` into the cache.
    ///
    /// # Errors
    /// The store's, or [`Error::NotCached`] if the consumer has to read other blocks first.
    pub async fn load(&self, from: Offset) -> Result<(), Error> {
        let deadline = self.cache.reactor().now() + ADMISSION_WAIT;
        loop {
            let released = self.cache.released.notified();
            match self.load_if_admitted(from).await {
                Err(Error::NotCached) => {}
                result => return result,
            }
            let left = deadline.saturating_since(self.cache.reactor().now());
            if left.is_zero() || self.cache.reactor().timeout(left, released).await.is_err() {
                return Err(Error::NotCached);
            }
        }
    }

    async fn load_if_admitted(&self, from: Offset) -> Result<(), Error> {
        let lease = self.admit(from)?;
        let Some(segment) = self.segment(from, lease, OnMiss::Wait).await? else { return Ok(()) };
        let key = segment.key(&self.directory);
        let index = self.cache.index(&key, segment, OnMiss::Wait).await?;
        let Some(block) = index.blocks.iter().find(|block| block.end > from) else { return Ok(()) };
        // Other partitions may have taken the room during those downloads.
        self.admit(from)?;
        let lease = || self.cache.lease(&key, segment, block, from);
        self.insert(block.end, Lease { is_loading: true, ..lease() });
        let bytes = self.cache.block(&key, *block, OnMiss::Wait).await;
        let bytes = bytes.inspect_err(|_| self.release(block.end))?;
        let mut nothing = ReadRequest { from, until: END, bytes_max: 0, at_least_one: false };
        let batch_bytes = take(&bytes, &mut nothing).map_or(0, |(_, batch_bytes)| batch_bytes);
        // Another read may have finished the block meanwhile.
        if self.holds(block.end) {
            self.insert(block.end, Lease { batch_bytes, ..lease() });
        }
        Ok(())
    }

    async fn segment(
        &self,
        from: Offset,
        lease: Option<Lease>,
        on_miss: OnMiss,
    ) -> Result<Option<Entry>, Error> {
        match lease {
            Some(lease) => Ok(Some(lease.segment)),
            None => self.walk(on_miss).await?.next_segment(&|entry| entry.end > from).await,
        }
    }

    /// Returns the consumer's lease of `from`, and ends those of the blocks that it has skipped.
    fn renew(&self, from: Offset) -> Option<Lease> {
        self.release(from);
        let now = self.cache.reactor().now();
        self.cache.leases.borrow_mut().renew(self.consumer?, (self.key, from), now)
    }

    /// Like [`Reader::renew`], but fails if the consumer neither has that lease nor may take it.
    fn admit(&self, from: Offset) -> Result<Option<Lease>, Error> {
        let (lease, now) = (self.renew(from), self.cache.reactor().now());
        let admit = |id| self.cache.leases.borrow_mut().admit(id, self.cache.capacity(), now);
        (lease.is_some() || self.consumer.is_none_or(admit))
            .then_some(lease)
            .ok_or(Error::NotCached)
    }

    fn holds(&self, end: Offset) -> bool {
        self.consumer.is_some_and(|id| self.cache.leases.borrow().holds(id, (self.key, end)))
    }

    fn has_spare(&self) -> bool {
        let (capacity, now) = (self.cache.capacity(), self.cache.reactor().now());
        self.consumer.is_none_or(|id| self.cache.leases.borrow().has_spare(id, capacity, now))
    }

    fn may_read_ahead(&self) -> bool {
        self.cache.may_read_ahead() && self.has_spare()
    }

    /// Keeps a cached block that the consumer has begun.
    fn hold(&self, end: Offset, lease: Lease) {
        if self.holds(end) || self.has_spare() {
            self.insert(end, lease);
        }
    }

    fn insert(&self, end: Offset, lease: Lease) {
        let Some(id) = self.consumer else { return };
        self.cache.leases.borrow_mut().insert(id, (self.key, end), lease, self.cache.capacity());
    }

    fn release(&self, end: Offset) {
        let release = |id| self.cache.leases.borrow_mut().release(id, (self.key, end));
        if self.consumer.is_some_and(release) {
            self.cache.released.notify_all();
        }
    }

    /// The read that needs the data repeats a failed download, and reports its error.
    fn spawn(&self, work: impl Future<Output = Result<(), Error>> + 'static) {
        self.cache.reactor().spawn(Queue::Replication, work).detach();
    }

    async fn read_ahead(
        self,
        offsets: Range<Offset>,
        cursor: Rc<Cell<Offset>>,
    ) -> Result<(), Error> {
        let (mut walk, mut bytes) = (self.walk(OnMiss::Wait).await?, 0);
        let bytes_max = self.consumer.map_or(UNLEASED_READ_AHEAD_BYTES, |_| READ_AHEAD_BYTES);
        for _ in 0..READ_AHEAD_SEGMENTS {
            let segment = walk.next_segment(&|entry| overlaps(entry, &offsets)).await?;
            let Some(segment) = segment.filter(|_| bytes < bytes_max) else { break };
            if segment.base >= offsets.start {
                bytes += segment.bytes;
            }
            self.spawn(self.clone().prefetch(segment, offsets.clone(), cursor.clone()));
        }
        Ok(())
    }

    /// Asks for adjacent blocks together, because a request costs a store as much as megabytes do.
    async fn prefetch(
        self,
        segment: Entry,
        offsets: Range<Offset>,
        cursor: Rc<Cell<Offset>>,
    ) -> Result<(), Error> {
        let (key, mut next) = (segment.key(&self.directory), segment.base);
        let mut run: Vec<Block> = Vec::new();
        for block in &self.cache.index(&key, segment, OnMiss::Wait).await?.blocks {
            let start = std::mem::replace(&mut next, block.end);
            if start >= offsets.end || !self.may_read_ahead() {
                break;
            }
            if block.end > offsets.start.max(cursor.get()) {
                if !self.holds(block.end) {
                    self.insert(block.end, self.cache.lease(&key, segment, block, start));
                }
                let is_lacking = self.cache.lacks(&key, block);
                run.extend(is_lacking.then_some(*block));
                let bytes: u64 = run.iter().map(|block| u64::from(block.bytes)).sum();
                if !is_lacking || bytes >= self.cache.run_bytes() {
                    self.cache.prefetch(&key, std::mem::take(&mut run));
                }
            }
        }
        self.cache.prefetch(&key, run);
        Ok(())
    }

    /// Finds the first record before `until` whose timestamp is at least `timestamp`.
    pub async fn offset_for_timestamp(
        &self,
        timestamp: i64,
        until: Offset,
    ) -> Result<Option<TimestampedOffset>, Error> {
        let offsets = self.head.start..until.min(self.head.end);
        if offsets.is_empty() || self.head.max_timestamp < timestamp {
            return Ok(None);
        }
        let is_wanted = |at: &Entry| at.max_timestamp >= timestamp && overlaps(at, &offsets);
        let mut walk = self.walk(OnMiss::Wait).await?;
        while let Some(segment) = walk.next_segment(&is_wanted).await? {
            let key = segment.key(&self.directory);
            let index = self.cache.index(&key, segment, OnMiss::Wait).await?;
            let blocks = index.blocks.iter().filter(|block| block.end > offsets.start);
            for block in blocks.filter(|block| block.max_timestamp >= timestamp) {
                let bytes = self.cache.block(&key, *block, OnMiss::Wait).await?;
                let found = find_timestamp(&bytes, timestamp, &offsets);
                if let Some(found) = found.map_err(|error| Error::corrupt(&key, error))? {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// Finds the first record before `until` with the largest timestamp, if that is at least
    /// `least`.
    pub async fn max_timestamp(
        &self,
        least: i64,
        until: Offset,
    ) -> Result<Option<TimestampedOffset>, Error> {
        // The first probe finds it, unless the record with the head's timestamp was deleted.
        let (mut low, mut high, mut best) = (least.max(0), self.head.max_timestamp, None);
        let mut probe = high;
        while low <= high {
            match self.offset_for_timestamp(probe, until).await? {
                Some(found) if found.timestamp.0 >= high => return Ok(Some(found)),
                Some(found) => (low, best) = (found.timestamp.0 + 1, Some(found)),
                None => high = probe - 1,
            }
            probe = low.midpoint(high);
        }
        Ok(best)
    }
}

fn overlaps(entry: &Entry, offsets: &Range<Offset>) -> bool {
    entry.end > offsets.start && entry.base < offsets.end
}

/// Returns the batches of `block` that `rest` wants, and reduces `rest` by them. Also returns the
/// size of the block's next batch, or 0.
fn take(block: &Bytes, rest: &mut ReadRequest) -> Result<(Bytes, usize), BatchError> {
    let (mut start, mut len, mut next_len) = (0, 0, 0);
    for batch in batches(block) {
        let batch = batch?;
        if len == 0 && batch.next_offset() <= rest.from {
            start += batch.len();
            continue;
        }
        if batch.base_offset() >= rest.until || batch.len() > rest.bytes_max && !rest.at_least_one {
            next_len = batch.len();
            break;
        }
        len += batch.len();
        rest.bytes_max = rest.bytes_max.saturating_sub(batch.len());
        (rest.from, rest.at_least_one) = (batch.next_offset(), false);
    }
    let taken = block.slice(start..start + len);
    // A response is charged for its own bytes, so a small one must not keep a whole block alive.
    Ok((if len < block.len() / 3 { Bytes::copy_from_slice(&taken) } else { taken }, next_len))
}

fn aborted(index: &SegmentIndex, offsets: Range<Offset>) -> Vec<AbortedTransaction> {
    let overlaps = |one: &&Aborted| one.2 >= offsets.start && one.1 < offsets.end;
    let convert = |&Aborted(producer, first_offset, last_offset): &Aborted| AbortedTransaction {
        producer_id: ProducerId(producer),
        first_offset,
        last_offset,
        // Only searches in the local log's index use it.
        last_stable_offset: Offset::ZERO,
    };
    index.aborted.iter().filter(overlaps).map(convert).collect()
}

fn find_timestamp(
    block: &[u8],
    least: i64,
    offsets: &Range<Offset>,
) -> Result<Option<TimestampedOffset>, BatchError> {
    for batch in batches(block) {
        let batch = batch?;
        if batch.max_timestamp().0 < least || batch.next_offset() <= offsets.start {
            continue;
        }
        let mut records = RecordStream::new(&batch, DECOMPRESSED_BYTES_MAX)?;
        while let Some(piece) = records.next_piece()? {
            for record in piece {
                let ringlane_batch::Record { offset, timestamp, .. } = record?;
                if timestamp.0 >= least && offsets.contains(&offset) {
                    let leader_epoch = batch.leader_epoch();
                    return Ok(Some(TimestampedOffset { offset, timestamp, leader_epoch }));
                }
            }
        }
    }
    Ok(None)
}
