//! Bounds what each caller holds, and what all hold together: bytes, readers and instances.
//!
//! A caller never gets more than is left for the others, so a few cannot use up a budget. One
//! caller's connections are spread over all shards, so the counters are atomic.
//!
//! Bytes are also counted by topic, so that records which wait for an offline topic leave room for
//! the other topics, even for those of the same caller.
//!
//! A body that does not fit waits for room (`waiting`). Bodies grow as they arrive, so incomplete
//! ones could fill a budget and wait for each other. Therefore one at a time may overdraw it.

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ringlane_client::{Throttles, murmur2};
use ringlane_reactor::{Claim, SharedNotify, SharedPool};

use crate::error::{self, Error, Result};

/// For all bodies and unread records, unless a body may be larger than [`BODIES_AT_LIMIT`] allows.
const BUFFER_BYTES: usize = 768 << 20;
/// So one caller has room for four of the largest bodies.
const BODIES_AT_LIMIT: usize = 24;
const STREAMS_MAX: usize = 2048;
/// All callers together have so many times the readers and the instances of one.
const CALLERS_AT_LIMIT: usize = 8;
/// Callers are counted by a hash, which needs no lock. Two with the same hash share a limit.
const SLOTS: usize = 1 << 14;
/// Likewise. Two sources with the same hash wait in one line.
const SOURCES: usize = 4093;
/// No topic or caller gets more than so many times what is left: three quarters of a budget.
const TIMES_LEFT_MAX: usize = 3;
/// A topic that holds less than this part of what is left may exceed its caller's limit.
const SMALL_TOPIC_PARTS: usize = 16;
const SMALL_BODY_BYTES_MAX: u64 = 64 << 10;
/// Requests that wait may hold as much as their budget in the buffers of their connections, and at
/// least this much.
const WAITING_BYTES_MIN: usize = 16 << 20;
/// The ticket of a charge that has not waited. It comes after all others.
const NO_TICKET: u64 = u64::MAX;

/// The limits of one broker's proxies. Clones share the counters.
#[derive(Clone)]
pub struct Budgets {
    pub(crate) bytes: Arc<Budget>,
    pub(crate) pages: Arc<Budget>,
    pub(crate) readers: Arc<Budget>,
    consumers: Arc<Budget>,
    streams: Arc<Budget>,
    /// For bodies whose signature is yet to be checked. Anyone can send those, so the small ones
    /// have their own, which a few stalled uploads cannot fill.
    pub(crate) unverified: [Arc<Budget>; 2],
    /// A quota slows all producers of a principal, on whichever shard.
    pub(crate) throttles: Throttles,
}

/// One caller's part of each budget.
pub(crate) struct Accounts {
    pub(crate) bytes: Account,
    /// For rendered records. It is separate, so that stalled readers do not stop producers.
    pub(crate) pages: Account,
    pub(crate) readers: Account,
    pub(crate) consumers: Account,
    /// Produce requests that may stay open.
    pub(crate) streams: Account,
}

pub(crate) struct Budget {
    used: AtomicUsize,
    by_caller: Box<[AtomicUsize]>,
    by_topic: Box<[AtomicUsize]>,
    sources: Box<[Source]>,
    next_ticket: AtomicU64,
    /// Notified when a charge shrinks, or leaves its stage.
    room: SharedNotify,
    /// What the connections of the requests that wait have read ahead, at most.
    waiting_bytes: AtomicUsize,
    is_overdrawn: AtomicBool,
    /// The sum of [`Source::settled`].
    settled: AtomicUsize,
    caller_max: usize,
    total_max: usize,
    /// What it counts, and the remedy.
    noun: &'static str,
    advice: &'static str,
}

/// The requests of one caller to one topic.
#[derive(Default)]
struct Source {
    /// The turn of the charges that wait. Most sources never need one.
    turn: OnceLock<SharedPool>,
    /// The charges that are complete, and so will end without more room.
    settled: AtomicUsize,
}

