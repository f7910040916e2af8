//! A topic's settings: each defaults to the broker's setting of the same meaning.

use std::collections::BTreeMap;

use ringlane_batch::{Codec, Compression, TimestampType};

use super::broker::BrokerConfig;
use super::commit::CommitMode;
use super::policy::{
    CleanupPolicy, CompressionType, ThrottledReplicas, gzip_level, unlimited_or_at_least_one,
};
use super::schemas::{NO_CONTEXT, SubjectStrategy, context_name};
use super::table::settings;
use super::value::{any, within};

settings! {
    /// Every setting of a topic.
    TopicConfig(broker: &BrokerConfig);
    dynamic max_message_bytes: i32 = broker.message_max_bytes, "max.message.bytes", within(0, i32::MAX),
        "Maximum size of a record batch, after compression.";
    dynamic min_insync_replicas: i32 = broker.min_insync_replicas, "min.insync.replicas", within(1, i32::MAX),
        "Minimum ISR size for produces with acks=all. Below it they fail with NOT_ENOUGH_REPLICAS, \
         and the high watermark does not advance.";
    dynamic unclean_leader_election_enable: bool = broker.unclean_leader_election_enable, "unclean.leader.election.enable", any,
        "Elect an out-of-sync replica when no in-sync or eligible replica is available. \
         Acknowledged records may be lost.";
    dynamic leader_replication_throttled_replicas: ThrottledReplicas = broker.leader_replication_throttled_replicas.clone(), "leader.replication.throttled.replicas", any,
        "Replicas throttled on the leader side: comma-separated PARTITION:BROKER pairs, or * for \
         all.";
    dynamic follower_replication_throttled_replicas: ThrottledReplicas = broker.follower_replication_throttled_replicas.clone(), "follower.replication.throttled.replicas", any,
        "Replicas throttled on the follower side: comma-separated PARTITION:BROKER pairs, or * for \
         all.";
    dynamic segment_bytes: i32 = broker.log_segment_bytes, "segment.bytes", within(14, i32::MAX),
        "Size at which the log rolls to a new segment.";
    dynamic segment_ms: i64 = broker.log_roll_ms, "segment.ms", within(1, i64::MAX),
        "Age at which the log rolls to a new segment, even if the active one is not full.";
    dynamic segment_jitter_ms: i64 = broker.log_roll_jitter_ms, "segment.jitter.ms", within(0, i64::MAX),
        "Maximum random time subtracted from segment.ms, so that segments do not all roll \
         together.";
    dynamic retention_ms: i64 = broker.log_retention_ms.max(-1), "retention.ms", within(-1, i64::MAX),
        "A segment is deleted when its largest timestamp and its last append are both older than \
         this. -1 means no time limit.";
    dynamic retention_bytes: i64 = broker.log_retention_bytes, "retention.bytes", any,
        "Size of a partition above which its oldest segments are deleted. -1 means no size limit.";
    dynamic file_delete_delay_ms: i64 = broker.log_segment_delete_delay_ms, "file.delete.delay.ms", within(0, i64::MAX),
        "How long the files of a deleted segment stay on disk, with the suffix .deleted.";
    dynamic segment_index_bytes: i32 = broker.log_index_size_max_bytes, "segment.index.bytes", within(4, i32::MAX),
        "Maximum size of a segment's index file. A full index rolls the segment.";
    dynamic index_interval_bytes: i32 = broker.log_index_interval_bytes, "index.interval.bytes", within(0, i32::MAX),
        "Bytes appended to a log between two entries of its offset index.";
    dynamic message_timestamp_type: TimestampType = broker.log_message_timestamp_type, "message.timestamp.type", any,
        "CreateTime keeps the producer's timestamps. LogAppendTime replaces them with the broker's \
         time of the append.";
    dynamic flush_messages: i64 = broker.log_flush_interval_messages, "flush.messages", within(1, i64::MAX),
        "With ringlane.durable=false: sync a log after this many records, before acknowledging \
         more.";
    dynamic flush_ms: i64 = broker.log_flush_interval_ms, "flush.ms", within(0, i64::MAX),
        "With ringlane.durable=false: maximum time that a record stays unsynced.";
    dynamic cleanup_policy: CleanupPolicy = broker.log_cleanup_policy, "cleanup.policy", any,
        "How old records are removed: delete (whole segments, by age and size), compact (keeps the \
         latest record of each key), or both. An empty list keeps everything.";
    dynamic min_cleanable_dirty_ratio: f64 = broker.log_cleaner_min_cleanable_ratio, "min.cleanable.dirty.ratio", within(0.0, 1.0),
        "A log is compacted when its fraction of uncompacted bytes exceeds this.";
    dynamic min_compaction_lag_ms: i64 = broker.log_cleaner_min_compaction_lag_ms, "min.compaction.lag.ms", within(0, i64::MAX),
        "Minimum age of a record before compaction may remove it.";
    dynamic max_compaction_lag_ms: i64 = broker.log_cleaner_max_compaction_lag_ms, "max.compaction.lag.ms", within(1, i64::MAX),
        "A log with an uncompacted record older than this is compacted regardless of its dirty \
         ratio.";
    dynamic delete_retention_ms: i64 = broker.log_cleaner_delete_retention_ms, "delete.retention.ms", within(0, i64::MAX),
        "How long tombstones and transaction markers are kept after compaction has removed their \
         records.";
    dynamic message_timestamp_before_max_ms: i64 = broker.log_message_timestamp_before_max_ms, "message.timestamp.before.max.ms", within(0, i64::MAX),
        "With CreateTime: reject records whose timestamp is more than this far in the past.";
    dynamic message_timestamp_after_max_ms: i64 = broker.log_message_timestamp_after_max_ms, "message.timestamp.after.max.ms", within(0, i64::MAX),
        "With CreateTime: reject records whose timestamp is more than this far in the future.";
    dynamic compression_type: CompressionType = broker.compression_type, "compression.type", any,
        "The codec of stored batches: gzip, snappy, lz4, zstd or uncompressed. The value producer \
         keeps the producer's codec.";
    dynamic compression_gzip_level: i32 = broker.compression_gzip_level, "compression.gzip.level", gzip_level,
        "Compression level if compression.type is gzip. -1 selects gzip's default.";
    dynamic compression_lz4_level: i32 = broker.compression_lz4_level, "compression.lz4.level", within(1, 17),
        "Compression level if compression.type is lz4. 9 selects the fast compressor.";
    dynamic compression_zstd_level: i32 = broker.compression_zstd_level, "compression.zstd.level", within(-131_072, 22),
        "Compression level if compression.type is zstd.";
    dynamic durable: bool = broker.durable, "ringlane.durable", any,
        "Acknowledge a record only after it is synced to disk. If false, acknowledge it from the \
         page cache, as Kafka does.";
    dynamic commit: CommitMode = broker.commit, "ringlane.commit", any,
        "When a record is committed: with isr, once every ISR member has it; with quorum, once \
         min.insync.replicas replicas and a majority have it on disk, so a slow replica delays \
         nothing.";
    dynamic retention_by_timestamp: bool = broker.retention_by_timestamp,
        "ringlane.retention.by.timestamp", any,
        "Count a record's age from its timestamp alone, as Kafka does, and not from its append if \
         that is later. A record with an old timestamp is then deleted as soon as it arrives.";
    dynamic shards_max: i64 = broker.topic_shards_max,
        "ringlane.topic.shards.max", unlimited_or_at_least_one,
        "Maximum shards per broker that hold a topic's replicas, or -1 for all. Applies to new \
         replicas; move existing ones with `ringlane cluster rebalance --shards`.";
    dynamic preallocate: bool = false,
        "preallocate", any,
        "No effect: Ringlane does not create segment files at their full size.";
    dynamic internal_segment_bytes: i32 = broker.log_segment_bytes,
        "internal.segment.bytes", within(14, i32::MAX),
        "Overrides segment.bytes. Tests use it for segments below Kafka's minimum.";
    dynamic remote_storage_enable: bool = false, "remote.storage.enable", any,
        "Upload closed segments to the remote store. Not for compacted topics.";
    dynamic remote_log_copy_disable: bool = false, "remote.log.copy.disable", any,
        "Stop uploading. The remote records stay readable until they expire.";
    dynamic remote_log_delete_on_disable: bool = false, "remote.log.delete.on.disable", any,
        "Allow remote.storage.enable=false, which deletes the remote records.";
    dynamic remote_copy_lag_ms: i64 = broker.log_remote_copy_lag_ms,
        "remote.copy.lag.ms", within(-1, i64::MAX),
        "A segment is uploaded when its newest record is this old, or by remote.copy.lag.bytes. \
         -1 means local.retention.ms.";
    dynamic remote_copy_lag_bytes: i64 = broker.log_remote_copy_lag_bytes,
        "remote.copy.lag.bytes", within(-1, i64::MAX),
        "A segment is uploaded when this many bytes follow it, or by remote.copy.lag.ms. -1 means \
         local.retention.bytes.";
    dynamic local_retention_ms: i64 = broker.log_local_retention_ms,
        "local.retention.ms", within(-2, i64::MAX),
        "An uploaded segment leaves the local disk when its newest record is older than this. -2 \
         means retention.ms.";
    dynamic local_retention_bytes: i64 = broker.log_local_retention_bytes,
        "local.retention.bytes", within(-2, i64::MAX),
        "Local size of a partition above which uploaded segments leave the disk. -2 means \
         retention.bytes.";
    dynamic errors_deadletterqueue_group_enable: bool = false,
        "errors.deadletterqueue.group.enable", any,
        "Allows share groups to write dead letters to this topic.";
    dynamic key_schema_validation: bool = false, "confluent.key.schema.validation", any,
        "Reject records whose non-null key lacks the id of a registered schema.";
    dynamic value_schema_validation: bool = false, "confluent.value.schema.validation", any,
        "Reject records whose non-null value lacks the id of a registered schema.";
    dynamic key_subject_name_strategy: SubjectStrategy = SubjectStrategy::TopicName,
        "confluent.key.subject.name.strategy", any,
        "The subjects allowed for key schemas: TOPIC-key with TopicNameStrategy, any that begins \
         with TOPIC- with TopicRecordNameStrategy, any with RecordNameStrategy.";
    dynamic value_subject_name_strategy: SubjectStrategy = SubjectStrategy::TopicName,
        "confluent.value.subject.name.strategy", any,
        "Like confluent.key.subject.name.strategy, but for value schemas and TOPIC-value.";
    dynamic schema_context: String = NO_CONTEXT.into(),
        "confluent.schema.validation.context.name", context_name,
        "The schema registry context of this topic, such as .prod. Validation, the console, \
         produce and consume look up schema ids in it, and the topic's ACLs cover its subjects \
         there.";
    dynamic registry_protected: bool = false, "ringlane.registry.protected", any,
        "Only for _schemas; set by the registry. If true, clients cannot write to the topic or \
         delete it. An explicit false allows both, and makes the registry read-only.";
    dynamic max_decompressed_message_bytes: i32 = broker.max_decompressed_message_bytes,
        "max.decompressed.message.bytes", within(1, RECORD_BYTES_MAX),
        "Maximum decompressed size of one record in a compressed batch. Checked on produce, not \
         for stored records.";
    dynamic message_format_version: String = "3.0-IV1".into(),
        "message.format.version", format_v2,
        "From Kafka before 4.0. Any version from 0.11.0 on: they all mean record format 2.";
    dynamic message_downconversion_enable: bool = true,
        "message.downconversion.enable", any,
        "From Kafka before 4.0. Both values behave the same, because no supported Fetch version \
         needs conversion.";
    dynamic message_timestamp_difference_max_ms: i64 = i64::MAX,
        "message.timestamp.difference.max.ms", within(0, i64::MAX),
        "From Kafka before 4.0. Caps both message.timestamp.before.max.ms and \
         message.timestamp.after.max.ms.";
}

