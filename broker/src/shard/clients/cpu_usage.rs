//! How busy the shards are, as one of them last heard. It samples only the shards that it is asked
//! about, so a broker without TLS or compressed batches sends no message for this.

use std::cell::RefCell;
use std::time::Duration;

use ringlane_reactor::{Instant, ShardId};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// An average over a longer time says little of the present.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(10);

/// By shard number.
#[derive(Default)]
pub(crate) struct CpuUsage(RefCell<Vec<Usage>>);

#[derive(Clone, Copy, Default)]
struct Usage {
    /// When the shard had used how much CPU time.
    sample: Option<(Instant, Duration)>,
    is_sampling: bool,
    /// Of one CPU, between the last two samples.
    percent: Option<i32>,
}

impl CpuUsage {
    /// Returns whether the caller is to sample `shard`, and then call [`Self::record`].
    pub(crate) fn begin_sample(&self, shard: ShardId, now: Instant) -> bool {
        self.with(shard, |usage| {
            let is_due = usage.sample.is_none_or(|(at, _)| now >= at + SAMPLE_INTERVAL);
            is_due && !std::mem::replace(&mut usage.is_sampling, true)
        })
    }

    pub(crate) fn record(&self, shard: ShardId, at: Instant, cpu_time: Duration) {
        self.with(shard, |usage| {
            let percent = usage.recent_sample(at).map(|(since, used)| {
                (100.0 * cpu_time.saturating_sub(used).div_duration_f64(at - since)) as i32
            });
            *usage = Usage { sample: Some((at, cpu_time)), is_sampling: false, percent };
        });
    }

    /// Returns the percentage of a CPU that `shard` uses, if it has two recent samples.
    pub(crate) fn percent(&self, shard: ShardId, now: Instant) -> Option<i32> {
        self.with(shard, |usage| usage.recent_sample(now).and(usage.percent))
    }

    fn with<T>(&self, shard: ShardId, act: impl FnOnce(&mut Usage) -> T) -> T {
        let (mut all, index) = (self.0.borrow_mut(), usize::from(shard.0));
        if all.len() <= index {
            all.resize(index + 1, Usage::default());
        }
        act(&mut all[index])
    }
}

impl Usage {
    fn recent_sample(&self, now: Instant) -> Option<(Instant, Duration)> {
        self.sample.filter(|(at, _)| now < *at + SAMPLE_AGE_MAX)
    }
}

#[test]
fn usage_is_known_from_two_recent_samples_and_one_is_taken_at_a_time() {
    let (usage, shard, ms) = (CpuUsage::default(), ShardId(3), Duration::from_millis);
    let at = |millis| Instant::default() + ms(millis);
    assert!(usage.begin_sample(shard, at(0)) && !usage.begin_sample(shard, at(900)));
    usage.record(shard, at(1000), ms(100));
    assert_eq!(usage.percent(shard, at(1000)), None);
    assert!(!usage.begin_sample(shard, at(1400)) && usage.begin_sample(shard, at(1500)));
    usage.record(shard, at(2000), ms(600));
    assert_eq!([2000, 60_000].map(|now| usage.percent(shard, at(now))), [Some(50), None]);
    usage.record(shard, at(60_000), ms(700));
    assert_eq!(usage.percent(shard, at(60_000)), None);
}
