//! Which topic, partition and shard a request means.

use std::rc::Rc;
use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{LeaderEpoch, PartitionIndex, TopicId};
use ringlane_config::DEAD_LETTERS_TOPIC;
use ringlane_controller::{ClusterImage, Topic};
use ringlane_reactor::ShardId;
use ringlane_wire::{ErrorCode, Uuid};

use super::Request;
use crate::coordinator::internal_topic;
use crate::partition::{Partition, PartitionHandle, PartitionKey};
use crate::shard::Shard;

/// Whether clients may not write to it.
pub(super) fn is_internal(topic: &str) -> bool {
    internal_topic(topic).is_some()
}

/// Returns whether pattern subscriptions should leave it out.
pub(super) fn is_reported_as_internal(topic: &str) -> bool {
    is_internal(topic) || topic == DEAD_LETTERS_TOPIC
}

/// The topic of that id, where the version carries ids, else of that name.
pub(super) fn find(image: &ClusterImage, name: &str, id: Uuid) -> Result<Arc<Topic>, ErrorCode> {
    if id.is_zero() {
        return image.topic(name).cloned().ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    image.topic_by_id(TopicId(id.0)).cloned().ok_or(ErrorCode::UNKNOWN_TOPIC_ID)
}

/// Why a mirror topic takes no change.
pub(super) const READ_ONLY_MIRROR: &str =
    "The topic is a read-only mirror; `ringlane mirror promote` makes it writable.";

/// KIP-516: from this version on Produce and Fetch name topics by their ids alone.
pub(super) const BY_ID_FROM: i16 = 13;

/// The topic that a Produce or a Fetch of `version` names.
pub(super) fn named<'a>(
    image: &'a ClusterImage,
    version: i16,
    name: &str,
    id: Uuid,
) -> Result<&'a Topic, ErrorCode> {
    let found = match version {
        ..BY_ID_FROM => image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        // Also of the zero id, which no topic has.
        _ => image.topic_by_id(TopicId(id.0)).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
    };
    found.map(Arc::as_ref)
}

/// Requires `operation` on a result of [`named`]. A name is checked even if no topic has it, so
/// that the error does not reveal which exist. An unknown id has no name to check.
pub(super) fn authorize(
    request: &Request,
    operation: Operation,
    name: &str,
    found: Result<&Topic, ErrorCode>,
) -> Result<(), ErrorCode> {
    match found {
        Ok(topic) => {
            let (peer, generation) = (&request.peer, request.shard.authorizer.generation());
            let (access, is_current) =
                ((generation, topic.id, operation), peer.has_session(&request.session));
            if !is_current || peer.allowed.get() != Some(access) {
                request.require(operation, Resource::topic(&topic.name))?;
                peer.usage.borrow_mut().note_topic(topic.id, operation);
                peer.allowed.set(is_current.then_some(access));
            }
            Ok(())
        }
        Err(ErrorCode::UNKNOWN_TOPIC_ID) => Ok(()),
        Err(_) => request.require(operation, Resource::topic(name)),
    }
}

/// Whether a fetch that is routed with this error still waits for its other partitions, as in
/// Kafka. Clients ask again without a pause, and no other broker would serve them either.
pub(super) fn is_unknown_or_denied(error_code: ErrorCode) -> bool {
    matches!(
        error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
    )
}

/// The shard that leads the partition.
pub(super) fn owner(shard: &Shard, topic: &Topic, index: i32) -> Result<ShardId, ErrorCode> {
    let partition =
        topic.partition(PartitionIndex(index)).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    match partition.leader_core() {
        Some(leader) if leader.broker == shard.broker() => Ok(ShardId(leader.core.0)),
        _ => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    }
}

/// Returns the shard that leads a partition of the named topic, and the partition's key.
pub(super) fn locate(
    shard: &Shard,
    image: &ClusterImage,
    name: &str,
    index: i32,
) -> Result<(ShardId, PartitionKey), ErrorCode> {
    let topic = find(image, name, Uuid::ZERO)?;
    Ok((owner(shard, &topic, index)?, (topic.id, PartitionIndex(index))))
}

/// Like [`locate`], whoever leads the partition. [`led`] then checks the client's leader epoch
/// before the replica's role, as Kafka does.
pub(super) fn locate_replica(
    shard: &Shard,
    image: &ClusterImage,
    name: &str,
    index: i32,
) -> Result<(ShardId, PartitionKey), ErrorCode> {
    let topic = find(image, name, Uuid::ZERO)?;
    Ok((holder(shard, &topic, index)?, (topic.id, PartitionIndex(index))))
}

/// Returns the shard that has a replica of the partition, whoever leads it (KIP-392).
pub(super) fn holder(shard: &Shard, topic: &Topic, index: i32) -> Result<ShardId, ErrorCode> {
    let partition =
        topic.partition(PartitionIndex(index)).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let core = partition.core_on(shard.broker()).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    Ok(ShardId(core.0))
}

/// Returns the partition that this shard leads, as seen by a client that knows `epoch` (KIP-320; -1: it
/// does not).
pub(super) fn led(
    shard: &Shard,
    key: PartitionKey,
    epoch: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    led_by(shard, &mut key.into(), epoch)
}

/// Like [`led`], and renews `handle`.
pub(super) fn led_by(
    shard: &Shard,
    handle: &mut PartitionHandle,
    epoch: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    let partition = held_by(shard, handle, epoch)?;
    match partition.leads() {
        true => Ok(partition),
        false => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    }
}

/// Returns the partition on this shard, whichever role it has here.
pub(super) fn held(
    shard: &Shard,
    key: PartitionKey,
    epoch: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    held_by(shard, &mut key.into(), epoch)
}

/// Like [`held`], and renews `handle`.
pub(super) fn held_by(
    shard: &Shard,
    handle: &mut PartitionHandle,
    epoch: i32,
) -> Result<Rc<Partition>, ErrorCode> {
    let key = handle.key;
    let Some(partition) = shard.partitions.find_by(handle) else {
        return Err(match shard.partitions.is_offline(key) {
            true => ErrorCode::KAFKA_STORAGE_ERROR,
            false => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        });
    };
    let current = partition.leader_epoch().0;
    if epoch != LeaderEpoch::NONE.0 && epoch != current {
        return Err(match epoch < current {
            true => ErrorCode::FENCED_LEADER_EPOCH,
            false => ErrorCode::UNKNOWN_LEADER_EPOCH,
        });
    }
    if partition.is_stopping() || is_suspended(shard, key) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    if partition.hides_records() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    Ok(partition)
}

/// Returns whether this broker is cut off from replicas that may have taken the partition over.
fn is_suspended(shard: &Shard, key: PartitionKey) -> bool {
    if !shard.cluster.isolation.is_isolated() {
        return false;
    }
    let image = shard.image.current();
    let state = image.topic_by_id(key.0).and_then(|topic| topic.partition(key.1));
    state.is_some_and(|state| shard.cluster.isolation.suspends(state))
}
