//! Makes a stream's sender wait for the follower's receipts: live records for the stream's own
//! window, and history also for the window that it shares with the other streams.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::time::Duration;

use ringlane_isr::{Sent, Window, WindowLimits};
use ringlane_reactor::{Instant, Notify, race};

use super::frame_size::FrameSize;
use super::turns::Turns;
use crate::shard::Shard;
use crate::shard::replication::follower_links::FollowerLink;

/// A sender waits for this much room. A follower may leave as much of the smallest window
/// unreported, so it must not wait for more.
const PIECE_BYTES_MIN: usize = 16 << 10;

/// A stream without a receipt for so long leaves the shared window to the others.
const STALL_TIME: Duration = Duration::from_secs(2);

/// The windows of one stream.
pub(super) struct Flow<'a> {
    shard: &'a Shard,
    pub(super) link: FollowerLink,
    /// A follower of an older release sends none, and only its socket bounds it.
    window: RefCell<Window>,
    frame_size: Cell<FrameSize>,
    /// The pieces without a receipt. A window of frames bounds them.
    pieces: RefCell<VecDeque<Sent>>,
    received: Cell<u64>,
    acknowledged: Notify,
    turns: RefCell<Turns>,
    asked: Notify,
    /// Since when history waits for its turn.
    waits_since: Cell<Option<Instant>>,
}

impl<'a> Flow<'a> {
    pub(super) fn new(shard: &'a Shard, link: FollowerLink) -> Self {
        let (now, wall_clock_ms) = (shard.reactor.now(), shard.reactor.wall_clock_ms());
        let mut window = Window::new(&WindowLimits::STREAM, now).aligned_to(wall_clock_ms);
        // A stream that opens behind the queue of the others never sees the link without one.
        window.lower_base(link.with(|link| link.stream_base));
        Self {
            shard,
            turns: Turns::new(link.clone()).into(),
            link,
            window: window.into(),
            frame_size: Cell::new(FrameSize::INITIAL),
            pieces: RefCell::default(),
            received: Cell::new(0),
            acknowledged: Notify::new(),
            asked: Notify::new(),
            waits_since: Cell::new(None),
        }
    }

    /// Returns how many bytes are soon sent, so that a new record may wait behind them.
    pub(super) fn frame_bytes(&self) -> usize {
        let (size, now) = (self.frame_size.get(), self.shard.reactor.coarse_now());
        self.pieces.borrow().front().map_or(size.bytes, |oldest| {
            size.awaiting(oldest.in_flight(), oldest.delay(now), self.window.borrow().base())
        })
    }

    /// Returns whether the link has a queue, and a frame of `bytes` is too much for that.
    pub(super) fn is_slow(&self, bytes: usize) -> bool {
        self.frame_size.get().is_queued && self.frame_bytes() < bytes
    }

    /// Waits until the stream's window has room for a piece. Returns how large that may be.
    pub(super) async fn room(&self) -> usize {
        if self.window.borrow().room() < PIECE_BYTES_MIN {
            self.window.borrow_mut().raise_size(self.link.with(|link| link.stream_size));
            let began = self.shard.reactor.coarse_now();
            if self.wait_while(|| self.window.borrow().room() < PIECE_BYTES_MIN).await {
                let waited = self.shard.reactor.coarse_now() - began;
                self.shard.metrics.stream_held_back.borrow_mut().add(waited);
            }
        }
        self.window.borrow().room()
    }

    /// Returns whether it had to wait.
    async fn wait_while(&self, mut is_full: impl FnMut() -> bool) -> bool {
        let mut has_waited = false;
        while is_full() {
            has_waited = true;
            self.acknowledged.notified().await;
        }
        has_waited
    }

