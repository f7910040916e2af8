//! Finds the shard that serves each partition of a fetch, and the brokers near its consumer.

use ringlane_batch::{Offset, PartitionIndex};
use ringlane_controller::{BrokerId, ClusterImage, Topic};
use ringlane_reactor::ShardId;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest};

use crate::apis::records::reading::{PartitionRead, ReadResult};
use crate::apis::scatter::ByOwner;
use crate::apis::{Request, topics};
use crate::cluster::nodes;
use crate::config::RACK_AWARE_SELECTOR;
use crate::security::{Operation, Resource};
use crate::shard::AskedPartition;

/// From this version on consumers may read from followers (KIP-392).
const ANY_REPLICA_FROM: i16 = 11;

/// The isolation level of consumers who want no records of open or aborted transactions.
const READ_COMMITTED: i8 = 1;

/// Returns a first result for each partition, and the reads of those that have no error.
pub(super) fn route_all(
    request: &Request,
    message: &FetchRequest,
    asked: &[AskedPartition],
    image: &ClusterImage,
) -> (Vec<ReadResult>, ByOwner<PartitionRead>) {
    let mut results = Vec::with_capacity(asked.len());
    let mut reads = ByOwner::with_capacity(asked.len());
    for partitions in asked.chunk_by(AskedPartition::has_topic_of) {
        let topic = find_topic(request, message, image, &partitions[0]);
        for AskedPartition { partition, .. } in partitions {
            let slot = results.len();
            let routed = topic.and_then(|topic| route(request, message, topic, partition, slot));
            let error_code = routed.map(|(owner, read)| reads.push(owner, read)).err();
            results.push(error_code.unwrap_or(ErrorCode::NONE).into());
        }
    }
    (results, reads)
}

/// Returns the topic, or the error for all its partitions.
fn find_topic<'a>(
    request: &Request,
    message: &FetchRequest,
    image: &'a ClusterImage,
    asked: &AskedPartition,
) -> Result<&'a Topic, ErrorCode> {
    let topic = topics::named(image, request.version, &asked.topic, asked.topic_id);
    if !is_replica(message) {
        topics::authorize(request, Operation::Read, &asked.topic, topic)?;
    } else if !request.authorize(Operation::ClusterAction, Resource::CLUSTER) {
        return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    }
    topic
}

/// Checks a fetch again whose ACLs changed while it waited. It may have waited for days, and must
/// not return what was written after a revocation.
pub(super) fn reauthorize(request: &Request, asked: &[AskedPartition], results: &mut [ReadResult]) {
    let message: FetchRequest = request.decode().expect("the request has decoded before");
    let image = request.shard.image.current();
    for (asked, result) in asked.iter().zip(results) {
        if let Err(error_code) = find_topic(request, &message, &image, asked) {
            *result = error_code.into();
        }
    }
}

fn is_replica(message: &FetchRequest) -> bool {
    message.replica_id >= 0 || message.replica_state.replica_id >= 0
}

fn route(
    request: &Request,
    message: &FetchRequest,
    topic: &Topic,
    partition: &FetchPartition,
    slot: usize,
) -> Result<(ShardId, PartitionRead), ErrorCode> {
    let (index, from_any_replica) = (partition.partition, request.version >= ANY_REPLICA_FROM);
    let owner = match topics::owner(&request.shard, topic, index) {
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) if from_any_replica => {
            topics::holder(&request.shard, topic, index)
        }
        owner => owner,
    }?;
    let read = PartitionRead {
        slot,
        key: (topic.id, PartitionIndex(index)),
        current_leader_epoch: partition.current_leader_epoch,
        last_fetched_epoch: partition.last_fetched_epoch,
        offset: Offset(partition.fetch_offset),
        max_bytes: partition.partition_max_bytes.max(0) as usize,
        from_any_replica,
        read_committed: message.isolation_level == READ_COMMITTED,
    };
    Ok((owner, read))
}

/// Returns the brokers in a consumer's rack that it can reach. None where this broker is one of
/// them, or where consumers read from leaders.
pub(super) fn brokers_near(
    request: &Request,
    message: &FetchRequest,
    image: &ClusterImage,
) -> Vec<BrokerId> {
    let is_rack_aware = request.shard.config.replica_selector_class == RACK_AWARE_SELECTOR;
    if !is_rack_aware || is_replica(message) || message.rack_id.is_empty() {
        return Vec::new();
    }
    let near = image.brokers().filter(|broker| {
        !broker.fenced
            && broker.rack.as_deref() == Some(message.rack_id)
            && nodes::endpoint(broker, &request.listener).is_some()
    });
    let near: Vec<BrokerId> = near.map(|broker| broker.id).collect();
    if near.contains(&request.shard.broker()) { Vec::new() } else { near }
}
