//! Decides when a topic that was created on too few brokers gets more replicas.

use ringlane_batch::TopicId;
use rkyv::{Archive, Deserialize, Serialize};

use crate::features::MetadataLevel;
use crate::image::ClusterImage;
use crate::metadata::TopicIdRecord;
use crate::record::RecordKind;

/// Raises a topic's replication factor as far as there are live brokers.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Growth {
    /// The topic.
    #[rkyv(with = TopicIdRecord)]
    pub topic: TopicId,
    /// The configured replication factor.
    pub replication_factor: i16,
}

impl Growth {
    /// Returns the replication factor to grow to now, if any. A topic grows to each factor once, so
    /// an operator can take replicas away afterwards, for instance to remove a broker.
    pub fn due(&self, image: &ClusterImage) -> Option<u16> {
        let topic = image.topic_by_id(self.topic)?;
        let live = image.brokers().filter(|broker| image.is_eligible(broker.id)).count();
        let factor =
            u16::try_from(live.min(usize::try_from(self.replication_factor).ok()?)).ok()?;
        let record = image.record(RecordKind::GROWN_TOPICS, &self.topic.0);
        let reached = record.and_then(|value| value.bytes.first_chunk().copied());
        let is_due = image.metadata_level() >= MetadataLevel::V2
            && factor > reached.map_or(1, u16::from_be_bytes)
            // A new replica of a leaderless partition stays empty, and could be elected uncleanly.
            && topic.partitions.iter().all(|partition| partition.leader.is_some());
        is_due.then_some(factor)
    }
}
