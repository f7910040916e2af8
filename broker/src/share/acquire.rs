//! Reads a queue's partition for a fetch, and locks the records that are due.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{BatchView, Offset, batches};
use ringlane_reactor::{Instant, OneshotReceiver, Queue, oneshot};
use ringlane_share::partition::{Acquired, Acquisition, Owner, SharePartition};
use ringlane_storage::{AbortedTransaction, NoSpan, ReadError};

use super::isolation::{self, Access};
use crate::partition::{Allowed, Batches, Partition, ReadPoint};
use crate::shard::Shard;
use crate::shard::share::{Claim, ShareQueue};

/// Reads are sized by the records that are wanted, within these limits.
const READ_BYTES_MIN: usize = 4 << 10;
pub(super) const READ_BYTES_MAX: usize = 1 << 20;
/// Limits the reads of one partition for one fetch. Scattered retries need one each.
const READS_MAX: usize = 32;
/// The wait for records that are being downloaded from tiered storage.
pub(super) const DOWNLOAD_PAUSE: Duration = Duration::from_millis(20);

/// What a fetch still wants.
#[derive(Clone)]
pub(crate) struct Demand {
    pub(crate) owner: Owner,
    pub(crate) records: i64,
    pub(crate) bytes: usize,
    /// Nothing is acquired yet, so the next batch may exceed `bytes` (KIP-74).
    pub(crate) is_first: bool,
    pub(crate) is_strict: bool,
    pub(crate) range_len: i64,
    pub(crate) read_committed: bool,
    /// When the request arrived.
    pub(crate) arrived_at: Instant,
    /// Batches of at least this many bytes are sent from their file. `None` if none may be.
    pub(crate) span_bytes_min: Option<usize>,
    pub(crate) is_encrypted: bool,
}

impl Demand {
    pub(crate) fn is_met(&self) -> bool {
        self.records <= 0 || self.bytes == 0 && !self.is_first
    }
}

/// Records that a fetch has locked in one partition.
pub(crate) struct Delivery {
    pub(crate) batches: Batches,
    pub(crate) acquired: Vec<Acquired>,
    /// Whether they may be sent. If not, their locks were taken back.
    pub(crate) confirmed: Confirmation,
}

/// Travels with its [`Delivery`] to the connection's shard.
pub(crate) enum Confirmation {
    Known(bool),
    Coming(OneshotReceiver<bool>),
}

impl Confirmation {
    pub(crate) async fn wait(self) -> bool {
        match self {
            Self::Known(is_confirmed) => is_confirmed,
            Self::Coming(receiver) => receiver.await == Some(true),
        }
    }
}

/// Batches of the log, and the aborted transactions among them, by producer and first offset.
pub(super) type LogRead = (Vec<Bytes>, Vec<AbortedTransaction>);

/// Locks records of a readable queue, and deducts them from `demand`. It must run to its end.
pub(crate) async fn acquire(
    shard: &Rc<Shard>,
    queue: &Rc<ShareQueue>,
    demand: &mut Demand,
) -> Result<Option<Delivery>, ReadError> {
    let progress = Acquisition {
        owner: demand.owner.clone(),
        records_left: demand.records,
        is_strict: demand.is_strict,
        range_len: demand.range_len,
        position: Offset::ZERO,
        now: Instant::default(),
        wall_clock_ms: 0,
        acquired: Vec::new(),
    };
    let mut reader = Reader { shard, queue, demand, progress, batches: Vec::new() };
    assert!(!queue.reads.is_busy.replace(true), "one fetch reads at a time");
    let result = reader.run().await;
    queue.reads.is_busy.set(false);
    queue.update(shard, |_, _| ());
    let Reader { progress: Acquisition { acquired, .. }, batches, .. } = reader;
    if acquired.is_empty() {
        return result.map(|()| None);
    }
    let confirmed = confirm(shard, queue, demand, &acquired);
    let batches = leave_in_file(shard, &queue.partition, demand, batches).await;
    Ok(Some(Delivery { batches, acquired, confirmed }))
}

