//! The settings of a group: the broker's defaults under the overrides in its metadata record.
//!
//! Kafka's names follow a rule: `TYPE.NAME` has its default in the broker's `group.TYPE.NAME`, and
//! its bounds in `group.TYPE.min.NAME` and `group.TYPE.max.NAME`.

use std::collections::BTreeMap;

use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};

use super::broker::BrokerConfig;
use super::group_values::{
    CONSUMER_ASSIGNORS, ISOLATION_LEVELS, OffsetReset, SHARE_ASSIGNORS, STREAMS_ASSIGNORS, Words,
    client_tags, dead_letter_topic, one_of, task_assignor, topic_names,
};
use super::table::settings;
use super::value::{any, within};

/// The value of the record is a JSON object of strings.
const RECORD_VERSION: u16 = 0;

type Overrides = BTreeMap<String, String>;

settings! {
    /// Every setting of a consumer, share or streams group.
    GroupSettings(broker: &BrokerConfig);
    dynamic consumer_session_timeout_ms: i32 = broker.group_consumer_session_timeout_ms,
        "consumer.session.timeout.ms", within(1, i32::MAX),
        "A member of a consumer group is removed after this long without a heartbeat.";
    dynamic consumer_heartbeat_interval_ms: i32 = broker.group_consumer_heartbeat_interval_ms,
        "consumer.heartbeat.interval.ms", within(1, i32::MAX),
        "How often members of a consumer group send heartbeats.";
    dynamic consumer_assignor_offload_enable: bool = broker.group_consumer_assignor_offload_enable,
        "consumer.assignor.offload.enable", any,
        "Compute large assignments of a consumer group on a background thread.";
    dynamic consumer_assignment_interval_ms: i32 = broker.group_consumer_assignment_interval_ms,
        "consumer.assignment.interval.ms", within(0, i32::MAX),
        "Minimum time between two assignments of a consumer group.";
    dynamic share_session_timeout_ms: i32 = broker.group_share_session_timeout_ms,
        "share.session.timeout.ms", within(1, i32::MAX),
        "A member of a share group is removed after this long without a heartbeat.";
    dynamic share_heartbeat_interval_ms: i32 = broker.group_share_heartbeat_interval_ms,
        "share.heartbeat.interval.ms", within(1, i32::MAX),
        "How often members of a share group send heartbeats.";
    dynamic share_assignor_offload_enable: bool = broker.group_share_assignor_offload_enable,
        "share.assignor.offload.enable", any,
        "Compute large assignments of a share group on a background thread.";
    dynamic share_assignment_interval_ms: i32 = broker.group_share_assignment_interval_ms,
        "share.assignment.interval.ms", within(0, i32::MAX),
        "Minimum time between two assignments of a share group.";
    dynamic share_record_lock_duration_ms: i32 = broker.group_share_record_lock_duration_ms,
        "share.record.lock.duration.ms", within(1_000, 3_600_000),
        "How long a member holds an acquired record before it is delivered again.";
    dynamic share_delivery_count_limit: i32 = broker.group_share_delivery_count_limit,
        "share.delivery.count.limit", within(2, 25),
        "Maximum number of times that a share group delivers a record.";
    dynamic share_partition_max_record_locks: i32 = broker.group_share_partition_max_record_locks,
        "share.partition.max.record.locks", within(100, 10_000),
        "Maximum number of records of one partition that a share group has in flight.";
    dynamic share_auto_offset_reset: OffsetReset = OffsetReset::Latest,
        "share.auto.offset.reset", any,
        "Where a share group starts in a partition: latest, earliest, or by_duration: followed by \
         an ISO 8601 duration such as PT1H.";
    dynamic share_isolation_level: String = broker.share_default_isolation_level.clone(),
        "share.isolation.level", one_of(ISOLATION_LEVELS),
        "With read_committed, a share group skips aborted transactions and waits for open ones.";
    dynamic share_renew_acknowledge_enable: bool = true,
        "share.renew.acknowledge.enable", any,
        "Whether members may renew their record locks.";
    dynamic errors_deadletterqueue_topic_name: String =
        broker.share_default_dead_letter_topic.clone(),
        "errors.deadletterqueue.topic.name", dead_letter_topic,
        "The topic for records that were rejected or reached the delivery limit. Empty discards \
         them.";
    dynamic errors_deadletterqueue_copy_record_enable: bool = false,
        "errors.deadletterqueue.copy.record.enable", any,
        "Whether dead letters carry the record's key and value. Never in the default topic.";
    dynamic share_deadletter_copy_headers: bool = false,
        "ringlane.share.deadletter.copy.headers", any,
        "Whether dead letters also carry the record's own headers.";
    dynamic share_retry_backoff_ms: i32 = broker.share_default_retry_backoff_ms,
        "ringlane.share.retry.backoff.ms", within(0, i32::MAX),
        "Backoff before a released or expired record is redelivered. It doubles with each \
         delivery. Unless the group sets it, it begins with the second retry.";
    dynamic share_retry_backoff_max_ms: i32 = 300_000,
        "ringlane.share.retry.backoff.max.ms", within(0, i32::MAX),
        "Maximum backoff before a redelivery.";
    dynamic share_delay_max_ms: i64 = 0,
        "ringlane.share.delay.max.ms", within(0, i64::MAX),
        "Longest delay that a record's ringlane-delay-ms or ringlane-deliver-at header can ask \
         for. 0 ignores these headers.";
    dynamic share_topic_priority: Words = Words::default(),
        "ringlane.share.topic.priority", topic_names,
        "Topics in descending priority. Topics that are not listed come last.";
    dynamic streams_session_timeout_ms: i32 = broker.group_streams_session_timeout_ms,
        "streams.session.timeout.ms", within(1, i32::MAX),
        "A member of a streams group is removed after this long without a heartbeat.";
    dynamic streams_heartbeat_interval_ms: i32 = broker.group_streams_heartbeat_interval_ms,
        "streams.heartbeat.interval.ms", within(1, i32::MAX),
        "How often members of a streams group send heartbeats.";
    dynamic streams_assignor_offload_enable: bool = broker.group_streams_assignor_offload_enable,
        "streams.assignor.offload.enable", any,
        "Compute large assignments of a streams group on a background thread.";
    dynamic streams_assignment_interval_ms: i32 = broker.group_streams_assignment_interval_ms,
        "streams.assignment.interval.ms", within(0, i32::MAX),
        "Minimum time between two assignments of a streams group.";
    dynamic streams_initial_rebalance_delay_ms: i32 =
        broker.group_streams_initial_rebalance_delay_ms,
        "streams.initial.rebalance.delay.ms", within(0, i32::MAX),
        "How long the first assignment of an empty streams group waits for more members.";
    dynamic streams_num_standby_replicas: i32 = broker.group_streams_num_standby_replicas,
        "streams.num.standby.replicas", within(0, i32::MAX),
        "Standby copies of each stateful task, each in another process.";
    dynamic streams_num_warmup_replicas: i32 = 2,
        "streams.num.warmup.replicas", within(0, 20),
        "No effect: the sticky assignor has no warm-up tasks.";
    dynamic streams_rack_aware_assignment_tags: Words =
        broker.group_streams_rack_aware_assignment_tags.clone(),
        "streams.rack.aware.assignment.tags", client_tags,
        "Client tags, such as a zone, whose values should differ between the copies of a task.";
    dynamic streams_task_offset_interval_ms: i32 = broker.group_streams_task_offset_interval_ms,
        "streams.task.offset.interval.ms", within(1, i32::MAX),
        "How often members report their tasks' changelog offsets.";
    dynamic streams_acceptable_recovery_lag: i64 = broker.group_streams_acceptable_recovery_lag,
        "streams.acceptable.recovery.lag", within(0, i64::MAX),
        "The changelog lag below which a member regards a task as caught up. It is sent to \
         members.";
    dynamic streams_assignor_name: String = "sticky".into(),
        "streams.assignor.name", task_assignor,
        "The task assignor of a streams group.";
}