#[derive(Clone)]
pub(crate) struct Account {
    budget: Arc<Budget>,
    slot: usize,
    topic_slot: Option<usize>,
}

/// A part of an account, until it is dropped.
pub(crate) struct Charge {
    account: Account,
    amount: usize,
    /// Its place among those that wait. It keeps that until it is complete.
    ticket: u64,
    stage: Stage,
}

/// The permission to wait, until it is dropped.
pub(crate) struct Seat(Arc<Budget>, usize);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Growing,
    /// It alone may grow beyond the limits.
    Overdrawing,
    Settled,
}

impl Budgets {
    /// Takes the values of [`crate::Config`] with these names.
    pub fn new(body_bytes_max: usize, consumers_max: usize, readers_max: usize) -> Self {
        Self::within(BUFFER_BYTES.max(BODIES_AT_LIMIT * body_bytes_max), consumers_max, readers_max)
    }

    /// Like [`Self::new`], with one bound on the bytes in memory. A third each is for bodies, for
    /// unverified bodies and for unread records, so that none of them stops the others.
    pub fn within(buffer_bytes: usize, consumers_max: usize, readers_max: usize) -> Self {
        let bytes_max = (buffer_bytes / 6).max(1);
        let unverified = || Budget::new(bytes_max / 2, 2, "unverified bytes", "Try again.");
        let readers = "See ringlane.rest.readers.max.";
        let consumers = "Delete an instance, or raise ringlane.rest.consumers.max.";
        Self {
            bytes: Budget::new(bytes_max, 2, "bytes of bodies", "Try again."),
            pages: Budget::new(bytes_max, 2, "bytes of unread records", "Try again."),
            readers: Budget::new(readers_max, CALLERS_AT_LIMIT, "readers", readers),
            consumers: Budget::new(consumers_max, CALLERS_AT_LIMIT, "instances", consumers),
            streams: Budget::new(STREAMS_MAX, 2, "open produce streams", "End one."),
            unverified: [unverified(), unverified()],
            throttles: Throttles::default(),
        }
    }

    /// Returns how many connections its readers and streams can keep open.
    pub fn connections_max(&self) -> usize {
        self.readers.total_max + self.streams.total_max
    }

    pub(crate) fn unverified(&self, endpoint: &str, sender: IpAddr, len: Option<u64>) -> Account {
        let is_small = len.is_some_and(|bytes| bytes <= SMALL_BODY_BYTES_MAX);
        let budget = self.unverified[usize::from(is_small)].clone();
        let slot = slot_of(&format!("{endpoint} {sender}"));
        Account { budget, slot, topic_slot: Some(slot_of(endpoint)) }
    }

    pub(crate) fn accounts(&self, caller: &str) -> Accounts {
        let (slot, topic_slot) = (slot_of(caller), None);
        let account = |budget: &Arc<Budget>| Account { budget: budget.clone(), slot, topic_slot };
        Accounts {
            bytes: account(&self.bytes),
            pages: account(&self.pages),
            readers: account(&self.readers),
            consumers: account(&self.consumers),
            streams: account(&self.streams),
        }
    }
}

fn slot_of(name: &str) -> usize {
    murmur2(name.as_bytes()) as usize % SLOTS
}

impl Budget {
    fn new(
        caller_max: usize,
        factor: usize,
        noun: &'static str,
        advice: &'static str,
    ) -> Arc<Self> {
        let counters = || std::iter::repeat_with(AtomicUsize::default).take(SLOTS).collect();
        let (used, by_caller, by_topic) = (AtomicUsize::new(0), counters(), counters());
        Arc::new(Self {
            used,
            by_caller,
            by_topic,
            sources: std::iter::repeat_with(Source::default).take(SOURCES).collect(),
            next_ticket: 0.into(),
            room: SharedNotify::default(),
            waiting_bytes: 0.into(),
            is_overdrawn: false.into(),
            settled: 0.into(),
            caller_max,
            total_max: caller_max * factor,
            noun,
            advice,
        })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }
}

