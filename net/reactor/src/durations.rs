//! A histogram of durations with fixed buckets, as Prometheus and the console show it.

use std::time::Duration;

/// The upper bounds of the buckets, in microseconds. One more bucket counts what is longer.
pub const BUCKETS_US: [u64; 15] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 10_000_000,
];

/// How long things took.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Durations {
    /// The count of each bucket of [`BUCKETS_US`], and of the one after the last.
    pub buckets: [u64; BUCKETS_US.len() + 1],
    /// The sum of all durations.
    pub total: Duration,
}

impl Durations {
    /// Counts one duration.
    pub fn add(&mut self, duration: Duration) {
        let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        // Most durations are in the first buckets.
        self.buckets[BUCKETS_US.iter().take_while(|bound| **bound < us).count()] += 1;
        self.total += duration;
    }

    /// Adds the counts of `other`.
    pub fn merge(&mut self, other: &Self) {
        self.buckets.iter_mut().zip(other.buckets).for_each(|(sum, count)| *sum += count);
        self.total += other.total;
    }
}
