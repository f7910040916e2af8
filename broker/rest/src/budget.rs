//! Bounds what all requests together hold: bytes of bodies, or places for readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use crate::error::{self, Error, Result};

pub(crate) struct Budget {
    /// Atomic only because `Bytes` wants an owner that can move between threads.
    used: Arc<AtomicUsize>,
    limit: usize,
    /// What a request beyond the limit is told.
    refusal: String,
}

/// A part of a budget, until it is dropped.
pub(crate) struct Charge {
    used: Arc<AtomicUsize>,
    amount: usize,
}

impl Budget {
    pub(crate) fn new(limit: usize, refusal: String) -> Self {
        Self { used: Arc::default(), limit, refusal }
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn take(&self, amount: usize) -> Result<Charge> {
        let mut charge = self.force(0);
        self.grow(&mut charge, amount).map(|()| charge)
    }

    pub(crate) fn grow(&self, charge: &mut Charge, amount: usize) -> Result<()> {
        if self.used() + amount > self.limit {
            return Err(Error::new(error::TOO_MANY, &self.refusal));
        }
        charge.amount += amount;
        self.used.fetch_add(amount, Ordering::Relaxed);
        Ok(())
    }

    /// Counts what exists already, even beyond the limit.
    pub(crate) fn force(&self, amount: usize) -> Charge {
        self.used.fetch_add(amount, Ordering::Relaxed);
        Charge { used: self.used.clone(), amount }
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

impl Drop for Charge {
    fn drop(&mut self) {
        self.used.fetch_sub(self.amount, Ordering::Relaxed);
    }
}

#[test]
fn what_is_dropped_makes_room() {
    let budget = Budget::new(10, String::new());
    let (first, response) = (budget.take(6).unwrap(), budget.hold(vec![0; 4]));
    assert_eq!(budget.take(1).map(drop).unwrap_err().status(), 429);
    drop((first, response));
    assert!(budget.take(10).is_ok());
}
