//! A stream's subscriptions. A partition pushes each new batch and high watermark into the stream's
//! open frame if the follower is caught up. Any other follower is queued, and read for.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use ringlane_batch::Offset;
use ringlane_isr::Subscriber;
use ringlane_sorted::SortedMap;

use super::history::History;
use crate::partition::{NewBatch, Observer, Partition, PartitionHandle, PartitionKey};
use crate::replication::message::{LeaderFrame, Position, V8};
use crate::shard::Shard;
use crate::shard::replication::Header;
use crate::shard::replication::ready_queue::ReadyQueue;
use crate::shard::replication::throttles::Throttle;

/// A frame is sent once it has this many bytes, or fewer on a slow link.
pub(super) const FRAME_BYTES: usize = 1 << 20;

/// A partition pushes less than this into a frame also on a slow link, and so passes busy ones.
pub(super) const LARGE_BYTES: usize = 8 << 10;

/// What one shard of a follower copies from this one.
pub(super) struct Feed {
    pub(super) shard: Rc<Shard>,
    pub(super) follower: Subscriber,
    /// The negotiated version of the inter-broker protocol.
    pub(super) version: u16,
    pub(super) subscriptions: RefCell<SortedMap<PartitionKey, Rc<Subscription>>>,
    /// The messages that wait for the sender, and how often it has taken them.
    pub(super) open: RefCell<LeaderFrame>,
    taken: Cell<u64>,
    /// Up to which size the open frame takes large pushes.
    pub(super) room: Cell<usize>,
    /// The partitions to read for, besides those of `history`. The sender waits on it.
    pub(super) behind: Rc<ReadyQueue>,
    pub(super) history: History,
    /// The follower's own rate. Its request for a pause arrives only after a window of batches.
    pub(super) follower_throttle: Throttle,
}

/// A follower's subscription to one partition.
pub(super) struct Subscription {
    feed: Weak<Feed>,
    pub(super) header: Header,
    pub(super) partition: PartitionHandle,
    pub(super) state: Cell<State>,
    /// The high watermark and the log start that the follower was last sent.
    pub(super) sent: Cell<Option<(Offset, Offset)>>,
    /// The follower is throttled, and wants no batches for now.
    pub(super) is_paused: Cell<bool>,
    /// The follower has said that consumers fetch from it.
    pub(super) has_consumers: Cell<bool>,
    /// The follower has been sent the append times of the batches before this offset.
    pub(super) dated_end: Cell<Option<Offset>>,
    /// Its last message reached the log end.
    reached_end: Cell<bool>,
    /// `Feed::taken` at its last push, and its bytes in that frame.
    pushed: Cell<(u64, usize)>,
}

#[derive(Clone, Copy)]
pub(super) enum State {
    /// The follower truncates its log, and may start at this offset or before.
    Aligning(Offset),
    /// It has been sent the batches before this offset.
    Sending(Offset),
}

impl Subscription {
    /// Returns the offset from which the follower wants batches now.
    pub(super) fn next(&self) -> Option<Offset> {
        let State::Sending(next) = self.state.get() else { return None };
        (!self.is_paused.get()).then_some(next)
    }

    /// Notes that the batches of `offsets` are sent, and returns what is sent with them.
    pub(super) fn advance(&self, partition: &Partition, offsets: Range<Offset>) -> Position {
        let log = &partition.log;
        let (high_watermark, log_start) =
            (partition.high_watermark().offset(), log.log_start().offset());
        self.state.set(State::Sending(offsets.end));
        self.sent.set(Some((high_watermark, log_start)));
        self.reached_end.set(offsets.end >= partition.log_end());
        // Taken after a read, during which compaction may have replaced a segment.
        let (follows, compacted_end) = (Some(offsets.start), log.compacted_end());
        Position { high_watermark, log_start, follows, compacted_end }
    }
}

impl Observer for Subscription {
    fn notify(&self, partition: &Partition, appended: Option<&NewBatch>) {
        if let Some(feed) = self.feed.upgrade()
            && !feed.push(self, partition, appended)
        {
            feed.queue(self, partition);
        }
    }
}

impl Feed {
    pub(super) fn new(shard: Rc<Shard>, follower: Subscriber, version: u16) -> Rc<Self> {
        let (subscriptions, taken, room, behind, history, follower_throttle) = Default::default();
        let open = LeaderFrame::default().into();
        Rc::new(Self {
            shard,
            follower,
            version,
            subscriptions,
            open,
            taken,
            room,
            behind,
            history,
            follower_throttle,
        })
    }

    /// Replaces the subscription to a partition with one that may start at `limit` or before.
    pub(super) fn insert(self: &Rc<Self>, header: Header, partition: &Partition, limit: Offset) {
        let subscription = Rc::new(Subscription {
            feed: Rc::downgrade(self),
            header,
            partition: self.shard.partitions.handle(header.key),
            state: State::Aligning(limit).into(),
            sent: Cell::default(),
            is_paused: Cell::default(),
            has_consumers: Cell::default(),
            dated_end: Cell::default(),
            reached_end: Cell::default(),
            pushed: Cell::default(),
        });
        partition.observe(Rc::downgrade(&subscription) as _);
        self.subscriptions.borrow_mut().insert(header.key, subscription);
    }

    pub(super) fn find(&self, key: PartitionKey) -> Option<Rc<Subscription>> {
        self.subscriptions.borrow().get(&key).cloned()
    }

