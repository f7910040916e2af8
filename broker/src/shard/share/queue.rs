//! A queue: a share partition at its leader, with what its requests and its task wait on.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_reactor::{Instant, Notify};
use ringlane_share::partition::{Counts, SharePartition};
use ringlane_share::state::{State, StateKey};
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;

use super::claims::Claim;
use super::settings::ShareSettings;
use super::writes::{Ticket, Writes};
use crate::partition::Partition;
use crate::shard::Shard;

/// How long a request waits for the share coordinator. Clients give up after 30 s.
const STORE_TIMEOUT: Duration = Duration::from_secs(15);

/// A share partition under one leader and one state epoch.
///
/// Contract: requests change the state machine through [`ShareQueue::update`]. Only the queue's
/// task (`crate::share::task`) talks to the coordinator.
pub(crate) struct ShareQueue {
    pub(crate) key: StateKey,
    pub(crate) partition: Rc<Partition>,
    /// The epoch that the coordinator has stored. The task makes it follow the partition's.
    pub(crate) leader_epoch: Cell<LeaderEpoch>,
    opened_in: LeaderEpoch,
    pub(crate) opened_at: Instant,
    /// Whether anything has asked for it since its task last looked.
    pub(crate) is_used: Cell<bool>,
    /// `None` until the state is loaded, and once the queue is closed.
    pub(crate) machine: RefCell<Option<SharePartition>>,
    /// Why it was closed. FENCED_STATE_EPOCH means that a new queue can take over.
    pub(crate) error: Cell<Option<ErrorCode>>,
    pub(crate) writes: RefCell<Writes>,
    /// What the coordinator has once the write in flight has succeeded.
    pub(crate) sent: RefCell<State>,
    /// The members that are to get a last delivery.
    pub(crate) claims: RefCell<SortedMap<Arc<str>, Claim>>,
    /// Retention waits for the records before this offset.
    pub(crate) expired_end: Cell<Offset>,
    pub(crate) reads: Reads,
    /// When the task next calls `tick`.
    pub(crate) timer: Cell<Option<Instant>>,
    /// Wakes the task.
    pub(crate) work: Notify,
    /// Wakes fetches. They watch the partition for new records themselves.
    pub(crate) ready: Notify,
    /// A write has finished, or the queue was closed.
    pub(crate) stored: Notify,
}

/// What the fetches of a queue share.
#[derive(Default)]
pub(crate) struct Reads {
    /// One fetch reads at a time, because a second one would read the same records.
    pub(crate) is_busy: Cell<bool>,
    paused_until: Cell<Option<Instant>>,
    pub(crate) fetched_at: Cell<Instant>,
    /// Since when reads fail, or wait for tiered storage.
    pub(crate) blocked_since: Cell<Option<Instant>>,
    /// When a fetch last found nothing to read, and the log end at that time.
    pub(crate) idle: Cell<Option<(Instant, Offset)>>,
    /// The size of the last batch, and its bytes for each offset.
    pub(crate) batch_bytes: Cell<(usize, usize)>,
}

impl ShareQueue {
    pub(crate) fn new(group: Arc<str>, partition: Rc<Partition>, now: Instant) -> Rc<Self> {
        Rc::new(Self {
            key: StateKey { group, partition: partition.key },
            leader_epoch: Cell::new(partition.leader_epoch()),
            opened_in: partition.leader_epoch(),
            partition,
            opened_at: now,
            is_used: Cell::new(true),
            machine: RefCell::default(),
            error: Cell::default(),
            writes: RefCell::default(),
            sent: RefCell::default(),
            claims: RefCell::default(),
            expired_end: Cell::new(Offset::ZERO),
            reads: Reads { fetched_at: Cell::new(now), ..Reads::default() },
            timer: Cell::default(),
            work: Notify::new(),
            ready: Notify::new(),
            stored: Notify::new(),
        })
    }

    /// Returns whether the replica has stopped leading since the queue was opened.
    pub(crate) fn is_deposed(&self) -> bool {
        !self.partition.has_led_since(self.opened_in) || self.partition.is_gone()
    }