pub(super) const NOT_PREALLOCATED: &str = "segment files are not preallocated";

/// Kafka's default of `max.decompressed.message.bytes`: the largest array of a JVM.
pub(super) const RECORD_BYTES_MAX: i32 = i32::MAX - 8;

/// Settings that Kafka hides, or removed in 4.0. They are described only where a topic sets them,
/// so that a tool that copies all settings to Kafka does not fail.
pub const HIDDEN_TOPIC_KEYS: [&str; 4] = [
    "internal.segment.bytes",
    "message.format.version",
    "message.downconversion.enable",
    "message.timestamp.difference.max.ms",
];

/// Accepts the Kafka versions that write record format 2, such as `2.8-IV1`.
fn format_v2(version: &str) -> Result<(), String> {
    let mut numbers = version.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
    if numbers.next().zip(numbers.next()).is_some_and(|release| release >= (0, 11)) {
        return Ok(());
    }
    Err("must be a Kafka version from 0.11.0 on: Ringlane stores only record format 2".into())
}

/// The broker setting that a topic setting falls back to.
pub fn broker_synonym(topic_key: &str) -> &str {
    match topic_key {
        "max.message.bytes" => "message.max.bytes",
        "segment.bytes" => "log.segment.bytes",
        "segment.ms" => "log.roll.ms",
        "segment.index.bytes" => "log.index.size.max.bytes",
        "index.interval.bytes" => "log.index.interval.bytes",
        "flush.messages" => "log.flush.interval.messages",
        "flush.ms" => "log.flush.interval.ms",
        "segment.jitter.ms" => "log.roll.jitter.ms",
        "retention.ms" => "log.retention.ms",
        "retention.bytes" => "log.retention.bytes",
        "local.retention.ms" => "log.local.retention.ms",
        "local.retention.bytes" => "log.local.retention.bytes",
        "remote.copy.lag.ms" => "log.remote.copy.lag.ms",
        "remote.copy.lag.bytes" => "log.remote.copy.lag.bytes",
        "file.delete.delay.ms" => "log.segment.delete.delay.ms",
        "message.timestamp.before.max.ms" => "log.message.timestamp.before.max.ms",
        "message.timestamp.after.max.ms" => "log.message.timestamp.after.max.ms",
        "message.timestamp.type" => "log.message.timestamp.type",
        "cleanup.policy" => "log.cleanup.policy",
        "min.cleanable.dirty.ratio" => "log.cleaner.min.cleanable.ratio",
        "min.compaction.lag.ms" => "log.cleaner.min.compaction.lag.ms",
        "max.compaction.lag.ms" => "log.cleaner.max.compaction.lag.ms",
        "delete.retention.ms" => "log.cleaner.delete.retention.ms",
        same => same,
    }
}