    /// Returns a subscription, unless a newer one has replaced it.
    pub(super) fn current(&self, header: Header) -> Option<Rc<Subscription>> {
        self.find(header.key).filter(|known| known.header == header)
    }

    pub(super) fn unsubscribe(&self, key: PartitionKey) {
        self.subscriptions.borrow_mut().remove(&key);
        if let Some(partition) = self.shard.partitions.find(key) {
            partition.unsubscribe(self.follower);
        }
    }

    /// Adds what is new in a partition to the open frame. Returns false if it must be read instead.
    fn push(&self, to: &Subscription, partition: &Partition, new: Option<&NewBatch>) -> bool {
        let end = partition.log_end();
        let (from, batches) =
            new.map_or((end, &[][..]), |new| (new.base, std::slice::from_ref(&new.bytes)));
        let (len, pushed) = (new.map_or(0, |new| new.bytes.len()), self.pushed_bytes(to));
        let room = if pushed + len < LARGE_BYTES { FRAME_BYTES } else { self.room.get() };
        let mut open = self.open.borrow_mut();
        let (before, was_urgent) = (open.len(), open.is_urgent());
        // Only a follower outside the ISR is ever paused by a throttle.
        let may_push = |is_in_sync| is_in_sync || !self.may_pause(partition);
        if to.next() != Some(from)
            || before + len > room
            || !partition
                .is_stream_in_sync(self.follower, to.header.leader_epoch)
                .is_some_and(may_push)
        {
            return false;
        }
        if len > 0 && self.is_throttled(partition) {
            let throttle = &self.shard.replication.throttles.sent;
            throttle.take_replicated(len, true, self.shard.reactor.now());
        }
        if len > 0 && partition.is_mirror() {
            self.date(to, partition, (end, false), &mut open);
        }
        self.put(to, partition, from..end, batches, &mut open);
        to.pushed.set((self.taken.get(), pushed + open.len() - before));
        if open.is_urgent() != was_urgent || before == 0 && open.len() > 0 {
            self.behind.wake();
        }
        true
    }

    /// Tells a follower when the batches before `next` were appended, if it `is_behind` or they
    /// are a mirror's backlog. It gets other batches so soon that its own clock will do.
    pub(super) fn date(
        &self,
        to: &Subscription,
        partition: &Partition,
        (next, is_behind): (Offset, bool),
        frame: &mut LeaderFrame,
    ) {
        let is_old = is_behind || partition.log.dating().copied_end() >= Some(next);
        if is_old && to.dated_end.get() < Some(next) && self.version >= V8 {
            let (end, ages) = partition.append_ages(self.shard.timestamp_ms());
            frame.push_append_ages(to.header, end, &ages);
            to.dated_end.set(Some(end));
        }
    }

    /// Returns how many bytes a subscription has in the open frame.
    pub(super) fn pushed_bytes(&self, of: &Subscription) -> usize {
        let (frame, bytes) = of.pushed.get();
        if frame == self.taken.get() { bytes } else { 0 }
    }

    /// Moves the messages of the open frame to the end of `frame`.
    pub(super) fn take_open(&self, frame: &mut LeaderFrame) {
        frame.append(&mut self.open.borrow_mut());
        self.taken.update(|count| count + 1);
    }

    /// Has the sender read for a subscription.
    pub(super) fn queue(&self, of: &Subscription, partition: &Partition) {
        if self.is_history(of, partition) && !self.behind.contains(partition.key) {
            self.history.push(partition.key);
        } else {
            self.behind.mark_ready(partition.key);
        }
    }

    /// Returns whether the follower catches up, and no producer waits for it.
    pub(super) fn is_history(&self, of: &Subscription, partition: &Partition) -> bool {
        !of.reached_end.get()
            && of.next().is_some_and(|next| next < partition.log_end())
            && !partition.is_awaited(self.follower.broker)
    }

    /// Adds the `batches` of `offsets` to `frame`, or else a new high watermark or log start.
    pub(super) fn put(
        &self,
        to: &Subscription,
        partition: &Partition,
        offsets: Range<Offset>,
        batches: &[Bytes],
        frame: &mut LeaderFrame,
    ) {
        let (sent, position) = (to.sent.get(), to.advance(partition, offsets));
        if batches.is_empty() && sent == to.sent.get() {
            return;
        }
        // DeleteRecords waits until the followers have the new log start. A successor below the
        // minimum ISR could not advance its high watermark by itself.
        let may_wait = batches.is_empty()
            && !to.has_consumers.get()
            && partition.can_spare_a_replica()
            && sent.is_some_and(|(_, sent_start)| sent_start == position.log_start);
        if may_wait {
            frame.push_unawaited(to.header, position);
        } else {
            frame.push_batches(to.header, position, batches);
        }
    }

    /// Returns whether a throttle or the balancer's pace applies to a follower outside the ISR.
    fn may_pause(&self, partition: &Partition) -> bool {
        self.is_throttled(partition)
            || self.throttle_of_follower(&self.shard, partition).is_some()
            || self.shard.replication.throttles.balancer.applies_to(partition, self.follower.broker)
    }

    /// Returns whether `leader.replication.throttled.replicas` names this replica.
    pub(super) fn is_throttled(&self, partition: &Partition) -> bool {
        let (index, broker) = (partition.key.1.0, self.shard.broker().0);
        partition.config().leader_replication_throttled_replicas.contains(index, broker)
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.subscriptions.take().keys().for_each(|key| self.unsubscribe(*key));
    }
}