impl GroupSettings {
    /// Returns the settings in force for `group`.
    pub fn of(broker: &BrokerConfig, image: &ClusterImage, group: &str) -> Self {
        Self::resolve(broker, &Self::overrides(image, group))
    }

    /// Clamps each override, because the broker's bounds may have changed since it was set.
    pub fn resolve(broker: &BrokerConfig, overrides: &Overrides) -> Self {
        let mut settings = Self::defaults(broker);
        for (key, value) in overrides {
            let bound = violated_bound(broker, key, value).map(|bound| bound.value.to_string());
            // Only a newer release can have stored a value that fails here.
            _ = settings.set(key, bound.as_ref().unwrap_or(value));
        }
        settings
    }

    /// Returns why a setting has no effect, if it has none.
    pub fn warning(key: &str) -> Option<&'static str> {
        (key == "streams.num.warmup.replicas").then_some(super::other_keys::NO_WARMUP)
    }

    /// Returns the groups that override a setting.
    pub fn configured_groups(image: &ClusterImage) -> impl Iterator<Item = &str> {
        image.records(RecordKind::GROUP_CONFIGS).filter_map(|(key, _)| str::from_utf8(key).ok())
    }

    /// Returns what was set for `group`.
    pub fn overrides(image: &ClusterImage, group: &str) -> Overrides {
        let record = image.record(RecordKind::GROUP_CONFIGS, group.as_bytes());
        let record = record.filter(|record| record.version == RECORD_VERSION);
        record.and_then(|record| serde_json::from_slice(&record.bytes).ok()).unwrap_or_default()
    }

    /// Returns the change that stores `overrides`. It fails if the record is not as in `image`.
    pub fn change(image: &ClusterImage, group: &str, overrides: &Overrides) -> RecordChange {
        let (kind, key) = (RecordKind::GROUP_CONFIGS, group.as_bytes());
        let change = if overrides.is_empty() {
            RecordChange::delete(kind, key.to_vec())
        } else {
            let bytes = serde_json::to_vec(overrides).expect("strings have a JSON form");
            RecordChange::put(kind, key.to_vec(), RecordValue { version: RECORD_VERSION, bytes })
        };
        change.expecting(image.record(kind, key).cloned())
    }

    /// Checks a value that an administrator sets.
    pub fn check(broker: &BrokerConfig, key: &str, value: &str) -> Result<(), String> {
        let invalid = |problem| format!("Invalid value {value} for configuration {key}: {problem}");
        match Self::defaults(broker).set(key, value) {
            Err(None) => return Err(format!("Unknown group config name: {key}")),
            Err(Some(problem)) => return Err(invalid(problem)),
            Ok(()) => {}
        }
        // Not in the table's check, because earlier releases stored such lists.
        let has_empty_tag = !value.is_empty() && value.split(',').any(|tag| tag.trim().is_empty());
        if key == "streams.rack.aware.assignment.tags" && has_empty_tag {
            return Err(invalid("must not list an empty tag".into()));
        }
        let Some(violated) = violated_bound(broker, key, value) else { return Ok(()) };
        let allowed = match ["min", "max"].map(|side| bound(broker, key, side).map(|it| it.value)) {
            [Some(min), Some(max)] => format!("in the range {min} to {max} inclusive"),
            [Some(min), None] => format!("greater than or equal to {min}"),
            [None, _] => format!("less than or equal to {}", violated.value),
        };
        Err(format!("{key} must be {allowed}. The broker's {} sets that limit.", violated.key))
    }

    /// Returns the group types whose sessions would expire between two heartbeats.
    pub fn short_sessions(&self) -> impl Iterator<Item = &'static str> + use<> {
        let all = [
            ("consumer", self.consumer_session_timeout_ms, self.consumer_heartbeat_interval_ms),
            ("share", self.share_session_timeout_ms, self.share_heartbeat_interval_ms),
            ("streams", self.streams_session_timeout_ms, self.streams_heartbeat_interval_ms),
        ];
        all.into_iter()
            .filter_map(|(kind, session, interval)| (session <= interval).then_some(kind))
    }
}

