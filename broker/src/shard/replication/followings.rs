//! What a shard copies from the partitions that other brokers lead.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_controller::{BrokerId, ShardIndex};
use ringlane_isr::Ack;
use ringlane_reactor::{Backoff, Instant};
use ringlane_sorted::{SortedMap, SortedSet};

use super::Header;
use super::ready_queue::ReadyQueue;
use crate::partition::{PartitionHandle, PartitionKey};

/// The first wait after a rejection: the leader may not know of its election yet.
const REJECTED_BACKOFF: Duration = Duration::from_millis(5);
/// How often that wait doubles.
const DOUBLINGS_MAX: u8 = 6;
/// The wait after the follower's own log has failed.
const FAILED_BACKOFF: Duration = Duration::from_secs(1);

/// The core of a broker that leads partitions.
pub(crate) type Source = (BrokerId, ShardIndex);

/// The connections of a shard to leaders.
#[derive(Default)]
pub(crate) struct Followings {
    by_source: RefCell<SortedMap<Source, Rc<Following>>>,
    sources: RefCell<SortedMap<PartitionKey, Source>>,
}

impl Followings {
    /// Sets where a partition is copied from, and in which epoch. Returns a source that is new, and
    /// needs a connection.
    pub(crate) fn want(
        &self,
        key: PartitionKey,
        wanted: Option<(Source, LeaderEpoch)>,
    ) -> Option<(Source, Rc<Following>)> {
        let (mut all, mut sources) = (self.by_source.borrow_mut(), self.sources.borrow_mut());
        let before = match wanted {
            Some((source, _)) => sources.insert(key, source).filter(|before| *before != source),
            None => sources.remove(&key),
        };
        if let Some(following) = before.and_then(|before| all.get(&before)) {
            following.want(key, None);
        }
        let (source, epoch) = wanted?;
        let is_new = !all.contains_key(&source);
        let following = all.entry(source).or_default();
        following.want(key, Some(epoch));
        is_new.then(|| (source, following.clone()))
    }

    /// Returns the source and the epoch of every subscription.
    pub(crate) fn subscribed(&self) -> SortedSet<(PartitionKey, (Source, LeaderEpoch))> {
        let mut found = SortedSet::new();
        for (source, following) in self.by_source.borrow().iter() {
            let all = following.subscriptions.borrow();
            let headers = all.values().map(|slot| slot.get().header);
            found.extend(headers.map(|it| (it.key, (*source, it.leader_epoch))));
        }
        found
    }

    /// Has every connection check whether its brokers have registered again.
    pub(crate) fn wake_all(&self) {
        self.by_source.borrow().values().for_each(|following| following.ready.wake());
    }

    /// Forgets a source from which nothing is wanted.
    pub(crate) fn close(&self, source: Source) {
        self.by_source.borrow_mut().remove(&source);
    }
}

/// What this shard copies from one core.
#[derive(Default)]
pub(crate) struct Following {
    subscriptions: RefCell<SortedMap<PartitionKey, Slot>>,
    pub(crate) ready: Rc<ReadyQueue>,
    /// When each backoff ends.
    retries: RefCell<SortedSet<(Instant, PartitionKey)>>,
    /// Rounds never repeat, also for a partition that was not wanted in between: the leader may
    /// still be sending for an earlier one.
    next_round: Cell<u32>,
}

/// Holds a partition's subscription, so that a message needs one search. Its header changes when
/// the subscription ends.
pub(crate) type Slot = Rc<Cell<Subscription>>;

