//! An amount, such as memory, from which all shards of a broker borrow, and its one queue.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll, Waker};

use crate::{SharedCell, SharedNotify};

/// A claim's rank, and then its number in the order of arrival.
type Position = (u64, u64);

/// Clones are the same pool. Every loan writes a shared cache line: it is not for the path of a
/// record. The caller names the capacity, because that may change while loans are out.
///
/// Contract: claims are granted in their order, and nothing else is lent while one waits. Whoever
/// repays hands the amount to the first claims, and wakes only those. So a shard that is stuck
/// keeps what it was granted, but does not block the queue. An unused pool grants any claim.
#[derive(Clone, Default, Debug)]
pub struct SharedPool(Arc<Shared>);

#[derive(Default, Debug)]
struct Shared {
    lent: AtomicU64,
    loans: AtomicU64,
    is_contended: AtomicBool,
    contention: SharedNotify,
    queue: SharedCell<WaitQueue>,
}

#[derive(Default, Debug)]
struct WaitQueue {
    /// The latest that a caller has named.
    capacity: u64,
    arrivals: u64,
    waiters: BTreeMap<Position, Waiter>,
}

#[derive(Debug)]
struct Waiter {
    amount: u64,
    /// It is granted once so much is free.
    free_min: u64,
    waker: Waker,
}

/// A part of a [`SharedPool`], which returns to it when this is dropped.
#[must_use = "dropping it returns the amount"]
#[derive(Debug)]
pub struct Loan {
    pool: SharedPool,
    amount: u64,
}

/// A position in the queue of a [`SharedPool`], which becomes a loan.
#[must_use = "dropping it leaves the queue"]
#[derive(Debug)]
pub struct Claim {
    pool: SharedPool,
    position: Position,
    amount: u64,
}

impl SharedPool {
    /// Borrows `wanted`, or what is left of `capacity`, without waiting.
    pub fn borrow(&self, wanted: u64, capacity: u64) -> Loan {
        let mut loan = self.loan_of(0);
        loan.resize(wanted, capacity);
        loan
    }

    /// Queues for `amount`. It is granted once anything is free, as in Kafka's `SimpleMemoryPool`,
    /// so the pool exceeds its capacity by at most one claim.
    pub fn claim(&self, amount: u64, capacity: u64) -> Claim {
        self.enqueue(u64::MAX, amount, 1, capacity)
    }

    /// Queues until all of `amount` is free. More than `capacity` counts as all of it.
    pub fn claim_whole(&self, amount: u64, capacity: u64) -> Claim {
        self.enqueue(u64::MAX, amount.min(capacity), amount, capacity)
    }

    /// Queues for all of a pool that serves as a mutex, before the claims of a higher `rank`.
    pub fn claim_turn(&self, rank: u64) -> Claim {
        self.enqueue(rank, 1, 1, 1)
    }

    /// Applies a new capacity to the claims that wait.
    pub fn set_capacity(&self, capacity: u64) {
        if self.is_contended() {
            self.grant_after(|queue| queue.capacity = capacity);
        }
    }

    /// Returns whether a claim waits.
    pub fn is_contended(&self) -> bool {
        self.0.is_contended.load(SeqCst)
    }

    /// Completes when a claim waits, for borrowers that can give something back.
    pub async fn contended(&self) {
        self.0.contention.wait_until(|| self.is_contended()).await;
    }

    /// Returns how much is lent.
    pub fn lent(&self) -> u64 {
        self.0.lent.load(Relaxed)
    }

    /// Returns how many loans are out, and at least 1. Borrowers that divide a rate by it keep to
    /// that rate together, and one alone has all of it.
    pub fn sharers(&self) -> u64 {
        self.0.loans.load(Relaxed).max(1)
    }

    fn loan_of(&self, amount: u64) -> Loan {
        self.0.loans.fetch_add(1, Relaxed);
        Loan { pool: self.clone(), amount }
    }