    /// Waits until some of a frame's `bytes` may be sent, and counts them. Returns how many.
    /// `has_live` says whether live records wait behind the frame.
    pub(super) async fn admit(&self, bytes: usize, mut has_live: impl FnMut() -> bool) -> usize {
        let mut shared_room = usize::MAX;
        if self.turns.borrow().has_unsent() {
            let began = self.shard.reactor.coarse_now();
            let is_full = || {
                let (turns, now) = (self.turns.borrow(), self.shard.reactor.coarse_now());
                shared_room = turns.room();
                // Only what exceeds the window hurries, so its first piece still measures the base.
                if shared_room < PIECE_BYTES_MIN && turns.may_hurry(now) && has_live() {
                    shared_room = usize::MAX;
                }
                shared_room < PIECE_BYTES_MIN
            };
            if self.wait_while(is_full).await {
                self.count_history_wait(began);
            }
        }
        let bytes = bytes.min(shared_room).min(self.room().await);
        let (now, mut turns) = (self.shard.reactor.coarse_now(), self.turns.borrow_mut());
        let sent = self.window.borrow_mut().send(bytes, now);
        self.pieces.borrow_mut().push_back(sent);
        if turns.has_unsent() {
            turns.send(bytes, sent.end(), now);
        }
        bytes
    }

    /// Queues for `bytes` of history. Returns whether they may be sent.
    pub(super) fn ask_for_turn(&self, bytes: usize) -> bool {
        let has_turn = self.turns.borrow_mut().ask(bytes);
        self.asked.notify_all();
        match (has_turn, self.waits_since.take()) {
            (false, since) => self.waits_since.set(since.or(Some(self.shard.reactor.coarse_now()))),
            (true, Some(since)) => self.count_history_wait(since),
            (true, None) => {}
        }
        has_turn
    }

    /// Waits for that turn, or until `other` completes.
    pub(super) async fn wait_for_turn(&self, other: impl Future) {
        self.turns.borrow_mut().is_awaited = true;
        race(poll_fn(|cx| self.turns.borrow().poll_turn(cx)), other).await;
        self.turns.borrow_mut().is_awaited = false;
    }

    /// Notes that this history has added `bytes` to a frame.
    pub(super) fn take_turn(&self, bytes: usize) {
        self.turns.borrow_mut().take(bytes);
    }

    pub(super) fn count_history_wait(&self, began: Instant) {
        let waited = self.shard.reactor.coarse_now() - began;
        self.shard.metrics.history_held_back.borrow_mut().add(waited);
    }

    /// Keeps a stream whose follower does not read from holding up the others. It never returns.
    pub(super) async fn watch_turns(&self) {
        loop {
            while self.turns.borrow().is_idle() {
                self.asked.notified().await;
            }
            let before = (self.received.get(), self.waits_since.get());
            self.shard.reactor.sleep(STALL_TIME).await;
            if (self.received.get(), self.waits_since.get()) == before {
                self.turns.borrow_mut().give_up();
            }
        }
    }

    /// Notes that the follower has received the first `received` bytes.
    pub(super) fn acknowledge(&self, received: u64) {
        let (mut window, mut pieces) = (self.window.borrow_mut(), self.pieces.borrow_mut());
        self.received.set(received);
        window.acknowledge(received);
        let count = pieces.partition_point(|piece| piece.end() <= received);
        // The receipt has waited least for the last of them.
        if let Some(last) = pieces.drain(..count).next_back() {
            let (now, size, base) = (self.shard.reactor.now(), window.size(), window.base());
            window.measure(last, now);
            self.frame_size
                .update(|it| it.measure(last.in_flight(), last.delay(now), window.base()));
            if (window.size(), window.base()) != (size, base) {
                let has_shrunk = window.late_at() == Some(now);
                let has_room = window.late_at().is_none() && !self.frame_size.get().is_queued;
                self.link.with(|link| {
                    if has_room {
                        link.stream_size = link.stream_size.max(window.size());
                    } else if has_shrunk {
                        link.stream_size = 0;
                    }
                    if window.base() != base {
                        link.stream_base = window.base();
                    }
                    // History must not take the queue of live records or other leaders as its base.
                    if has_shrunk || window.base() != base {
                        link.history.lower_base(window.base());
                    }
                });
            }
        }
        let mut turns = self.turns.borrow_mut();
        if !turns.is_idle() {
            turns.acknowledge(received, self.shard.reactor.now());
        }
        drop((window, pieces, turns));
        self.acknowledged.notify_all();
    }
}
