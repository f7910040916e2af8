//! The topic `_schemas`: how it is created, and what protects it.
//!
//! The protection is a setting of the topic. So brokers without a registry enforce it too, and
//! another registry can keep its own `_schemas` in this cluster.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_config::schemas::{PROTECTED, is_registrys};
use ringlane_controller::{
    ClusterImage, Command, ConfigAlteration, ConfigChange, ConfigResource, Outcome, Topic,
};
use ringlane_registry::TOPIC;
use ringlane_registry::log::{Appended, BATCH_BYTES_MAX};

use crate::cluster::topic_creation::{self, TopicRequest};
use crate::cluster::{self, Mode};
use crate::shard::Shard;

/// With any other value of these, schemas could be lost.
const REQUIRED: [(&str, &str); 4] = [
    (PROTECTED, "true"),
    ("cleanup.policy", "compact"),
    ("ringlane.durable", "true"),
    ("unclean.leader.election.enable", "false"),
];

const MIN_IN_SYNC: &str = "min.insync.replicas";

const PROTECTION_BACKOFF: Duration = Duration::from_secs(1);

/// Why a client may not delete or extend the topic.
pub(crate) const IS_PROTECTED: &str = "The topic holds the schema registry, without which records \
    cannot be decoded. Set ringlane.registry.protected=false on it first.";

fn has(configs: &BTreeMap<String, String>, (key, value): (&str, &str)) -> bool {
    configs.get(key).is_some_and(|set| set.trim().eq_ignore_ascii_case(value))
}

/// Returns whether clients may neither delete this topic nor add partitions. That includes a topic
/// that this broker serves and has not written to yet.
pub(crate) fn is_protected(shard: &Shard, image: &ClusterImage, topic: &Topic) -> bool {
    let is_served = !shard.config.registry_listener.is_empty()
        && topic.name == TOPIC
        && !topic.configs.contains_key(PROTECTED);
    (is_served || is_registrys(topic)) && !ringlane_mirror::is_mirror(image, topic.id)
}

/// Returns whether this is a promoted mirror that this broker serves, and that lacks the setting.
fn awaits_protection(shard: &Shard, image: &ClusterImage, topic: &Topic) -> bool {
    topic.name == TOPIC
        && !topic.configs.contains_key(PROTECTED)
        && topic.partitions.len() == 1
        && is_protected(shard, image, topic)
        && ringlane_mirror::fork(image, (topic.id, PartitionIndex(0))).is_some()
}

/// Returns whether clients may not produce to this topic.
pub(crate) fn is_closed(shard: &Shard, image: &ClusterImage, topic: &Topic) -> bool {
    topic.name == TOPIC && (is_registrys(topic) || awaits_protection(shard, image, topic))
}

/// Protects the topic as soon as it is promoted: the registry's first write may be months away.
pub(super) async fn protect_after_promotions(shard: &Rc<Shard>) {
    loop {
        let image = shard.image.current();
        let due = image.topic(TOPIC).filter(|it| awaits_protection(shard, &image, it)).cloned();
        drop(image);
        match due {
            Some(topic) => {
                adopt(shard, &topic).await;
                shard.reactor.sleep(PROTECTION_BACKOFF).await;
            }
            None => shard.image.changed().await,
        }
    }
}

/// Checks the settings that a client wants for the topic `name`.
pub(crate) fn check_configs(
    image: &ClusterImage,
    name: &str,
    configs: &BTreeMap<String, String>,
) -> Result<(), String> {
    let is_set = has(configs, (PROTECTED, "true"));
    if name != TOPIC {
        return if is_set { Err(format!("{PROTECTED} applies only to {TOPIC}.")) } else { Ok(()) };
    }
    let was_set = image.topic(name).is_some_and(|topic| is_registrys(topic));
    let stays = is_set || was_set && !configs.contains_key(PROTECTED);
    match REQUIRED.into_iter().find(|required| stays && !has(configs, *required)) {
        Some((key, value)) => {
            Err(format!("The schema registry needs {key}={value}, unless {PROTECTED}=false."))
        }
        None => Ok(()),
    }
}

