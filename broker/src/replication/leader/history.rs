//! Reads ahead for the followers that catch up. Their reads may wait for the disk, and must not
//! hold up the partitions that share their stream.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use ringlane_reactor::{Loan, Notify};
use ringlane_sorted::SortedMap;

use super::feed::Feed;
use super::flow::Flow;
use super::reading::{Purpose, Read};
use crate::partition::PartitionKey;
use crate::replication::errors::Cause;
use crate::replication::message::LeaderFrame;
use crate::shard::replication::Header;

/// The reader pauses once so many bytes wait to be sent, or a frame of them.
const AHEAD_BYTES: usize = 1 << 20;

/// What a read counts as until its size is known: about the largest batch by default.
const READ_BYTES: u64 = 1 << 20;

/// A subscription, and the result of a read for it.
type Fetched = (Header, Result<Read, Cause>);

/// The partitions of a stream that catch up, each in turn.
#[derive(Default)]
pub(super) struct History {
    /// Those that are queued, being read or fetched, and whether each has become ready again.
    members: RefCell<SortedMap<PartitionKey, bool>>,
    queue: RefCell<VecDeque<PartitionKey>>,
    fetched: RefCell<VecDeque<(Fetched, Loan)>>,
    fetched_bytes: Cell<usize>,
    changed: Notify,
}

impl History {
    /// Queues a partition, unless it has its turn already.
    pub(super) fn push(&self, key: PartitionKey) {
        let mut members = self.members.borrow_mut();
        if let Some(is_ready) = members.get_mut(&key) {
            return *is_ready = true;
        }
        members.insert(key, false);
        self.queue.borrow_mut().push_back(key);
        self.changed.notify_all();
    }

    /// Returns the size of the oldest read, if there is one.
    pub(super) fn next_bytes(&self) -> Option<usize> {
        self.fetched.borrow().front().map(|(_, loan)| loan.amount() as usize)
    }

    /// Adds the oldest read to `frame`, and ends its partition's turn.
    pub(super) fn put_next(&self, feed: &Feed, frame: &mut LeaderFrame) {
        let Some(((header, read), loan)) = self.fetched.borrow_mut().pop_front() else { return };
        self.fetched_bytes.update(|bytes| bytes - loan.amount() as usize);
        feed.put_read(header, read, frame);
        self.end_turn(feed, header.key);
        self.changed.notify_all();
    }

    fn end_turn(&self, feed: &Feed, key: PartitionKey) {
        let is_ready = self.members.borrow_mut().remove(&key) == Some(true);
        let Some(current) = feed.find(key).filter(|_| is_ready) else { return };
        match feed.subscribed(&current) {
            Ok(partition) => feed.queue(&current, &partition),
            Err(_) => feed.behind.mark_ready(key),
        }
    }

    /// Reads for the queued partitions. It never returns.
    pub(super) async fn read_ahead(&self, feed: &Feed, flow: &Flow<'_>, purpose: Purpose) {
        let shard = &feed.shard;
        loop {
            let has_room = self.fetched_bytes.get() < AHEAD_BYTES.min(flow.frame_bytes());
            let Some(key) = has_room.then(|| self.queue.borrow_mut().pop_front()).flatten() else {
                self.changed.notified().await;
                continue;
            };
            let capacity = shard.replication.follower_links.read_ahead_bytes() as u64;
            let claim = flow.link.with(|link| link.reading.clone()).claim(READ_BYTES, capacity);
            let began = shard.reactor.coarse_now();
            let mut loan = claim.granted().await;
            flow.count_history_wait(began);
            match feed.find(key).and_then(|current| Some((current.next()?, current))) {
                Some((next, current)) => {
                    let read = match feed.subscribed(&current) {
                        Ok(led) => feed.read(led, next, flow.frame_bytes(), purpose).await,
                        Err(cause) => Err(cause),
                    };
                    loan.force(read.as_ref().map_or(0, Read::len) as u64);
                    self.fetched_bytes.update(|bytes| bytes + loan.amount() as usize);
                    self.fetched.borrow_mut().push_back(((current.header, read), loan));
                    feed.behind.wake();
                }
                None => self.end_turn(feed, key),
            }
            shard.reactor.yield_if_due().await;
        }
    }
}
