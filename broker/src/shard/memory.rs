//! Limits the bytes that a shard's connections hold: unanswered requests and unsent responses. At
//! the limit, connections wait, and those whose clients have stalled are closed. Work for a client
//! that has left still counts until it ends: an append keeps its batch while it waits for the disk.
//!
//! Incomplete requests free no memory by themselves. When they are most of what the shard holds, a
//! connection may exceed the limit to finish its request. All shards together do so by at most one
//! request of the largest size, which is also Kafka's bound.
//!
//! A slow client reserves the rest of its request at once, and leaves a quarter of the memory to
//! prompt ones.

mod pace;
mod stall;

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_reactor::{Instant, Loan, Notify, Reactor, Semaphore, SharedPool, race};
use ringlane_sorted::SortedMap;
use ringlane_transport::Stream;

use pace::Pace;
use stall::{CHECK_INTERVAL, Stall};

/// A connection that holds less than this is read whatever other connections hold: small requests
/// are always served, unless work for clients that have left fills the bound by itself.
pub(crate) const SMALL_BYTES: usize = 4096;

/// The pause between two evictions, in which the first one frees its memory.
const EVICTION_INTERVAL: Duration = Duration::from_millis(10);

/// How often a waiting connection asks the pool. Other shards return memory without a notification.
const POOL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A shard borrows this much more than it needs, so that few requests touch the pool.
const LOAN_STEP: usize = 1 << 20;
const REPAY_INTERVAL: Duration = Duration::from_millis(250);

/// Why the broker closes a connection.
#[derive(Clone, Copy)]
pub(crate) struct Closure {
    /// For the log.
    pub(crate) reason: &'static str,
    /// Its produces may never end, and its client must find another broker.
    pub(crate) is_urgent: bool,
}

/// How far a connection is with its first request after ApiVersions and SASL. franz-go takes a
/// close before that response for a wrong setting, and fails its buffered records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstResponse {
    NotRequested,
    Owed,
    Sending,
    Sent,
}

/// What one connection holds.
pub(crate) struct Account {
    ledger: Rc<Ledger>,
    number: u64,
    held_bytes: Cell<usize>,
    /// Of these, the bytes of requests that have not begun.
    inbound_bytes: Cell<usize>,
    /// The unfilled part of an incomplete request's buffer. Only the ledger counts it, so that it
    /// makes no small request wait.
    spare_bytes: Cell<usize>,
    /// What a slow client's request still lacks, once there was room for all of that.
    reserved_bytes: Cell<usize>,
    pace: RefCell<Pace>,
    /// Covers the rest of the request that is being received beyond the limit.
    overdraft: RefCell<Option<Loan>>,
    /// `None` for the broker's own requests, and once the connection has ended.
    stream: RefCell<Option<Stream>>,
    stall: RefCell<Stall>,
    progressed_at: Cell<Instant>,
    /// How many of its produces have begun and have no result yet.
    pub(crate) produces: Cell<usize>,
    pub(crate) first_response: Cell<FirstResponse>,
    has_left: Cell<bool>,
    closure: Cell<Option<Closure>>,
    closed: Notify,
}

/// All accounts of a shard.
pub(crate) struct Ledger {
    /// What the shard may always hold. It borrows more from `pool`, which has `pool_bytes`.
    own_bytes: usize,
    pool: SharedPool,
    pool_bytes: u64,
    /// What is not lent of that, because the process is near its limit.
    withheld_bytes: Cell<u64>,
    /// Lends up to `overdraft_bytes` beyond all of that.
    overdrafts: SharedPool,
    overdraft_bytes: u64,
    loan: RefCell<Loan>,
    borrowed: Notify,
    held_bytes: Cell<usize>,
    /// Of these, the bytes of requests that have not begun.
    inbound_bytes: Cell<usize>,
    /// Of `held_bytes`, what is held for clients that have left.
    left_bytes: Cell<usize>,
    /// Of `held_bytes`, those of produces that have begun.
    produce_bytes: Cell<usize>,
    accounts: RefCell<SortedMap<u64, Weak<Account>>>,
    next: Cell<u64>,
    /// How many connections are writing to their clients.
    sending_count: Cell<usize>,
    /// Each response that is being sent from files has a clone.
    streams: Rc<()>,
    /// Only the first of the responses that wait for room asks for it.
    response_turn: Semaphore,
    room: Notify,
    next_check: Cell<Instant>,
    next_eviction: Cell<Instant>,
}

