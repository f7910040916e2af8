//! Counts the bytes of requests and responses against `queued.max.request.bytes`, which is divided
//! into five pools. docs/internals/overload.md has the order in which they are taken.
//!
//! Bytes that exist are counted at once, even beyond a pool's capacity. Whoever is about to create
//! more waits in the pool's queue. Work for a client that has left counts until it ends.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Loan, Notify, Reactor, Semaphore, SharedPool, race};

/// So much of a request is read whatever the pools hold: small requests are always served, unless
/// work for clients that have left fills the shard's part.
pub(crate) const SMALL_BYTES: usize = 4096;

/// A shard borrows up to this much more than it needs, so that few requests touch a pool.
const STEP_BYTES_MAX: usize = 1 << 20;
/// It keeps what it no longer needs for so long, unless a claim waits.
const REPAY_DELAY: Duration = Duration::from_millis(250);

/// In the order in which a request takes them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Pool {
    /// Requests, as their bytes arrive. Incomplete ones can fill it.
    Requests,
    /// Whole requests that had to wait. None of them needs more, so this pool always drains.
    Reserve,
    /// The same for slow clients, who would keep the others out of the reserve for long.
    SlowReserve,
    /// Responses that are being built or sent. Those that wait for a piece can fill it.
    Responses,
    /// The next piece of a response that is sent from files, while `Responses` has no room.
    Pieces,
}

impl Pool {
    pub(crate) const ALL: [Self; 5] =
        [Self::Requests, Self::Reserve, Self::SlowReserve, Self::Responses, Self::Pieces];
    const SIXTEENTHS: [usize; 5] = [9, 1, 1, 4, 1];

    fn is_of_requests(self) -> bool {
        matches!(self, Self::Requests | Self::Reserve | Self::SlowReserve)
    }
}

/// A shard's part of one pool.
pub(crate) struct Share {
    pub(crate) pool: SharedPool,
    full_capacity: usize,
    /// Less while the process is near its limit.
    capacity: Cell<usize>,
    /// Zero for the pools that are used only while memory is short.
    pub(crate) step_bytes: usize,
    held_bytes: Cell<usize>,
    /// Covers those, and a surplus.
    loan: RefCell<Loan>,
    has_surplus: Notify,
}

impl Share {
    fn surplus_bytes(&self) -> usize {
        self.loan.borrow().amount() as usize - self.held_bytes.get()
    }

    /// Returns what the shard can take while no more than `lent_max` of the pool is lent.
    fn room_within(&self, lent_max: usize) -> usize {
        match self.pool.is_contended() {
            true => 0,
            false => (lent_max + self.surplus_bytes()).saturating_sub(self.pool.lent() as usize),
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.room_within(self.capacity.get()) > 0
    }

    /// Returns whether a quarter of the pool would be left after `bytes` more.
    pub(crate) fn has_ample_room(&self, bytes: usize) -> bool {
        self.room_within(self.capacity.get() / 4 * 3) >= bytes
    }

    /// Returns whether the pool would exceed its capacity by at most a quarter with `bytes` more.
    pub(crate) fn can_take_back(&self, bytes: usize) -> bool {
        self.pool.lent() as usize + bytes <= self.capacity.get() / 4 * 5
    }

    fn set_held(&self, bytes: usize) {
        self.held_bytes.set(bytes);
        let (mut loan, held) = (self.loan.borrow_mut(), bytes as u64);
        if held > loan.amount() {
            loan.resize(held + self.step_bytes as u64, self.capacity.get() as u64);
        }
        if held >= loan.amount() || self.step_bytes == 0 || self.pool.is_contended() {
            loan.force(held);
        } else {
            self.has_surplus.notify_all();
        }
    }

    /// Returns the surplus to the pool, as long as the shard lives.
    pub(crate) async fn repay(&self, reactor: &Reactor) {
        loop {
            if self.surplus_bytes() == 0 {
                self.has_surplus.notified().await;
            }
            race(reactor.sleep(REPAY_DELAY), self.pool.contended()).await;
            self.loan.borrow_mut().force(self.held_bytes.get() as u64);
        }
    }
}

/// All accounts of a shard.
pub(crate) struct Ledger {
    shares: [Share; 5],
    shards: usize,
    /// Of the requests, those of clients that have left, and the produces that have begun.
    left_bytes: Cell<usize>,
    produce_bytes: Cell<usize>,
    /// Notified while [`Self::is_full_of_left`] is false.
    pub(crate) left_drained: Notify,
    slow_turn: Semaphore,
    /// Each response that is being sent from files has a clone.
    streams: Rc<()>,
}

impl Ledger {
    /// Returns the ledger of one of `shards`, which divide `bytes` and have the same `pools`.
    pub(crate) fn new(pools: [SharedPool; 5], bytes: usize, shards: usize) -> Rc<Self> {
        let shares = Pool::ALL.map(|which| {
            let pool = pools[which as usize].clone();
            let capacity = (bytes / 16 * Pool::SIXTEENTHS[which as usize]).max(1);
            let is_exact = !matches!(which, Pool::Requests | Pool::Responses);
            Share {
                full_capacity: capacity,
                capacity: capacity.into(),
                step_bytes: if is_exact { 0 } else { STEP_BYTES_MAX.min(capacity / 16 / shards) },
                held_bytes: Cell::new(0),
                loan: pool.borrow(0, 0).into(),
                has_surplus: Notify::new(),
                pool,
            }
        });
        let (left_bytes, produce_bytes, left_drained, slow_turn, streams) = Default::default();
        Rc::new(Self {
            shares,
            shards,
            left_bytes,
            produce_bytes,
            left_drained,
            slow_turn,
            streams,
        })
    }

