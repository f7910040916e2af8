//! The settings that only a cluster at metadata level 10 applies on every broker.

use ringlane_controller::MetadataLevel;

use super::topic::{RECORD_BYTES_MAX, TopicConfig};

/// Returns why a change of the keys `changed`, which results in `after`, must wait for an upgrade.
pub fn level_refusal<'a>(
    after: &TopicConfig,
    mut changed: impl Iterator<Item = &'a str>,
    level: MetadataLevel,
) -> Option<String> {
    let needed = MetadataLevel::V10;
    let is_new = |key: &&str| match *key {
        "ringlane.topic.shards.max" => after.shards_max > 0,
        "max.decompressed.message.bytes" => after.max_decompressed_message_bytes < RECORD_BYTES_MAX,
        _ => false,
    };
    let key = changed.find(is_new).filter(|_| level < needed)?;
    Some(format!("{key} needs {needed}, and the cluster has {level}; finish the upgrade first"))
}

#[test]
fn a_record_limit_waits_until_every_broker_applies_it() {
    let refusal = |value, level| {
        let mut after = TopicConfig::defaults(&crate::BrokerConfig::defaults());
        after.max_decompressed_message_bytes = value;
        level_refusal(&after, ["max.decompressed.message.bytes"].into_iter(), level)
    };
    assert!(refusal(1000, MetadataLevel::V9).is_some());
    assert_eq!(refusal(1000, MetadataLevel::V10), None);
    assert_eq!(refusal(RECORD_BYTES_MAX, MetadataLevel::V9), None);
}