/// A broker setting that limits a group setting.
struct Bound {
    key: String,
    value: i64,
}

/// `side` is `min` or `max`.
fn bound(broker: &BrokerConfig, key: &str, side: &str) -> Option<Bound> {
    let (kind, name) = key.split_once('.')?;
    let key = format!("group.{kind}.{side}.{}", name.trim_start_matches("num."));
    Some(Bound { value: broker.show(&key)?.parse().ok()?, key })
}

fn violated_bound(broker: &BrokerConfig, key: &str, value: &str) -> Option<Bound> {
    let value: i64 = value.parse().ok()?;
    let min = bound(broker, key, "min").filter(|min| value < min.value);
    min.or_else(|| bound(broker, key, "max").filter(|max| value > max.value))
}

/// Replaces class names of assignors with short names, and returns warnings. These are not errors,
/// because earlier releases started with any value of these settings.
pub(super) fn normalize(broker: &mut BrokerConfig) -> Vec<String> {
    let short = GroupSettings::defaults(broker).short_sessions().map(|kind| {
        format!(
            "group.{kind}.session.timeout.ms is not above group.{kind}.heartbeat.interval.ms: \
             members will time out between heartbeats"
        )
    });
    let mut warnings: Vec<String> = short.collect();
    for (names, known) in [
        (&mut broker.group_consumer_assignors, CONSUMER_ASSIGNORS),
        (&mut broker.group_share_assignors, SHARE_ASSIGNORS),
        (&mut broker.group_streams_assignors, STREAMS_ASSIGNORS),
    ] {
        let mut usable = Vec::new();
        for name in &names.0 {
            match known.iter().find(|short| is_assignor(name, short)) {
                Some(short) => usable.push(*short),
                None => {
                    warnings.push(format!("the assignor {name} is a Java class; it is ignored"))
                }
            }
        }
        *names = Words::of(if usable.is_empty() { known } else { &usable });
    }
    warnings
}