    /// Returns whether the queue may read the log. In a new epoch, the coordinator must first
    /// confirm that no other leader came between.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_deposed() && self.partition.leader_epoch() == self.leader_epoch.get()
    }

    /// Ends the task, and fails the requests that wait.
    pub(crate) fn close(&self, error: ErrorCode) {
        self.error.set(self.error.get().or(Some(error)));
        self.machine.take();
        [&self.work, &self.ready, &self.stored].into_iter().for_each(Notify::notify_all);
    }

    /// Calls `look` if the state is loaded.
    pub(crate) fn inspect<R>(&self, look: impl FnOnce(&SharePartition) -> R) -> Option<R> {
        self.machine.borrow().as_ref().map(look)
    }

    /// Calls `change` if the state is loaded, and wakes whoever that concerns.
    pub(crate) fn update<R>(
        &self,
        shard: &Shard,
        change: impl FnOnce(&mut SharePartition, Instant) -> R,
    ) -> Option<R> {
        let (settings, now) = (ShareSettings::of(shard, &self.key.group), shard.reactor.now());
        let mut borrowed = self.machine.borrow_mut();
        let machine = borrowed.as_mut()?;
        machine.configure(settings.policy, now);
        let result = change(machine, now);
        machine.trim(self.partition.log_start());
        count(shard, machine.take_counts());
        if machine.has_change() {
            self.writes.borrow_mut().request();
            self.work.notify_all();
        }
        let pause = self.reads.paused_until.get().filter(|until| *until > now);
        self.reads.paused_until.set(pause);
        // A timer that fires early costs less than moving it at each acknowledgement.
        let timer = [self.timer.get(), machine.next_deadline(), pause].into_iter().flatten().min();
        if self.timer.replace(timer) != timer {
            self.work.notify_all();
        }
        drop(borrowed);
        if self.is_readable(settings.read_committed, self.opened_at) {
            self.ready.notify_all();
        }
        Some(result)
    }

    /// Keeps fetches from reading before `until`.
    pub(crate) fn pause(&self, shard: &Shard, until: Instant) {
        self.update(shard, |_, _| self.reads.paused_until.set(Some(until)));
    }

    /// Returns the end of what the group may read.
    pub(crate) fn readable_end(&self, read_committed: bool) -> Offset {
        if read_committed {
            self.partition.last_stable_offset().offset()
        } else {
            self.partition.high_watermark().offset()
        }
    }

    /// Returns whether a session that gained a partition at `joined_at` should read now.
    pub(crate) fn is_readable(&self, read_committed: bool, joined_at: Instant) -> bool {
        let (writes, readable) = (self.writes.borrow(), self.readable_end(read_committed));
        let is_held = self.reads.is_busy.get() || self.reads.paused_until.get().is_some();
        !is_held
            && self.is_current()
            && !writes.is_stalled
            && writes.is_confirmed_since(joined_at)
            && self.inspect(|it| it.next_read(Offset::ZERO..readable)).flatten().is_some()
    }

    /// Returns a write whose success proves that the queue was not fenced at `time`.
    pub(crate) fn confirm_since(&self, time: Instant) -> Ticket {
        let ticket = self.writes.borrow_mut().request_since(time);
        if self.writes.borrow().is_wanted() {
            self.work.notify_all();
        }
        ticket
    }

    /// Waits for a write. After an error its changes may still be stored.
    pub(crate) async fn wait_for(&self, shard: &Shard, ticket: Ticket) -> Result<(), ErrorCode> {
        let finished = async {
            while !self.writes.borrow().has_finished(ticket) {
                if self.error.get().is_some() {
                    return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                }
                self.stored.notified().await;
            }
            Ok(())
        };
        let result = shard.reactor.timeout(STORE_TIMEOUT, finished).await;
        result.unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))
    }
}

fn count(shard: &Shard, counts: Counts) {
    let metrics = &shard.metrics;
    metrics.share_records_delivered.add(counts.delivered as u64);
    metrics.share_records_accepted.add(counts.accepted as u64);
    metrics.share_records_released.add(counts.released as u64);
    metrics.share_records_rejected.add(counts.rejected as u64);
    metrics.share_locks_expired.add(counts.expired as u64);
    metrics.share_records_exhausted.add(counts.exhausted as u64);
    metrics.share_records_deleted.add(counts.deleted as u64);
}