impl Ledger {
    /// A ledger that makes connections wait above `own_bytes` and what it can borrow from `pool`.
    pub(crate) fn new(
        own_bytes: usize,
        [pool, overdrafts]: [SharedPool; 2],
        pool_bytes: u64,
        overdraft_bytes: u64,
    ) -> Rc<Self> {
        Rc::new(Self {
            own_bytes,
            loan: pool.borrow(0, 0).into(),
            pool,
            pool_bytes,
            withheld_bytes: Cell::new(0),
            overdrafts,
            overdraft_bytes,
            borrowed: Notify::new(),
            held_bytes: Cell::new(0),
            inbound_bytes: Cell::new(0),
            left_bytes: Cell::new(0),
            produce_bytes: Cell::new(0),
            accounts: RefCell::new(SortedMap::new()),
            next: Cell::new(0),
            sending_count: Cell::new(0),
            streams: Rc::default(),
            response_turn: Semaphore::default(),
            room: Notify::new(),
            next_check: Cell::default(),
            next_eviction: Cell::default(),
        })
    }

    /// An account for a new connection.
    pub(crate) fn open(self: &Rc<Self>, now: Instant, stream: Option<Stream>) -> Rc<Account> {
        let number = self.next.replace(self.next.get() + 1);
        let account = Rc::new(Account {
            ledger: self.clone(),
            number,
            held_bytes: Cell::new(0),
            inbound_bytes: Cell::new(0),
            spare_bytes: Cell::new(0),
            reserved_bytes: Cell::new(0),
            pace: RefCell::default(),
            overdraft: RefCell::default(),
            stream: RefCell::new(stream),
            stall: RefCell::default(),
            progressed_at: Cell::new(now),
            produces: Cell::new(0),
            first_response: Cell::new(FirstResponse::NotRequested),
            has_left: Cell::new(false),
            closure: Cell::new(None),
            closed: Notify::new(),
        });
        self.accounts.borrow_mut().insert(number, Rc::downgrade(&account));
        account
    }

    /// Tells every connection that has not moved for `idle` to close; answers when the stalest of
    /// the others last moved. One that waits for the result of a produce is not idle.
    pub(crate) fn close_idle(&self, now: Instant, idle: Duration) -> Option<Instant> {
        let mut oldest = None;
        for account in self.accounts.borrow().values().filter_map(Weak::upgrade) {
            if account.produces.get() > 0 && !account.is_sending() {
                continue;
            }
            let progressed_at = account.progressed_at.get();
            if progressed_at + idle <= now {
                account.close("connections.max.idle.ms exceeded");
            } else {
                oldest =
                    Some(oldest.map_or(progressed_at, |oldest: Instant| oldest.min(progressed_at)));
            }
        }
        oldest
    }

    /// Tells every connection to close, without waiting long for its produces.
    pub(crate) fn close_all(&self, reason: &'static str) {
        for account in self.accounts.borrow().values().filter_map(Weak::upgrade) {
            account.close_with(Closure { reason, is_urgent: true });
        }
    }

    /// Like [`Self::close_all`], but spares the connections that are still in their handshake.
    pub(crate) fn close_established(&self, reason: &'static str) {
        for account in self.accounts.borrow().values().filter_map(Weak::upgrade) {
            if account.first_response.get() != FirstResponse::NotRequested {
                account.close_with(Closure { reason, is_urgent: true });
            }
        }
    }

    /// Returns whether a connection that has moved within `silence` lacks its first response.
    pub(crate) fn has_new_connection(&self, now: Instant, silence: Duration) -> bool {
        self.accounts.borrow().values().filter_map(Weak::upgrade).any(|account| {
            account.first_response.get() != FirstResponse::Sent
                && account.stream.borrow().is_some()
                && now < account.progressed_at.get() + silence
        })
    }

