//! Decides whether a topic may have its settings of tiered storage.

use std::collections::BTreeMap;

use ringlane_config::{BrokerConfig, TopicConfig, tiering};
use ringlane_remote::Error;

use crate::coordinator::internal_topic;
use crate::shard::Shard;

/// Checks the `overrides` of a new topic, or those that the `existing` one is about to get.
///
/// # Errors
/// The message for INVALID_CONFIG.
pub(crate) fn check_topic(
    shard: &Shard,
    settings: &BrokerConfig,
    existing: Option<&str>,
    overrides: &BTreeMap<String, String>,
) -> Result<(), String> {
    let (image, config) = (shard.image.current(), TopicConfig::resolve(settings, overrides));
    let old = existing.and_then(|name| image.topic(name));
    let was_enabled =
        old.is_some_and(|old| TopicConfig::resolve(settings, &old.configs).remote_storage_enable);
    tiering::check_topic(settings, &config, was_enabled)?;
    if was_enabled || !config.remote_storage_enable {
        return Ok(());
    }
    if existing.and_then(internal_topic).is_some() {
        return Err(
            "An internal topic cannot be tiered: its coordinator reads only the local log."
                .to_owned(),
        );
    }
    match &*shard.tiering.store_error.borrow() {
        Some(Error::NotOwner(reason)) => Err(format!("Tiered storage is refused: {reason}")),
        _ => Ok(()),
    }
}
