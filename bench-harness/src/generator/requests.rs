//! How the producers packed the records of the measured time into batches and requests.

use std::iter::Sum;

use ringlane_client::Producer;
use serde::{Deserialize, Serialize};

/// Counts of what was sent, retries included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Requests {
    pub(crate) requests: u64,
    pub(crate) batches: u64,
    pub(crate) records: u64,
}

impl Requests {
    /// What `producers` have sent so far.
    pub(super) fn of<'a>(producers: impl Iterator<Item = &'a Producer>) -> Self {
        let counts = producers.map(Producer::sent);
        counts
            .map(|it| Self { requests: it.requests, batches: it.batches, records: it.records })
            .sum()
    }

    pub(super) fn since(self, earlier: Self) -> Self {
        Self {
            requests: self.requests - earlier.requests,
            batches: self.batches - earlier.batches,
            records: self.records - earlier.records,
        }
    }
}

impl Sum for Requests {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            requests: sum.requests + one.requests,
            batches: sum.batches + one.batches,
            records: sum.records + one.records,
        })
    }
}