/// Replaces batches that were read from a file by their span, so that a response which waits for
/// its client holds no memory. Scattered batches stay as they are.
async fn leave_in_file(
    shard: &Shard,
    partition: &Partition,
    demand: &Demand,
    parts: Vec<Bytes>,
) -> Batches {
    let batch = |part: Option<&Bytes>| {
        BatchView::parse(part?).ok().map(|batch| batch.base_offset()..batch.next_offset())
    };
    let offsets = batch(parts.first()).zip(batch(parts.last())).map(|it| it.0.start..it.1.end);
    let Some(offsets) = offsets.filter(|offsets| partition.is_in_file(offsets.start)) else {
        return Batches::Memory(parts);
    };
    let len = parts.iter().map(Bytes::len).sum();
    let span = match demand.span_bytes_min.is_some_and(|least| least <= len) {
        true => Box::pin(partition.span_of(offsets, len)).await,
        false => Err(NoSpan::Short),
    };
    match span {
        Ok(span) => Batches::File(Box::new(span)),
        Err(reason) => {
            shard.metrics.count_copy(reason, demand.is_encrypted, len);
            Batches::Memory(parts)
        }
    }
}

/// Returns about how many bytes a fetch would get, without locking anything.
pub(crate) async fn due_bytes(queue: &ShareQueue, demand: &Demand, enough: usize) -> usize {
    let Some(due) = next_read(queue, demand, Offset::ZERO) else { return 0 };
    let size = (enough.min(READ_BYTES_MAX), true);
    // The fetch reads again, and reports the error.
    let Ok((parts, _)) = read(&queue.partition, due.start, demand.read_committed, size).await
    else {
        return enough;
    };
    let end = parts.last().and_then(|part| batches(part).flatten().last());
    let end = end.map_or(due.start, |last| last.next_offset());
    let is_all = end >= queue.readable_end(demand.read_committed);
    if is_all { parts.iter().map(Bytes::len).sum() } else { enough }
}

fn next_read(queue: &ShareQueue, demand: &Demand, from: Offset) -> Option<Range<Offset>> {
    let readable = from.max(queue.partition.log_start())..queue.readable_end(demand.read_committed);
    queue.inspect(|machine| machine.next_read(readable))?.filter(|_| queue.is_current())
}

/// Reads into memory, because the batches have to be inspected.
pub(super) async fn read(
    partition: &Partition,
    from: Offset,
    read_committed: bool,
    (bytes_max, at_least_one): (usize, bool),
) -> Result<LogRead, ReadError> {
    let point = ReadPoint::new(partition, from, read_committed);
    let allowed = Allowed::in_memory(bytes_max, at_least_one);
    match partition.read_at(&point, allowed).await {
        Ok((read, mut aborted)) => match read.batches {
            Batches::Memory(parts) => {
                aborted.sort_unstable_by_key(|it| (it.producer_id, it.first_offset));
                Ok((parts, aborted))
            }
            Batches::File(_) => unreachable!("no range of a file is that long"),
        },
        // The log start has moved during the read.
        Err(ReadError::OffsetOutOfRange { .. }) => Ok(LogRead::default()),
        Err(error) => Err(error),
    }
}

struct Reader<'a> {
    shard: &'a Shard,
    queue: &'a ShareQueue,
    demand: &'a mut Demand,
    progress: Acquisition,
    batches: Vec<Bytes>,
}

