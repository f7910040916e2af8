//! What followers copy from the partitions that a shard leads.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use ringlane_batch::Offset;
use ringlane_controller::BrokerId;
use ringlane_isr::Subscriber;
use ringlane_sorted::{SortedMap, SortedSet};

use super::Header;
use super::ready_queue::ReadyQueue;
use super::subscriptions::Subscriptions;
use super::throttles::Throttle;
use crate::partition::{Observer, PartitionHandle, PartitionKey};

/// Partitions by the broker, and its epoch, whose replica lacks committed records.
pub(crate) type LostReplicas = SortedMap<(BrokerId, i64), SortedSet<PartitionKey>>;

/// The streams of a shard to its followers.
#[derive(Default)]
pub(crate) struct Feeds {
    next: Cell<u64>,
    open: RefCell<SortedMap<u64, Rc<Feed>>>,
    /// To be reported to the controller.
    pub(crate) lost: RefCell<LostReplicas>,
}

/// What one shard of a follower copies from this one.
pub(crate) struct Feed {
    pub(crate) follower: Subscriber,
    /// The negotiated version of the inter-broker protocol.
    pub(crate) version: u16,
    pub(crate) subscriptions: RefCell<Subscriptions<Subscription>>,
    pub(crate) ready: Rc<ReadyQueue>,
    pub(crate) is_closed: Cell<bool>,
    /// The follower's own rate. Its request for a pause arrives only after a window of batches.
    pub(crate) follower_throttle: Throttle,
}

/// A follower's subscription to one partition.
#[derive(Clone, Copy)]
pub(crate) struct Subscription {
    pub(crate) header: Header,
    pub(crate) partition: PartitionHandle,
    pub(crate) state: State,
    /// The follower is throttled, and wants no batches for now.
    pub(crate) is_paused: bool,
    /// The follower has said that consumers fetch from it.
    pub(crate) has_consumers: bool,
    pub(crate) last_read: LastRead,
}

/// What the leader last read for a subscription, which predicts its next read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LastRead {
    /// A few bytes, up to the log end.
    Small,
    /// Many bytes, up to the log end.
    Large,
    /// It did not reach the log end.
    Partial,
    /// There was none yet.
    None,
}

#[derive(Clone, Copy)]
pub(crate) enum State {
    /// The follower is to be sent a rejection.
    Rejected,
    /// The follower is to be told to truncate to this offset, or to empty its log.
    Accepted(Option<Offset>),
    /// The follower is to be told that its incomplete copy, which ends at this offset, goes on.
    Continued(Offset),
    /// The follower truncates its log, and may start at this offset or before.
    Aligning(Offset),
    /// It has been sent the batches before `next`, and this high watermark and log start.
    Sending { next: Offset, sent: Option<(Offset, Offset)> },
}

impl Feeds {
    /// Opens a stream, and returns its number.
    pub(crate) fn open(&self, broker: BrokerId, broker_epoch: i64, version: u16) -> u64 {
        let stream = self.next.replace(self.next.get() + 1);
        let follower = Subscriber { broker, broker_epoch, stream };
        let (subscriptions, ready, is_closed, follower_throttle) = Default::default();
        let feed = Feed { follower, version, subscriptions, ready, is_closed, follower_throttle };
        self.open.borrow_mut().insert(stream, Rc::new(feed));
        stream
    }

    /// Returns the stream of that number, while it is open.
    pub(crate) fn find(&self, stream: u64) -> Option<Rc<Feed>> {
        self.open.borrow().get(&stream).cloned()
    }

    /// Closes a stream, and returns it.
    pub(crate) fn close(&self, stream: u64) -> Option<Rc<Feed>> {
        let feed = self.open.borrow_mut().remove(&stream)?;
        feed.is_closed.set(true);
        feed.ready.wake();
        Some(feed)
    }
}

impl Feed {
    /// Replaces the subscription to a partition.
    pub(crate) fn insert(&self, header: Header, partition: PartitionHandle, state: State) {
        let last_read = LastRead::None;
        let subscription = Subscription {
            header,
            partition,
            state,
            is_paused: false,
            has_consumers: false,
            last_read,
        };
        self.subscriptions.borrow_mut().insert(header.key, subscription);
        self.ready.mark_ready(header.key);
    }

    /// Changes a subscription, unless a newer one has replaced it.
    pub(crate) fn change(&self, header: Header, change: impl FnOnce(&mut Subscription)) {
        let mut all = self.subscriptions.borrow_mut();
        if let Some(current) = all.get_mut(&header.key).filter(|known| known.header == header) {
            change(current);
        }
    }

    /// Returns a subscription, unless a newer one has replaced it.
    pub(crate) fn current(&self, header: Header) -> Option<Subscription> {
        self.subscriptions.borrow().get(&header.key).filter(|known| known.header == header).copied()
    }
}