/// This shard's subscription to one partition.
#[derive(Clone, Copy)]
pub(crate) struct Subscription {
    pub(crate) header: Header,
    pub(crate) partition: PartitionHandle,
    pub(crate) state: State,
    /// The last acknowledgement that was sent.
    pub(crate) ack: Option<Ack>,
    /// The leader was asked to pause.
    pub(crate) is_paused: bool,
    /// The leader was told that consumers fetch from this replica.
    pub(crate) has_consumers: bool,
    /// The leader's log start, as last received.
    pub(crate) leader_start: Offset,
    /// The durable log start, while a later one is being persisted.
    pub(crate) trimming_from: Option<Offset>,
    /// The log cannot be continued, so the follower subscribes as if it were empty.
    pub(crate) must_reset: bool,
    /// The log was aligned with this leader's in this epoch.
    pub(crate) was_aligned: bool,
    /// An incomplete copy was truncated in this epoch, so as not to end inside a transaction.
    pub(crate) was_rewound: bool,
    /// Base and next offset of a batch of the leader inside which this log ends.
    pub(crate) overlap: Option<(Offset, Offset)>,
    /// Rejections in a row.
    pub(crate) rejections: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum State {
    /// The subscription is to be sent.
    New,
    /// The leader's response is awaited.
    Subscribed,
    /// The log is being truncated.
    Aligning,
    /// The leader is to be asked for the batches from this offset on.
    Aligned(Offset),
    /// The leader sends batches, and began at this offset.
    Running(Offset),
    /// The log has failed, and the leader is to be told.
    Failed,
    /// A new subscription follows at this time.
    Backoff(Instant),
    /// The leader knows that this replica is unfit.
    Unfit,
}

impl Subscription {
    fn new(header: Header) -> Self {
        Self {
            header,
            partition: header.key.into(),
            state: State::New,
            ack: None,
            is_paused: false,
            has_consumers: false,
            leader_start: Offset::ZERO,
            trimming_from: None,
            must_reset: false,
            was_aligned: false,
            was_rewound: false,
            overlap: None,
            rejections: 0,
        }
    }
}

impl Following {
    /// Sets the leader's epoch in which a partition is copied, or ends its subscription.
    fn want(&self, key: PartitionKey, epoch: Option<LeaderEpoch>) {
        let mut all = self.subscriptions.borrow_mut();
        if all.get(&key).map(|known| known.get().header.leader_epoch) == epoch {
            return;
        }
        if let Some(slot) = all.remove(&key) {
            slot.set(Subscription::new(Header { round: self.next_round(), ..slot.get().header }));
        }
        if let Some(leader_epoch) = epoch {
            let header = Header { key, leader_epoch, round: self.next_round() };
            all.insert(key, Rc::new(Subscription::new(header).into()));
            self.ready.mark_ready(key);
        }
        self.ready.wake();
    }

    fn next_round(&self) -> u32 {
        self.next_round.replace(self.next_round.get().wrapping_add(1))
    }

    /// Returns whether no partition is wanted from this source.
    pub(crate) fn is_empty(&self) -> bool {
        self.subscriptions.borrow().is_empty()
    }

    pub(crate) fn slot(&self, key: PartitionKey) -> Option<Slot> {
        self.subscriptions.borrow().get(&key).cloned()
    }

    /// Returns the current subscription to a partition.
    pub(crate) fn find(&self, key: PartitionKey) -> Option<Subscription> {
        self.slot(key).map(|slot| slot.get())
    }

    /// Returns the subscription of that header, unless it has ended.
    pub(crate) fn current(&self, header: Header) -> Option<Subscription> {
        self.find(header.key).filter(|known| known.header == header)
    }

    /// Changes a subscription, unless it has ended.
    pub(crate) fn change(&self, header: Header, change: impl FnOnce(&mut Subscription)) {
        if let Some(slot) = self.slot(header.key).filter(|slot| slot.get().header == header) {
            let mut current = slot.get();
            change(&mut current);
            slot.set(current);
        }
    }

    /// Ends a subscription at once: whatever the leader has sent for it is ignored from here on.
    /// Its successor starts in `state`.
    pub(crate) fn end(&self, header: Header, state: State) {
        self.change(header, |current| {
            let header = Header { round: self.next_round(), ..header };
            let Subscription { ack, is_paused, leader_start, .. } = Subscription::new(header);
            *current = Subscription { header, state, ack, is_paused, leader_start, ..*current };
            current.has_consumers = false;
            if let State::Backoff(until) = state {
                self.retries.borrow_mut().insert((until, header.key));
            }
            self.ready.mark_ready(header.key);
        });
    }

