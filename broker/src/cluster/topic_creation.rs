//! Making topics: for CreateTopics, for a client that asks for a topic that is missing, and for the
//! internal topics.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{Command, NewTopic, Outcome, topic_name};
use ringlane_storage::partition_directory_name;

use super::{ControllerUnavailable, Mode};
use crate::cluster;
use crate::coordinator::internal_topic;
use crate::shard::Shard;

/// A topic to make, before it has an id.
#[derive(Clone, Debug)]
pub(crate) struct Wish {
    /// As [`NewTopic`], whose fields these become.
    pub(crate) name: String,
    /// -1 with assignments.
    pub(crate) partition_count: i32,
    /// -1 with assignments.
    pub(crate) replication_factor: i16,
    /// Brokers chosen by the client.
    pub(crate) assignments: Vec<ringlane_controller::ManualAssignment>,
    /// Settings other than the defaults.
    pub(crate) configs: BTreeMap<String, String>,
}

/// Whether Kafka allows a topic of this name.
pub(crate) fn is_legal_name(name: &str) -> bool {
    topic_name::validate(name).is_ok()
}

/// Whether the name is that of the controller's own log, whose files a topic of the name would be given.
pub(crate) fn is_controllers_name(name: &str) -> bool {
    partition_directory_name(name, PartitionIndex(0)) == ringlane_controller::DIRECTORY_NAME
}

/// Makes the topics, or says what would come of it.
///
/// # Errors
/// When the controller cannot decide.
pub(crate) async fn create(
    shard: &Rc<Shard>,
    wishes: Vec<Wish>,
    mode: Mode,
) -> Result<Outcome, ControllerUnavailable> {
    let build = move |controller: &ringlane_controller::Controller| {
        let topics = wishes.into_iter().map(|wish| NewTopic {
            name: wish.name,
            id: controller.new_topic_id(),
            partition_count: wish.partition_count,
            replication_factor: wish.replication_factor,
            assignments: wish.assignments,
            configs: wish.configs,
        });
        Command::CreateTopics(topics.collect())
    };
    cluster::decide(shard, mode, build).await
}

/// Makes topics that clients asked for without saying how (`num.partitions`, `default.replication.factor`).
///
/// # Errors
/// When the controller cannot decide.
pub(crate) async fn create_with_defaults(
    shard: &Rc<Shard>,
    names: &[String],
) -> Result<Outcome, ControllerUnavailable> {
    let wishes = names.iter().map(|name| wish_with_defaults(shard, name)).collect();
    create(shard, wishes, Mode::Carry).await
}

fn wish_with_defaults(shard: &Shard, name: &str) -> Wish {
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
        None => (config.num_partitions, config.default_replication_factor, BTreeMap::new()),
    };
    let name = name.to_owned();
    Wish { name, partition_count, replication_factor, assignments: Vec::new(), configs }
}