fn is_assignor(name: &str, short: &str) -> bool {
    name == short
        || (name.starts_with("org.apache.kafka.") && name.to_ascii_lowercase().contains(short))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_beyond_the_brokers_bound_is_rejected_when_set_and_clamped_when_stored() {
        let broker = BrokerConfig::defaults();
        for (key, value, bound) in [
            ("consumer.session.timeout.ms", "44999", "45000"),
            ("share.partition.max.record.locks", "4001", "4000"),
            ("share.delivery.count.limit", "11", "10"),
            ("streams.num.standby.replicas", "3", "2"),
        ] {
            assert!(GroupSettings::check(&broker, key, value).is_err(), "{key}");
            assert_eq!(GroupSettings::check(&broker, key, bound), Ok(()));
            let settings = GroupSettings::resolve(&broker, &[(key.into(), value.into())].into());
            assert_eq!(settings.show(key).as_deref(), Some(bound));
        }
    }

    #[test]
    fn an_empty_tag_is_rejected_when_set_and_skipped_when_stored() {
        let (broker, key) = (BrokerConfig::defaults(), "streams.rack.aware.assignment.tags");
        let check = |value| GroupSettings::check(&broker, key, value).is_ok();
        assert_eq!(["", "zone,rack", "zone,,rack"].map(check), [true, true, false]);
        let stored = GroupSettings::resolve(&broker, &[(key.into(), "zone,,rack".into())].into());
        assert_eq!(stored.show(key).as_deref(), Some("zone,rack"));
    }

    #[test]
    fn kafkas_assignor_classes_are_understood_and_others_are_warnings() {
        let mut broker = BrokerConfig::defaults();
        let names = "com.example.Mine, org.apache.kafka.coordinator.group.assignor.RangeAssignor";
        broker.set("group.consumer.assignors", names).expect("class names");
        assert_eq!(normalize(&mut broker).len(), 1);
        assert_eq!(broker.group_consumer_assignors.0, ["range"]);
        assert!(broker.set("group.consumer.assignors", "rnage").is_err());
    }
}
