//! A token bucket that may go into debt, as plain state over `now`.

use std::time::Duration;

use crate::clock::Instant;

/// Holds a flow to a rate. An amount is never refused: what exceeds the tokens is owed, so the
/// average holds however large the amounts are.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct TokenBucket {
    per_second: f64,
    /// A full bucket holds the tokens of this time.
    burst: Duration,
    /// Negative in debt.
    tokens: f64,
    filled_at: Instant,
}

impl TokenBucket {
    /// Returns a bucket without tokens. A rate below 1, or NaN, counts as 1.
    pub fn empty(per_second: f64, burst: Duration, now: Instant) -> Self {
        Self { per_second: bounded(per_second), burst, tokens: 0.0, filled_at: now }
    }

    /// Like [`Self::empty`], with the tokens of a whole burst.
    pub fn full(per_second: f64, burst: Duration, now: Instant) -> Self {
        let empty = Self::empty(per_second, burst, now);
        Self { tokens: empty.capacity(), ..empty }
    }

    /// Returns the rate.
    pub fn per_second(&self) -> f64 {
        self.per_second
    }

    /// Changes the rate. A debt stays, and is paid at the new rate from `now` on.
    pub fn set_rate(&mut self, per_second: f64, now: Instant) {
        self.take(0, now);
        self.per_second = bounded(per_second);
    }

    /// Takes `amount` tokens, whether the bucket has them or not.
    pub fn take(&mut self, amount: u64, now: Instant) {
        self.tokens = self.tokens_at(now) - amount as f64;
        self.filled_at = self.filled_at.max(now);
    }

    /// Returns how long it takes until the debt is paid.
    pub fn delay(&self, now: Instant) -> Duration {
        let seconds = (-self.tokens_at(now) / self.per_second).max(0.0);
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    fn capacity(&self) -> f64 {
        self.per_second * self.burst.as_secs_f64()
    }

    fn tokens_at(&self, now: Instant) -> f64 {
        let earned = self.per_second * now.saturating_since(self.filled_at).as_secs_f64();
        (self.tokens + earned).min(self.capacity())
    }
}

/// Keeps all arithmetic finite.
fn bounded(per_second: f64) -> f64 {
    if per_second.is_nan() { 1.0 } else { per_second.clamp(1.0, 1e30) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn idle_time_buys_no_more_than_a_burst() {
        let start = Instant::default();
        let mut bucket = TokenBucket::empty(1000.0, ms(100), start);
        bucket.take(500, start);
        assert_eq!([0, 499, 500].map(|at| bucket.delay(start + ms(at))), [500, 1, 0].map(ms));
        let later = start + ms(9000);
        bucket.take(150, later);
        assert_eq!(bucket.delay(later), ms(50));
    }

    #[test]
    fn the_average_is_the_rate_however_much_is_taken_at_once() {
        for amount in [1, 300, 5000] {
            let (mut now, mut taken) = (Instant::default(), 0);
            let mut bucket = TokenBucket::full(1000.0, ms(1000), now);
            while taken < 30_000 {
                bucket.take(amount, now);
                (now, taken) = (now + bucket.delay(now), taken + amount);
            }
            assert_eq!(((now - Instant::default()).as_secs_f64() * 1000.0).round(), 29_000.0);
        }
    }

    #[test]
    fn a_debt_is_paid_at_the_new_rate() {
        let now = Instant::default();
        let mut bucket = TokenBucket::empty(0.0, Duration::ZERO, now);
        bucket.take(100, now);
        assert_eq!(bucket.delay(now), ms(100_000));
        for (rate, delay_ms) in [(1000.0, 100), (f64::NAN, 100_000), (f64::INFINITY, 0)] {
            bucket.set_rate(rate, now);
            assert_eq!(bucket.delay(now), ms(delay_ms), "{rate}");
        }
    }
}
