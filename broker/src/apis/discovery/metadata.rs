//! Metadata: brokers, topics, partitions and who leads them; creates a topic that a client asks for, where that is allowed.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_controller::{ClusterImage, Outcome, Partition, Topic};
use ringlane_sorted::{SortedMap, SortedSet};
use ringlane_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;

use super::large_metadata;
use crate::apis::{Handled, Request, errors, isolated, topics};
use crate::cluster::{nodes, topic_creation};
use crate::shard::Shard;

/// KIP-516: the first version in which topics are asked for by id. The two before it have the id in their form, and Kafka
/// refuses to look at it: their answers cannot leave out a name.
const BY_TOPIC_ID_FROM: i16 = 12;

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: MetadataRequest = request.decode()?;
    if request.version < BY_TOPIC_ID_FROM && message.topics.iter().flatten().any(is_by_topic_id) {
        return request.answer(&by_topic_id_refused(&message));
    }
    isolated::limit_lookups(&request)?;
    let refused = create_missing(&request, &message).await;
    shard.cluster.suspected.wait_for_elections(&shard).await;
    if shard.cluster.elections.is_any_open() {
        let asked = asked_ids(&shard.image.current(), &message);
        shard.cluster.elections.wait_for_winners(&shard, asked.as_deref()).await;
    }
    let image = shard.image.current();
    let mut topics = match &message.topics {
        // Version 0 has no null: an empty list asks for all topics.
        None => all_topics(&request, &image).await,
        Some(asked) if asked.is_empty() && request.version == 0 => {
            all_topics(&request, &image).await
        }
        Some(asked) => {
            // A topic is answered once, however often it is named.
            let mut named = SortedSet::new();
            let asked = asked.iter().filter(|asked| named.insert((asked.name, asked.topic_id)));
            let mut described = Vec::new();
            for asked in asked {
                described.push(asked_topic(&request, &image, asked, &refused));
                if image.is_large() {
                    shard.reactor.yield_if_due().await;
                }
            }
            described
        }
    };
    for topic in &mut topics {
        isolated::hide_leaders(&shard, &image, topic);
        let is_denied = topic.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        let is_requested = message.include_topic_authorized_operations && !is_denied;
        if let Some(name) = topic.name {
            topic.topic_authorized_operations =
                request.authorized_operations(is_requested, Resource::topic(name));
        }
        if image.is_large() {
            shard.reactor.yield_if_due().await;
        }
    }
    let is_kept = |broker| {
        shard.cluster.departed.contains(broker, shard.reactor.now())
            && request.peer.software.borrow().is_librdkafka()
    };
    let brokers = nodes::all(&image, &request.listener, is_kept);
    if request.version == 0 {
        let listed = SortedSet::from_iter(brokers.iter().map(|node| node.id));
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| drop_unlisted(partition, &listed));
    }
    let brokers = brokers.into_iter().map(|node| MetadataResponseBroker {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let response = MetadataResponse {
        brokers: brokers.collect(),
        cluster_id: Some(image.cluster_id()),
        controller_id: shard.broker().0,
        topics,
        cluster_authorized_operations: request.authorized_operations(
            message.include_cluster_authorized_operations,
            Resource::CLUSTER,
        ),
        ..Default::default()
    };
    if large_metadata::is_large(&response) {
        return Box::pin(large_metadata::respond(&request, response)).await;
    }
    request.answer(&response)
}

/// Clients of version 0 expect an address for every replica.
fn drop_unlisted(partition: &mut MetadataResponsePartition, listed: &SortedSet<i32>) {
    let count = partition.replica_nodes.len();
    partition.replica_nodes.retain(|id| listed.contains(id));
    partition.isr_nodes.retain(|id| listed.contains(id));
    if partition.error_code.is_none() && partition.replica_nodes.len() < count {
        partition.error_code = ErrorCode::REPLICA_NOT_AVAILABLE;
    }
}

/// Returns the ids of the topics that are asked for, or `None` if it may be all.
fn asked_ids(image: &ClusterImage, message: &MetadataRequest<'_>) -> Option<Vec<TopicId>> {
    let id = |asked: &MetadataRequestTopic<'_>| match asked.name.and_then(|it| image.topic(it)) {
        Some(topic) => topic.id,
        None => TopicId(asked.topic_id.0),
    };
    Some(message.topics.as_ref()?.iter().map(id).collect())
}

fn is_by_topic_id(asked: &MetadataRequestTopic) -> bool {
    asked.name.is_none() || !asked.topic_id.is_zero()
}

fn by_topic_id_refused<'a>(message: &MetadataRequest<'a>) -> MetadataResponse<'a> {
    let topics = message.topics.iter().flatten().map(|asked| MetadataResponseTopic {
        error_code: ErrorCode::INVALID_REQUEST,
        name: Some(asked.name.unwrap_or_default()),
        topic_id: asked.topic_id,
        ..Default::default()
    });
    MetadataResponse { topics: topics.collect(), ..Default::default() }
}

