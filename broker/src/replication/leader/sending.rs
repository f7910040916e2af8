//! Builds a stream's frames and sends them. A frame is built only when the window and the socket
//! have room, so a new record waits for what is on the link, not for a backlog.

use std::time::Duration;

use ringlane_reactor::{Either, race};

use super::feed::{FRAME_BYTES, Feed, LARGE_BYTES};
use super::flow::Flow;
use super::reading::Purpose;
use super::shares::{Class, Shares};
use crate::peers::Link;
use crate::replication::message::LeaderFrame;

/// How long a high watermark that no consumer awaits may wait for the next batches. A frame of its
/// own costs a send here and a wake-up of the follower.
const HIGH_WATERMARK_DELAY: Duration = Duration::from_millis(20);

/// A link that takes less than this in a frame's time is slow even if it keeps only a short queue.
const NARROW_BYTES: usize = FRAME_BYTES / 4;

/// Sends until the link fails.
pub(super) async fn send(feed: &Feed, link: &Link, flow: &Flow<'_>) {
    let mut sender = Sender { feed, flow, shares: Shares::default(), lacks_turn: false };
    let send = async {
        let mut unsent_max = 0;
        loop {
            let mut frame = sender.next_frame().await;
            // The link may turn out to be slow while this frame is sent.
            feed.room.set(0);
            // High watermarks go with any frame. Pushed batches wait for their turn.
            if !(frame.is_urgent() && feed.open.borrow().is_urgent()) {
                feed.take_open(&mut frame);
            }
            feed.shard.metrics.replication_bytes_sent.add(frame.len() as u64);
            // A power of two, so that it rarely changes.
            let wanted = 1 << (flow.frame_bytes() / 2).ilog2();
            if std::mem::replace(&mut unsent_max, wanted) != wanted {
                link.limit_unsent(wanted);
            }
            let has_live = || feed.open.borrow().is_urgent() || !feed.behind.is_empty();
            let admit = async |left| flow.admit(left, has_live).await;
            if link.send_in_pieces(frame.finish(), admit).await.is_err() {
                return;
            }
        }
    };
    let purpose = Purpose::History { is_encrypted: link.is_encrypted() };
    race(send, race(feed.history.read_ahead(feed, flow, purpose), flow.watch_turns())).await;
}

struct Sender<'a> {
    feed: &'a Feed,
    flow: &'a Flow<'a>,
    shares: Shares,
    /// History waits for its turn.
    lacks_turn: bool,
}

impl Sender<'_> {
    /// Waits until there is something to send: the result, or high watermarks in the open frame.
    async fn next_frame(&mut self) -> LeaderFrame {
        let (shard, feed) = (&self.feed.shard, self.feed);
        self.flow.room().await;
        let is_slow = self.flow.is_slow(FRAME_BYTES);
        let (mut frame, mut deadline, mut last) = (LeaderFrame::default(), None, None);
        loop {
            let notified = feed.behind.notified();
            let limit = FRAME_BYTES.min(self.flow.frame_bytes());
            feed.room.set(if is_slow { 0 } else { limit });
            while let Some(class) = (frame.len() < limit).then(|| self.choose()).flatten() {
                // The follower handles a frame only when it has all of it. So live records share
                // none with bytes that yield, nor on a slow link with a larger class after them.
                let yields = class == Class::History && self.yielding_bytes().is_some();
                let is_narrow = is_slow || limit < NARROW_BYTES;
                let ends = |(last, yielded)| yielded != yields || is_narrow && last < class;
                if frame.is_urgent() && last.is_some_and(ends) {
                    break;
                }
                let before = frame.len();
                self.serve(class, &mut frame).await;
                self.shares.charge(class, frame.len() - before);
                last = Some((class, yields));
            }
            if frame.is_urgent() || frame.len() >= limit {
                return frame;
            }
            let is_empty = frame.len() + feed.open.borrow().len() == 0;
            if is_empty && !self.lacks_turn {
                notified.await;
                continue;
            }
            let now = shard.reactor.coarse_now();
            let due = (!is_empty).then(|| *deadline.get_or_insert(now + HIGH_WATERMARK_DELAY));
            if self.lacks_turn {
                match due.map(|due| shard.reactor.sleep_until(due)) {
                    Some(due) => self.flow.wait_for_turn(race(notified, due)).await,
                    None => self.flow.wait_for_turn(notified).await,
                }
                if due.is_some_and(|due| shard.reactor.now() >= due) {
                    return frame;
                }
            } else if let Some(due) = due
                && let Either::First(()) = race(shard.reactor.sleep_until(due), notified).await
            {
                return frame;
            }
        }
    }

    /// Returns the class to serve next.
    fn choose(&mut self) -> Option<Class> {
        let feed = self.feed;
        self.lacks_turn = self.yielding_bytes().is_some_and(|bytes| !self.flow.ask_for_turn(bytes));
        let has_history = !self.lacks_turn && feed.history.next_bytes().is_some();
        self.shares.choose(|class| match class {
            Class::Pushed => feed.open.borrow().is_urgent(),
            Class::Behind => !feed.behind.is_empty(),
            Class::History => has_history,
        })
    }

    /// Returns the size of the next read of history, unless it is too small to need a turn.
    fn yielding_bytes(&self) -> Option<usize> {
        self.feed.history.next_bytes().filter(|bytes| *bytes >= LARGE_BYTES)
    }

    async fn serve(&self, class: Class, frame: &mut LeaderFrame) {
        let (feed, before) = (self.feed, frame.len());
        match class {
            Class::Pushed => feed.take_open(frame),
            Class::Behind => {
                let key = feed.behind.pop().expect("the class is ready");
                feed.advance(key, self.flow.frame_bytes(), frame).await;
            }
            Class::History => {
                feed.history.put_next(feed, frame);
                self.flow.take_turn(frame.len() - before);
            }
        }
    }
}