    /// Returns the bytes of the requests and responses that are in memory.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes.get()
    }

    /// Counts a response that is sent from files, for as long as the first value lives. The second
    /// is its share of what sockets may hold unsent, which a container pays for.
    pub(crate) fn begin_stream(&self) -> (Rc<()>, usize) {
        (self.streams.clone(), self.own_bytes / (Rc::strong_count(&self.streams) - 1))
    }

    /// Returns whether produces hold half of the shard's own memory, and half of the pool is lent.
    pub(crate) fn is_half_full(&self) -> bool {
        self.produce_bytes.get() >= self.own_bytes / 2 && self.pool.lent() >= self.lendable() / 2
    }

    /// Borrows `percent` less of the pool, until the next call.
    pub(crate) fn withhold(&self, percent: u8) {
        self.withheld_bytes.set(self.pool_bytes / 100 * u64::from(percent));
    }

    fn lendable(&self) -> u64 {
        self.pool_bytes.saturating_sub(self.withheld_bytes.get())
    }

    fn limit_bytes(&self) -> usize {
        self.own_bytes + self.loan.borrow().amount() as usize
    }

    /// Borrows until `bytes` more fit, as long as less than `lent_max` of the pool is lent.
    fn borrow_for(&self, bytes: usize, lent_max: u64) {
        let wanted = self.held_bytes.get().saturating_add(bytes);
        if wanted > self.limit_bytes() && lent_max > 0 && self.pool.lent() < lent_max {
            let amount = (wanted - self.own_bytes).saturating_add(LOAN_STEP);
            self.loan.borrow_mut().resize(amount as u64, lent_max);
            self.borrowed.notify_all();
        }
    }

    /// Returns unused memory to the pool, as long as the shard lives. While the pool is exhausted,
    /// it also closes stalled connections, for which other shards' connections may be waiting.
    pub(crate) async fn repay(&self, reactor: &Reactor) {
        loop {
            if self.limit_bytes() == self.own_bytes {
                self.borrowed.notified().await;
            }
            reactor.sleep(REPAY_INTERVAL).await;
            let used = self.held_bytes.get().saturating_sub(self.own_bytes) as u64;
            if used > 0 && self.pool.lent() >= self.lendable() {
                self.evict_one(reactor.now());
            }
            // The step leaves room for the next read, and a capacity of 0 lets it only shrink.
            self.loan.borrow_mut().resize(if used > 0 { used + LOAN_STEP as u64 } else { 0 }, 0);
        }
    }

    fn is_full(&self) -> bool {
        self.held_bytes.get() >= self.limit_bytes()
    }

    /// Whether what clients left behind fills the bound: no connection could make room, and none is
    /// read. A client that sends, leaves and comes again would otherwise have another request taken
    /// up each time.
    fn is_full_of_left(&self) -> bool {
        self.left_bytes.get() >= self.limit_bytes()
    }

    /// Returns whether the shard is below its limit, after it has borrowed what it can.
    fn has_room(&self) -> bool {
        self.borrow_for(1, self.lendable());
        !self.is_full()
    }

    /// Returns whether a slow client may reserve `bytes`. While requests that have begun hold most
    /// of the memory, prompt clients use their quarter, and it waits for room as they do.
    fn has_room_for_slow(&self, bytes: usize) -> bool {
        let (bytes, lent_max) = match self.is_congested() {
            true => (bytes + self.own_bytes / 4, self.lendable() / 4 * 3),
            false => (bytes, self.lendable()),
        };
        self.borrow_for(bytes, lent_max);
        // What the shard has borrowed beyond that was for prompt clients.
        let excess = self.pool.lent().saturating_sub(lent_max).min(self.loan.borrow().amount());
        self.held_bytes.get() + bytes + excess as usize <= self.limit_bytes()
    }

    /// Returns whether waiting for room could be in vain, because requests that have not begun hold
    /// most of the memory.
    fn is_congested(&self) -> bool {
        2 * (self.held_bytes.get() - self.inbound_bytes.get()) < self.limit_bytes()
    }

    /// Waits until there is room, or until `may_exceed` agrees.
    async fn wait_for_room(&self, reactor: &Reactor, may_exceed: impl Fn() -> bool) {
        self.wait_until(reactor, || self.has_room(), may_exceed).await;
    }

    /// Like [`Self::wait_for_room`], with another test for room. Closes stalled connections.
    async fn wait_until(
        &self,
        reactor: &Reactor,
        has_room: impl Fn() -> bool,
        may_exceed: impl Fn() -> bool,
    ) {
        while !has_room() {
            let (room, now) = (self.room.notified(), reactor.now());
            let again = self.evict_one(now).min(now + POOL_POLL_INTERVAL);
            if may_exceed() {
                return;
            }
            race(room, reactor.sleep_until(again)).await;
        }
    }

    /// Closes the connection that holds most, among those whose clients have stalled. Returns when
    /// to call this again.
    fn evict_one(&self, now: Instant) -> Instant {
        if now < self.next_eviction.get() {
            return self.next_eviction.get();
        }
        let accounts = self.accounts.borrow();
        let open = || accounts.values().filter_map(Weak::upgrade).filter(|one| !one.is_closing());
        if now >= self.next_check.get() {
            self.next_check.set(now + CHECK_INTERVAL);
            open().for_each(|account| account.check_for_stall());
        }
        let stalled = open().filter(|account| account.has_stalled());
        let stalled = stalled.filter(|account| account.has_left.get() || !self.is_full_of_left());
        let victim = stalled.max_by_key(|account| account.held_bytes.get());
        let victim = victim.filter(|victim| victim.held_bytes.get() > 0);
        let next = victim.map_or(self.next_check.get(), |victim| {
            victim.close("stalled at queued.max.request.bytes");
            now + EVICTION_INTERVAL
        });
        self.next_eviction.set(next);
        next
    }
}

