//! When the newest topics were created. A group that waits for a topic reads it from offset 0, and
//! its coordinator may start only after the creation.
//!
//! The proposer of a creation supplies the time, because the state machine has no clock.

use std::time::Duration;

use ringlane_batch::TopicId;

use crate::apply::RECORDS_BYTES_MAX;
use crate::command::Command;
use crate::features::MetadataLevel;
use crate::image::ClusterImage;
use crate::record::{RecordChange, RecordKind, RecordTable, RecordValue};

/// The table of the times.
pub const KIND: RecordKind = RecordKind::CREATION_TIMES;

/// Java and librdkafka look for new topics every five minutes, and sarama every ten. A group that
/// subscribes later has not waited for the topic, and may not want its history.
pub const NEW_FOR: Duration = Duration::from_secs(15 * 60);

/// Beyond this many, the oldest are forgotten.
const COUNT_MAX: usize = 20_000;

fn decode(key: &[u8]) -> Option<(TopicId, i64)> {
    let (time, id) = key.split_first_chunk()?;
    Some((TopicId(id.try_into().ok()?), i64::from_be_bytes(*time)))
}

/// Returns how much longer a topic is new. A time ahead of `now_ms` is from another broker's clock.
pub fn time_left(created_ms: i64, now_ms: i64) -> Duration {
    NEW_FOR.saturating_sub(Duration::from_millis(now_ms.abs_diff(created_ms)))
}

/// Returns what must be stored together with `command`. It also drops what has expired.
pub fn changes(image: &ClusterImage, command: &Command, now_ms: i64) -> Vec<RecordChange> {
    let Command::CreateTopics(topics) = command else { return Vec::new() };
    if image.metadata_level() < MetadataLevel::V11 {
        return Vec::new();
    }
    // The times must never be the reason that a creation is refused.
    let room = if image.records.bytes() < RECORDS_BYTES_MAX / 2 { COUNT_MAX } else { 0 };
    let created = topics.iter().filter(|new| image.topic(&new.name).is_none()).take(room);
    let mut changes = Vec::from_iter(created.map(|new| {
        let key = [&now_ms.to_be_bytes()[..], &new.id.0].concat();
        RecordChange::put(KIND, key, RecordValue { version: 0, bytes: Vec::new() })
    }));
    let excess = (image.records.count(KIND) + changes.len()).saturating_sub(COUNT_MAX);
    let has_expired = |key| decode(key).is_none_or(|(_, ms)| time_left(ms, now_ms).is_zero());
    let oldest = image.records(KIND).map(|(key, _)| key).enumerate();
    let dropped = oldest.take_while(|(at, key)| *at < excess || has_expired(key));
    changes.extend(dropped.map(|(_, key)| RecordChange::delete(KIND, key.to_vec())));
    changes
}

/// Returns the times that `earlier` lacks. The creation of such a topic may have failed.
pub fn added<'a>(
    table: &'a RecordTable,
    earlier: &'a RecordTable,
) -> impl Iterator<Item = (TopicId, i64)> {
    table.keys_changed_since(earlier).filter_map(decode)
}

/// Returns whether `topic` is still new. It looks at all stored times.
pub fn is_new(image: &ClusterImage, topic: TopicId, now_ms: i64) -> bool {
    let mut all = image.records(KIND).filter_map(|(key, _)| decode(key));
    all.any(|(id, created_ms)| id == topic && !time_left(created_ms, now_ms).is_zero())
}
