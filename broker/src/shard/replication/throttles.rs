//! How fast replicas are copied that `kafka-reassign-partitions` throttles (KIP-73). A bucket fills
//! at the rate. What is taken beyond it is owed, so the average holds. Plain state over `now`.

use std::cell::Cell;
use std::time::Duration;

use ringlane_controller::{BrokerId, ClusterImage, Partition};
use ringlane_reactor::{Instant, TokenBucket};
use ringlane_sorted::SortedSet;

use super::paces::Paces;
use crate::config::BrokerConfig;

/// A full bucket holds the bytes of this time.
const FULL: Duration = Duration::from_secs(1);

/// The longest pause: by then the rate may be another one, or the replica in sync.
const PAUSE_MAX: Duration = Duration::from_millis(100);

const MOVED_SETTING: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// One of the rates of a shard; at first there is no limit.
#[derive(Default)]
pub(crate) struct Throttle(Cell<Option<TokenBucket>>);

impl Throttle {
    /// Takes over the rate of a broker with that many shards. Each of them has an equal part.
    pub(crate) fn set_rate(&self, bytes_per_second: i64, shards: u16, now: Instant) {
        let share = (bytes_per_second as u64 / u64::from(shards)).max(1);
        let share = (bytes_per_second < i64::MAX).then_some(share as f64);
        if share != self.0.get().map(|bucket| bucket.per_second()) {
            self.0.set(share.map(|share| TokenBucket::full(share, FULL, now)));
        }
    }

    /// Counts bytes that were copied.
    pub(crate) fn take(&self, bytes: usize, now: Instant) {
        if let Some(mut bucket) = self.0.get() {
            bucket.take(bytes as u64, now);
            self.0.set(Some(bucket));
        }
    }

    /// Returns the most bytes to copy at once.
    pub(crate) fn burst_bytes(&self) -> usize {
        self.0
            .get()
            .map_or(usize::MAX, |bucket| (bucket.per_second() * FULL.as_secs_f64()) as usize)
    }

    /// Returns how long to wait before more is copied; `None` when there is room.
    pub(crate) fn pause(&self, now: Instant) -> Option<Duration> {
        Some(self.0.get()?.delay(now).min(PAUSE_MAX)).filter(|pause| !pause.is_zero())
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
    /// To the followers of partitions that it leads.
    pub(crate) sent: Throttle,
    /// From the leaders of partitions that it follows.
    pub(crate) received: Throttle,
    /// To another log directory of this broker (KIP-113).
    pub(crate) moved: Throttle,
    /// The same for Ringlane's commands, at the balancer's rate unless `moved` has been set.
    pub(crate) moved_by_commands: Throttle,
    /// To the new replicas of the balancer's moves, and of those of Ringlane's commands.
    pub(crate) balancer: Paces,
    copying: Cell<CopyingCores>,
}

/// How many cores of a broker send to replicas that are catching up, and how many catch up.
#[derive(Clone, Copy, Default)]
pub(crate) struct CopyingCores {
    sending: u16,
    receiving: u16,
}

impl CopyingCores {
    pub(crate) fn of(image: &ClusterImage, own: BrokerId) -> Self {
        let count = |is_copying: &dyn Fn(&Partition) -> bool| {
            let all = image.topics().flat_map(|topic| &topic.partitions);
            let cores = all.filter(|it| is_copying(it)).filter_map(|it| it.core_on(own));
            cores.collect::<SortedSet<_>>().len() as u16
        };
        Self {
            sending: count(&|it| it.leader == Some(own) && it.isr.len() < it.replicas.len()),
            receiving: count(&|it| it.leader.is_some() && !it.isr.contains(&own)),
        }
    }
}

impl Throttles {
    /// Takes over the broker's settings. A replication rate is divided among the shards that have
    /// something to catch up, so that a single busy partition gets all of it. Without `copying`,
    /// the last count of those holds.
    pub(crate) fn set_rates(
        &self,
        settings: &BrokerConfig,
        image: &ClusterImage,
        copying: Option<CopyingCores>,
        shards: u16,
        now: Instant,
    ) {
        let own = BrokerId(settings.node_id);
        self.copying.set(copying.unwrap_or(self.copying.get()));
        let CopyingCores { sending, receiving } = self.copying.get();
        let or_all = |cores| if cores == 0 { shards } else { cores };
        self.sent.set_rate(settings.leader_replication_throttled_rate, or_all(sending), now);
        self.received.set_rate(
            settings.follower_replication_throttled_rate,
            or_all(receiving),
            now,
        );
        let moved = settings.replica_alter_log_dirs_io_max_bytes_per_second;
        // The shards that copy at the same time divide it.
        self.moved.set_rate(moved, 1, now);
        let is_stored = |scope| image.broker_configs(scope).contains_key(MOVED_SETTING);
        let is_set = moved < i64::MAX || is_stored(None) || is_stored(Some(own));
        let fallback = if is_set { i64::MAX } else { settings.balance_throttled_rate };
        self.moved_by_commands.set_rate(fallback, 1, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant::from_nanos(1);

    #[test]
    fn each_shard_has_its_part_until_the_rate_changes() {
        let throttle = Throttle::default();
        throttle.take(1 << 30, NOW);
        assert_eq!(throttle.pause(NOW), None, "there is no limit at first");
        throttle.set_rate(2000, 2, NOW);
        throttle.take(1050, NOW);
        throttle.set_rate(2000, 2, NOW);
        assert_eq!(throttle.pause(NOW), Some(Duration::from_millis(50)));
        throttle.set_rate(4000, 2, NOW);
        assert_eq!(throttle.pause(NOW), None);
        throttle.set_rate(0, 2, NOW);
        throttle.take(2, NOW);
        assert_eq!(throttle.pause(NOW), Some(PAUSE_MAX), "next to nothing");
        throttle.set_rate(i64::MAX, 2, NOW);
        assert_eq!(throttle.pause(NOW), None);
    }
}