impl Account {
    /// Holds bytes that are there already, such as those of a response.
    pub(crate) fn take(self: &Rc<Self>, bytes: usize) -> MemoryReservation {
        self.add(bytes);
        MemoryReservation {
            account: self.clone(),
            bytes: bytes.into(),
            produce_bytes: 0,
            _overdraft: None,
        }
    }

    /// Holds bytes that came from the socket, until [`Account::take_inbound`] gives them to a
    /// request.
    pub(crate) fn receive(&self, bytes: usize, now: Instant) {
        self.add(bytes);
        self.inbound_bytes.set(self.inbound_bytes.get() + bytes);
        self.ledger.inbound_bytes.set(self.ledger.inbound_bytes.get() + bytes);
        self.reserved_bytes.update(|reserved| reserved.saturating_sub(bytes));
        self.pace.borrow_mut().end_read(now);
        self.stall.borrow_mut().receive(bytes);
        self.progressed(now);
    }

    /// Holds `bytes` for the unfilled part of an incomplete request's buffer.
    pub(crate) fn set_spare(&self, bytes: usize) {
        let bytes = bytes.max(self.reserved_bytes.get());
        let before = self.spare_bytes.replace(bytes);
        if before != bytes {
            self.ledger.held_bytes.update(|held| held + bytes - before);
            self.ledger.inbound_bytes.update(|inbound| inbound + bytes - before);
        }
    }

    /// Returns the bytes of the requests that have not begun.
    pub(crate) fn inbound_bytes(&self) -> usize {
        self.inbound_bytes.get()
    }

    /// Returns the memory of the next request, which has `bytes` and begins now.
    pub(crate) fn take_inbound(self: &Rc<Self>, bytes: usize) -> MemoryReservation {
        let left = self.inbound_bytes.get().checked_sub(bytes);
        self.inbound_bytes.set(left.expect("a request has been received"));
        self.ledger.inbound_bytes.set(self.ledger.inbound_bytes.get() - bytes);
        MemoryReservation {
            account: self.clone(),
            bytes: bytes.into(),
            produce_bytes: 0,
            _overdraft: self.overdraft.take(),
        }
    }

    /// The connection takes no more requests, and its client may be gone. What work for it still
    /// holds stays on the account until it is dropped.
    pub(crate) fn end_requests(self: &Rc<Self>) {
        self.reserved_bytes.set(0);
        self.set_spare(0);
        drop(self.take_inbound(self.inbound_bytes.get()));
        self.stop_receiving();
        if !self.has_left.replace(true) {
            self.ledger.left_bytes.set(self.ledger.left_bytes.get() + self.held_bytes.get());
        }
    }

    /// Like [`Self::end_requests`], for a connection that nothing has to close any more.
    pub(crate) fn leave(self: &Rc<Self>) {
        self.end_requests();
        let removed = self.ledger.accounts.borrow_mut().remove(&self.number);
        assert!(removed.is_some(), "a connection leaves once");
        self.stream.take();
        self.set_sending(false);
    }

    fn add(&self, bytes: usize) {
        self.held_bytes.set(self.held_bytes.get() + bytes);
        self.ledger.held_bytes.set(self.ledger.held_bytes.get() + bytes);
        if self.has_left.get() {
            self.ledger.left_bytes.set(self.ledger.left_bytes.get() + bytes);
        }
    }

