//! What clients used, as one shard counts it.

use std::cell::RefCell;
use std::time::Duration;

use ringlane_reactor::Instant;

use super::{Allowance, Mutations, QuotaKind, Rates, Windows};

/// See the module.
#[derive(Debug)]
pub struct Usage {
    produced: RefCell<Rates>,
    fetched: RefCell<Rates>,
    request_time: RefCell<Rates>,
    mutations: RefCell<Mutations>,
}

impl Usage {
    /// Nothing was used yet. Changes of topics are averaged over windows of their own.
    pub fn new(requests: Windows, mutations: Windows) -> Self {
        Self {
            produced: RefCell::new(Rates::of_bytes(requests)),
            fetched: RefCell::new(Rates::of_bytes(requests)),
            request_time: RefCell::new(Rates::of_request_time(requests)),
            mutations: RefCell::new(Mutations::new(mutations)),
        }
    }

    /// Notes that a client used `amount`, and returns how long it has to pause.
    pub fn record(
        &self,
        kind: QuotaKind,
        allowance: &Allowance,
        amount: f64,
        now: Instant,
    ) -> Duration {
        let rates = match kind {
            QuotaKind::ProducerBytes => &self.produced,
            QuotaKind::ConsumerBytes => &self.fetched,
            QuotaKind::RequestPercentage => &self.request_time,
            QuotaKind::ControllerMutations => {
                return self.mutations.borrow_mut().record(allowance, amount as u32, now);
            }
        };
        rates.borrow_mut().record(allowance, amount, now)
    }

    /// Notes that a client fetched `bytes`. Returns how long it has to pause, and whether it gets
    /// them only then: a batch that is larger than what it may fetch at once would never come.
    pub fn fetch(&self, allowance: &Allowance, bytes: f64, now: Instant) -> (Duration, bool) {
        let mut fetched = self.fetched.borrow_mut();
        let pause = fetched.record(allowance, bytes, now);
        let comes_later = !pause.is_zero() && bytes <= fetched.most_at_once(allowance);
        if comes_later {
            fetched.take_back(allowance, bytes, now);
        }
        (pause, comes_later)
    }

    /// Returns the most that a client may fetch at once.
    pub(crate) fn most_fetched_at_once(&self, allowance: &Allowance) -> f64 {
        self.fetched.borrow().most_at_once(allowance)
    }

    /// Accepts a change of `partitions` partitions.
    ///
    /// # Errors
    /// As [`Mutations::accept`].
    pub fn accept(
        &self,
        allowance: &Allowance,
        partitions: u32,
        now: Instant,
    ) -> Result<(), Duration> {
        self.mutations.borrow_mut().accept(allowance, partitions, now)
    }
}
