//! Bounds the connections that have not logged in yet, by closing the oldest when they are many.
//!
//! A deadline would also close healthy clients: a Java client's login advances only while its
//! application polls, and some poll once a minute.

use std::future::ready;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{OneshotReceiver, oneshot};

use crate::shard::Shard;

/// This many connections of a shard may take any time to log in, if it has descriptors for four
/// times as many.
const SLOW_LOGINS_MAX: usize = 256;

/// A login is slow from this age on. Younger ones may be part of a burst of reconnections.
const SLOW_AFTER: Duration = Duration::from_secs(10);

/// How often a shard that refuses connections has all shards close their slow logins.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// How long a listener waits for an evicted login to end. A node may be next in its backlog.
const EVICTION_WAIT: Duration = Duration::from_millis(100);

pub(super) const EVICTED: &str =
    "too many connections are waiting to authenticate, and this was the oldest";

/// A connection's place among those that have not logged in, until it is dropped.
pub(super) struct PendingLogin {
    shard: Rc<Shard>,
    number: u64,
    /// Ready when the connection must close.
    pub(super) evicted: OneshotReceiver<()>,
}

impl PendingLogin {
    pub(super) fn begin(shard: &Rc<Shard>) -> Self {
        let state = &shard.clients.connections;
        let number = state.next_number.replace(state.next_number.get() + 1);
        let (place, evicted) = oneshot();
        state.logins.borrow_mut().insert(number, (shard.reactor.now(), place));
        while are_many(shard) && is_oldest_slow(shard) {
            evict_oldest(shard);
        }
        Self { shard: shard.clone(), number, evicted }
    }
}

impl Drop for PendingLogin {
    fn drop(&mut self) {
        self.shard.clients.connections.logins.borrow_mut().remove(&self.number);
    }
}

/// Frees a descriptor for a new connection, if the shard has none left and a login can give way.
pub(super) async fn make_room(shard: &Shard) {
    if shard.clients.connections.is_full(shard) && (are_many(shard) || is_oldest_slow(shard)) {
        evict_oldest(shard);
        // The evicted connection returns its place at its next poll.
        shard.let_clients_run(EVICTION_WAIT).await;
    }
}

/// Closes the slow logins of all shards after a connection was refused at `max.connections`, so
/// that its next attempt finds room.
pub(super) async fn evict_slow_everywhere(shard: &Rc<Shard>) {
    let (next, now) = (&shard.clients.connections.next_login_sweep, shard.reactor.now());
    if now < next.get() {
        return;
    }
    next.set(now + SWEEP_INTERVAL);
    let sweep = |shard: &Rc<Shard>| {
        while is_oldest_slow(shard) {
            evict_oldest(shard);
        }
        ready(())
    };
    shard.router.call_all(shard, sweep).await;
}

fn are_many(shard: &Shard) -> bool {
    let (places, _) = shard.clients.connections.max(shard);
    shard.clients.connections.logins.borrow().len() > places.div_ceil(4).min(SLOW_LOGINS_MAX)
}

fn is_oldest_slow(shard: &Shard) -> bool {
    let logins = shard.clients.connections.logins.borrow();
    logins
        .first_key_value()
        .is_some_and(|(_, (began, _))| *began + SLOW_AFTER <= shard.reactor.now())
}

fn evict_oldest(shard: &Shard) {
    shard.clients.connections.logins.borrow_mut().pop_first();
}
