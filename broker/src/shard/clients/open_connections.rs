//! The client connections of a shard, and which of them to close: idle ones, all of them, or those
//! whose stalled clients hold memory that others wait for.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use ringlane_reactor::{Instant, Reactor};
use ringlane_sorted::SortedMap;
use ringlane_transport::Stream;

use super::activity::{Activity, CHECK_INTERVAL, Closure, FirstResponse};
use crate::shard::memory::{Account, Ledger, Pool};

/// The pause between two evictions, in which the first one frees its memory.
const EVICTION_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(crate) struct OpenConnections {
    all: RefCell<SortedMap<u64, Rc<Activity>>>,
    next: Cell<u64>,
}

/// Keeps a connection among the open ones, until it is dropped.
pub(crate) struct Registration(Rc<OpenConnections>, pub(crate) Rc<Activity>);

impl Drop for Registration {
    fn drop(&mut self) {
        self.0.all.borrow_mut().remove(&self.1.number);
        self.1.account.leave();
        self.1.stream.take();
    }
}

impl OpenConnections {
    pub(crate) fn register(
        self: &Rc<Self>,
        account: Rc<Account>,
        stream: Stream,
        now: Instant,
    ) -> Registration {
        let number = self.next.replace(self.next.get() + 1);
        let activity = Rc::new(Activity::new(number, account, stream, now));
        self.all.borrow_mut().insert(number, activity.clone());
        Registration(self.clone(), activity)
    }

    /// Returns those that are open now, the oldest first.
    pub(crate) fn all(&self) -> Vec<Rc<Activity>> {
        self.all.borrow().values().cloned().collect()
    }

    /// Closes every connection that has not moved for `idle`. Returns when the stalest of the
    /// others last moved. One that waits for the result of a produce is not idle.
    pub(crate) fn close_idle(&self, now: Instant, idle: Duration) -> Option<Instant> {
        let all = self.all.borrow();
        let waiting = || all.values().filter(|it| it.produces.get() == 0 || it.is_sending());
        let is_idle = |progressed_at: &Instant| *progressed_at + idle <= now;
        for activity in waiting().filter(|it| is_idle(&it.progressed_at())) {
            activity.close("connections.max.idle.ms exceeded");
        }
        waiting().map(|it| it.progressed_at()).filter(|at| !is_idle(at)).min()
    }

    /// Closes every connection, without waiting long for its produces.
    pub(crate) fn close_all(&self, reason: &'static str) {
        self.all
            .borrow()
            .values()
            .for_each(|it| it.close_with(Closure { reason, is_urgent: true }));
    }

    /// Like [`Self::close_all`], but spares the connections that are still in their handshake.
    pub(crate) fn close_established(&self, reason: &'static str) {
        for activity in self.all.borrow().values() {
            if activity.first_response.get() != FirstResponse::NotRequested {
                activity.close_with(Closure { reason, is_urgent: true });
            }
        }
    }

    /// Returns whether a connection that has moved within `silence` lacks its first response.
    pub(crate) fn has_new_connection(&self, now: Instant, silence: Duration) -> bool {
        let is_new = |it: &&Rc<Activity>| it.first_response.get() != FirstResponse::Sent;
        self.all.borrow().values().filter(is_new).any(|it| now < it.progressed_at() + silence)
    }

    /// Closes stalled connections while claims wait for their memory, as long as the shard lives.
    pub(crate) async fn evict_stalled(&self, reactor: &Reactor, memory: &Ledger) {
        loop {
            let mut pools = Pool::ALL.map(|it| Box::pin(memory.share(it).pool.contended()));
            poll_fn(|cx| match pools.iter_mut().any(|pool| pool.as_mut().poll(cx).is_ready()) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            })
            .await;
            drop(pools);
            self.all.borrow().values().for_each(|activity| activity.check_for_stall());
            let next_check = reactor.now() + CHECK_INTERVAL;
            while reactor.now() < next_check
                && let Some(victim) = Pool::ALL.iter().find_map(|pool| self.victim(memory, *pool))
            {
                victim.close("stalled at queued.max.request.bytes");
                reactor.sleep(EVICTION_INTERVAL).await;
            }
            reactor.sleep_until(next_check).await;
        }
    }

    /// Returns the stalled connection that holds most of `pool`, if a claim waits for that, and
    /// closing all stalled ones would free more than the shard borrows in one step.
    fn victim(&self, memory: &Ledger, pool: Pool) -> Option<Rc<Activity>> {
        let (all, share) = (self.all.borrow(), memory.share(pool));
        let stalled = || all.values().filter(|it| it.has_stalled() && !it.is_closing());
        let bytes = |activity: &&Rc<Activity>| activity.account.held_bytes(pool);
        let is_worth = share.pool.is_contended()
            && stalled().map(|it| bytes(&it)).sum::<usize>() > share.step_bytes;
        is_worth.then(|| stalled().max_by_key(bytes).cloned())?
    }
}
