//! Configuration overrides. Keys and values were checked by the proposer, which knows what they mean.

use std::collections::BTreeMap;

use crate::apply::elections;
use crate::command::{ConfigAlteration, ConfigChange, ConfigResource};
use crate::features::MetadataLevel;
use crate::image::{BrokerId, ClusterImage};
use crate::outcome::CommandError;
use crate::record::RecordKind;
use crate::unsynced;

/// Alters each resource by itself, and holds the elections that the new settings call for.
pub(super) fn alter_all(
    image: &mut ClusterImage,
    alterations: &[ConfigAlteration],
) -> Vec<Result<(), CommandError>> {
    let mut results = Vec::with_capacity(alterations.len());
    let (before, mut needs_elections) = (image.clone(), false);
    for alteration in alterations {
        let result = alter(image, alteration);
        let keys = alteration.changes.iter().map(ConfigChange::key);
        needs_elections |= result.is_ok() && elections::depend_on(image.metadata_level(), keys);
        results.push(result);
        // Older nodes scan all partitions after each resource, which can give other epochs.
        let is_due =
            results.len() == alterations.len() || image.metadata_level() < MetadataLevel::V2;
        if is_due && std::mem::take(&mut needs_elections) {
            unsynced::note_durable_topics(image, &before);
            elections::reconsider_all(image, None);
        }
    }
    results
}

/// Makes the changes of one resource, all of them or none.
fn alter(image: &mut ClusterImage, alteration: &ConfigAlteration) -> Result<(), CommandError> {
    match &alteration.resource {
        ConfigResource::Topic(name) => {
            let topic = image.topic(name).ok_or_else(|| {
                let message = format!("The topic '{name}' does not exist.");
                CommandError::UnknownTopicOrPartition(message)
            })?;
            let topic = image.topic_mut(topic.id).expect("the topic was found before");
            change(&mut topic.configs, &alteration.changes);
        }
        ConfigResource::Broker(broker) => {
            if let Some(id) = broker.filter(|&id| !is_node(image, id)) {
                let message = format!("No node with id {} found.", id.0);
                return Err(CommandError::BrokerIdNotRegistered(message));
            }
            let configs = image.broker_configs.entry(*broker).or_default();
            change(configs, &alteration.changes);
            if configs.is_empty() {
                image.broker_configs.remove(broker);
            }
            image.note_broker_values();
        }
    }
    Ok(())
}

/// Every node stores its features, also one that is only a controller.
fn is_node(image: &ClusterImage, id: BrokerId) -> bool {
    image.broker(id).is_some()
        || image.metadata_level() >= MetadataLevel::V10
            && image.record(RecordKind::NODE_FEATURES, &id.0.to_be_bytes()).is_some()
}

fn change(configs: &mut BTreeMap<String, String>, changes: &[ConfigChange]) {
    for change in changes {
        match change {
            ConfigChange::Set { key, value } => configs.insert(key.clone(), value.clone()),
            ConfigChange::Delete { key } => configs.remove(key),
        };
    }
}
