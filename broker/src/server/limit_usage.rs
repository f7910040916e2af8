//! Watches the limits on what clients can create. Most of Kafka's errors carry no message, so the
//! log and the metrics name the setting.

use std::rc::Rc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_coordinator::group::GroupType;
use tracing::warn;

use super::metrics_endpoint::{Family, Page};
use crate::coordinator::{Coordinators, StateMachine};
use crate::shard::Shard;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

struct Limit {
    setting: &'static str,
    counts: &'static str,
    at_limit: &'static str,
    max: fn(&BrokerConfig) -> i32,
    /// Samples the fullest of the shard's partitions, groups or transactions.
    used: fn(&Shard) -> usize,
}

const GROUP_FULL: &str = "new ones get GROUP_MAX_SIZE_REACHED";
const METRICS_DROPPED: &str = "the least recently pushed metrics are dropped";

const LIMITS: &[Limit] = &[
    Limit {
        setting: "ringlane.transaction.max.ids.per.partition",
        counts: "transactional ids in a partition of __transaction_state",
        at_limit: "new ones get COORDINATOR_NOT_AVAILABLE",
        max: |config| config.transactional_ids_per_partition_max,
        used: |shard| most(&shard.transactions.coordinators, |all| all.id_count()),
    },
    Limit {
        setting: "ringlane.transaction.max.partitions",
        counts: "partitions in a transaction",
        at_limit: "additional partitions get TRANSACTION_ABORTABLE",
        max: |config| config.transaction_partitions_max,
        used: |shard| most(&shard.transactions.coordinators, |all| all.take_partitions_peak()),
    },
    Limit {
        setting: "ringlane.group.max.groups.per.partition",
        counts: "groups in a partition of __consumer_offsets",
        at_limit: "new ones replace abandoned ones, or get COORDINATOR_NOT_AVAILABLE",
        max: |config| config.groups_per_partition_max,
        used: |shard| most(&shard.groups, |all| all.group_count()),
    },
    Limit {
        setting: "ringlane.group.max.pending.members",
        counts: "members of a group that have not joined yet",
        at_limit: GROUP_FULL,
        max: |config| config.group_pending_members_max,
        used: |shard| most(&shard.groups, |all| all.sizes().map(|it| it.2).max().unwrap_or(0)),
    },
    Limit {
        setting: "group.max.size",
        counts: "members of a classic group",
        at_limit: GROUP_FULL,
        max: |config| config.group_max_size,
        used: |shard| most_members(shard, GroupType::Classic),
    },
    Limit {
        setting: "group.consumer.max.size",
        counts: "members of a consumer group",
        at_limit: GROUP_FULL,
        max: |config| config.group_consumer_max_size,
        used: |shard| most_members(shard, GroupType::Consumer),
    },
    Limit {
        setting: "group.share.max.size",
        counts: "members of a share group",
        at_limit: GROUP_FULL,
        max: |config| config.group_share_max_size,
        used: |shard| most_members(shard, GroupType::Share),
    },
    Limit {
        setting: "group.streams.max.size",
        counts: "members of a streams group",
        at_limit: GROUP_FULL,
        max: |config| config.group_streams_max_size,
        used: |shard| most_members(shard, GroupType::Streams),
    },
    Limit {
        setting: "group.share.max.share.sessions",
        counts: "share sessions on a shard",
        at_limit: "new ones get SHARE_SESSION_LIMIT_REACHED",
        max: |config| config.group_share_max_share_sessions,
        used: |shard| shard.share.sessions.borrow().count(),
    },
    Limit {
        setting: "max.incremental.fetch.session.cache.slots",
        counts: "fetch sessions in use on a shard",
        at_limit: "additional consumers get no session and send full fetch requests",
        max: |config| config.max_incremental_fetch_session_cache_slots,
        used: |shard| shard.clients.fetch_sessions.borrow().count_in_use(shard.reactor.now()),
    },
    Limit {
        setting: "ringlane.fetch.session.max.partitions",
        counts: "partitions in the fetch sessions of a shard",
        at_limit: "additional consumers get no session and send full fetch requests",
        max: |config| config.fetch_session_partitions_max,
        used: |shard| {
            shard.clients.fetch_sessions.borrow_mut().take_partitions_wanted(shard.reactor.now())
        },
    },
    Limit {
        setting: "ringlane.share.session.max.partitions",
        counts: "partitions in the share sessions of a shard",
        at_limit: "new ones get SHARE_SESSION_LIMIT_REACHED",
        max: |config| config.share_session_partitions_max,
        used: |shard| shard.share.sessions.borrow_mut().take_partitions_wanted(),
    },
    Limit {
        setting: "ringlane.share.max.loading.partitions",
        counts: "share partitions that a shard loads at a time",
        at_limit: "additional ones get OFFSET_NOT_AVAILABLE",
        max: |config| config.share_loading_partitions_max,
        used: |shard| shard.share.loading_peak.take().max(shard.share.loading_count()),
    },
    Limit {
        setting: "ringlane.metrics.max.clients",
        counts: "clients that push metrics to a shard",
        at_limit: METRICS_DROPPED,
        max: |config| config.telemetry_clients_max,
        used: |shard| shard.clients.metrics.borrow_mut().count(shard.reactor.now()),
    },
    Limit {
        setting: "ringlane.metrics.max.client.bytes",
        counts: "bytes of client metrics on a shard",
        at_limit: METRICS_DROPPED,
        max: |config| config.telemetry_kept_bytes_max,
        used: |shard| shard.clients.metrics.borrow_mut().take_bytes_peak(),
    },
];

