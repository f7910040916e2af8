//! A share partition: the delivery state of one partition for one share group.
//!
//! ```text
//! unread ─► available ─► locked ─► settled
//!    │         ▲          │  │        ▲
//!    └────► waiting ◄─────┘  └► dead ─┘
//! ```
//!
//! Retention also makes unread, available and waiting records dead.
//!
//! Changes take effect at once and are never rolled back. The caller stores them, and confirms an
//! acknowledgement only after that. Locks and deadlines are not stored.

mod acknowledge;
mod acquire;
mod policy;
mod spans;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_reactor::Instant;

use crate::dead_letter::{GivenUp, Reason};
use crate::state::{DeliveryState, State, StateBatch, StateBatches};
use policy::end_of_wait;
use spans::{Span, Spans, Status, UNBOUNDED};

pub use acknowledge::{AcknowledgeType, Acknowledgements};
pub use acquire::{Acquired, Acquisition};
pub use policy::Policy;
pub use spans::Owner;

/// Limits the ranges that wait for their dead letters, and so the size of the stored state.
pub const DEAD_RANGES_MAX: usize = 10_000;

/// Added to the stored delivery count of an expired record, because Kafka's state has no cause.
const EXPIRED_COUNT_BASE: i16 = 1000;

/// Records by what has happened to them since [`SharePartition::take_counts`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Locked for a member.
    pub delivered: i64,
    /// Accepted by a member.
    pub accepted: i64,
    /// Released by a member, or by the end of its session.
    pub released: i64,
    /// Rejected by a member.
    pub rejected: i64,
    /// Their lock ran out.
    pub expired: i64,
    /// They reached the delivery limit.
    pub exhausted: i64,
    /// Deleted from the log before they were settled.
    pub deleted: i64,
}

/// The offsets that are not settled.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Backlog {
    /// All of them.
    pub lag: i64,
    /// Those that members hold.
    pub locked: i64,
    /// Those that wait for their delay or back-off.
    pub waiting: i64,
    /// Those that wait for their dead letter.
    pub dead: i64,
    /// Whether [`Policy::waiting_ranges_max`] holds back new records.
    pub is_at_range_limit: bool,
}

/// The delivery state of one partition for one share group, under one leader.
#[derive(Clone)]
pub struct SharePartition {
    policy: Policy,
    state_epoch: i32,
    leader_epoch: LeaderEpoch,
    spans: Spans,
    /// What [`Self::take_change`] has not returned yet.
    unstored: StateBatches,
    counts: Counts,
}

impl SharePartition {
    /// Returns about how much memory it takes.
    pub fn memory_bytes(&self) -> usize {
        const PARTITION_BYTES: usize = 3000;
        const SPAN_BYTES: usize = 250;
        PARTITION_BYTES + SPAN_BYTES * self.spans.count()
    }

    /// Continues from a stored state, whose start offset is resolved. Back-offs start again.
    pub fn load(state: &State, policy: Policy, now: Instant) -> Self {
        let mut this = Self {
            policy,
            state_epoch: state.state_epoch,
            leader_epoch: state.leader_epoch,
            spans: Spans::default(),
            unstored: StateBatches::default(),
            counts: Counts::default(),
        };
        let offsets = state.start_offset..UNBOUNDED;
        this.spans.insert(Span { offsets, status: Status::Unread, delivery_count: 0 });
        let mut batches = state.batches.clone();
        batches.trim(state.start_offset);
        for StateBatch { offsets, state, mut delivery_count } in batches.iter().cloned() {
            let is_exhausted = delivery_count >= policy.delivery_limit;
            let status = match state {
                DeliveryState::Available => after(now, policy.backoff_after(delivery_count)),
                DeliveryState::Archiving if delivery_count >= EXPIRED_COUNT_BASE => {
                    delivery_count -= EXPIRED_COUNT_BASE;
                    Status::Dead(Reason::Expired)
                }
                DeliveryState::Archiving if is_exhausted => Status::Dead(Reason::DeliveryLimit),
                DeliveryState::Archiving => Status::Dead(Reason::Rejected),
                DeliveryState::Acknowledged | DeliveryState::Archived => {
                    this.spans.cut(&offsets);
                    continue;
                }
            };
            this.spans.set(Span { offsets, status, delivery_count });
        }
        this.spans.check_invariants();
        this
    }

    /// Applies new settings. Locks keep their deadlines, and waits adapt to new maximums.
    pub fn configure(&mut self, policy: Policy, now: Instant) {
        let old = std::mem::replace(&mut self.policy, policy);
        if old == policy {
            return;
        }
        let waiting: Vec<_> = self.spans.all_of(&self.spans.waiting).cloned().collect();
        for span in waiting {
            let wait = policy.backoff_after(span.delivery_count);
            let status = match span.status {
                _ if span.delivery_count == 0 && old.delay_max == policy.delay_max => continue,
                _ if span.delivery_count == 0 => Status::Unread,
                Status::Waiting(until) if until > end_of_wait(now, wait) => after(now, wait),
                _ => continue,
            };
            self.spans.set(Span { status, ..span });
        }
        self.spans.check_invariants();
    }

    /// Continues under a later epoch of the same leader, which the coordinator has stored.
    pub fn enter_epoch(&mut self, leader_epoch: LeaderEpoch) {
        self.leader_epoch = leader_epoch;
    }

