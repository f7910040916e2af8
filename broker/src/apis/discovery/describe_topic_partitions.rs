//! DescribeTopicPartitions (KIP-966): lists the partitions of topics by name, a page at a time.
//! Replicas are named by broker, never by core, because administrators count machines.

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{ClusterImage, Partition, Topic};
use ringlane_sorted::SortedSet;
use ringlane_wire::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use ringlane_wire::{ErrorCode, Uuid};

use crate::apis::{Handled, Request, topics};
use crate::cluster::{nodes, topic_creation};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeTopicPartitionsRequest = request.decode()?;
    let image = request.shard.image.current();
    let Some(names) = names(&image, &message) else {
        let topics =
            message.topics.iter().map(|asked| refused(asked.name, ErrorCode::INVALID_REQUEST));
        return request.answer(&DescribeTopicPartitionsResponse {
            topics: topics.collect(),
            ..Default::default()
        });
    };
    let limit = request.shard.config.max_request_partition_size_limit;
    let limit = message.response_partition_limit.min(limit).max(1) as usize;
    let is_listing = message.topics.is_empty();
    let check = if is_listing { Request::is_allowed } else { Request::authorize };
    // Before paging, because a cursor names the next topic.
    let (visible, denied): (SortedSet<_>, _) = names
        .into_iter()
        .partition(|name| check(&request, Operation::Describe, Resource::topic(name)));
    let (mut topics, next_cursor) = page(&image, visible, message.cursor.as_ref(), limit);
    for topic in &mut topics {
        let resource = Resource::topic(topic.name.unwrap_or_default());
        topic.topic_authorized_operations = request.authorized_operations(true, resource);
    }
    let denied = denied.into_iter().filter(|_| !is_listing);
    topics.extend(denied.map(|name| refused(name, ErrorCode::TOPIC_AUTHORIZATION_FAILED)));
    request.answer(&DescribeTopicPartitionsResponse { topics, next_cursor, ..Default::default() })
}

/// The topics from the cursor on: those that are asked for, or all. `None` when the cursor means
/// nothing: its partition is negative, or its topic is not one of those asked for.
fn names<'a>(
    image: &'a ClusterImage,
    message: &DescribeTopicPartitionsRequest<'a>,
) -> Option<SortedSet<&'a str>> {
    let mut names: SortedSet<&str> = match message.topics.is_empty() {
        true => image.topics().map(|topic| topic.name.as_str()).collect(),
        false => message.topics.iter().map(|asked| asked.name).collect(),
    };
    let Some(cursor) = &message.cursor else { return Some(names) };
    let is_asked_for = message.topics.is_empty() || names.contains(cursor.topic_name);
    if cursor.partition_index < 0 || !is_asked_for {
        return None;
    }
    names.retain(|name| *name >= cursor.topic_name);
    Some(names)
}

/// The first `limit` partitions of the topics `names`, and where the next page begins, if there is
/// one.
fn page<'a>(
    image: &'a ClusterImage,
    names: SortedSet<&'a str>,
    cursor: Option<&Cursor>,
    limit: usize,
) -> (Vec<DescribeTopicPartitionsResponseTopic<'a>>, Option<Cursor<'a>>) {
    let mut answered = Vec::new();
    let mut room = limit;
    for topic_name in names {
        if room == 0 {
            return (answered, Some(Cursor { topic_name, partition_index: 0 }));
        }
        let Some(topic) = image.topic(topic_name) else {
            answered.push(DescribeTopicPartitionsResponseTopic {
                is_internal: topics::is_reported_as_internal(topic_name),
                ..refused(topic_name, missing(topic_name))
            });
            continue;
        };
        let first = cursor.filter(|cursor| cursor.topic_name == topic_name);
        let first = first.map_or(0, |cursor| cursor.partition_index);
        let rest = (0..).zip(&topic.partitions).skip(first as usize);
        let partitions: Vec<_> =
            rest.take(room).map(|(index, state)| partition(image, topic, index, state)).collect();
        room -= partitions.len();
        let next = first.saturating_add(partitions.len() as i32);
        answered.push(DescribeTopicPartitionsResponseTopic {
            name: Some(topic_name),
            topic_id: Uuid(topic.id.0),
            is_internal: topics::is_reported_as_internal(topic_name),
            partitions,
            ..Default::default()
        });
        if (next as usize) < topic.partitions.len() {
            return (answered, Some(Cursor { topic_name, partition_index: next }));
        }
    }
    (answered, None)
}

fn missing(name: &str) -> ErrorCode {
    match topic_creation::is_legal_name(name) {
        true => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        false => ErrorCode::INVALID_TOPIC_EXCEPTION,
    }
}

fn refused(name: &str, error_code: ErrorCode) -> DescribeTopicPartitionsResponseTopic<'_> {
    DescribeTopicPartitionsResponseTopic { error_code, name: Some(name), ..Default::default() }
}

fn partition(
    image: &ClusterImage,
    topic: &Topic,
    partition_index: i32,
    partition: &Partition,
) -> DescribeTopicPartitionsResponsePartition {
    let replicas = partition.replicas.iter().map(|replica| replica.broker);
    let leader = nodes::leader_broker(image, partition);
    DescribeTopicPartitionsResponsePartition {
        // A partition without leader is no error here: the leader -1 says it.
        error_code: ErrorCode::NONE,
        partition_index,
        leader_id: leader.map_or(-1, |broker| broker.id.0),
        leader_epoch: partition.leader_epoch.0,
        replica_nodes: replicas.map(|broker| broker.0).collect(),
        isr_nodes: partition.isr.iter().map(|broker| broker.0).collect(),
        eligible_leader_replicas: Some(partition.elr.iter().map(|broker| broker.0).collect()),
        // The controller keeps no such list.
        last_known_elr: Some(Vec::new()),
        offline_replicas: nodes::offline_replicas(image, topic, partition_index)
            .map(|broker| broker.0)
            .collect(),
    }
}
