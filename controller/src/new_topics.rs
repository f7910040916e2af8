//! Marks the topics that clients have created lately. A group that waits for a topic reads it from
//! offset 0, and its coordinator may start only after the creation.
//!
//! A mark has no time, because brokers' clocks differ. A broker removes it after having known it
//! for long enough.

use ringlane_batch::TopicId;

use crate::command::Command;
use crate::features::MetadataLevel;
use crate::image::ClusterImage;
use crate::record::{RecordChange, RecordKind, RecordTable, RecordValue};

/// The table of the marks.
pub const KIND: RecordKind = RecordKind::NEW_TOPICS;

/// Returns what must be stored together with a client's `command`.
pub fn marks(image: &ClusterImage, command: &Command) -> Vec<RecordChange> {
    let Command::CreateTopics(topics) = command else { return Vec::new() };
    if image.metadata_level() < MetadataLevel::V11 {
        return Vec::new();
    }
    let marker = || RecordValue { version: 0, bytes: Vec::new() };
    topics.iter().map(|new| RecordChange::put(KIND, new.id.0.to_vec(), marker())).collect()
}

/// Returns the change after which `topic` is no longer new.
pub fn removal(topic: TopicId) -> RecordChange {
    RecordChange::delete(KIND, topic.0.to_vec())
}

/// Removes the mark of a topic that was deleted or refused. So there are never more marks than
/// topics.
pub(crate) fn unmark_if_absent(image: &mut ClusterImage, topic: TopicId) {
    if image.topic_by_id(topic).is_none() {
        image.records.remove(KIND, &topic.0);
    }
}

/// Returns the topics that `table` marks and `other` does not.
pub fn only_in<'a>(
    table: &'a RecordTable,
    other: &'a RecordTable,
) -> impl Iterator<Item = TopicId> {
    table.keys_changed_since(other).filter_map(|key| key.try_into().ok().map(TopicId))
}

/// Returns whether `topic` is marked.
pub fn is_new(image: &ClusterImage, topic: TopicId) -> bool {
    image.record(KIND, &topic.0).is_some()
}