    /// Returns when [`Self::tick`] is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.spans.next_deadline().map(|(deadline, _)| deadline)
    }

    /// Ends the locks and waits whose deadline has come.
    pub fn tick(&mut self, now: Instant) {
        while let Some((_, span)) = self.spans.next_deadline().filter(|next| next.0 <= now) {
            let span = span.clone();
            if matches!(span.status, Status::Waiting(_)) {
                self.spans.set(Span { status: Status::Available, ..span });
            } else {
                self.counts.expired += span.len();
                self.retry(span, now);
            }
        }
        self.spans.check_invariants();
    }

    /// Settles the records that the log no longer has, except locked and dead ones.
    pub fn trim(&mut self, log_start: Offset) {
        self.counts.deleted += self.skip(self.spans.start()..log_start);
        self.spans.check_invariants();
    }

    /// Returns whether there is a change to store.
    pub fn has_change(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Returns what has changed since the last call, which may be nothing.
    pub fn take_change(&mut self) -> State {
        let (start_offset, mut batches) = (self.spans.start(), std::mem::take(&mut self.unstored));
        batches.trim(start_offset);
        let Self { state_epoch, leader_epoch, .. } = *self;
        State { state_epoch, leader_epoch, start_offset, batches, ..State::default() }
    }

    /// Returns whether a summary from the coordinator belongs to the state that was loaded.
    pub fn is_described_by(&self, summary: &State) -> bool {
        (summary.state_epoch, summary.leader_epoch) == (self.state_epoch, self.leader_epoch)
    }

    /// Returns the records that wait for their dead letter, in order.
    pub fn given_up(&self) -> impl Iterator<Item = GivenUp> {
        self.spans.all_of(&self.spans.dead).map(|span| {
            let Status::Dead(reason) = span.status else { unreachable!("the index is by status") };
            GivenUp { offsets: span.offsets.clone(), delivery_count: span.delivery_count, reason }
        })
    }

    /// Settles records whose dead letters are durable.
    pub fn settle_dead(&mut self, offsets: Range<Offset>) {
        while let Some(span) = self.spans.first_in(&self.spans.dead, offsets.clone()) {
            self.settle(span.offsets);
        }
        self.spans.check_invariants();
    }

    /// Returns whether deliveries wait until dead letters are written.
    pub fn is_at_dead_limit(&self) -> bool {
        self.spans.dead.starts.len() >= DEAD_RANGES_MAX
    }

    /// Returns the counts since the last call.
    pub fn take_counts(&mut self) -> Counts {
        std::mem::take(&mut self.counts)
    }

    /// Returns what is left to do in a log that ends at `end`.
    pub fn backlog(&self, end: Offset) -> Backlog {
        let Spans { unread, available, waiting, locked, dead, .. } = &self.spans;
        let (waiting, locked, dead) = (waiting.records, locked.records, dead.records);
        let unread = (unread.records - UNBOUNDED.distance_from(end)).max(0);
        let lag = unread + available.records + waiting + locked + dead;
        Backlog { lag, locked, waiting, dead, is_at_range_limit: self.is_at_range_limit() }
    }

    /// Like [`Self::backlog`], but the lag leaves out what was deleted before the start of `log`.
    pub fn backlog_in(&self, log: Range<Offset>) -> Backlog {
        let backlog = self.backlog(log.end);
        let deleted = self.spans.count_before(log.start.min(log.end));
        Backlog { lag: (backlog.lag - deleted).max(0), ..backlog }
    }

    fn is_at_range_limit(&self) -> bool {
        let ranges = self.spans.waiting.starts.len() + self.spans.available.starts.len();
        ranges >= self.policy.waiting_ranges_max
    }

    /// Settles offsets that have nothing to deliver, and returns how many were not settled yet.
    fn skip(&mut self, offsets: Range<Offset>) -> i64 {
        let mut count = 0;
        while let Some(span) = self.first_deliverable(&offsets) {
            count += span.len();
            self.settle(span.offsets);
        }
        count
    }

    /// Returns the first of `offsets` that are unread, available or waiting.
    fn first_deliverable(&self, offsets: &Range<Offset>) -> Option<Span> {
        if offsets.is_empty() {
            return None;
        }
        let Spans { unread, available, waiting, .. } = &self.spans;
        let first = [unread, available, waiting].map(|it| self.spans.first_in(it, offsets.clone()));
        first.into_iter().flatten().min_by_key(|span| span.offsets.start)
    }

    fn settle(&mut self, offsets: Range<Offset>) {
        self.spans.cut(&offsets);
        let state = DeliveryState::Acknowledged;
        self.unstored.merge(StateBatch { offsets, state, delivery_count: 1 });
    }

    /// Handles a failed delivery.
    fn retry(&mut self, span: Span, now: Instant) {
        if span.delivery_count >= self.policy.delivery_limit {
            self.counts.exhausted += span.len();
            return self.give_up(span, Reason::DeliveryLimit);
        }
        let status = after(now, self.policy.backoff_after(span.delivery_count));
        self.set_and_store(Span { status, ..span }, DeliveryState::Available);
    }

    fn give_up(&mut self, span: Span, reason: Reason) {
        if !self.policy.has_dead_letters {
            return self.settle(span.offsets);
        }
        self.set_and_store(Span { status: Status::Dead(reason), ..span }, DeliveryState::Archiving);
    }

    fn set_and_store(&mut self, span: Span, state: DeliveryState) {
        let base =
            if span.status == Status::Dead(Reason::Expired) { EXPIRED_COUNT_BASE } else { 0 };
        let (offsets, delivery_count) =
            (span.offsets.clone(), span.delivery_count.saturating_add(base));
        self.unstored.merge(StateBatch { offsets, state, delivery_count });
        self.spans.set(span);
    }
}

/// Returns the status of records that are due after `wait`.
fn after(now: Instant, wait: Duration) -> Status {
    if wait.is_zero() { Status::Available } else { Status::Waiting(end_of_wait(now, wait)) }
}