    fn release(&self, bytes: usize) {
        let held = self.held_bytes.get().checked_sub(bytes);
        self.held_bytes.set(held.expect("an account releases what it holds"));
        self.ledger.held_bytes.set(self.ledger.held_bytes.get() - bytes);
        if self.has_left.get() {
            self.ledger.left_bytes.set(self.ledger.left_bytes.get() - bytes);
        }
        self.ledger.room.notify_all();
    }

    /// Notes that the connection took or gave bytes.
    pub(crate) fn progressed(&self, now: Instant) {
        self.progressed_at.set(now);
    }

    pub(crate) fn progressed_at(&self) -> Instant {
        self.progressed_at.get()
    }

    /// Notes that the broker does not wait for the client's bytes.
    pub(crate) fn stop_receiving(&self) {
        self.stall.borrow_mut().set_receiving(false);
    }

    /// Notes that a frame of `bytes` is complete.
    pub(crate) fn end_frame(&self, bytes: usize) {
        self.pace.borrow_mut().end_frame(bytes);
        self.stop_receiving();
    }

    /// Notes that the broker begins to write to the client, or has finished.
    pub(crate) fn set_sending(&self, is_sending: bool) {
        let before = self.is_sending();
        self.ledger.sending_count.update(|all| all + usize::from(is_sending) - usize::from(before));
        self.stall.borrow_mut().set_sending(is_sending);
    }

    /// Returns whether a write to the client is in progress.
    pub(crate) fn is_sending(&self) -> bool {
        self.stall.borrow().is_sending
    }

    fn has_stalled(&self) -> bool {
        self.stall.borrow().has_stalled(self.pace.borrow().is_slow())
    }

    fn check_for_stall(&self) {
        let stream = self.stream.borrow();
        let stream = stream.as_ref().filter(|_| self.is_sending());
        let unsent_bytes = stream.and_then(|stream| stream.unacknowledged_bytes().ok());
        self.stall.borrow_mut().check(unsent_bytes.unwrap_or(0));
    }

    /// Closes the connection if no bytes have moved for `silence`.
    pub(crate) fn close_if_silent(&self, now: Instant, silence: Duration) {
        if self.progressed_at.get() + silence <= now {
            self.close("no request after AddOffsetsToTxn");
        }
    }

    /// Tells the connection to close, once its produces have their responses.
    pub(crate) fn close(&self, reason: &'static str) {
        self.close_with(Closure { reason, is_urgent: false });
    }

    fn close_with(&self, closure: Closure) {
        self.closure.set(Some(closure));
        self.closed.notify_all();
    }

    /// Returns whether the connection has been told to close.
    pub(crate) fn is_closing(&self) -> bool {
        self.closure.get().is_some()
    }

    /// Waits until the connection may be read. Its incomplete frame lacks `missing_bytes`.
    ///
    /// Returns whether there was room. Otherwise only what is needed may be read and allocated, or
    /// a full shard's memory would grow with the number of connections.
    pub(crate) async fn wait_to_read(&self, reactor: &Reactor, missing_bytes: usize) -> bool {
        let is_small = self.held_bytes.get() < SMALL_BYTES && !self.ledger.is_full_of_left();
        let is_slow = self.pace.borrow().is_slow();
        let has_room = !is_slow && self.ledger.has_room();
        let is_admitted = self.reserved_bytes.get() > 0 || self.overdraft.borrow().is_some();
        if !is_small && !has_room && !is_admitted {
            self.stop_receiving();
            self.stream.borrow().iter().for_each(|stream| stream.set_read_ahead(false));
            let may_exceed = || self.ledger.is_congested() && self.overdraw(missing_bytes);
            let has_room = || match is_slow && missing_bytes > 0 {
                true => self.reserve(missing_bytes),
                false => self.ledger.has_room(),
            };
            self.ledger.wait_until(reactor, has_room, may_exceed).await;
        }
        if missing_bytes > 0 {
            self.pace.borrow_mut().begin_read(reactor.coarse_now());
        }
        self.stall.borrow_mut().set_receiving(missing_bytes > 0);
        has_room
    }