impl TopicConfig {
    /// The settings of a topic with these overrides, which were checked when they were made.
    pub fn resolve(broker: &BrokerConfig, overrides: &BTreeMap<String, String>) -> Self {
        let mut config = Self::defaults(broker);
        for (key, value) in overrides {
            if let Err(problem) = config.set(key, value) {
                tracing::warn!(
                    key,
                    value,
                    ?problem,
                    "a stored topic setting is not understood; using its default"
                );
            }
        }
        if overrides.contains_key("internal.segment.bytes") {
            config.segment_bytes = config.internal_segment_bytes;
        }
        let cap = config.message_timestamp_difference_max_ms;
        config.message_timestamp_before_max_ms = config.message_timestamp_before_max_ms.min(cap);
        config.message_timestamp_after_max_ms = config.message_timestamp_after_max_ms.min(cap);
        config
    }

    /// Returns why a valid value has no effect, if it has none.
    pub fn warning(key: &str, value: &str) -> Option<&'static str> {
        let is_on = value.trim().eq_ignore_ascii_case("true");
        (key == "preallocate" && is_on).then_some(NOT_PREALLOCATED)
    }

    /// What stored batches are compressed with; `None`: with what their producers chose.
    pub fn compression(&self) -> Option<Compression> {
        let codec = self.compression_type.0?;
        let level = match codec {
            Codec::Gzip => Some(self.compression_gzip_level).filter(|level| *level > 0),
            Codec::Lz4 => Some(self.compression_lz4_level),
            Codec::Zstd => Some(self.compression_zstd_level),
            Codec::None | Codec::Snappy => None,
        };
        Some(Compression { codec, level })
    }

    /// Whether `key` can be set to `value`.
    ///
    /// # Errors
    /// Kafka's sentence for INVALID_CONFIG.
    pub fn check(key: &str, value: &str, broker: &BrokerConfig) -> Result<(), String> {
        match Self::defaults(broker).set(key, value) {
            Ok(()) => Ok(()),
            Err(None) => Err(format!("Unknown topic config name: {key}")),
            Err(Some(allowed)) => {
                Err(format!("Invalid value {value} for configuration {key}: {allowed}"))
            }
        }
    }

    /// Whether a topic can have all of these overrides, each of which can be, over the settings of this broker
    /// (`LogConfig.validateValues`).
    ///
    /// # Errors
    /// Kafka's sentence for INVALID_CONFIG.
    pub fn check_together(
        broker: &BrokerConfig,
        overrides: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        let config = Self::resolve(broker, overrides);
        let (min, max) = (config.min_compaction_lag_ms, config.max_compaction_lag_ms);
        if min <= max {
            return Ok(());
        }
        Err(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_defaults_are_accepted_and_unsupported_values_refused_with_a_reason() {
        let broker = BrokerConfig::defaults();
        assert_eq!(TopicConfig::check("message.format.version", "2.8-IV1", &broker), Ok(()));
        let reason = TopicConfig::check("message.format.version", "0.10.2", &broker).unwrap_err();
        assert!(reason.contains(": Ringlane "), "{reason}");
        let limit = |value| TopicConfig::check("max.decompressed.message.bytes", value, &broker);
        let accepted = ["0", "1", "2147483639", "2147483640"].map(|value| limit(value).is_ok());
        assert_eq!(accepted, [false, true, true, false]);
    }

    #[test]
    fn the_internal_segment_size_wins() {
        let own = [("internal.segment.bytes", "100"), ("segment.bytes", "2000000")];
        let own = own.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        assert_eq!(TopicConfig::resolve(&BrokerConfig::defaults(), &own).segment_bytes, 100);
    }

    #[test]
    fn the_legacy_timestamp_limit_applies_in_both_directions() {
        let own = BTreeMap::from([("message.timestamp.difference.max.ms".into(), "5".into())]);
        let config = TopicConfig::resolve(&BrokerConfig::defaults(), &own);
        assert_eq!(config.message_timestamp_before_max_ms, 5);
        assert_eq!(config.message_timestamp_after_max_ms, 5);
    }

    #[test]
    fn the_least_lag_is_not_above_the_most_wherever_they_are_set() {
        let check = |own: &[(&str, &str)], min, max| {
            let broker = BrokerConfig {
                log_cleaner_min_compaction_lag_ms: min,
                log_cleaner_max_compaction_lag_ms: max,
                ..BrokerConfig::defaults()
            };
            let own = own.iter().map(|(key, value)| (key.to_string(), value.to_string()));
            TopicConfig::check_together(&broker, &own.collect())
        };
        let (least, most) = ("min.compaction.lag.ms", "max.compaction.lag.ms");
        assert_eq!(check(&[(least, "10"), (most, "10")], 0, 5), Ok(()));
        assert_eq!(
            check(&[(least, "10"), (most, "9")], 0, i64::MAX),
            Err("conflict topic config setting min.compaction.lag.ms (10) > max.compaction.lag.ms (9)".into())
        );
        assert!(check(&[(least, "6")], 0, 5).is_err(), "the most is the broker's");
        assert!(check(&[(most, "4")], 5, 5).is_err(), "the least is the broker's");
        assert!(check(&[("retention.ms", "1")], 6, 5).is_err(), "both are");
    }
}