impl Reader<'_> {
    async fn run(&mut self) -> Result<(), ReadError> {
        let (shard, queue) = (self.shard, self.queue);
        let mut read_bytes = 0;
        for _ in 0..READS_MAX {
            let Some(due) = next_read(queue, self.demand, self.progress.position) else { break };
            let size = (self.read_size(&due), true);
            let read = read(&queue.partition, due.start, self.demand.read_committed, size).await;
            let has_batches = read.as_ref().is_ok_and(|read| !read.0.is_empty());
            let since = queue.reads.blocked_since.get().unwrap_or_else(|| shard.reactor.now());
            queue.reads.blocked_since.set((!has_batches).then_some(since));
            let read = read?;
            shard.metrics.partitions_read.increment();
            if !has_batches || !queue.is_current() {
                queue.pause(shard, shard.reactor.now() + DOWNLOAD_PAUSE);
                break;
            }
            // A claim on the member may have arrived during the read.
            let access = isolation::access(shard, queue, &self.demand.owner.member);
            if matches!(access, Access::Claim | Access::Denied) {
                break;
            }
            self.progress.position = due.start;
            // In this order a delay never ends early.
            self.progress.wall_clock_ms = shard.reactor.wall_clock_ms();
            self.progress.now = shard.reactor.now();
            let is_isolated = access == Access::Isolated;
            queue.update(shard, |machine, _| self.offer(machine, &read, is_isolated));
            if is_isolated && let Some(last) = self.progress.acquired.last() {
                let used = Claim::Used(last.offsets.clone());
                queue.claims.borrow_mut().insert(self.demand.owner.member.clone(), used);
            }
            read_bytes += read.0.iter().map(Bytes::len).sum::<usize>();
            if self.demand.is_met() || read_bytes >= READ_BYTES_MAX {
                break;
            }
        }
        Ok(())
    }

    fn read_size(&self, due: &Range<Offset>) -> usize {
        let (batch_bytes, offset_bytes) = self.queue.reads.batch_bytes.get();
        let count = due.end.distance_from(due.start).min(self.demand.records) as usize;
        let wanted = count.saturating_sub(1) * offset_bytes + batch_bytes;
        wanted.min(self.demand.bytes).clamp(READ_BYTES_MIN, READ_BYTES_MAX)
    }

    fn offer(
        &mut self,
        machine: &mut SharePartition,
        (parts, aborted): &LogRead,
        is_isolated: bool,
    ) {
        for part in parts {
            for batch in batches(part).map_while(Result::ok) {
                if batch.len() > self.demand.bytes && !self.demand.is_first {
                    self.demand.bytes = 0;
                }
                if self.demand.is_met() {
                    return;
                }
                let is_aborted = is_aborted(&batch, aborted);
                if machine.acquire_for(&batch, is_aborted, &mut self.progress, is_isolated) {
                    self.batches.push(part.slice_ref(batch.as_bytes()));
                    self.demand.bytes = self.demand.bytes.saturating_sub(batch.len());
                    self.demand.is_first = false;
                }
                self.demand.records = self.progress.records_left;
                if !batch.is_control() {
                    let offsets = batch.last_offset_delta().max(0) as usize + 1;
                    self.queue.reads.batch_bytes.set((batch.len(), batch.len().div_ceil(offsets)));
                }
            }
        }
    }
}

pub(super) fn is_aborted(batch: &BatchView<'_>, aborted: &[AbortedTransaction]) -> bool {
    let own = (batch.producer_id(), batch.base_offset());
    let begun = aborted.partition_point(|it| (it.producer_id, it.first_offset) <= own);
    batch.is_transactional()
        && aborted[..begun]
            .last()
            .is_some_and(|it| it.producer_id == own.0 && own.1 < it.last_offset)
}

/// Checks that no other leader had taken over when the fetch arrived. One that is cut off would
/// otherwise deliver records that were acknowledged to its successor.
fn confirm(
    shard: &Rc<Shard>,
    queue: &Rc<ShareQueue>,
    demand: &Demand,
    acquired: &[Acquired],
) -> Confirmation {
    // The whole ISR has acknowledged a record that was appended while the fetch waited.
    let has_replicated = queue.reads.idle.get().is_some_and(|(time, log_end)| {
        time >= demand.arrived_at && queue.partition.high_watermark().offset() > log_end
    });
    if queue.is_deposed() {
        // The queue may continue on another core.
        queue.update(shard, |machine, _| machine.undo(&demand.owner, acquired));
        return Confirmation::Known(false);
    }
    if queue.is_current() && (has_replicated || !queue.partition.has_others()) {
        return Confirmation::Known(queue.error.get().is_none());
    }
    let ticket = queue.confirm_since(demand.arrived_at);
    let (own, queue) = (shard.clone(), queue.clone());
    let (owner, acquired) = (demand.owner.clone(), acquired.to_vec());
    let (sender, receiver) = oneshot();
    let confirmed = async move {
        let is_confirmed = queue.wait_for(&own, ticket).await.is_ok();
        if !is_confirmed {
            queue.update(&own, |machine, _| machine.undo(&owner, &acquired));
        }
        // Nobody waits any more when the connection has closed.
        let _ = sender.send(is_confirmed);
    };
    shard.reactor.spawn(Queue::Client, confirmed).detach();
    Confirmation::Coming(receiver)
}