impl Account {
    /// Returns this account, with its charges also counted for `topic`.
    pub(crate) fn for_topic(&self, topic: &str) -> Self {
        Self { topic_slot: Some(slot_of(topic)), ..self.clone() }
    }

    fn source(&self) -> &Source {
        &self.budget.sources[(self.slot * SLOTS + self.topic_slot.unwrap_or(0)) % SOURCES]
    }

    /// Admits a request that holds `read_ahead_bytes` while it waits, unless too many wait already.
    pub(crate) fn seat(&self, read_ahead_bytes: usize) -> Option<Seat> {
        let before = self.budget.waiting_bytes.fetch_add(read_ahead_bytes, Relaxed);
        let seat = Seat(self.budget.clone(), read_ahead_bytes);
        let bytes_max = self.budget.total_max.max(WAITING_BYTES_MIN);
        (read_ahead_bytes == 0 || before + read_ahead_bytes <= bytes_max).then_some(seat)
    }

    /// Waits until `has_grown` returns true. It is called whenever the budget may have more room.
    pub(crate) async fn wait_until(&self, has_grown: impl FnMut() -> bool) {
        self.budget.room.wait_until(has_grown).await;
    }

    pub(crate) fn take(&self, amount: usize) -> Result<Charge> {
        let mut charge = self.force(0);
        charge.grow(amount).map(|()| charge)
    }

    pub(crate) fn has_room(&self, amount: usize) -> bool {
        self.exceeded(amount).is_none()
    }

    /// Fails if the caller or the topic is at its limit.
    pub(crate) fn check_room(&self, amount: usize) -> Result<()> {
        let Some((holder, held, left)) = self.exceeded(amount) else { return Ok(()) };
        let Budget { noun, advice, .. } = &*self.budget;
        let problem = format!(
            "Limit reached: the {holder} has {held} {noun}, and the REST proxy has room for {left} \
             more in total. {advice}"
        );
        Err(Error::new(error::TOO_MANY, problem))
    }

    /// Returns whose limit `amount` would exceed, what that one holds, and what is left for all.
    fn exceeded(&self, amount: usize) -> Option<(&'static str, usize, usize)> {
        let Budget { by_caller, caller_max, total_max, .. } = &*self.budget;
        let own = by_caller[self.slot].load(Relaxed);
        let left = total_max.saturating_sub(self.budget.used());
        let of_topic = self.topic_slot.map(|slot| self.budget.by_topic[slot].load(Relaxed));
        if let Some(held) = of_topic.filter(|held| held + amount > TIMES_LEFT_MAX * left) {
            return Some(("topic", held, left));
        }
        let is_small = of_topic.is_some_and(|held| held + amount <= left / SMALL_TOPIC_PARTS);
        let own_max = if is_small { TIMES_LEFT_MAX * left } else { left.min(*caller_max) };
        (own + amount > own_max).then_some(("caller", own, left))
    }

    /// Counts what exists already, even beyond the limit.
    pub(crate) fn force(&self, amount: usize) -> Charge {
        let mut charge =
            Charge { account: self.clone(), amount: 0, ticket: NO_TICKET, stage: Stage::Growing };
        charge.set(amount);
        charge
    }