fn most<C: StateMachine>(all: &Coordinators<C>, count: impl Fn(&mut C) -> usize) -> usize {
    all.all().iter().filter_map(|coordinator| coordinator.sample(&count)).max().unwrap_or(0)
}

fn most_members(shard: &Shard, group_type: GroupType) -> usize {
    most(&shard.groups, |all| {
        all.sizes().filter(|it| it.0 == group_type).map(|it| it.1).max().unwrap_or(0)
    })
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Level {
    Low,
    Near,
    Reached,
}

impl Level {
    /// It falls only well below the warning, so that a count near a threshold warns once.
    fn after(self, used: usize, max: usize) -> Self {
        match used * 100 / max.max(1) {
            ..70 => Self::Low,
            70..80 => self,
            80..100 => self.max(Self::Near),
            _ => Self::Reached,
        }
    }
}

/// Samples the limits of a shard, and warns when one comes near and when it is reached.
pub(super) async fn watch(shard: Rc<Shard>) {
    let mut levels = [Level::Low; LIMITS.len()];
    loop {
        let mut usage = Vec::new();
        for (limit, level) in LIMITS.iter().zip(&mut levels) {
            let (used, max) = ((limit.used)(&shard), (limit.max)(&shard.config) as usize);
            if std::mem::replace(level, level.after(used, max)) < *level {
                let Limit { setting, counts, at_limit, .. } = limit;
                let when = if *level == Level::Reached { "so" } else { "and at that limit" };
                warn!("there are {used} {counts}: {setting} is {max}, {when} {at_limit}");
            }
            usage.push(used);
            if used > 0 {
                shard.reactor.yield_if_due().await;
            }
        }
        shard.clients.limit_usage.replace(usage);
        shard.reactor.sleep(SAMPLE_INTERVAL).await;
    }
}

/// Adds the highest of the shards' last samples.
pub(super) fn add_metrics(page: &mut Page, shard: &Shard, all: &[&[usize]]) {
    for (index, limit) in LIMITS.iter().enumerate() {
        let used = all.iter().filter_map(|usage| usage.get(index)).max();
        page.add(Family::LimitUsed, &[limit.setting], used.unwrap_or(&0));
        page.add(Family::LimitMax, &[limit.setting], (limit.max)(&shard.config));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_warns_once_when_near_and_once_when_reached() {
        let mut level = Level::Low;
        let warns = |used: &usize| {
            let before = level;
            level = level.after(*used, 100);
            level > before
        };
        let samples = [0, 79, 80, 75, 81, 100, 99, 100, 69, 85];
        assert_eq!(Vec::from_iter(samples.into_iter().filter(warns)), [80, 100, 85]);
        assert_eq!(Level::Low.after(0, 0), Level::Low, "a feature that is off");
    }
}
