//! How fast replicas are copied that `kafka-reassign-partitions` throttles (KIP-73). A bucket fills
//! at the rate. What is taken beyond it is owed, so the average holds.

use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_reactor::{Instant, SharedBucket};

use super::paces::Paces;

/// The most that the traffic of in-sync replicas may delay a copy after it has ended. Kafka forgets
/// traffic after 11 s.
const IN_SYNC_DEBT_MAX: Duration = Duration::from_secs(3);

/// The longest pause: by then the rate may be another one, or the replica in sync.
const PAUSE_MAX: Duration = Duration::from_millis(100);

const MOVED_SETTING: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// One rate; at first there is no limit. Clones share it, so shards divide it by demand.
#[derive(Clone, Default)]
pub(crate) struct Throttle(SharedBucket);

impl Throttle {
    /// Takes over the value of a setting, whose maximum means no limit.
    pub(crate) fn set_rate(&self, bytes_per_second: i64) {
        self.0.set_rate((bytes_per_second < i64::MAX).then_some(bytes_per_second as u64));
    }

    /// Counts bytes of a copy that obeys [`Self::pause`].
    pub(crate) fn take(&self, bytes: usize, now: Instant) {
        self.0.take(bytes as u64, now);
    }

    /// Counts replicated bytes. An in-sync replica is never paused, so it would run up any debt.
    pub(crate) fn take_replicated(&self, bytes: usize, is_in_sync: bool, now: Instant) {
        let delay_max = if is_in_sync { IN_SYNC_DEBT_MAX } else { Duration::MAX };
        self.0.take_up_to(bytes as u64, delay_max, now);
    }

    /// Returns the most bytes to copy at once.
    pub(crate) fn burst_bytes(&self) -> usize {
        let burst = |rate: u64| rate.saturating_mul(SharedBucket::BURST.as_secs()) as usize;
        self.0.per_second().map_or(usize::MAX, burst)
    }

    /// Returns how long to wait before more is copied; `None` when there is room.
    pub(crate) fn pause(&self, now: Instant) -> Option<Duration> {
        Some(self.0.delay(now).min(PAUSE_MAX)).filter(|pause| !pause.is_zero())
    }
}

/// Returns the `follower.replication.throttled.rate` that a request has set for `follower`.
pub(crate) fn rate_of_follower(image: &ClusterImage, follower: BrokerId) -> i64 {
    let stored = |scope| image.broker_configs(scope).get("follower.replication.throttled.rate");
    let rate = stored(Some(follower)).or_else(|| stored(None));
    rate.and_then(|rate| rate.parse().ok()).unwrap_or(i64::MAX)
}

/// How fast a shard copies the replicas that are named.
#[derive(Default)]
pub(crate) struct Throttles {
    /// To the followers of partitions that it leads. All shards share it.
    pub(crate) sent: Throttle,
    /// From the leaders of partitions that it follows. All shards share it.
    pub(crate) received: Throttle,
    /// To another log directory of this broker (KIP-113).
    pub(crate) moved: Throttle,
    /// The same for Ringlane's commands, at the balancer's rate unless `moved` has been set.
    pub(crate) moved_by_commands: Throttle,
    /// To the new replicas of the balancer's moves, and of those of Ringlane's commands.
    pub(crate) balancer: Paces,
}

impl Throttles {
    /// Takes over the broker's settings.
    pub(crate) fn set_rates(&self, settings: &BrokerConfig, image: &ClusterImage) {
        let own = BrokerId(settings.node_id);
        self.sent.set_rate(settings.leader_replication_throttled_rate);
        self.received.set_rate(settings.follower_replication_throttled_rate);
        let moved = settings.replica_alter_log_dirs_io_max_bytes_per_second;
        // The shards that copy at the same time divide it.
        self.moved.set_rate(moved);
        let is_stored = |scope| image.broker_configs(scope).contains_key(MOVED_SETTING);
        let is_set = moved < i64::MAX || is_stored(None) || is_stored(Some(own));
        let fallback = if is_set { i64::MAX } else { settings.balance_throttled_rate };
        self.moved_by_commands.set_rate(fallback);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant::from_nanos(1);

    #[test]
    fn shards_share_one_debt_until_the_rate_changes() {
        let throttle = Throttle::default();
        let of_other_shard = throttle.clone();
        throttle.take(1 << 30, NOW);
        assert_eq!(throttle.pause(NOW), None, "there is no limit at first");
        throttle.set_rate(1000);
        throttle.take(1050, NOW);
        of_other_shard.set_rate(1000);
        assert_eq!(of_other_shard.pause(NOW), Some(Duration::from_millis(50)));
        throttle.set_rate(2000);
        assert_eq!(throttle.pause(NOW), None);
        throttle.set_rate(0);
        throttle.take(2, NOW);
        assert_eq!(throttle.pause(NOW), Some(PAUSE_MAX), "next to nothing");
        throttle.set_rate(i64::MAX);
        assert_eq!(throttle.pause(NOW), None);
    }

    #[test]
    fn only_the_debt_of_in_sync_replicas_is_bounded() {
        let (throttle, after) = (Throttle::default(), |ms| NOW + Duration::from_millis(ms));
        throttle.set_rate(1000);
        throttle.take_replicated(usize::MAX, true, NOW);
        assert_eq!(throttle.pause(after(2990)), Some(Duration::from_millis(10)));
        throttle.take_replicated(60_000, false, NOW);
        throttle.take_replicated(1, true, NOW);
        assert_eq!(throttle.pause(after(62_990)), Some(Duration::from_millis(10)));
    }
}
