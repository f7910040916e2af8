//! AlterReplicaLogDirs (KIP-113): moves replicas of this broker to other log directories. The
//! answer does not wait for the moves.

use std::path::Path;
use std::rc::Rc;

use ringlane_batch::PartitionIndex;
use ringlane_reactor::ShardId;
use ringlane_storage::can_have_copy;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use serde_json::json;

use super::describe_log_dirs::absolute;
use crate::apis::{Handled, Request};
use crate::logs::relocation::Immovable;
use crate::logs::requested_moves;
use crate::partition::PartitionKey;
use crate::security::{Operation, Resource};
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AlterReplicaLogDirsRequest = request.decode()?;
    let (mut results, mut is_any_accepted) = (Vec::new(), false);
    for dir in &message.dirs {
        for topic in &dir.topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for &partition_index in &topic.partitions {
                let altered = alter(&request, dir.path, topic.name, partition_index).await;
                is_any_accepted |= altered.is_ok();
                let error_code = altered.err().unwrap_or(ErrorCode::NONE);
                let details = || json!({ "partition": partition_index, "directory": dir.path });
                request.audit(Resource::topic(topic.name), error_code, details);
                partitions.push(AlterReplicaLogDirPartitionResult { partition_index, error_code });
            }
            results.push(AlterReplicaLogDirTopicResult { topic_name: topic.name, partitions });
        }
    }
    if is_any_accepted {
        let save = |shard: &Rc<Shard>| {
            let shard = shard.clone();
            async move { requested_moves::save(&shard).await }
        };
        request.shard.router.call(&request.shard, CONTROLLER_SHARD, save).await;
    }
    request.answer(&AlterReplicaLogDirsResponse { results, ..Default::default() })
}

/// The order of the checks is Kafka's (`ReplicaManager.alterReplicaLogDirs`).
async fn alter(
    request: &Request,
    path: &str,
    topic: &str,
    partition: i32,
) -> Result<(), ErrorCode> {
    request.require(Operation::Alter, Resource::CLUSTER)?;
    let (shard, index) = (&request.shard, PartitionIndex(partition));
    if !can_have_copy(topic, index) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let replica = replica(shard, topic, index);
    let (path, name) = (path.to_owned(), topic.to_owned());
    let is_here = replica.is_ok();
    let find = move |shard: &Rc<Shard>| {
        let found = directory(shard, &path);
        if let (Ok(to), false) = (found, is_here) {
            shard.logs.dirs.borrow_mut().want(&name, index, to);
        }
        std::future::ready(found)
    };
    let to = shard.router.call(shard, CONTROLLER_SHARD, find).await?;
    let (key, owner) = replica?;
    let request = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { requested_moves::request(&shard, key, owner, to).await }
    };
    let requested = shard.router.call(shard, CONTROLLER_SHARD, request).await;
    requested.map_err(|reason| match reason {
        Immovable::NotHere => ErrorCode::REPLICA_NOT_AVAILABLE,
        Immovable::Offline => ErrorCode::KAFKA_STORAGE_ERROR,
    })
}

/// Returns the replica of this broker, and the shard that has it.
fn replica(
    shard: &Shard,
    topic: &str,
    index: PartitionIndex,
) -> Result<(PartitionKey, ShardId), ErrorCode> {
    let image = shard.image.current();
    let topic = image.topic(topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let partition = topic.partition(index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let core = partition.core_on(shard.broker()).ok_or(ErrorCode::REPLICA_NOT_AVAILABLE)?;
    Ok(((topic.id, index), ShardId(core.0)))
}

/// Returns the place of a directory in `log.dirs`. On the controller's shard.
fn directory(shard: &Shard, path: &str) -> Result<usize, ErrorCode> {
    let log_dirs = shard.logs.dirs.borrow();
    let is_named = |named: &Path| absolute(named) == Path::new(path);
    let index = log_dirs.all().iter().position(|dir| is_named(&dir.path));
    let index = index.ok_or(ErrorCode::LOG_DIR_NOT_FOUND)?;
    match log_dirs.is_online(index) {
        true => Ok(index),
        false => Err(ErrorCode::KAFKA_STORAGE_ERROR),
    }
}