    /// Holds the `missing_bytes` of a slow client's request, and returns whether there was room.
    fn reserve(&self, missing_bytes: usize) -> bool {
        let more = missing_bytes.saturating_sub(self.spare_bytes.get());
        let has_room = more == 0 || self.ledger.has_room_for_slow(more);
        if has_room {
            self.reserved_bytes.set(missing_bytes);
            self.set_spare(missing_bytes);
        }
        has_room
    }

    /// Returns whether the connection may receive `missing_bytes` beyond the limit.
    fn overdraw(&self, missing_bytes: usize) -> bool {
        let (Ledger { overdrafts, overdraft_bytes, .. }, missing) =
            (&*self.ledger, missing_bytes as u64);
        // Small requests need not use up what is meant for one of the largest size.
        let loan =
            overdrafts.borrow(missing, (overdraft_bytes / 8 + missing).min(*overdraft_bytes));
        let is_granted = missing_bytes > 0 && loan.amount() == missing_bytes as u64;
        self.overdraft.replace(is_granted.then_some(loan));
        is_granted
    }

    /// Waits for room and takes a quarter of it, at least `least_bytes` and at most `wanted_bytes`,
    /// for an answer that is yet to be read from the log: so there is always some room for the
    /// next.
    pub(crate) async fn hold(
        self: &Rc<Self>,
        reactor: &Reactor,
        wanted_bytes: usize,
        least_bytes: usize,
    ) -> MemoryReservation {
        self.ledger.wait_for_room(reactor, || self.ledger.is_congested()).await;
        self.take_available(wanted_bytes, least_bytes)
    }

    /// Waits before a response or its next piece is built, until there is room or nothing is being
    /// sent. The requests that wait for this response may be what fills the memory.
    pub(crate) async fn wait_for_sends(&self, reactor: &Reactor) {
        let ledger = &self.ledger;
        if !ledger.has_room() {
            let _turn = ledger.response_turn.acquire().await;
            ledger.wait_for_room(reactor, || ledger.sending_count.get() == 0).await;
        }
    }

    /// Like [`Self::hold`], without waiting.
    pub(crate) fn take_available(
        self: &Rc<Self>,
        wanted_bytes: usize,
        least_bytes: usize,
    ) -> MemoryReservation {
        // Half of the pool stays free for requests, which cannot be made smaller.
        self.ledger.borrow_for(wanted_bytes.saturating_mul(4), self.ledger.lendable() / 2);
        let room = self.ledger.limit_bytes().saturating_sub(self.ledger.held_bytes.get());
        self.take(wanted_bytes.min((room / 4).max(least_bytes)))
    }

    /// Ready when this connection is told to close.
    pub(crate) async fn closed(&self) -> Closure {
        loop {
            if let Some(closure) = self.closure.get() {
                return closure;
            }
            self.closed.notified().await;
        }
    }
}

impl Drop for Account {
    /// A write may have begun after its client left, and then have been cancelled.
    fn drop(&mut self) {
        self.set_sending(false);
    }
}

/// Bytes that an account holds until this is dropped.
pub(crate) struct MemoryReservation {
    account: Rc<Account>,
    bytes: Cell<usize>,
    produce_bytes: usize,
    /// Of a request that was received beyond the limit.
    _overdraft: Option<Loan>,
}

impl MemoryReservation {
    /// The account that holds them.
    pub(crate) fn account(&self) -> &Rc<Account> {
        &self.account
    }

    /// How many bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Returns whether this may grow to `bytes`. One such step can exceed the shard's limit.
    pub(crate) fn can_grow_to(&self, bytes: usize) -> bool {
        bytes <= self.bytes() || self.account.ledger.has_room()
    }

    /// Counts these bytes as a produce's, which may wait long for a follower.
    pub(crate) fn count_as_produce(&mut self) {
        self.produce_bytes = self.bytes();
        self.account.ledger.produce_bytes.update(|all| all + self.produce_bytes);
    }