/// Creates the topics that are asked for by name and missing; the names that were refused, and why.
async fn create_missing(
    request: &Request,
    message: &MetadataRequest<'_>,
) -> SortedMap<String, ErrorCode> {
    let (mut creatable, mut refused) = (Vec::new(), SortedMap::new());
    if !message.allow_auto_topic_creation || !request.shard.config.auto_create_topics_enable {
        return refused;
    }
    let image = request.shard.image.current();
    let names = message.topics.iter().flatten().filter(|asked| asked.topic_id.is_zero());
    let missing: SortedSet<&str> = names
        .filter_map(|asked| asked.name)
        .filter(|name| image.topic(name).is_none() && !topic_creation::is_controllers_name(name))
        .filter(|name| request.is_allowed(Operation::Describe, Resource::topic(name)))
        .collect();
    for name in missing {
        match request.require_on_cluster_or_topic(Operation::Create, name) {
            Ok(()) => creatable.push(name.to_owned()),
            Err(error_code) => _ = refused.insert(name.to_owned(), error_code),
        }
    }
    for (error_code, name) in create(&request.shard, &creatable).await.into_iter().zip(creatable) {
        request.audit(Resource::topic(&name), error_code, || json!({ "auto_created": true }));
        if !error_code.is_none() {
            refused.insert(name, error_code);
        }
    }
    refused
}

/// Returns the result for each topic.
async fn create(shard: &Rc<Shard>, names: &[String]) -> Vec<ErrorCode> {
    if names.is_empty() {
        return Vec::new();
    }
    match topic_creation::create_with_defaults(shard, names).await {
        Ok(Outcome::TopicsCreated(results)) => {
            let errors = results.iter().map(|result| result.as_ref().err());
            errors.map(|error| error.map_or(ErrorCode::NONE, errors::of_command)).collect()
        }
        Ok(_) => Vec::new(),
        Err(_) => vec![ErrorCode::LEADER_NOT_AVAILABLE; names.len()],
    }
}

async fn all_topics<'a>(
    request: &Request,
    image: &'a ClusterImage,
) -> Vec<MetadataResponseTopic<'a>> {
    let mut described = Vec::new();
    for topic in image.topics() {
        if request.is_allowed(Operation::Describe, Resource::topic(&topic.name)) {
            described.push(describe(image, topic));
        }
        if image.is_large() {
            request.shard.reactor.yield_if_due().await;
        }
    }
    described
}

fn asked_topic<'a>(
    request: &Request,
    image: &'a ClusterImage,
    asked: &MetadataRequestTopic<'a>,
    refused: &SortedMap<String, ErrorCode>,
) -> MetadataResponseTopic<'a> {
    let name = asked.name.unwrap_or_default();
    let found = if asked.topic_id.is_zero() {
        image.topic(name)
    } else {
        image.topic_by_id(ringlane_batch::TopicId(asked.topic_id.0))
    };
    // A denial does not reveal whether the name exists, nor which name has the id.
    let known = found.map(|topic| topic.name.as_str()).or(asked.topic_id.is_zero().then_some(name));
    let is_denied =
        known.is_some_and(|name| !request.authorize(Operation::Describe, Resource::topic(name)));
    if let Some(topic) = found.filter(|_| !is_denied) {
        return describe(image, topic);
    }
    let error_code = match refused.get(name) {
        _ if is_denied => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        // Another client created it in the meantime: it is there at the next look.
        Some(&ErrorCode::TOPIC_ALREADY_EXISTS) => ErrorCode::LEADER_NOT_AVAILABLE,
        Some(&code) => code,
        None if !asked.topic_id.is_zero() => ErrorCode::UNKNOWN_TOPIC_ID,
        None if !topic_creation::is_legal_name(name) => ErrorCode::INVALID_TOPIC_EXCEPTION,
        None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    };
    let name = asked.topic_id.is_zero().then_some(name);
    MetadataResponseTopic { error_code, name, topic_id: asked.topic_id, ..Default::default() }
}

fn describe<'a>(image: &ClusterImage, topic: &'a Topic) -> MetadataResponseTopic<'a> {
    let partitions = (0..).zip(&topic.partitions);
    MetadataResponseTopic {
        name: Some(&topic.name),
        topic_id: Uuid(topic.id.0),
        is_internal: topics::is_reported_as_internal(&topic.name),
        partitions: partitions
            .map(|(index, state)| describe_partition(image, topic, index, state))
            .collect(),
        ..Default::default()
    }
}

fn describe_partition(
    image: &ClusterImage,
    topic: &Topic,
    partition_index: i32,
    partition: &Partition,
) -> MetadataResponsePartition {
    let node = |broker| nodes::replica_node_id(image, partition, broker);
    let leader = nodes::leader_node_id(image, partition);
    let replicas = partition.replicas.iter().map(|replica| replica.broker);
    MetadataResponsePartition {
        error_code: if leader.is_some() {
            ErrorCode::NONE
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        },
        partition_index,
        leader_id: leader.unwrap_or(-1),
        leader_epoch: partition.leader_epoch.0,
        replica_nodes: replicas.map(node).collect(),
        isr_nodes: partition.isr.iter().copied().map(node).collect(),
        offline_replicas: nodes::offline_replicas(image, topic, partition_index)
            .map(node)
            .collect(),
    }
}
