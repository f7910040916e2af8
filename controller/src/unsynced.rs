//! Tracks topics that have just become durable. A broker may still have acknowledged records of
//! such a topic only in its page cache, or may have lost them already. Elections distrust its crash
//! until it confirms that it has synced them.

use std::collections::BTreeSet;

use ringlane_batch::TopicId;

use crate::features::MetadataLevel;
use crate::image::{BrokerId, ClusterImage};
use crate::record::{RecordChange, RecordKind, RecordValue};

const KIND: RecordKind = RecordKind::UNSYNCED_TOPICS;

/// A durable topic whose logs on one broker may hold records that were acknowledged without a sync.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsyncedTopic {
    /// The topic, which may have been deleted since.
    pub topic: TopicId,
    /// What the broker submits once those records are on disk. It fails if the topic has become
    /// durable another time.
    pub confirmation: RecordChange,
}

/// Returns the topics that `broker` has yet to confirm.
pub fn unsynced_topics(image: &ClusterImage, broker: BrokerId) -> Vec<UnsyncedTopic> {
    let own = image.records(KIND).filter_map(|(key, value)| {
        let topic = TopicId(key.strip_prefix(&broker.0.to_be_bytes())?.try_into().ok()?);
        let confirmation = RecordChange::delete(KIND, key.to_vec()).expecting(Some(value.clone()));
        Some(UnsyncedTopic { topic, confirmation })
    });
    own.collect()
}

fn key(broker: BrokerId, topic: TopicId) -> [u8; 20] {
    let mut key = [0; 20];
    key[..4].copy_from_slice(&broker.0.to_be_bytes());
    key[4..].copy_from_slice(&topic.0);
    key
}

pub(crate) fn is_unsynced(image: &ClusterImage, broker: BrokerId, topic: TopicId) -> bool {
    image.record(KIND, &key(broker, topic)).is_some()
}

/// Records the replicas of the topics that are durable in `image`, and were not in `before`.
pub(crate) fn note_durable_topics(image: &mut ClusterImage, before: &ClusterImage) {
    if image.metadata_level() < MetadataLevel::V4 {
        return;
    }
    let switched = before.topics().filter(|old| !before.is_durable(old));
    let switched = switched.filter_map(|old| image.topic_by_id(old.id));
    let keys = switched.filter(|topic| image.is_durable(topic)).flat_map(|topic| {
        let replicas = topic.partitions.iter().flat_map(|partition| &partition.replicas);
        replicas.map(|replica| key(replica.broker, topic.id))
    });
    let value = RecordValue { version: 0, bytes: image.version().to_be_bytes().into() };
    for key in keys.collect::<BTreeSet<_>>() {
        image.records.put(KIND, key.into(), value.clone());
    }
}

/// Deletes the records of a broker that is unregistered.
pub(crate) fn forget_broker(image: &mut ClusterImage, broker: BrokerId) {
    for UnsyncedTopic { topic, .. } in unsynced_topics(image, broker) {
        image.records.remove(KIND, &key(broker, topic));
    }
}