    /// Ends all subscriptions, because their connection has ended.
    pub(crate) fn end_all(&self) {
        let all: Vec<_> = self.subscriptions.borrow().values().cloned().collect();
        all.into_iter().for_each(|slot| self.end(slot.get().header, State::New));
    }

    /// Ends a subscription that the leader has rejected.
    pub(crate) fn back_off_rejected(&self, header: Header, now: Instant) {
        let Some(Subscription { rejections, .. }) = self.current(header) else { return };
        self.change(header, |current| current.rejections = DOUBLINGS_MAX.min(rejections + 1));
        let delay = Backoff::new(REJECTED_BACKOFF, Duration::MAX).delay_after(rejections.into());
        self.end(header, State::Backoff(now + delay));
    }

    /// Ends a subscription after the leader was told that the log has failed.
    pub(crate) fn back_off_failed(&self, header: Header, now: Instant) {
        self.end(header, State::Backoff(now + FAILED_BACKOFF));
    }

    /// Returns when the next backoff ends.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.retries.borrow().first().map(|(until, _)| *until)
    }

    /// Renews the subscriptions whose backoff has ended.
    pub(crate) fn retry_due(&self, now: Instant) {
        while self.next_retry().is_some_and(|until| until <= now) {
            let (until, key) = self.retries.borrow_mut().pop_first().expect("one is due");
            if let Some(due) = self.find(key).filter(|due| due.state == State::Backoff(until)) {
                self.end(due.header, State::New);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlane_batch::{PartitionIndex, TopicId};

    use super::*;

    const KEY: PartitionKey = (TopicId([7; 16]), PartitionIndex(0));

    fn want(following: &Following, is_wanted: bool) -> Option<Header> {
        following.want(KEY, is_wanted.then_some(LeaderEpoch(3)));
        following.find(KEY).map(|subscription| subscription.header)
    }

    #[test]
    fn a_partition_that_is_wanted_again_gets_a_new_subscription() {
        let following = Following::default();
        let first = want(&following, true).expect("it is wanted");
        assert_eq!(want(&following, true), Some(first), "nothing has changed");
        assert_eq!(want(&following, false), None);
        let again = want(&following, true).expect("it is wanted again");
        assert_ne!(again, first, "the leader may still send for the first subscription");
        following.end_all();
        assert!(following.current(first).is_none() && following.current(again).is_none());
    }

    #[test]
    fn a_partition_leaves_its_old_source_when_it_gets_another() {
        let all = Followings::default();
        let [old, new] = [1, 2].map(|id| ((BrokerId(id), ShardIndex(0)), LeaderEpoch(3)));
        let (_, first) = all.want(KEY, Some(old)).expect("the source is new");
        assert!(all.want(KEY, Some(old)).is_none() && !first.is_empty());
        assert!(all.want(KEY, Some(new)).is_some() && first.is_empty());
        assert_eq!(all.subscribed(), SortedSet::from([(KEY, new)]));
        assert!(all.want(KEY, None).is_none() && all.subscribed().is_empty());
    }

    #[test]
    fn a_subscription_ends_when_its_backoff_begins() {
        let (following, now) = (Following::default(), Instant::from_nanos(1));
        let header = want(&following, true).expect("it is wanted");
        following.back_off_failed(header, now);
        assert!(following.current(header).is_none(), "batches on their way are ignored");
        for (waited, is_new) in [(FAILED_BACKOFF / 2, false), (FAILED_BACKOFF, true)] {
            following.retry_due(now + waited);
            assert_eq!(following.find(KEY).map(|next| next.state == State::New), Some(is_new));
        }
    }
}
