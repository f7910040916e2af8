//! Finds the shard that serves each partition of a fetch, and the brokers near its consumer.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_config::RACK_AWARE_SELECTOR;
use ringlane_controller::{BrokerId, ClusterImage, Topic};
use ringlane_wire::messages::fetch::FetchRequest;
use ringlane_wire::{ErrorCode, Uuid};

use crate::apis::{Request, topics};
use crate::cluster::nodes;
use crate::shard::{AskedPartition, Basis, FetchKind, Plan};

/// From this version on consumers may read from followers (KIP-392).
const ANY_REPLICA_FROM: i16 = 11;

/// The isolation level of consumers who want no records of open or aborted transactions.
const READ_COMMITTED: i8 = 1;

pub(super) fn kind(request: &Request, message: &FetchRequest) -> FetchKind {
    FetchKind {
        by_id: request.version >= topics::BY_ID_FROM,
        is_replica: message.replica_id >= 0 || message.replica_state.replica_id >= 0,
        from_any_replica: request.version >= ANY_REPLICA_FROM,
        read_committed: message.isolation_level == READ_COMMITTED,
    }
}

/// Resolves and authorizes the partitions that are new or had an error. It does so for all only
/// after a change of the cluster image, the ACLs or the login.
pub(super) fn route(request: &Request, plan: &mut Plan, kind: FetchKind) {
    let (shard, image) = (&request.shard, request.shard.image.borrow());
    let (image_version, acl_generation) = (image.version(), shard.authorizer.generation());
    if plan.basis.as_ref().is_some_and(|basis| basis.kind != kind) {
        plan.forget_points();
    }
    let is_current = plan.basis.as_ref().is_some_and(|basis| {
        (basis.kind, basis.image_version, basis.acl_generation)
            == (kind, image_version, acl_generation)
            && Rc::ptr_eq(&basis.session, &request.session)
    });
    if !is_current {
        let session = request.session.clone();
        plan.basis = Some(Basis { kind, image_version, acl_generation, session });
    }
    let mut last: Option<(Rc<str>, Uuid, Result<&Topic, ErrorCode>)> = None;
    plan.route(!is_current, |asked| {
        last.take_if(|(name, id, _)| *id != asked.topic_id || *name != asked.topic);
        let (_, _, topic) = last.get_or_insert_with(|| {
            (asked.topic.clone(), asked.topic_id, find_topic(request, kind, &image, asked))
        });
        let (topic, index) = ((*topic)?, asked.partition.partition);
        let owner = match topics::owner(shard, topic, index) {
            Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) if kind.from_any_replica => {
                topics::holder(shard, topic, index)
            }
            owner => owner,
        }?;
        Ok((owner, (topic.id, PartitionIndex(index))))
    });
}

/// Returns the topic, or the error for all its partitions.
fn find_topic<'a>(
    request: &Request,
    kind: FetchKind,
    image: &'a ClusterImage,
    asked: &AskedPartition,
) -> Result<&'a Topic, ErrorCode> {
    let topic = topics::named(image, request.version, &asked.topic, asked.topic_id);
    if !kind.is_replica {
        topics::authorize(request, Operation::Read, &asked.topic, topic)?;
    } else if !request.authorize(Operation::ClusterAction, Resource::CLUSTER) {
        return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    }
    topic
}

/// Returns the brokers in a consumer's rack that it can reach. None where this broker is one of
/// them, or where consumers read from leaders.
pub(super) fn brokers_near(
    request: &Request,
    message: &FetchRequest,
    kind: FetchKind,
) -> Vec<BrokerId> {
    let selector = &request.shard.config.replica_selector_class;
    if message.rack_id.is_empty() || kind.is_replica || selector != RACK_AWARE_SELECTOR {
        return Vec::new();
    }
    let image = request.shard.image.borrow();
    let near = image.brokers().filter(|broker| {
        !broker.fenced
            && broker.rack.as_deref() == Some(message.rack_id)
            && nodes::endpoint(broker, &request.listener).is_some()
    });
    let near: Vec<BrokerId> = near.map(|broker| broker.id).collect();
    if near.contains(&request.shard.broker()) { Vec::new() } else { near }
}
