//! Predicts how logs grow, and when they fill a disk. Each log keeps its recent rate until it
//! reaches the size at which retention holds it.

use ringlane_client::usage::Growth;
use ringlane_config::TopicConfig;
use ringlane_config::tiering::disk_retention;

const DAY_MS: f64 = 86_400_000.0;

/// What has happened to a log recently.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// How long that was.
    pub ms: i64,
    /// The bytes that were appended.
    pub appended_bytes: u64,
    /// By how much the size has changed.
    pub grown_bytes: i64,
}

/// The future of one log.
#[derive(Clone, Copy, Debug)]
pub struct Trend {
    bytes: u64,
    /// Bytes in a millisecond.
    rate: f64,
    /// How much more it can grow.
    room: f64,
}

impl Trend {
    /// Continues `window` for a log of `bytes`.
    pub fn new(bytes: u64, window: Window, config: &TopicConfig) -> Self {
        let per_ms = |bytes: f64| bytes / window.ms.max(1) as f64;
        let retention = disk_retention(config);
        let limit =
            |value: i64| (value >= 0 && config.cleanup_policy.delete).then_some(value as f64);
        let by_time = limit(retention.ms).map(|ms| per_ms(window.appended_bytes as f64) * ms);
        let kept = by_time.into_iter().chain(limit(retention.bytes)).fold(f64::INFINITY, f64::min);
        // Retention deletes only whole segments.
        let segment = per_ms(window.appended_bytes as f64) * config.segment_ms as f64;
        let room = kept + segment.min(config.segment_bytes.into()) - bytes as f64;
        Self { bytes, rate: per_ms(window.grown_bytes as f64), room: room.max(0.0) }
    }

    /// Adds the log to `sum`.
    pub fn add_to(&self, sum: &mut Growth) {
        let daily = (self.rate * DAY_MS).clamp(-(self.bytes as f64), self.room);
        sum.bytes += self.bytes;
        sum.daily_bytes = sum.daily_bytes.saturating_add(daily as i64);
    }
}

/// Returns when `logs` will have taken `free_bytes`. Logs that shrink are not relied on.
pub fn full_in_ms(mut logs: Vec<Trend>, free_bytes: u64) -> Option<i64> {
    logs.retain(|log| log.rate > 0.0);
    logs.sort_by(|one, other| (one.room / one.rate).total_cmp(&(other.room / other.rate)));
    let (mut rate, mut free) = (logs.iter().map(|log| log.rate).sum::<f64>(), free_bytes as f64);
    // In the order in which they stop growing.
    for log in logs {
        let full_ms = free / rate.max(log.rate);
        if full_ms <= log.room / log.rate {
            return Some(full_ms as i64);
        }
        (rate, free) = (rate - log.rate, free - log.room);
    }
    None
}

#[cfg(test)]
mod tests {
    use ringlane_config::BrokerConfig;

    use super::*;

    const GB: u64 = 1_000_000_000;
    const DAY: i64 = 86_400_000;

    /// A log that has got `appended` GB in a day, and has grown by `grown`.
    fn trend(size: u64, (appended, grown): (u64, i64), settings: &[(&str, &str)]) -> Trend {
        let all = [("segment.bytes", "1000000000")].iter().chain(settings);
        let overrides = all.map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let config = TopicConfig::resolve(&BrokerConfig::defaults(), &overrides);
        let window =
            Window { ms: DAY, appended_bytes: appended * GB, grown_bytes: grown * GB as i64 };
        Trend::new(size * GB, window, &config)
    }

    fn full_in_days(logs: &[Trend], free: u64) -> Option<i64> {
        full_in_ms(logs.to_vec(), free * GB).map(|ms| (ms + DAY / 2) / DAY)
    }

    #[test]
    fn a_log_grows_until_retention_holds_it() {
        // Seven days of 10 GB and a segment leave room for 61 GB.
        let young = trend(10, (10, 10), &[]);
        assert_eq!([50, 62].map(|free| full_in_days(&[young], free)), [Some(5), None]);
        let endless = trend(10, (10, 10), &[("retention.ms", "-1")]);
        assert_eq!(full_in_days(&[endless, young], 261), Some(20));
        let steady = trend(70, (10, 0), &[]);
        assert_eq!(full_in_days(&[steady], 1), None);
        let mut sum = Growth::default();
        trend(10, (10, 10), &[("retention.bytes", "12000000000")]).add_to(&mut sum);
        assert_eq!(sum, Growth { bytes: 10 * GB, daily_bytes: 3 * GB as i64 });
    }

    #[test]
    fn a_compacted_log_has_no_limit_and_one_that_shrinks_frees_nothing() {
        let compacted = trend(100, (50, 1), &[("cleanup.policy", "compact")]);
        assert_eq!(full_in_days(&[compacted, trend(500, (0, -100), &[])], 900), Some(900));
    }
}