    fn enqueue(&self, rank: u64, amount: u64, free_min: u64, capacity: u64) -> Claim {
        let position = self.grant_after(|queue| {
            (queue.capacity, queue.arrivals) = (capacity, queue.arrivals + 1);
            let waiter = Waiter { amount, free_min, waker: Waker::noop().clone() };
            queue.waiters.insert((rank, queue.arrivals), waiter);
            // Before `lent` is read, so that a shard which repays meanwhile sees the claim.
            self.0.is_contended.store(true, SeqCst);
            (rank, queue.arrivals)
        });
        if self.is_contended() {
            self.0.contention.notify_all();
        }
        Claim { pool: self.clone(), position, amount }
    }

    fn repay(&self, amount: u64) {
        if amount > 0 {
            self.0.lent.fetch_sub(amount, SeqCst);
            if self.is_contended() {
                self.grant_after(|_| ());
            }
        }
    }

    /// Changes the queue, and then grants its first claims as far as they fit.
    fn grant_after<R>(&self, change: impl FnOnce(&mut WaitQueue) -> R) -> R {
        let mut granted = Vec::new();
        let result = self.0.queue.with(|queue| {
            let (result, capacity) = (change(queue), queue.capacity);
            while let Some(first) = queue.waiters.first_entry() {
                let Waiter { amount, free_min, .. } = *first.get();
                let fits = |lent: u64| lent == 0 || free_min <= capacity.saturating_sub(lent);
                let grant = |lent| fits(lent).then_some(lent + amount);
                if self.0.lent.fetch_update(SeqCst, SeqCst, grant).is_err() {
                    break;
                }
                granted.push(first.remove().waker);
            }
            self.0.is_contended.store(!queue.waiters.is_empty(), SeqCst);
            result
        });
        granted.into_iter().for_each(Waker::wake);
        result
    }
}

impl Loan {
    /// Returns how much was lent.
    pub fn amount(&self) -> u64 {
        self.amount
    }

    /// Returns a part of the loan, or borrows more, as far as `capacity` allows.
    pub fn resize(&mut self, wanted: u64, capacity: u64) {
        if wanted <= self.amount {
            self.force(wanted);
        } else if !self.pool.is_contended() {
            let more = |lent: u64| (wanted - self.amount).min(capacity.saturating_sub(lent));
            let (Ok(before) | Err(before)) =
                self.pool.0.lent.fetch_update(Relaxed, Relaxed, |lent| Some(lent + more(lent)));
            self.amount += more(before);
        }
    }

    /// Makes the loan `amount`, whatever the capacity is, for memory that is in use already.
    pub fn force(&mut self, amount: u64) {
        match std::mem::replace(&mut self.amount, amount) {
            before if before < amount => _ = self.pool.0.lent.fetch_add(amount - before, Relaxed),
            before => self.pool.repay(before - amount),
        }
    }

    /// Adds another loan of the same pool to this one.
    pub fn merge(&mut self, mut other: Self) {
        self.amount += std::mem::take(&mut other.amount);
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.pool.0.loans.fetch_sub(1, Relaxed);
        self.force(0);
    }
}

impl Claim {
    /// Waits for the loan.
    pub async fn granted(mut self) -> Loan {
        poll_fn(|cx| self.poll_granted(cx)).await;
        self.try_take().expect("it has left the queue")
    }

    /// Ready once [`Self::try_take`] succeeds.
    pub fn poll_granted(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.pool.0.queue.with(|queue| {
            let Some(waiter) = queue.waiters.get_mut(&self.position) else {
                return Poll::Ready(());
            };
            waiter.waker.clone_from(cx.waker());
            Poll::Pending
        })
    }

    /// Returns the loan if it was granted. A second one is empty.
    pub fn try_take(&mut self) -> Option<Loan> {
        let waits = self.pool.0.queue.with(|queue| queue.waiters.contains_key(&self.position));
        (!waits).then(|| self.pool.loan_of(std::mem::take(&mut self.amount)))
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.pool.grant_after(|queue| queue.waiters.remove(&self.position)).is_none() {
            self.pool.repay(self.amount);
        }
    }
}

#[cfg(test)]
mod tests;
