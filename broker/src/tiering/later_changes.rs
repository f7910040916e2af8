//! The settings and partitions that a topic got after the backup from which its cluster was
//! restored. Only its manifests have them.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::PartitionIndex;
use ringlane_config::tiering::{check_topic, total_retention};
use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::{
    ClusterImage, Command, CommandError, ConfigAlteration, ConfigChange, ConfigResource,
    NewPartitions, Outcome, Topic,
};
use ringlane_remote::catalog::StoredTopic;
use ringlane_remote::{Error, Head};

use super::rounds::description;
use crate::cluster;
use crate::shard::Shard;
use crate::shard::tiering::head_record;

type Configs = BTreeMap<String, String>;

const RETENTION: [&str; 2] = ["retention.ms", "retention.bytes"];

/// What brings a topic up to date with the store.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) commands: Vec<Command>,
    /// The same for the operator.
    pub(super) notes: Vec<String>,
}

/// Returns the head that this cluster has of a partition of `topic`.
pub(super) fn known_head(image: &ClusterImage, topic: &Topic, index: i32) -> Option<Head> {
    Head::decode(&head_record(image, (topic.id, PartitionIndex(index)))?.bytes)
}

/// Returns the heads of the store that are newer than this cluster's.
pub(super) fn newer_heads<'a>(
    image: &'a ClusterImage,
    topic: &'a Topic,
    stored: &'a StoredTopic,
) -> impl Iterator<Item = &'a (PartitionIndex, Head)> {
    stored.heads.iter().filter(|(index, head)| {
        known_head(image, topic, index.0).is_none_or(|known| known.serial < head.serial)
    })
}

impl Changes {
    /// Returns the changes after which `topic` is as the original cluster last had it, with the
    /// operator's `overrides`.
    pub(super) fn adopting(
        settings: &BrokerConfig,
        image: &ClusterImage,
        (topic, stored): (&Topic, &StoredTopic),
        overrides: &Configs,
    ) -> Result<Self, Error> {
        let mut configs = later_configs(settings, image, topic, stored);
        configs.extend(overrides.clone());
        let refused =
            |problem| Error::Config(format!("{problem}; override a setting with --config"));
        if configs != topic.configs {
            for (key, value) in configs.iter().filter(|it| topic.configs.get(it.0) != Some(it.1)) {
                TopicConfig::check(key, value, settings).map_err(refused)?;
            }
            let config = TopicConfig::resolve(settings, &configs);
            check_topic(settings, &config, true).map_err(refused)?;
        }
        let (mut changes, total_count) = (Self::to(topic, &configs), stored.description.partitions);
        if (topic.partitions.len() as i32) < total_count {
            let more = NewPartitions { topic: topic.name.clone(), total_count, assignments: None };
            changes.commands.push(Command::CreatePartitions(vec![more]));
            changes.notes.push(format!("it gets {total_count} partitions, as in the remote store"));
        }
        Ok(changes)
    }

    /// Returns the changes after which no record of `topic` expires, if its last retention is
    /// unknown.
    pub(super) fn keeping_all(topic: &Topic) -> Self {
        let mut configs = topic.configs.clone();
        configs.extend(RETENTION.map(|key| (key.to_owned(), "-1".to_owned())));
        Self::to(topic, &configs)
    }

    fn to(topic: &Topic, configs: &Configs) -> Self {
        let (mut changes, mut words) = (Vec::new(), Vec::new());
        for (key, value) in configs.iter().filter(|it| topic.configs.get(it.0) != Some(it.1)) {
            words.push(format!("{key}={value}"));
            changes.push(ConfigChange::Set { key: key.clone(), value: value.clone() });
        }
        for key in topic.configs.keys().filter(|key| !configs.contains_key(*key)) {
            words.push(format!("the default {key}"));
            changes.push(ConfigChange::Delete { key: key.clone() });
        }
        if changes.is_empty() {
            return Self::default();
        }
        let resource = ConfigResource::Topic(topic.name.clone());
        Self {
            commands: vec![Command::AlterConfigs(vec![ConfigAlteration { resource, changes }])],
            notes: vec![format!("it gets {}", words.join(", "))],
        }
    }
}

/// Returns the settings of `topic`, with those of tiering and retention from the store.
fn later_configs(
    settings: &BrokerConfig,
    image: &ClusterImage,
    topic: &Topic,
    stored: &StoredTopic,
) -> Configs {
    let own = TopicConfig::resolve(settings, &topic.configs);
    let (described, mut configs) = (description(topic, &own), topic.configs.clone());
    let mut heads = (0..described.partitions).filter_map(|index| known_head(image, topic, index));
    // Otherwise it was altered after its last manifest, perhaps after the restore. It is then
    // unknown which settings are later, so the store can only lengthen the retention.
    let is_older = !own.remote_storage_enable || heads.any(|head| head.describes(&described));
    if is_older {
        let is_later = |key: &String| is_of_tiering(key) && !RETENTION.contains(&key.as_str());
        configs.retain(|key, _| !is_later(key));
        configs.extend(stored.description.configs.clone().into_iter().filter(|it| is_later(&it.0)));
    }
    let bounds = |configs: &Configs| {
        let retention = total_retention(&TopicConfig::resolve(settings, configs));
        [retention.ms, retention.bytes]
    };
    let both = bounds(&configs).into_iter().zip(bounds(&stored.description.configs));
    for (key, (own, later)) in RETENTION.into_iter().zip(both) {
        let is_longer = own >= 0 && !(0..=own).contains(&later);
        if own != later && (is_older || is_longer) {
            configs.insert(key.to_owned(), later.to_string());
        }
    }
    configs
}

fn is_of_tiering(key: &str) -> bool {
    key.starts_with("remote.") || key.contains("retention.") || key == "cleanup.policy"
}

/// Returns why the controller refuses a command that has this outcome.
pub(super) fn refusal(outcome: Outcome) -> Option<CommandError> {
    match outcome {
        Outcome::Refused(error) => Some(error),
        Outcome::TopicsCreated(all) => all.into_iter().find_map(Result::err),
        Outcome::TopicsDeleted(all) => all.into_iter().find_map(Result::err),
        Outcome::ConfigsAltered(all) | Outcome::PartitionsCreated(all) => {
            all.into_iter().find_map(Result::err)
        }
        _ => None,
    }
}

/// Submits the commands in their order, up to the first that fails.
pub(super) async fn submit_all(shard: &Rc<Shard>, commands: Vec<Command>) -> Result<(), Error> {
    for command in commands {
        let outcome = Box::pin(cluster::submit(shard, command)).await;
        let outcome = outcome.map_err(|_| Error::NotCommitted("it is unavailable".to_owned()))?;
        refusal(outcome).map_or(Ok(()), |error| Err(Error::NotCommitted(error.to_string())))?;
    }
    Ok(())
}
