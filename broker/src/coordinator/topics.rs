//! The internal topics, which hold the state of coordinators.

use std::collections::BTreeMap;

use ringlane_config::BrokerConfig;

/// The topic that holds groups and their offsets.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The topic that holds the state of transactional ids.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The topic that holds the state of share partitions.
pub(crate) const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// A topic that is created on first use, grows with the cluster, and is closed to producers.
pub(crate) struct InternalTopic {
    pub(crate) name: &'static str,
    pub(crate) layout: fn(&BrokerConfig) -> Layout,
}

/// What the broker's settings ask of an internal topic.
pub(crate) struct Layout {
    pub(crate) partition_count: i32,
    pub(crate) replication_factor: i16,
    segment_bytes: i32,
    min_in_sync: Option<i32>,
    batch_bytes_max: Option<i32>,
}

pub(crate) const INTERNAL_TOPICS: &[InternalTopic] = &[
    InternalTopic {
        name: OFFSETS_TOPIC,
        layout: |config| Layout {
            partition_count: config.offsets_topic_num_partitions,
            replication_factor: config.offsets_topic_replication_factor,
            segment_bytes: config.offsets_topic_segment_bytes,
            min_in_sync: None,
            batch_bytes_max: None,
        },
    },
    InternalTopic {
        name: TRANSACTIONS_TOPIC,
        layout: |config| Layout {
            partition_count: config.transaction_state_log_num_partitions,
            replication_factor: config.transaction_state_log_replication_factor,
            segment_bytes: config.transaction_state_log_segment_bytes,
            min_in_sync: Some(config.transaction_state_log_min_isr),
            batch_bytes_max: None,
        },
    },
    InternalTopic {
        name: SHARE_STATE_TOPIC,
        layout: |config| Layout {
            partition_count: config.share_coordinator_state_topic_num_partitions,
            replication_factor: config.share_coordinator_state_topic_replication_factor,
            segment_bytes: config.share_coordinator_state_topic_segment_bytes,
            min_in_sync: Some(config.share_coordinator_state_topic_min_isr),
            // The largest snapshot of a share partition.
            batch_bytes_max: Some(8 << 20),
        },
    },
];

/// Returns the internal topic with this name.
pub(crate) fn internal_topic(name: &str) -> Option<&'static InternalTopic> {
    INTERNAL_TOPICS.iter().find(|topic| topic.name == name)
}

impl Layout {
    /// Returns the topic's settings. It is compacted, because state lives as long as its key.
    pub(crate) fn configs(&self) -> BTreeMap<String, String> {
        let configs = [
            ("cleanup.policy", Some("compact".to_owned())),
            ("segment.bytes", Some(self.segment_bytes.to_string())),
            ("min.insync.replicas", self.min_in_sync.map(|count| count.to_string())),
            ("max.message.bytes", self.batch_bytes_max.map(|bytes| bytes.to_string())),
        ];
        configs.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }
}