    pub(crate) fn share(&self, pool: Pool) -> &Share {
        &self.shares[pool as usize]
    }

    /// Returns the account of a new connection.
    pub(crate) fn open(self: &Rc<Self>) -> Rc<Account> {
        Rc::new(Account {
            ledger: self.clone(),
            held_bytes: Default::default(),
            has_left: false.into(),
        })
    }

    /// Returns the bytes of the requests and responses that are in memory.
    pub(crate) fn held_bytes(&self) -> usize {
        self.shares.iter().map(|share| share.held_bytes.get()).sum()
    }

    /// Counts a response that is sent from files, for as long as the first value lives. The second
    /// is its share of what sockets may hold unsent, which a container pays for.
    pub(crate) fn begin_stream(&self) -> (Rc<()>, usize) {
        let own_bytes = 2 * self.share(Pool::Responses).full_capacity / self.shards;
        (self.streams.clone(), own_bytes / (Rc::strong_count(&self.streams) - 1))
    }

    /// Returns whether half of the requests' pool is lent, and this shard's produces add much.
    pub(crate) fn is_half_full(&self) -> bool {
        let Share { capacity, pool, .. } = self.share(Pool::Requests);
        self.produce_bytes.get() * self.shards >= capacity.get() / 4
            && pool.lent() as usize >= capacity.get() / 2
    }

    /// Returns whether clients have left the shard's whole part behind. One that sends, leaves and
    /// comes again must then wait even with small requests.
    pub(crate) fn is_full_of_left(&self) -> bool {
        self.left_bytes.get() * self.shards >= self.share(Pool::Requests).capacity.get()
    }

    /// Lowers the capacity of the pools by `percent`, until the next call.
    pub(crate) fn withhold(&self, percent: u8) {
        for share in &self.shares {
            let withheld = share.full_capacity / 100 * usize::from(percent);
            share.capacity.set(share.full_capacity - withheld);
            share.pool.set_capacity(share.capacity.get() as u64);
        }
    }

    /// Returns how much of `wanted_bytes` a response may take without waiting: a quarter of the
    /// room, so that some is left for the next. Half of the pool goes to any shard that asks, and
    /// the rest only to shards that have less than their part.
    pub(crate) fn available(&self, wanted_bytes: usize) -> usize {
        let share = self.share(Pool::Responses);
        let capacity = share.capacity.get();
        let own = (capacity / self.shards).saturating_sub(share.held_bytes.get());
        let room = share.room_within(capacity / 2).max(own.min(share.room_within(capacity)));
        wanted_bytes.min(room / 4)
    }
}

/// What one connection holds.
pub(crate) struct Account {
    ledger: Rc<Ledger>,
    held_bytes: [Cell<usize>; 5],
    has_left: Cell<bool>,
}

impl Account {
    pub(crate) fn held_bytes(&self, pool: Pool) -> usize {
        self.held_bytes[pool as usize].get()
    }

    /// Counts bytes that are there already.
    pub(crate) fn take(self: &Rc<Self>, pool: Pool, bytes: usize) -> MemoryReservation {
        self.replace(pool, 0, bytes);
        MemoryReservation::new(self.clone(), pool, bytes)
    }

    /// Waits in the queue of `pool`, unless it has room, and takes `bytes`.
    pub(crate) async fn acquire(self: &Rc<Self>, pool: Pool, bytes: usize) -> MemoryReservation {
        debug_assert!(self.held_bytes(Pool::Pieces) == 0 || pool != Pool::Pieces, "{OUT_OF_ORDER}");
        let share = self.ledger.share(pool);
        if !share.has_room() {
            let claim = share.pool.claim(bytes as u64, share.capacity.get() as u64);
            let loan = Box::pin(claim.granted()).await;
            share.loan.borrow_mut().merge(loan);
        }
        self.take(pool, bytes)
    }