    /// Holds `bytes` from now on.
    pub(crate) fn set(&self, bytes: usize) {
        self.account.add(bytes);
        self.account.release(self.bytes.replace(bytes));
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.account.ledger.produce_bytes.update(|all| all - self.produce_bytes);
        self.account.release(self.bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unfilled_part_of_a_request_counts_until_its_client_leaves() {
        let ledger = Ledger::new(100, Default::default(), 0, 0);
        let account = ledger.open(Instant::from_nanos(0), None);
        account.receive(10, Instant::from_nanos(0));
        account.set_spare(90);
        assert!(ledger.is_full() && ledger.is_congested());
        assert!(account.take(0).can_grow_to(0) && !account.take(0).can_grow_to(1));
        account.leave();
        assert_eq!((ledger.held_bytes.get(), ledger.inbound_bytes.get()), (0, 0));
    }

    #[test]
    fn a_response_waits_for_those_that_are_sent_but_not_for_requests_that_wait_for_it() {
        use ringlane_reactor::sim::{Options, Simulation};

        let mut simulation = Simulation::new(Options::seed(1));
        let host = simulation.host("broker", [10, 0, 0, 1].into(), 1);
        simulation.block_on(host, async |reactor| {
            let ledger = Ledger::new(100, Default::default(), 0, 0);
            let [queued, sender] = [(); 2].map(|()| ledger.open(reactor.now(), None));
            let _requests = queued.take(100);
            let begins = async || {
                let hold = queued.wait_for_sends(&reactor);
                reactor.timeout(Duration::from_millis(500), hold).await.is_ok()
            };
            assert!(begins().await);
            sender.set_sending(true);
            assert!(!begins().await);
            sender.leave();
            assert!(begins().await);
        });
    }

    /// Receives a request in steps of 10 kB with `pause` between them, as a connection does.
    async fn receive(reactor: &Reactor, account: Rc<Account>, bytes: usize, pause: Duration) {
        for received in (0..bytes).step_by(10_000) {
            let missing = if received == 0 { 0 } else { bytes - received };
            account.wait_to_read(reactor, missing).await;
            reactor.sleep(pause).await;
            account.receive(10_000, reactor.now());
            account.set_spare((bytes - received - 10_000).min(received));
        }
        account.end_frame(bytes);
        drop(account.take_inbound(bytes));
    }

    #[test]
    fn slow_senders_of_large_requests_all_finish_and_leave_room_for_a_prompt_one() {
        use ringlane_reactor::sim::{Options, Simulation};

        for (own_bytes, pool_bytes) in [(20 << 20, 0), (4 << 20, 16 << 20)] {
            let mut simulation = Simulation::new(Options::seed(1));
            let host = simulation.host("broker", [10, 0, 0, 1].into(), 1);
            simulation.block_on(host, async move |reactor| {
                let ledger = Ledger::new(own_bytes, Default::default(), pool_bytes, 4 << 20);
                let slow = Vec::from_iter((0..30).map(|_| {
                    let (own, account) = (reactor.clone(), ledger.open(reactor.now(), None));
                    let pause = Duration::from_millis(100);
                    let send = async move { receive(&own, account, 2_000_000, pause).await };
                    reactor.spawn(ringlane_reactor::Queue::current(), send)
                }));
                for _ in 0..100 {
                    reactor.sleep(Duration::from_secs(1)).await;
                    let (began, prompt) = (reactor.now(), ledger.open(reactor.now(), None));
                    receive(&reactor, prompt, 1_000_000, Duration::ZERO).await;
                    assert!(reactor.now() - began < Duration::from_millis(100));
                }
                for sender in slow {
                    sender.await;
                }
                assert_eq!(ledger.held_bytes(), 0);
            });
        }
    }

    #[test]
    fn what_is_held_for_one_that_has_left_is_given_back_whole() {
        let ledger = Ledger::new(100, Default::default(), 0, 0);
        let account = ledger.open(Instant::from_nanos(0), None);
        let before = account.take(60);
        account.leave();
        let after = account.take(50);
        assert!(ledger.is_full() && ledger.is_full_of_left());
        drop(before);
        assert!(!ledger.is_full_of_left());
        drop(after);
        assert_eq!((ledger.held_bytes.get(), ledger.left_bytes.get()), (0, 0));
    }
}

#[test]
fn shards_together_hold_no_more_than_their_own_memory_and_the_pool() {
    let (pool, mib) = (SharedPool::default(), 1 << 20);
    let ledgers =
        [(); 2].map(|()| Ledger::new(mib, [pool.clone(), SharedPool::default()], 8 << 20, 0));
    let held = ledgers.each_ref().map(|ledger| {
        let held = ledger.open(Instant::default(), None).take(0);
        while !ledger.is_full() {
            held.set(held.bytes() + mib);
            ledger.borrow_for(1, ledger.pool_bytes);
        }
        held
    });
    assert_eq!(held.map(|held| held.bytes() / mib), [9, 1]);
}
