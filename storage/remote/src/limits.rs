//! Bounds the number and the rate of transfers on one shard.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Instant, Notify, Reactor};

/// Admits a number of tasks at a time, in the order of their arrival.
pub(crate) struct Semaphore {
    permits: usize,
    /// Holders first, then those that wait.
    tickets: RefCell<BTreeSet<u64>>,
    released: Notify,
}

/// Dropping it admits the next task.
pub(crate) struct Permit(Rc<Semaphore>, u64);

impl Semaphore {
    pub(crate) fn new(permits: usize) -> Rc<Self> {
        Rc::new(Self { permits, tickets: RefCell::default(), released: Notify::new() })
    }

    pub(crate) async fn acquire(self: &Rc<Self>) -> Permit {
        let permit = Permit(self.clone(), self.tickets.borrow().last().map_or(0, |last| last + 1));
        self.tickets.borrow_mut().insert(permit.1);
        while !self.is_admitted(permit.1) {
            self.released.notified().await;
        }
        permit
    }

    /// Returns how many tasks hold a permit or wait for one.
    pub(crate) fn demand(&self) -> usize {
        self.tickets.borrow().len()
    }

    fn is_admitted(&self, ticket: u64) -> bool {
        self.tickets.borrow().range(..ticket).nth(self.permits - 1).is_none()
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.tickets.borrow_mut().remove(&self.1);
        self.0.released.notify_all();
    }
}

/// A waiting transfer notices a new rate after this long.
const RECHECK: Duration = Duration::from_millis(500);

/// Limits bytes per second. A transfer starts once the earlier ones are paid for.
pub(crate) struct Quota {
    bytes_per_second: Cell<u64>,
    debt_bytes: Cell<f64>,
    updated: Cell<Instant>,
    turn: Rc<Semaphore>,
}

impl Quota {
    pub(crate) fn unlimited() -> Self {
        Self {
            bytes_per_second: Cell::new(u64::MAX),
            debt_bytes: Cell::new(0.0),
            updated: Cell::new(Instant::from_nanos(0)),
            turn: Semaphore::new(1),
        }
    }

    pub(crate) fn set_rate(&self, bytes_per_second: u64) {
        self.bytes_per_second.set(bytes_per_second.max(1));
    }

    pub(crate) async fn take(&self, reactor: &Reactor, bytes: u64) {
        let _turn = self.turn.acquire().await;
        loop {
            let (now, rate) = (reactor.now(), self.bytes_per_second.get() as f64);
            let paid = now.saturating_since(self.updated.replace(now)).as_secs_f64() * rate;
            let debt = (self.debt_bytes.get() - paid).max(0.0);
            let wait = Duration::from_secs_f64(debt / rate);
            if wait < Duration::from_millis(1) {
                return self.debt_bytes.set(debt + bytes as f64);
            }
            self.debt_bytes.set(debt);
            reactor.sleep(wait.min(RECHECK)).await;
        }
    }
}
