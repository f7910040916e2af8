//! What the five APIs of the share coordinator have in common. Only brokers call them.

use std::sync::Arc;

use ringlane_acl::Operation::ClusterAction;
use ringlane_acl::Resource;
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_share::state::{Operation, State, StateKey};
use ringlane_wire::{ErrorCode, Uuid};

use crate::apis::{Handled, Request, ResponseAction, Started};
use crate::cluster::features;
use crate::shard::Reply;
use crate::share::persister;

/// The partitions of each topic of a request. An operation is `None` if it is malformed.
pub(super) type Operations = Vec<(Uuid, Vec<(i32, Option<Operation>)>)>;

/// The partitions of each topic of a response.
pub(super) type Results = Vec<(Uuid, Vec<(i32, ErrorCode, State)>)>;

/// Starts the operations. Later requests of the connection begin while they are replicated.
pub(super) async fn serve(
    group: Arc<str>,
    operations: Operations,
    request: Request,
    respond: fn(&Request, Results) -> ResponseAction,
) -> Handled {
    let allowed = request.require(ClusterAction, Resource::CLUSTER);
    let allowed = allowed.and_then(|()| features::require_share_groups(&request.shard));
    let mut topics = Vec::with_capacity(operations.len());
    for (topic, partitions) in operations {
        let mut replies = Vec::with_capacity(partitions.len());
        for (index, operation) in partitions {
            let partition = (TopicId(topic.0), PartitionIndex(index));
            let key = StateKey { group: group.clone(), partition };
            let valid = operation.filter(|_| index >= 0).ok_or(ErrorCode::INVALID_REQUEST);
            replies.push(match allowed.and(valid) {
                Ok(operation) => (index, persister::submit(&request.shard, key, operation).await),
                Err(error) => (index, Reply::Ready(Some(Err(error)))),
            });
        }
        topics.push((topic, replies));
    }
    Ok(Started::Waiting(Box::pin(async move { respond(&request, gather(topics).await) })))
}

type Replies = Vec<(i32, Reply<Result<State, ErrorCode>>)>;

async fn gather(topics: Vec<(Uuid, Replies)>) -> Results {
    let mut results = Vec::with_capacity(topics.len());
    for (topic, replies) in topics {
        let mut partitions = Vec::with_capacity(replies.len());
        for (index, reply) in replies {
            partitions.push(match reply.await {
                Ok(state) => (index, ErrorCode::NONE, state),
                Err(error) => (index, error, State::default()),
            });
        }
        results.push((topic, partitions));
    }
    results
}
