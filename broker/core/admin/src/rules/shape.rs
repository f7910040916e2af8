//! What the rules see of a topic: its counts, and the values of its settings that take effect.

use std::collections::BTreeMap;

use ringlane_client::rules::{PARTITIONS, REPLICAS};
use ringlane_config::tiering::disk_retention;
use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::{ClusterImage, Partition, Topic};

/// A topic as it is, or as a request would make it.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    pub(super) partitions: u64,
    /// The replicas of the partitions that the request is about.
    pub(super) factor: u64,
    /// The replicas of all partitions.
    pub(super) replicas: u64,
    pub(super) configs: BTreeMap<String, String>,
}

impl Shape {
    pub(super) fn new(partitions: u64, factor: u64, configs: BTreeMap<String, String>) -> Self {
        Self { partitions, factor, replicas: partitions * factor, configs }
    }

    pub(super) fn of(topic: &Topic) -> Self {
        Self {
            partitions: topic.partitions.len() as u64,
            factor: topic.replication_factor() as u64,
            replicas: replica_count(topic),
            configs: topic.configs.clone(),
        }
    }

    pub(super) fn grow_to(&mut self, partitions: u64) {
        self.replicas += partitions.saturating_sub(self.partitions) * self.factor;
        self.partitions = self.partitions.max(partitions);
    }
}

/// Returns the replicas that a partition has once its reassignment is complete.
pub(super) fn factor_of(partition: &Partition) -> u64 {
    (partition.replicas.len() - partition.removing.len()) as u64
}

/// A reassignment can be cancelled, so what it removes counts until it is complete.
pub(super) fn replica_count(topic: &Topic) -> u64 {
    let count = |it: &Partition| it.replicas.len() - it.adding.len().min(it.removing.len());
    topic.partitions.iter().map(count).sum::<usize>() as u64
}

/// A [`Shape`] with the brokers' defaults put in.
pub(super) struct Resolved<'a> {
    pub(super) shape: &'a Shape,
    pub(super) config: TopicConfig,
    min_in_sync: u64,
}

impl<'a> Resolved<'a> {
    pub(super) fn new(image: &ClusterImage, settings: &BrokerConfig, shape: &'a Shape) -> Self {
        let own = shape.configs.get("min.insync.replicas");
        let min_in_sync = image.min_in_sync_setting(own, shape.factor as usize) as u64;
        let config = TopicConfig::resolve(settings, &shape.configs);
        Self { shape, config, min_in_sync: min_in_sync.min(shape.factor) }
    }

    pub(super) fn value(&self, subject: &str) -> String {
        let config = &self.config;
        match subject {
            REPLICAS => self.shape.factor.to_string(),
            PARTITIONS => self.shape.partitions.to_string(),
            "min.insync.replicas" => self.min_in_sync.to_string(),
            "local.retention.ms" => disk_retention(config).ms.to_string(),
            "local.retention.bytes" => disk_retention(config).bytes.to_string(),
            _ => config.show(subject).unwrap_or_default(),
        }
    }

    /// Returns the settings that let records stay beyond the limit `subject`, if that is one of
    /// retention. `defaults` are those of the brokers.
    pub(super) fn escapes(&self, subject: &str, defaults: &TopicConfig) -> Vec<&'static str> {
        let config = &self.config;
        let is_time = subject.ends_with("retention.ms");
        let after_max_ms = |it: &TopicConfig| it.message_timestamp_after_max_ms;
        let all = [
            ("cleanup.policy", !config.cleanup_policy.delete),
            ("file.delete.delay.ms", config.file_delete_delay_ms > defaults.file_delete_delay_ms),
            // Retention deletes only whole segments.
            ("segment.ms", is_time && config.segment_ms > defaults.segment_ms),
            // Retention counts from a record's timestamp if that is in the future.
            (
                "message.timestamp.after.max.ms",
                is_time && after_max_ms(config) > after_max_ms(defaults),
            ),
        ];
        let is_limit = ["retention.ms", "retention.bytes"]
            .contains(&subject.strip_prefix("local.").unwrap_or(subject));
        all.into_iter().filter(|(_, escapes)| is_limit && *escapes).map(|(key, _)| key).collect()
    }
}

/// Returns the disk space that one replica can take, if that is limited. Retention deletes whole
/// segments, and keeps at least its limit.
pub(super) fn reserved_bytes(config: &TopicConfig) -> Option<u64> {
    let limit = u64::try_from(disk_retention(config).bytes).ok()?;
    Some(limit.saturating_add(config.segment_bytes.unsigned_abs().into()))
}
