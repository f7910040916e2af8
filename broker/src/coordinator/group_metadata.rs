//! The cluster image and the broker's settings, as the group coordinator sees them.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use ringlane_batch::TopicId;
use ringlane_config::{BrokerConfig, GroupSettings, TopicConfig};
use ringlane_controller::{ClusterImage, MetadataLevel, new_topics};
use ringlane_coordinator::group::{
    Assignor, GroupType, Metadata, Settings, StreamsSettings, Topic,
};

use super::OFFSETS_TOPIC;

struct ImageView {
    image: Arc<ClusterImage>,
    config: Arc<BrokerConfig>,
    assignors: Vec<Assignor>,
    batch_bytes_max: usize,
}

/// Returns a view of `image`. `config` includes the image's dynamic settings.
pub(crate) fn group_metadata(
    config: Arc<BrokerConfig>,
    image: Arc<ClusterImage>,
) -> Arc<dyn Metadata> {
    let names = config.group_consumer_assignors.0.iter();
    let assignors = names.filter_map(|name| Assignor::parse(name)).collect();
    let overrides = image.topic(OFFSETS_TOPIC).map(|topic| topic.configs.clone());
    let topic = TopicConfig::resolve(&config, &overrides.unwrap_or_default());
    let batch_bytes_max = topic.max_message_bytes.min(topic.segment_bytes) as usize;
    Arc::new(ImageView { image, config, assignors, batch_bytes_max })
}

/// Returns the topics that match a pattern, or `None` if it is invalid. Too slow for a shard.
pub(crate) fn matching_topics(image: &ClusterImage, pattern: &str) -> Option<BTreeSet<String>> {
    let regex = ringlane_config::pattern::compile(pattern)?;
    Some(image.topics().map(|it| &it.name).filter(|name| regex.is_match(name)).cloned().collect())
}

fn view(topic: &Arc<ringlane_controller::Topic>) -> Topic<'_> {
    Topic { id: topic.id, name: &topic.name, partition_count: topic.partitions.len() as i32 }
}

impl fmt::Debug for ImageView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "image {}", self.image.version())
    }
}

impl Metadata for ImageView {
    fn version(&self) -> u64 {
        self.image.version()
    }

    fn topic(&self, name: &str) -> Option<Topic<'_>> {
        self.image.topic(name).map(view)
    }

    fn topic_by_id(&self, id: TopicId) -> Option<Topic<'_>> {
        self.image.topic_by_id(id).map(view)
    }

    fn is_new(&self, id: TopicId) -> bool {
        new_topics::is_new(&self.image, id)
    }

    fn matching_topics(&self, pattern: &str) -> BTreeSet<String> {
        matching_topics(&self.image, pattern).unwrap_or_default()
    }

    fn settings(&self, group_type: GroupType, group_id: &str) -> Settings {
        let (broker, mut settings) = (&self.config, Settings::default());
        let group = GroupSettings::of(broker, &self.image, group_id);
        if group_type == GroupType::Share {
            settings.session_timeout_ms = group.share_session_timeout_ms;
            settings.heartbeat_interval_ms = group.share_heartbeat_interval_ms;
            settings.assignment_interval_ms = group.share_assignment_interval_ms;
            settings.offloads_assignor = group.share_assignor_offload_enable;
            settings.max_size = broker.group_share_max_size as usize;
        } else if group_type == GroupType::Streams {
            settings.session_timeout_ms = group.streams_session_timeout_ms;
            settings.heartbeat_interval_ms = group.streams_heartbeat_interval_ms;
            settings.assignment_interval_ms = group.streams_assignment_interval_ms;
            settings.offloads_assignor = group.streams_assignor_offload_enable;
            settings.max_size = broker.group_streams_max_size as usize;
        } else {
            settings.session_timeout_ms = group.consumer_session_timeout_ms;
            settings.heartbeat_interval_ms = group.consumer_heartbeat_interval_ms;
            settings.assignment_interval_ms = group.consumer_assignment_interval_ms;
            settings.offloads_assignor = group.consumer_assignor_offload_enable;
            settings.max_size = broker.group_consumer_max_size as usize;
        }
        let is_policy = |name| broker.group_consumer_migration_policy.eq_ignore_ascii_case(name);
        settings.allows_upgrade = is_policy("bidirectional") || is_policy("upgrade");
        settings.allows_downgrade = is_policy("bidirectional") || is_policy("downgrade");
        settings
    }

    fn streams_settings(&self, group_id: &str) -> StreamsSettings {
        let group = GroupSettings::of(&self.config, &self.image, group_id);
        StreamsSettings {
            standby_count: group.streams_num_standby_replicas as usize,
            rack_tags: group.streams_rack_aware_assignment_tags.0,
            initial_delay_ms: group.streams_initial_rebalance_delay_ms,
            task_offset_interval_ms: group.streams_task_offset_interval_ms,
            acceptable_recovery_lag: group.streams_acceptable_recovery_lag,
        }
    }

    fn share_priorities(&self, group_id: &str) -> Vec<String> {
        GroupSettings::of(&self.config, &self.image, group_id).share_topic_priority.0
    }

    fn assignors(&self) -> &[Assignor] {
        &self.assignors
    }

    fn stores_origins(&self) -> bool {
        self.image.metadata_level() >= MetadataLevel::V11
    }

    fn batch_bytes_max(&self) -> usize {
        self.batch_bytes_max
    }
}