/// Returns whether `min.insync.replicas` must be raised: an id that only one disk knows could be
/// given out again after the loss of that disk. An operator may lower it afterwards.
fn lacks_min_in_sync(topic: &Topic) -> bool {
    let set = topic.configs.get(MIN_IN_SYNC).and_then(|it| it.trim().parse::<i32>().ok());
    let partition = &topic.partitions[0];
    partition.replicas.len() >= 3 + partition.removing.len()
        && set.is_none_or(|count| count < 2 && !is_registrys(topic))
}

fn min_in_sync(shard: &Shard) -> (&'static str, String) {
    (MIN_IN_SYNC, shard.current_settings().min_insync_replicas.max(2).to_string())
}

/// Returns why the registry cannot write to the topic as it is.
pub(super) fn obstacle(image: &ClusterImage, topic: &Topic) -> Option<Appended> {
    let refusal = if ringlane_mirror::is_mirror(image, topic.id) {
        "_schemas is a read-only mirror. Write to its source, or run `ringlane mirror promote`."
    } else if has(&topic.configs, (PROTECTED, "false")) {
        "The registry is read-only while _schemas has ringlane.registry.protected=false."
    } else if topic.partitions.len() != 1 {
        "_schemas must have one partition."
    } else {
        let is_ready = REQUIRED.into_iter().all(|required| has(&topic.configs, required))
            && !lacks_min_in_sync(topic);
        return (!is_ready).then(|| Appended::Retry("_schemas is not protected yet".to_owned()));
    };
    Some(Appended::Refused(refusal.to_owned()))
}

/// Creates the topic, with as many replicas as `__consumer_offsets`. Returns what came of it.
pub(super) async fn create(shard: &Rc<Shard>) -> String {
    let config = &shard.config;
    let brokers = shard.image.current().brokers().len().max(config.listed_broker_count());
    let brokers = i16::try_from(brokers).unwrap_or(i16::MAX);
    let replication_factor = config.offsets_topic_replication_factor.min(brokers);
    let sizes = [
        ("max.message.bytes", BATCH_BYTES_MAX.to_string()),
        ("segment.bytes", config.offsets_topic_segment_bytes.to_string()),
    ];
    let configs = REQUIRED.into_iter().map(|(key, value)| (key, value.to_owned())).chain(sizes);
    let configs = configs.chain((replication_factor >= 3).then(|| min_in_sync(shard)));
    let topic_request = TopicRequest {
        name: TOPIC.to_owned(),
        partition_count: 1,
        replication_factor,
        assignments: Vec::new(),
        configs: configs.map(|(key, value)| (key.to_owned(), value)).collect(),
    };
    match topic_creation::create(shard, vec![topic_request], Mode::Carry).await {
        Ok(Outcome::TopicsCreated(results)) => match results.first() {
            Some(Err(error)) => format!("_schemas cannot be created: {error}"),
            _ => "_schemas was only just created".to_owned(),
        },
        _ => "the controller cannot create _schemas".to_owned(),
    }
}

/// Takes over a topic that somebody else has created, or that has gained replicas. The caller
/// checks the result.
pub(super) async fn adopt(shard: &Rc<Shard>, topic: &Topic) {
    let required = REQUIRED.into_iter().map(|(key, value)| (key, value.to_owned()));
    let settings = required.chain(lacks_min_in_sync(topic).then(|| min_in_sync(shard)));
    let changes = settings.map(|(key, value)| ConfigChange::Set { key: key.into(), value });
    let resource = ConfigResource::Topic(TOPIC.to_owned());
    let alteration = ConfigAlteration { resource, changes: changes.collect() };
    let _ = cluster::submit(shard, Command::AlterConfigs(vec![alteration])).await;
}
