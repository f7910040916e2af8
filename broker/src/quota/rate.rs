//! Rates over a sliding window, as Kafka's `Rate` and `SampledStat` compute them.

use std::time::Duration;

use ringlane_reactor::Instant;

use super::accounts::Accounts;
use super::{Allowance, pause};

/// The time over which use is averaged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Windows {
    /// `quota.window.num`, or `controller.quota.window.num`: at least 1.
    pub count: u32,
    /// `quota.window.size.seconds`, or `controller.quota.window.size.seconds`: at least 1.
    pub seconds: u32,
}

impl Windows {
    fn size_ms(self) -> u128 {
        u128::from(self.seconds) * 1000
    }
}

/// What was used during about one window.
#[derive(Clone, Copy, Debug)]
struct Sample {
    began: Instant,
    last_used: Instant,
    sum: f64,
}

impl Sample {
    fn new(now: Instant) -> Self {
        Self { began: now, last_used: now, sum: 0.0 }
    }
}

/// The use of one account. Has one sample more than there are windows, as the oldest may reach
/// into the time that counts.
#[derive(Debug, Default)]
struct Rate {
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    fn record(&mut self, amount: f64, windows: Windows, now: Instant) {
        match self.samples.get(self.current) {
            None => self.samples.push(Sample::new(now)),
            Some(sample) if ms_between(sample.began, now) >= windows.size_ms() => {
                self.current = (self.current + 1) % (windows.count as usize + 1);
                match self.samples.get_mut(self.current) {
                    None => self.samples.push(Sample::new(now)),
                    Some(oldest) => *oldest = Sample::new(now),
                }
            }
            Some(_) => {}
        }
        let sample = &mut self.samples[self.current];
        sample.sum += amount;
        sample.last_used = now;
    }

    /// Returns how long the account must rest until its rate is `limit`. With the time X, the rate
    /// is sum / (window + X).
    fn excess(&mut self, limit: f64, windows: Windows, now: Instant) -> Duration {
        for sample in &mut self.samples {
            if ms_between(sample.last_used, now) >= u128::from(windows.count) * windows.size_ms() {
                *sample = Sample::new(now);
            }
        }
        let window_ms = self.window_ms(windows, now);
        let sum: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        let rate = sum / (window_ms / 1000.0);
        if rate <= limit { Duration::ZERO } else { pause((rate - limit) / limit * window_ms) }
    }

    /// Returns the time since the oldest sample began. Windows without a sample count as whole
    /// ones, except the last: else the first use of an account would be a high rate.
    fn window_ms(&self, windows: Windows, now: Instant) -> f64 {
        let oldest = self.samples.iter().map(|sample| sample.began).min().unwrap_or(now);
        let elapsed = ms_between(oldest, now);
        let missing = u128::from(windows.count - 1).saturating_sub(elapsed / windows.size_ms());
        (elapsed + missing * windows.size_ms()).max(1) as f64
    }
}

fn ms_between(earlier: Instant, later: Instant) -> u128 {
    later.saturating_since(earlier).as_millis()
}

/// What clients used of one kind, for quotas of bytes or request time.
#[derive(Debug)]
pub struct Rates {
    windows: Windows,
    pause_max: Duration,
    accounts: Accounts<Rate>,
}

impl Rates {
    /// Returns the rates of produced or fetched bytes. Nothing was used yet.
    pub(crate) fn of_bytes(windows: Windows) -> Self {
        Self { windows, pause_max: Duration::MAX, accounts: Accounts::default() }
    }

    /// Returns the rates of request time, in percent of a core. One request costs no longer pause
    /// than a window, as its time is known only when it was spent.
    pub(crate) fn of_request_time(windows: Windows) -> Self {
        let pause_max = Duration::from_secs(u64::from(windows.seconds));
        Self { windows, pause_max, accounts: Accounts::default() }
    }

    /// Notes that a client used `amount`, and returns how long it has to pause: zero within its
    /// allowance.
    pub fn record(&mut self, allowance: &Allowance, amount: f64, now: Instant) -> Duration {
        let rate = self.accounts.meter(&allowance.account, now);
        rate.record(amount, self.windows, now);
        rate.excess(allowance.limit, self.windows, now).min(self.pause_max)
    }

    /// Notes that a client did not get `amount` after all: a fetch that is throttled is answered
    /// without records.
    pub(crate) fn take_back(&mut self, allowance: &Allowance, amount: f64, now: Instant) {
        self.accounts.meter(&allowance.account, now).record(-amount, self.windows, now);
    }

    /// Returns the most that a client can use at once without a pause. A fetch reads no more, or
    /// it would never succeed.
    pub(crate) fn most_at_once(&self, allowance: &Allowance) -> f64 {
        allowance.limit * f64::from(self.windows.count - 1) * f64::from(self.windows.seconds)
    }
}

/// Returns a time on a core as the percentage of a second, the unit of `request_percentage`.
pub fn percentage(time: Duration) -> f64 {
    time.as_nanos() as f64 * 1e-7
}
