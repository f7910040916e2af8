//! Finds the shard whose partitions get most of a connection's traffic.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Instant, Reactor, ShardId};

use super::offload;
use crate::shard::Shard;

/// A window has at least this many requests with records, so that a quiet connection stays.
const REQUESTS_MIN: u32 = 32;

/// The length of the first window. It doubles with each move, so that a connection does not keep
/// following a producer that changes partitions, as Kafka's sticky partitioner does.
const WINDOW_MIN: Duration = Duration::from_secs(1);
const WINDOW_MAX: Duration = Duration::from_secs(256);

/// What a connection has sent to shards and read from them. Counts nothing until it is started.
#[derive(Default)]
pub(crate) struct Affinity {
    window: Cell<Option<Window>>,
    /// The result of the last window, if it is another shard.
    destination: Cell<Option<ShardId>>,
    /// Whether it needs encryption or decompression, which any shard can do.
    is_costly: Cell<bool>,
}

/// A weighted majority vote (Boyer and Moore), which needs no count for each shard.
#[derive(Clone, Copy)]
struct Window {
    ends_at: Instant,
    length: Duration,
    requests: u32,
    bytes: u64,
    candidate: ShardId,
    /// By how many bytes the candidate is ahead of all others together, at least.
    lead: u64,
}

impl Window {
    fn new(now: Instant, length: Duration) -> Self {
        Self {
            ends_at: now + length,
            length,
            requests: 0,
            bytes: 0,
            candidate: ShardId(0),
            lead: 0,
        }
    }

    fn add(&mut self, owner: ShardId, bytes: u64) {
        self.bytes += bytes;
        if owner == self.candidate {
            self.lead += bytes;
        } else {
            self.candidate = if bytes > self.lead { owner } else { self.candidate };
            self.lead = self.lead.abs_diff(bytes);
        }
    }

    /// Returns a shard with three quarters of the bytes, and never one with less than half.
    fn winner(&self) -> Option<ShardId> {
        (self.lead >= self.bytes.div_ceil(2)).then_some(self.candidate)
    }
}

impl Affinity {
    /// Starts to count, for a connection that has moved so many times.
    pub(crate) fn start(&self, now: Instant, moves: u32, is_encrypted: bool) {
        self.is_costly.set(is_encrypted);
        let length = WINDOW_MIN.saturating_mul(2_u32.saturating_pow(moves)).min(WINDOW_MAX);
        self.window.set(Some(Window::new(now, length)));
    }

    /// Counts the bytes of one request.
    pub(super) fn note(&self, reactor: &Reactor, by_shard: impl Iterator<Item = (ShardId, usize)>) {
        let Some(mut window) = self.window.get() else { return };
        let before = window.bytes;
        by_shard.for_each(|(owner, bytes)| window.add(owner, bytes as u64));
        window.requests += u32::from(window.bytes > before);
        if window.requests >= REQUESTS_MIN && reactor.coarse_now() >= window.ends_at {
            self.destination.set(window.winner().filter(|owner| *owner != reactor.shard()));
            window = Window::new(reactor.now(), window.length);
        }
        self.window.set(Some(window));
    }

    /// Returns as how many moves the one to `to` counts. A connection that leaves a crowded shard
    /// gets the longest window, because its own work may be what crowds it.
    pub(crate) fn weight_of_move(&self, to: ShardId) -> u32 {
        let doublings = (WINDOW_MAX.as_secs() / WINDOW_MIN.as_secs()).ilog2();
        if self.destination.get() == Some(to) { 1 } else { doublings }
    }

    pub(super) fn note_compression(&self) {
        self.is_costly.set(true);
    }

    /// Returns the shard to which the connection should move. `home` has accepted it.
    pub(crate) fn destination(&self, shard: &Rc<Shard>, home: ShardId) -> Option<ShardId> {
        let owner = self.destination.get();
        if !self.is_costly.get() {
            return owner;
        }
        let owner = owner.filter(|owner| offload::is_busier(shard, *owner) == Some(false));
        owner.or_else(|| offload::is_crowded(shard, home).then_some(home))
    }
}

#[test]
fn a_shard_wins_with_three_quarters_of_the_bytes_and_never_with_less_than_half() {
    for seed in 0..500 {
        let mut rng = ringlane_reactor::Rng::new(seed);
        let (mut window, mut bytes) = (Window::new(Instant::default(), WINDOW_MIN), [0; 4]);
        let bias = rng.below(40);
        for _ in 0..REQUESTS_MIN {
            let (owner, count) = (rng.below(4 + bias).min(3), 1 + rng.below(1000));
            window.add(ShardId(owner as u16), count);
            bytes[owner as usize] += count;
        }
        let winner = window.winner().map(|shard| usize::from(shard.0));
        assert!(winner.is_none_or(|shard| 2 * bytes[shard] >= window.bytes), "seed {seed}");
        assert!(4 * bytes[3] <= 3 * window.bytes || winner == Some(3), "seed {seed}");
    }
}
