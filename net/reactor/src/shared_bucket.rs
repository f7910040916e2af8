//! A token bucket that all shards of a broker take from.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::clock::Instant;

/// Holds several flows together to one rate, so each gets what the others leave. Like a
/// [`TokenBucket`](crate::TokenBucket), it refuses no amount and goes into debt. Clones are the
/// same bucket. At first it has no limit, and then nothing writes its shared cache line.
#[derive(Clone, Default, Debug)]
pub struct SharedBucket(Arc<State>);

#[derive(Default, Debug)]
struct State {
    /// 0 without a limit.
    per_second: AtomicU64,
    /// When the bucket is full again, in nanoseconds. One word has its level, so it needs no lock.
    full_at: AtomicU64,
}

impl SharedBucket {
    /// A full bucket holds the tokens of this time.
    pub const BURST: Duration = Duration::from_secs(1);

    /// Returns the rate, or `None` without a limit.
    pub fn per_second(&self) -> Option<u64> {
        Some(self.0.per_second.load(Relaxed)).filter(|rate| *rate > 0)
    }

    /// Sets the rate, of which 0 counts as 1. A new rate begins with a full bucket.
    pub fn set_rate(&self, per_second: Option<u64>) {
        let rate = per_second.map_or(0, |rate| rate.max(1));
        if self.0.per_second.load(Relaxed) != rate && self.0.per_second.swap(rate, Relaxed) != rate
        {
            self.0.full_at.store(0, Relaxed);
        }
    }

    /// Takes `amount` tokens, whether the bucket has them or not.
    pub fn take(&self, amount: u64, now: Instant) {
        self.take_up_to(amount, Duration::MAX, now);
    }

    /// Takes `amount` tokens, or as many as make the [delay](Self::delay) reach `delay_max`.
    pub fn take_up_to(&self, amount: u64, delay_max: Duration, now: Instant) {
        let Some(rate) = self.per_second() else { return };
        let nanos = (u128::from(amount) * 1_000_000_000).div_ceil(rate.into());
        let nanos = u64::try_from(nanos).unwrap_or(u64::MAX);
        let latest = (now + Self::BURST + delay_max).as_nanos();
        let later = |full_at: u64| {
            let wanted = full_at.max(now.as_nanos()).saturating_add(nanos).min(latest);
            (wanted > full_at).then_some(wanted)
        };
        // An error means that the delay is at its maximum already.
        let _ = self.0.full_at.fetch_update(Relaxed, Relaxed, later);
    }

    /// Returns how long it takes until the debt is paid.
    pub fn delay(&self, now: Instant) -> Duration {
        let full_at = self.per_second().map_or(0, |_| self.0.full_at.load(Relaxed));
        Instant::from_nanos(full_at) - (now + Self::BURST)
    }
}