    /// Counts a response until its client has taken it.
    pub(crate) fn hold(&self, bytes: Vec<u8>) -> Bytes {
        struct Held(Vec<u8>, #[expect(dead_code, reason = "it counts until it is dropped")] Charge);
        impl AsRef<[u8]> for Held {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        let charge = self.force(bytes.capacity());
        Bytes::from_owner(Held(bytes, charge))
    }
}

impl Charge {
    pub(crate) fn account(&self) -> &Account {
        &self.account
    }

    pub(crate) fn grow(&mut self, amount: usize) -> Result<()> {
        self.account.check_room(amount).map(|()| self.set(self.amount + amount))
    }

    /// Grows if it is overdrawing, or has room. While others of its source wait, it must have had
    /// its turn before.
    pub(crate) fn grow_in_turn(&mut self, amount: usize) -> Result<()> {
        if self.stage == Stage::Overdrawing {
            self.set(self.amount + amount);
            return Ok(());
        }
        let turn = self.account.source().turn.get();
        if self.ticket == NO_TICKET && turn.is_some_and(|turn| turn.lent() > 0) {
            let Budget { noun, advice, .. } = &*self.account.budget;
            let problem = format!("Limit reached: earlier requests wait for {noun}. {advice}");
            return Err(Error::new(error::TOO_MANY, problem));
        }
        self.grow(amount)
    }

    /// Queues for the turn of its source, before the charges that first waited later.
    pub(crate) fn queue(&mut self) -> Claim {
        if self.ticket == NO_TICKET {
            self.ticket = self.account.budget.next_ticket.fetch_add(1, Relaxed);
        }
        self.account.source().turn.get_or_init(SharedPool::default).claim_turn(self.ticket)
    }

    /// Like [`Self::grow_in_turn`], for the holder of the turn. It overdraws unless a complete
    /// request of its source is about to make room. So the bodies for an offline topic do not get
    /// beyond their limit one by one.
    pub(crate) fn grow_as_first(&mut self, amount: usize) -> Result<()> {
        let Err(refusal) = self.grow_in_turn(amount) else { return Ok(()) };
        let (budget, source) = (&self.account.budget, self.account.source());
        if source.settled.load(Relaxed) == 0
            && (budget.used() <= budget.total_max || budget.settled.load(Relaxed) == 0)
            && !budget.is_overdrawn.swap(true, Relaxed)
        {
            self.enter(Stage::Overdrawing);
            return self.grow_in_turn(amount);
        }
        Err(refusal)
    }

    /// Says that it grows no more.
    pub(crate) fn settle(&mut self) {
        self.enter(Stage::Settled);
    }

    /// If it has waited, makes it a new charge of `amount`, for the next record of a stream.
    pub(crate) fn renew(&mut self, amount: usize) {
        if self.ticket != NO_TICKET {
            *self = self.account.force(amount);
        }
    }

    fn enter(&mut self, stage: Stage) {
        let counts = [&self.account.source().settled, &self.account.budget.settled];
        let before = std::mem::replace(&mut self.stage, stage);
        match before {
            Stage::Growing => {}
            Stage::Overdrawing => self.account.budget.is_overdrawn.store(false, Relaxed),
            Stage::Settled => counts.iter().for_each(|count| _ = count.fetch_sub(1, Relaxed)),
        }
        if stage == Stage::Settled {
            counts.iter().for_each(|count| _ = count.fetch_add(1, Relaxed));
        }
        if before != Stage::Growing {
            self.account.budget.room.notify_all();
        }
    }

    /// Changes the amount, even beyond the limit.
    pub(crate) fn set(&mut self, amount: usize) {
        let Account { budget, slot, topic_slot } = &self.account;
        let change = amount.wrapping_sub(std::mem::replace(&mut self.amount, amount));
        if change != 0 {
            budget.used.fetch_add(change, Relaxed);
            budget.by_caller[*slot].fetch_add(change, Relaxed);
            if let Some(slot) = topic_slot {
                budget.by_topic[*slot].fetch_add(change, Relaxed);
            }
        }
        if change.cast_signed() < 0 {
            budget.room.notify_all();
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.0.waiting_bytes.fetch_sub(self.1, Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
        self.enter(Stage::Growing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_dropped_makes_room() {
        let account = Budgets::new(0, 0, 10).accounts("one").readers;
        let (first, response) = (account.take(6).unwrap(), account.hold(vec![0; 4]));
        assert_eq!(account.take(1).map(drop).unwrap_err().status(), 429);
        drop((first, response));
        assert!(account.take(10).is_ok());
    }

    #[test]
    fn a_topic_that_takes_all_it_can_leaves_room_for_another_of_the_same_caller() {
        for callers in [1, 2, 500] {
            let budgets = Budgets::new(0, 0, 0);
            let take = |caller: usize, topic| {
                budgets.accounts(&caller.to_string()).bytes.for_topic(topic).take(1 << 20).ok()
            };
            let held = Vec::from_iter((0..1000).filter_map(|turn| take(turn % callers, "offline")));
            assert!((128..=192).contains(&held.len()), "{callers}: {}", held.len());
            assert!(take(0, "healthy").is_some(), "{callers}");
        }
    }

    #[test]
    fn a_caller_with_many_topics_leaves_room_for_another() {
        let budgets = Budgets::new(0, 0, 0);
        let account = budgets.accounts("one").bytes;
        let take = |topic: usize| account.for_topic(&topic.to_string()).take(1 << 20).ok();
        let held = Vec::from_iter((0..1000).filter_map(take));
        assert_eq!(held.len(), 192);
        assert!(budgets.accounts("other").bytes.take(32 << 20).is_ok());
    }

    #[test]
    fn large_unverified_bodies_leave_room_for_small_ones_and_for_callers() {
        let budgets = Budgets::new(0, 0, 0);
        let account = |len| budgets.unverified("shop", [127, 0, 0, 1].into(), len);
        let _held = Vec::from_iter(std::iter::from_fn(|| account(None).take(20_000).ok()));
        assert!(account(Some(20_000)).take(20_000).is_ok());
        assert_eq!(budgets.bytes.used(), 0);
    }

    #[test]
    fn one_body_at_a_time_overdraws_and_later_ones_do_not_overtake() {
        let account = Budgets::within(600, 0, 0).accounts("one").bytes.for_topic("logs");
        let [mut first, mut second] = [50, 50].map(|bytes| account.take(bytes).unwrap());
        assert!(first.grow_in_turn(30).is_err());
        assert!(first.grow_as_first(30).is_ok());
        let turn = second.queue();
        assert!(first.grow_in_turn(500).is_ok() && second.grow_as_first(10).is_err());
        drop(first);
        assert!(account.force(0).grow_in_turn(1).is_err(), "the second waits");
        assert!(second.grow_as_first(500).is_ok());
        drop((turn, second));
        assert!(account.force(0).grow_in_turn(1).is_ok());
    }

    #[test]
    fn a_topic_whose_bodies_are_stuck_leaves_the_overdraft_to_another() {
        let account = Budgets::within(600, 0, 0).accounts("one").bytes;
        let [mut stuck, mut next, mut other] =
            ["offline", "offline", "healthy"].map(|topic| account.for_topic(topic).force(0));
        assert!(stuck.grow_as_first(150).is_ok());
        stuck.settle();
        assert!(next.grow_as_first(1).is_err());
        assert!(other.grow_as_first(150).is_ok());
    }

    #[test]
    fn beyond_the_total_a_body_overdraws_only_if_no_other_will_make_room() {
        let account = Budgets::within(600, 0, 0).accounts("one").bytes;
        let _unread_responses = account.force(300);
        let [mut first, mut second] = ["a", "b"].map(|topic| account.for_topic(topic).force(0));
        assert!(first.grow_as_first(10).is_ok());
        first.settle();
        assert!(second.grow_as_first(10).is_err());
        drop(first);
        assert!(second.grow_as_first(10).is_ok());
    }

    #[test]
    fn what_the_waiting_requests_have_read_ahead_is_bounded() {
        let account = Budgets::within(600, 0, 0).accounts("one").bytes;
        let mut seats = Vec::from_iter(std::iter::from_fn(|| account.seat(1 << 20)));
        assert!(seats.len() == 16 && account.seat(0).is_some());
        seats.pop();
        assert!(account.seat(1 << 20).is_some());
    }

    #[test]
    fn ten_callers_that_take_all_they_can_leave_room_for_another() {
        let budgets = Budgets::new(0, 0, 128);
        let take_all = |caller: usize| {
            let account = budgets.accounts(&caller.to_string()).readers;
            Vec::from_iter(std::iter::from_fn(|| account.take(1).ok()))
        };
        let held = Vec::from_iter((0..10).map(take_all));
        assert_eq!(held[0].len(), 128);
        assert!(!take_all(10).is_empty());
    }
}
