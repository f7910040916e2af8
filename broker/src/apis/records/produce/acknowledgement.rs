//! Collects the results of the batches that a produce has on one shard. An appended batch gets its
//! result from the commit after which it may be acknowledged, as the producer's `acks` demands.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ringlane_wire::ErrorCode;

use super::append::{AppendOptions, AppendedBatch, PartitionAppend};
use super::result::ProduceResult;
use crate::partition::{Acks, Outcome, Partition, Unacknowledged, Wait, Waiter};
use crate::shard::memory::MemoryReservation;
use crate::shard::metrics::ProduceStage;
use crate::shard::{Forwarded, Shard};

/// Results, each with its slot in the response.
type List = Vec<(usize, ProduceResult)>;

/// The batches for another shard. Both lists come back, so that the shard which allocated them
/// frees them.
pub(super) struct ForwardedBatches {
    pub(super) batches: Vec<PartitionAppend>,
    pub(super) options: AppendOptions,
    pub(super) results: List,
}

/// See the module.
#[derive(Default)]
pub(super) struct Results {
    /// Weak, because the shard's partitions hold their waiters.
    shard: Weak<Shard>,
    acks: Cell<i16>,
    timeout: Cell<Duration>,
    list: RefCell<List>,
    /// The batches without a result, and one more while batches are being submitted.
    pending: Cell<usize>,
    /// The request's bytes stay counted until the last result, even if the client has left.
    memory: Cell<Option<Rc<MemoryReservation>>>,
    /// The last result wakes this task, or returns this job.
    waker: Cell<Option<Waker>>,
    job: Cell<Option<Forwarded<ForwardedBatches>>>,
}

impl Results {
    pub(super) fn new(shard: &Rc<Shard>) -> Rc<Self> {
        Rc::new(Self { shard: Rc::downgrade(shard), ..Self::default() })
    }

    /// Begins a request of this shard. [`Self::release`] follows its last batch.
    pub(super) fn begin(&self, options: &AppendOptions, memory: Rc<MemoryReservation>) {
        self.memory.set(Some(memory));
        self.start(options);
    }

    /// Begins the job of another shard. [`Self::return_with`] follows its last batch.
    pub(super) fn begin_forwarded(&self, options: &AppendOptions, list: List) {
        self.list.replace(list);
        self.start(options);
    }

    fn start(&self, options: &AppendOptions) {
        assert_eq!(self.pending.replace(1), 0, "lists are reused only after their last result");
        self.acks.set(options.acks);
        self.timeout.set(options.timeout);
    }

    pub(super) fn return_with(&self, job: Forwarded<ForwardedBatches>) {
        self.job.set(Some(job));
        self.release();
    }

    /// Counts one more result that is still to come.
    pub(super) fn hold(&self) {
        self.pending.set(self.pending.get() + 1);
    }

    /// Counts one less, and delivers the results after the last.
    pub(super) fn release(&self) {
        if self.pending.replace(self.pending.get() - 1) > 1 {
            return;
        }
        drop(self.memory.take());
        self.waker.take().into_iter().for_each(Waker::wake);
        if let Some((mut job, shard)) = self.job.take().zip(self.shard.upgrade()) {
            job.value().results = self.list.take();
            shard.router.respond(job);
        }
    }

    /// Adds a result, and returns its index.
    pub(super) fn push(&self, slot: usize, result: ProduceResult) -> usize {
        let mut list = self.list.borrow_mut();
        list.push((slot, result));
        list.len() - 1
    }

    /// Adds an appended batch, whose result becomes final when it may be acknowledged.
    pub(super) fn push_appended(self: &Rc<Self>, slot: usize, batch: AppendedBatch) {
        let AppendedBatch { partition, epoch, appended, appended_at } = batch;
        let records = appended.last_offset.0 - appended.base_offset.0 + 1;
        let result = ProduceResult {
            appended: Some((partition.key, records.unsigned_abs())),
            base_offset: appended.base_offset.0,
            log_append_time_ms: appended.log_append_time_ms.unwrap_or(-1),
            ..ErrorCode::NONE.into()
        };
        let slot = self.push(slot, result);
        if self.acks.get() != 0 {
            self.hold();
            let acks = if partition.has_others() { Acks::Leader } else { Acks::All };
            let end = appended.last_offset.plus(1);
            let wait = Wait { end, epoch, acks, deadline: None, slot, began: appended_at };
            partition.when_acknowledged(wait, self.clone());
        }
    }

    /// Ready when every batch has its result.
    pub(super) fn poll(&self, cx: &Context<'_>) -> Poll<()> {
        if self.pending.get() == 0 {
            return Poll::Ready(());
        }
        let known = self.waker.take().filter(|waker| waker.will_wake(cx.waker()));
        self.waker.set(known.or_else(|| Some(cx.waker().clone())));
        Poll::Pending
    }

    /// Shows `respond` the results in the order of their slots, and then forgets them.
    pub(super) fn take<T>(&self, respond: impl FnOnce(&[(usize, ProduceResult)]) -> T) -> T {
        let mut list = self.list.borrow_mut();
        list.sort_unstable_by_key(|(slot, _)| *slot);
        let response = respond(&list);
        list.clear();
        response
    }
}

impl Waiter for Results {
    /// The request's timeout bounds only the wait for other replicas, not the one for the local
    /// disk: a producer that times out would write its records again.
    fn wait_ended(self: Rc<Self>, partition: &Partition, wait: Wait, outcome: Outcome) {
        let Some(shard) = self.shard.upgrade() else { return };
        let (now, is_acknowledged) = (shard.reactor.coarse_now(), outcome == Some(Ok(())));
        if wait.deadline.is_some() {
            shard.metrics.end_stage(ProduceStage::Replication, wait.began, now);
        } else if is_acknowledged {
            shard.metrics.end_stage(ProduceStage::Disk, wait.began, now);
        }
        if is_acknowledged && wait.acks == Acks::Leader && self.acks.get() != 1 {
            let deadline = now + self.timeout.get();
            partition.expire_waits_from(&shard.reactor, deadline);
            let wait = Wait { acks: Acks::All, deadline: Some(deadline), began: now, ..wait };
            return partition.when_acknowledged(wait, self);
        }
        let log_start = partition.log_start();
        match (outcome, &mut self.list.borrow_mut()[wait.slot].1) {
            (Some(Ok(())), result) => result.log_start_offset = log_start.0,
            (Some(Err(cause)), result) => *result = error_code_of(cause).into(),
            (None, result) => *result = ErrorCode::REQUEST_TIMED_OUT.into(),
        }
        self.release();
    }
}

fn error_code_of(cause: Unacknowledged) -> ErrorCode {
    match cause {
        Unacknowledged::Gone => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Unacknowledged::Stopping | Unacknowledged::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        Unacknowledged::LogOffline => ErrorCode::KAFKA_STORAGE_ERROR,
        Unacknowledged::NotEnoughReplicas => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    }
}
