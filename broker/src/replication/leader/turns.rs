//! A stream's part of the window that the history of all streams to its follower shares.

use std::collections::VecDeque;
use std::task::{Context, Poll};
use std::time::Duration;

use ringlane_isr::Sent;
use ringlane_reactor::{Claim, Instant, Loan, SharedPool};

use crate::shard::replication::follower_links::FollowerLink;

/// History that is late for so long yields to the queue of others, and may take long for a batch.
const YIELDING_TIME: Duration = Duration::from_millis(250);

/// History on its way, which ends at `end` of the stream's bytes.
struct Piece {
    end: u64,
    bytes: usize,
    sent: Sent,
}

pub(super) struct Turns {
    link: FollowerLink,
    pool: SharedPool,
    /// For the next read, until it is granted.
    claim: Option<Claim>,
    /// For that read, from then on.
    next: Option<Loan>,
    /// The sender waits for the grant, so it is not stuck in a write.
    pub(super) is_awaited: bool,
    /// The reads that are in frames, with the bytes that have not arrived.
    taken: VecDeque<Loan>,
    /// How many of those have not been written.
    unsent: usize,
    pieces: VecDeque<Piece>,
    /// The bytes of all pieces.
    in_flight: usize,
}

impl Turns {
    pub(super) fn new(link: FollowerLink) -> Self {
        let (pool, (claim, next, is_awaited, taken, pieces)) =
            (link.with(|it| it.sending.clone()), Default::default());
        Self { link, pool, claim, next, is_awaited, taken, unsent: 0, pieces, in_flight: 0 }
    }

    fn size(&self) -> usize {
        self.link.with(|link| link.history.size())
    }

    /// Returns how much more of a frame may be written. The pool bounds the sum of all streams.
    pub(super) fn room(&self) -> usize {
        self.size().saturating_sub(self.in_flight)
    }

    /// Returns whether a frame may exceed that for the sake of live records: the window is small
    /// because of others, or has yet to grow. Otherwise it would only lengthen the link's queue.
    pub(super) fn may_hurry(&self, now: Instant) -> bool {
        self.link.with(|link| {
            let window = &link.history;
            window.late_for(now) >= YIELDING_TIME || window.late_at().is_none() && window.may_grow()
        })
    }

    /// Returns whether it has nothing in the window, and waits for nothing.
    pub(super) fn is_idle(&self) -> bool {
        self.claim.is_none() && self.next.is_none() && self.taken.is_empty()
    }

    /// Returns whether the frame that is being written has history left.
    pub(super) fn has_unsent(&self) -> bool {
        self.unsent > 0
    }

    /// Queues for the next read, of `bytes`. Returns whether it is its turn.
    pub(super) fn ask(&mut self, bytes: usize) -> bool {
        if self.next.is_none() {
            let claim = self.claim.take();
            let mut claim =
                claim.unwrap_or_else(|| self.pool.claim(bytes as u64, self.size() as u64));
            self.next = claim.try_take();
            self.claim = self.next.is_none().then_some(claim);
        }
        self.next.is_some()
    }

    /// Ready when the sender should ask again.
    pub(super) fn poll_turn(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.claim.as_ref().map_or(Poll::Ready(()), |claim| claim.poll_granted(cx))
    }

    /// Notes that this read has added `bytes` to a frame: fewer if its subscription has moved on.
    pub(super) fn take(&mut self, bytes: usize) {
        if let Some(loan) = self.next.take().filter(|loan| loan.amount() <= bytes as u64) {
            self.unsent += loan.amount() as usize;
            self.taken.push_back(loan);
        }
    }

    /// Notes that `bytes` of that frame are written, up to `end`.
    pub(super) fn send(&mut self, bytes: usize, end: u64, now: Instant) {
        let bytes = bytes.min(self.unsent);
        self.unsent -= bytes;
        self.in_flight += bytes;
        let sent = self.link.with(|link| link.history.send(bytes, now));
        self.pieces.push_back(Piece { end, bytes, sent });
    }

    /// Notes that the follower has the first `received` bytes of the stream.
    pub(super) fn acknowledge(&mut self, received: u64, now: Instant) {
        if let Some(last) = self.release(received) {
            self.link.with(|link| link.history.measure(last, now));
            self.pool.set_capacity(self.size() as u64);
        }
    }

    /// Leaves the window to the other streams. It keeps a claim that its sender still waits for.
    pub(super) fn give_up(&mut self) {
        self.release(u64::MAX);
        if !self.is_awaited {
            (self.claim, self.next) = (None, None);
        }
        self.taken.clear();
        self.unsent = 0;
    }

    /// Takes the bytes up to `received` out of the window. Returns the last complete piece.
    fn release(&mut self, received: u64) -> Option<Sent> {
        let (mut bytes, mut last) = (0, None);
        while let Some(piece) = self.pieces.front_mut() {
            let left = piece.end.saturating_sub(received).min(piece.bytes as u64) as usize;
            bytes += std::mem::replace(&mut piece.bytes, left) - left;
            if piece.end > received {
                break;
            }
            last = self.pieces.pop_front().map(|piece| piece.sent);
        }
        self.in_flight -= bytes;
        if bytes > 0 {
            self.link.with(|link| {
                link.history_received += bytes as u64;
                link.history.acknowledge(link.history_received);
            });
        }
        while let Some(loan) = self.taken.front_mut().filter(|_| bytes > 0) {
            let part = bytes.min(loan.amount() as usize);
            loan.force(loan.amount() - part as u64);
            bytes -= part;
            if loan.amount() == 0 {
                self.taken.pop_front();
            }
        }
        last
    }
}

impl Drop for Turns {
    fn drop(&mut self) {
        self.release(u64::MAX);
    }
}

#[cfg(test)]
mod tests {
    use ringlane_controller::BrokerId;

    use super::*;
    use crate::shard::replication::follower_links::FollowerLinks;

    const BATCH: usize = 1 << 20;

    #[test]
    fn the_next_stream_has_its_turn_when_a_batch_has_nearly_arrived_or_is_given_up() {
        let now = Instant::default();
        let ends: [fn(Turns) -> Option<Turns>; 3] = [
            |mut first| {
                first.acknowledge(BATCH as u64 - 1000, Instant::default());
                Some(first)
            },
            |mut first| {
                first.give_up();
                Some(first)
            },
            |_| None,
        ];
        for end in ends {
            let link = FollowerLinks::default().to((BrokerId(2), 1), now, 0);
            let [mut first, mut second] = [(); 2].map(|()| Turns::new(link.clone()));
            assert!(first.ask(BATCH));
            first.take(BATCH);
            first.send(BATCH, BATCH as u64, now);
            first.acknowledge(BATCH as u64 / 2, now);
            assert!(!second.ask(BATCH));
            let _first = end(first);
            assert!(second.ask(BATCH));
            assert!(link.with(|link| link.history.in_flight()) <= 1000);
        }
    }
}
