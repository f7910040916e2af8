//! The delays between the attempts of a retry loop.

use std::time::Duration;

/// Doubles the delay after each attempt, up to a maximum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// Returns one that begins with the delay `first`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, next: first }
    }

    /// Returns the delay before the next attempt, and doubles the one after it.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.next;
        self.next = delay.saturating_mul(2).min(self.max);
        delay
    }

    /// Returns the delay after `failures` earlier ones, for callers that keep only that count.
    pub fn delay_after(self, failures: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(failures)).min(self.max)
    }

    /// Begins again, after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

#[test]
fn delays_double_up_to_the_maximum_until_a_reset() {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(50));
    assert_eq!([(); 5].map(|()| backoff.next_delay().as_millis()), [10, 20, 40, 50, 50]);
    assert_eq!([0, 2, u32::MAX].map(|it| backoff.delay_after(it).as_millis()), [10, 40, 50]);
    backoff.reset();
    assert_eq!(backoff.next_delay().as_millis(), 10);
}
