//! Where `ringlane.topic.shards.max` is refused.

use ringlane_controller::MetadataLevel;

use super::topic::TopicConfig;

/// Returns why a change of the keys `changed`, which results in `after`, must wait for an upgrade.
pub fn shards_max_refusal<'a>(
    after: &TopicConfig,
    mut changed: impl Iterator<Item = &'a str>,
    level: MetadataLevel,
) -> Option<String> {
    const KEY: &str = "ringlane.topic.shards.max";
    let needed = MetadataLevel::V10;
    (after.shards_max > 0 && level < needed && changed.any(|key| key == KEY)).then(|| {
        format!("{KEY} needs {needed}, and the cluster has {level}; finish the upgrade first")
    })
}
