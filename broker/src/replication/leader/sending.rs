//! Builds a stream's frames and sends them. A frame is built only when the window has room, so a
//! new record waits for what is on the link, not for a backlog.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Either, Instant, Loan, race};
use ringlane_sorted::SortedSet;

use super::flow::Flow;
use super::history::History;
use super::messages::LARGE_BYTES;
use super::shares::{Class, Shares};
use crate::partition::PartitionKey;
use crate::peers::Link;
use crate::replication::message::LeaderFrame;
use crate::shard::Shard;
use crate::shard::replication::feeds::{Feed, LastRead, State};

/// A frame is sent once it has this many bytes, or a window of them.
const FRAME_BYTES: usize = 1 << 20;

/// How long a high watermark that no consumer awaits may wait for the next batches. A frame of its
/// own costs a send here and a wake-up of the follower.
const HIGH_WATERMARK_DELAY: Duration = Duration::from_millis(20);

/// How often a stream asks for its turn at a narrow link. After a turn it waits as long, so that
/// the others get theirs.
const TURN_INTERVAL: Duration = Duration::from_millis(20);

/// Sends until the link fails or the stream is closed.
pub(super) async fn send(shard: &Shard, stream: u64, link: &Link, flow: &Flow) {
    let (Some(feed), history) = (shard.replication.feeds.find(stream), History::default()) else {
        return;
    };
    let mut sender = Sender {
        shard,
        feed: &feed,
        flow,
        history: &history,
        light: VecDeque::new(),
        busy: VecDeque::new(),
        queued: SortedSet::new(),
        shares: Shares::default(),
        turn: None,
        next_turn_at: Instant::default(),
    };
    let send = async {
        while let Some(parts) = sender.next_frame().await {
            shard.metrics.replication_bytes_sent.add(parts.iter().map(|it| it.len() as u64).sum());
            if link.send_in_pieces(&parts, async |left| flow.admit(left).await).await.is_err() {
                return;
            }
        }
    };
    race(send, history.read_ahead(shard, &feed, flow)).await;
}

struct Sender<'a> {
    shard: &'a Shard,
    feed: &'a Feed,
    flow: &'a Flow,
    history: &'a History,
    /// The ready partitions of those two classes, each in turn.
    light: VecDeque<PartitionKey>,
    busy: VecDeque<PartitionKey>,
    /// All of both.
    queued: SortedSet<PartitionKey>,
    shares: Shares,
    /// Held while a frame with history is sent over a narrow link.
    turn: Option<Loan>,
    next_turn_at: Instant,
}

impl Sender<'_> {
    /// Waits until there is something to send. Returns the parts of a frame, or `None` once the
    /// stream is closed.
    async fn next_frame(&mut self) -> Option<Vec<Bytes>> {
        let (shard, feed) = (self.shard, self.feed);
        if self.turn.take().is_some() {
            self.next_turn_at = shard.reactor.coarse_now() + TURN_INTERVAL;
        }
        self.flow.room().await;
        let is_link_full = self.flow.take_has_waited();
        let (mut frame, mut deadline, mut last) = (LeaderFrame::new(feed.version), None, None);
        loop {
            if feed.is_closed.get() {
                return None;
            }
            let (notified, limit) = (feed.ready.notified(), FRAME_BYTES.min(self.flow.size()));
            while let Some(class) = (frame.len() < limit).then(|| self.choose()).flatten() {
                // The follower handles a frame only when it has all of it.
                if is_link_full && frame.is_urgent() && last != Some(class) {
                    break;
                }
                let before = frame.len();
                self.serve(class, &mut frame).await;
                self.shares.charge(class, frame.len() - before);
                last = Some(class);
            }
            if frame.is_urgent() || frame.len() >= limit {
                return Some(frame.finish());
            }
            self.turn = None;
            if frame.len() == 0 && self.history.next_bytes().is_some() {
                race(notified, shard.reactor.sleep(TURN_INTERVAL)).await;
                continue;
            } else if frame.len() == 0 {
                notified.await;
                continue;
            }
            let due = *deadline.get_or_insert(shard.reactor.coarse_now() + HIGH_WATERMARK_DELAY);
            if let Either::First(()) = race(shard.reactor.sleep_until(due), notified).await {
                return Some(frame.finish());
            }
        }
    }

    /// Sorts the partitions that have become ready, and returns the class to serve next.
    fn choose(&mut self) -> Option<Class> {
        while let Some(key) = self.feed.ready.pop() {
            match self.class_of(key) {
                Class::History => self.history.push(key),
                _ if !self.queued.insert(key) => {}
                Class::Light => self.light.push_back(key),
                Class::Busy => self.busy.push_back(key),
            }
        }
        let has_history = self.history.next_bytes().is_some_and(|bytes| self.claim_link(bytes));
        self.shares.choose(|class| match class {
            Class::Light => !self.light.is_empty(),
            Class::Busy => !self.busy.is_empty(),
            Class::History => has_history,
        })
    }

    /// Claims the link for `bytes` of history, and returns whether they may be sent. The streams to
    /// one follower take turns on a narrow link, or a live record would wait for a batch of each.
    fn claim_link(&mut self, bytes: usize) -> bool {
        if bytes < LARGE_BYTES || !self.flow.is_narrow(bytes) {
            return true;
        }
        if self.turn.is_none() && self.shard.reactor.now() >= self.next_turn_at {
            self.turn = self.flow.link.take_turn();
        }
        self.turn.is_some()
    }

    fn class_of(&self, key: PartitionKey) -> Class {
        let current = self.feed.subscriptions.borrow().get(&key).copied();
        let Some(current) = current.filter(|it| !it.is_paused) else { return Class::Light };
        let State::Sending { next, .. } = current.state else { return Class::Light };
        let catches_up = || {
            self.shard.partitions.find_by(&mut { current.partition }).is_some_and(|partition| {
                next < partition.log_end() && !partition.is_awaited(self.feed.follower.broker)
            })
        };
        match current.last_read {
            LastRead::Partial | LastRead::None if catches_up() => Class::History,
            LastRead::Partial | LastRead::Large => Class::Busy,
            LastRead::Small | LastRead::None => Class::Light,
        }
    }

    async fn serve(&mut self, class: Class, frame: &mut LeaderFrame) {
        let (shard, feed) = (self.shard, self.feed);
        let key = match class {
            Class::Light => self.light.pop_front(),
            Class::Busy => self.busy.pop_front(),
            Class::History => {
                let (header, read) = self.history.pop(feed).expect("the class is ready");
                return feed.push_read(shard, header, read, frame);
            }
        };
        let key = key.expect("the class is ready");
        self.queued.remove(&key);
        feed.advance(shard, key, self.flow.size(), frame).await;
    }
}
