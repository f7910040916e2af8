//! AlterReplicaLogDirs (KIP-113): moves replicas of this broker to other log directories. The
//! answer does not wait for the moves.

use std::path::Path;
use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_config::cordons;
use ringlane_reactor::ShardId;
use ringlane_sorted::SortedMap;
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
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AlterReplicaLogDirsRequest = request.decode()?;
    let (mut results, mut is_any_accepted) = (SortedMap::<_, Vec<_>>::new(), false);
    for dir in &message.dirs {
        for topic in &dir.topics {
            let partitions = results.entry(topic.name).or_default();
            for &partition_index in &topic.partitions {
                let log = (topic.name, partition_index);
                let error_code = alter_audited(&request, dir.path, log, false).await;
                is_any_accepted |= error_code.is_none();
                partitions.push(AlterReplicaLogDirPartitionResult { partition_index, error_code });
            }
        }
    }
    if is_any_accepted {
        save(&request.shard).await;
    }
    let results = results
        .into_iter()
        .map(|(topic_name, partitions)| AlterReplicaLogDirTopicResult { topic_name, partitions })
        .collect();
    request.answer(&AlterReplicaLogDirsResponse { results, ..Default::default() })
}

/// Moves `logs` to the directory at `path` for one of Ringlane's commands, and so with a throttle.
/// Returns the error code of each.
pub(in crate::apis) async fn move_throttled(
    request: &Request,
    path: &str,
    logs: &[(String, i32)],
) -> Vec<i16> {
    let mut codes = Vec::with_capacity(logs.len());
    for (topic, partition) in logs {
        codes.push(alter_audited(request, path, (topic, *partition), true).await.0);
    }
    save(&request.shard).await;
    codes
}

async fn save(shard: &Rc<Shard>) {
    let save = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { requested_moves::save(&shard).await }
    };
    shard.router.call(shard, CONTROLLER_SHARD, save).await;
}

async fn alter_audited(
    request: &Request,
    path: &str,
    (topic, partition): (&str, i32),
    is_throttled: bool,
) -> ErrorCode {
    let altered = alter(request, path, topic, partition, is_throttled).await;
    let error_code = altered.err().unwrap_or(ErrorCode::NONE);
    let details = || json!({ "partition": partition, "directory": path });
    request.audit(Resource::topic(topic), error_code, details);
    error_code
}

/// The order of the checks is Kafka's (`ReplicaManager.alterReplicaLogDirs`).
async fn alter(
    request: &Request,
    path: &str,
    topic: &str,
    partition: i32,
    is_throttled: bool,
) -> Result<(), ErrorCode> {
    request.require(Operation::Alter, Resource::CLUSTER)?;
    let (shard, index) = (&request.shard, PartitionIndex(partition));
    if !can_have_copy(topic, index) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let replica = replica(shard, topic, index);
    let (path, name) = (path.to_owned(), topic.to_owned());
    let present = replica.ok().map(|(key, _)| key);
    let find = move |shard: &Rc<Shard>| {
        let found = directory(shard, &path, present);
        if let (Ok(to), None) = (found, present) {
            shard.logs.dirs.borrow_mut().want(&name, index, to);
        }
        std::future::ready(found)
    };
    let to = shard.router.call(shard, CONTROLLER_SHARD, find).await?;
    let (key, owner) = replica?;
    let request = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { requested_moves::request(&shard, key, owner, to, is_throttled).await }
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

/// Returns the place in `log.dirs` of a directory that may take the `log`. On the controller's
/// shard. A cordoned one may keep a log that it has, which is how a move is cancelled.
fn directory(shard: &Shard, path: &str, log: Option<PartitionKey>) -> Result<usize, ErrorCode> {
    let log_dirs = shard.logs.dirs.borrow();
    let is_named = |named: &Path| absolute(named) == Path::new(path);
    let index = log_dirs.all().iter().position(|dir| is_named(&dir.path));
    let index = index.ok_or(ErrorCode::LOG_DIR_NOT_FOUND)?;
    let is_there = log.and_then(|key| log_dirs.directory_of(key)) == Some(index);
    if !log_dirs.is_online(index) {
        Err(ErrorCode::KAFKA_STORAGE_ERROR)
    } else if cordons::of(&shard.current_settings())[index] && !is_there {
        Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT)
    } else {
        Ok(index)
    }
}
