//! Making topics: for CreateTopics, for a client that asks for a topic that is missing, and for the
//! internal topics.

use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) use ringlane_admin::topic_creation::{TopicRequest, is_controllers_name, is_legal_name};
use ringlane_admin::{deleted_topics, replication_defaults};
use ringlane_config::{DEAD_LETTERS_TOPIC, TopicConfig, tiering};
use ringlane_controller::{Command, CommandError, NewTopic, Outcome, RecordKind};
use tracing::info;

use super::{ControllerUnavailable, Mode, OnFailover};
use crate::cluster;
use crate::coordinator::internal_topic;
use crate::shard::Shard;

/// Makes the topics, or says what would come of it.
///
/// # Errors
/// When the controller cannot decide.
pub(crate) async fn create(
    shard: &Rc<Shard>,
    topic_requests: Vec<TopicRequest>,
    mode: Mode,
) -> Result<Outcome, ControllerUnavailable> {
    propose(shard, topic_requests, (mode, OnFailover::Fail)).await
}

/// Like [`create`], for a CreateTopics request.
///
/// # Errors
/// When the controller cannot decide.
pub(crate) async fn create_for_client(
    shard: &Rc<Shard>,
    topic_requests: Vec<TopicRequest>,
    mode: Mode,
) -> Result<Outcome, ControllerUnavailable> {
    propose(shard, topic_requests, (mode, OnFailover::Resend)).await
}

async fn propose(
    shard: &Rc<Shard>,
    topic_requests: Vec<TopicRequest>,
    how: (Mode, OnFailover),
) -> Result<Outcome, ControllerUnavailable> {
    let build = move |controller: &ringlane_controller::Controller| {
        let topics = topic_requests.into_iter().map(|topic_request| NewTopic {
            name: topic_request.name,
            id: controller.new_topic_id(),
            partition_count: topic_request.partition_count,
            replication_factor: topic_request.replication_factor,
            assignments: topic_request.assignments,
            configs: topic_request.configs,
        });
        Command::CreateTopics(topics.collect())
    };
    cluster::decide(shard, how, build).await
}

/// Makes topics that clients asked for without saying how (`num.partitions`, `default.replication.factor`).
///
/// # Errors
/// When the controller cannot decide.
pub(crate) async fn create_with_defaults(
    shard: &Rc<Shard>,
    names: &[String],
) -> Result<Outcome, ControllerUnavailable> {
    let requests = || names.iter().map(|name| request_with_defaults(shard, name)).collect();
    // Clients ask again and again, so a rule's refusal must not cost a write to the metadata log.
    if shard.image.current().records(RecordKind::TOPIC_RULES).next().is_some() {
        let outcome = create(shard, requests(), Mode::Validate).await?;
        let is_refused = |it: &Result<_, _>| matches!(it, Err(CommandError::PolicyViolation(_)));
        if matches!(&outcome, Outcome::TopicsCreated(all) if all.iter().all(is_refused)) {
            return Ok(outcome);
        }
    }
    create(shard, requests(), Mode::Carry).await
}

fn request_with_defaults(shard: &Shard, name: &str) -> TopicRequest {
    let config = &shard.config;
    // A cluster smaller than the setting still needs its internal topics: as many replicas as it
    // has brokers. Those that have not started yet count: one replica would stay the only one.
    let registered = shard.image.current().brokers().len();
    let brokers = registered.max(config.listed_broker_count());
    let brokers = i16::try_from(brokers).unwrap_or(i16::MAX);
    let (partition_count, replication_factor, configs) = match internal_topic(name) {
        Some(topic) => {
            let layout = (topic.layout)(config);
            (layout.partition_count, layout.replication_factor.min(brokers), layout.configs())
        }
        // A consumer may ask for it before the registry's first write, which sets the rest.
        None if name == ringlane_registry::TOPIC && !config.registry_listener.is_empty() => {
            let compacted = [("cleanup.policy".to_owned(), "compact".to_owned())];
            (1, config.offsets_topic_replication_factor.min(brokers), compacted.into())
        }
        None => {
            let factor = replication_defaults::proposed_factor(config, &shard.image.current());
            let configs = match name {
                DEAD_LETTERS_TOPIC => dead_letter_settings(),
                _ => inherited_settings(shard, name),
            };
            (config.num_partitions, factor, configs)
        }
    };
    let name = name.to_owned();
    TopicRequest { name, partition_count, replication_factor, assignments: Vec::new(), configs }
}

/// Returns the settings with which the broker creates a dead-letter topic.
pub(crate) fn dead_letter_settings() -> BTreeMap<String, String> {
    let all = [
        ("errors.deadletterqueue.group.enable", "true"),
        ("cleanup.policy", "delete"),
        // Its leader would otherwise refuse the letters of a broker whose clock is an hour ahead.
        ("message.timestamp.type", "LogAppendTime"),
    ];
    all.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Returns the settings that a topic takes over from a deleted one of its name.
fn inherited_settings(shard: &Shard, name: &str) -> BTreeMap<String, String> {
    let (image, now_ms) = (shard.image.current(), shard.reactor.wall_clock_ms());
    let mut inherited = deleted_topics::inherited((&image, &shard.config), name, now_ms);
    if inherited.is_empty() {
        return inherited;
    }
    let settings = shard.settings(&image);
    let config = TopicConfig::resolve(&settings, &inherited);
    if tiering::check_topic(&settings, &config, false).is_err() {
        // The brokers have lost their remote store since, so the records stay on their disks.
        inherited.remove("remote.storage.enable");
    }
    info!(topic = name, ?inherited, "a client asks for a deleted topic, which keeps its retention");
    inherited
}