    /// Takes `bytes` of the requests' pool once that has ample room. This is no claim, which would
    /// hold up the prompt clients behind it. So the first caller of each shard has to poll.
    pub(crate) async fn acquire_if_ample(
        self: &Rc<Self>,
        reactor: &Reactor,
        bytes: usize,
    ) -> MemoryReservation {
        let _turn = self.ledger.slow_turn.acquire().await;
        while !self.ledger.share(Pool::Requests).has_ample_room(bytes) {
            reactor.sleep(REPAY_DELAY).await;
        }
        self.take(Pool::Requests, bytes)
    }

    /// Notes that the client sends no more requests, and may be gone.
    pub(crate) fn leave(&self) {
        if !self.has_left.replace(true) {
            let pools = Pool::ALL.into_iter().filter(|pool| pool.is_of_requests());
            let requests: usize = pools.map(|pool| self.held_bytes(pool)).sum();
            self.ledger.left_bytes.update(|left| left + requests);
        }
    }

    fn replace(&self, pool: Pool, before: usize, after: usize) {
        let (share, change) = (self.ledger.share(pool), |bytes| bytes + after - before);
        self.held_bytes[pool as usize].update(change);
        share.set_held(change(share.held_bytes.get()));
        if self.has_left.get() && pool.is_of_requests() {
            self.ledger.left_bytes.update(change);
            if !self.ledger.is_full_of_left() {
                self.ledger.left_drained.notify_all();
            }
        }
    }
}

const OUT_OF_ORDER: &str = "a request waits while it holds memory that others need to proceed";

/// Bytes that an account holds until this is dropped.
pub(crate) struct MemoryReservation {
    account: Rc<Account>,
    pool: Pool,
    bytes: Cell<usize>,
    produce_bytes: usize,
    /// Of a response: its request.
    request: Option<Rc<Self>>,
    /// Of a request: whether its response holds memory.
    has_response: Cell<bool>,
}

impl MemoryReservation {
    fn new(account: Rc<Account>, pool: Pool, bytes: usize) -> Self {
        let (produce_bytes, request, has_response) = Default::default();
        Self { account, pool, bytes: bytes.into(), produce_bytes, request, has_response }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Holds `bytes` from now on.
    pub(crate) fn set(&self, bytes: usize) {
        self.account.replace(self.pool, self.bytes.replace(bytes), bytes);
    }

    /// Moves `bytes` into a reservation of their own.
    pub(crate) fn split_off(&self, bytes: usize) -> Self {
        self.bytes.set(self.bytes().checked_sub(bytes).expect("those bytes are counted"));
        Self::new(self.account.clone(), self.pool, bytes)
    }

    /// Returns whether this may grow to `bytes`. One such step can exceed the capacity.
    pub(crate) fn can_grow_to(&self, bytes: usize) -> bool {
        bytes <= self.bytes() || self.account.ledger.share(self.pool).has_room()
    }

    /// Counts these bytes as a produce's, which may wait long for a follower.
    pub(crate) fn count_as_produce(&mut self) {
        self.produce_bytes = self.bytes();
        self.account.ledger.produce_bytes.update(|all| all + self.produce_bytes);
    }

    /// Waits for `least_bytes` for the response to this request, and takes up to `wanted_bytes`.
    pub(crate) async fn for_response(
        self: &Rc<Self>,
        wanted_bytes: usize,
        least_bytes: usize,
    ) -> Self {
        self.assert_no_response();
        let bytes = self.account.ledger.available(wanted_bytes).max(least_bytes.min(wanted_bytes));
        let mut memory = self.account.acquire(Pool::Responses, bytes).await;
        self.has_response.set(true);
        memory.request = Some(self.clone());
        memory
    }

    /// Checks that this request may wait for a fetch turn, or for its response's memory.
    pub(crate) fn assert_no_response(&self) {
        debug_assert!(!self.has_response.get(), "{OUT_OF_ORDER}");
    }

    /// Checks that this request may wait for another client, or for a time that its client chose.
    pub(crate) fn assert_holds_nothing(&self) {
        debug_assert!(self.bytes() == 0 && !self.has_response.get(), "{OUT_OF_ORDER}");
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.account.ledger.produce_bytes.update(|all| all - self.produce_bytes);
        self.request.iter().for_each(|request| request.has_response.set(false));
        self.set(0);
    }
}

#[cfg(test)]
mod tests;
