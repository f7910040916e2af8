//! What OffsetCommit and TxnOffsetCommit share: each partition is validated by itself, and the
//! valid ones go to the coordinator together.

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::ClusterImage;
use ringlane_wire::{ErrorCode, Uuid};

use crate::apis::{Request, groups};
use crate::coordinator::Coordinator;
use crate::group::{Answer, CommitPartition, CommitRequest, Effects, Groups};
use crate::security::{Operation, Resource};

/// One offset of a request.
pub(super) struct Commit<'a> {
    pub(super) topic: &'a str,
    /// Replaces the name in the versions that have it.
    pub(super) topic_id: Option<Uuid>,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
    pub(super) metadata: Option<&'a str>,
}

/// Passes the valid commits to `store`. Returns an error code for each commit, in order.
/// An error in `authorized` concerns the whole request, and so every commit.
pub(super) async fn validate_and_store<'a>(
    request: &Request,
    authorized: Result<(), ErrorCode>,
    commits: impl Iterator<Item = Commit<'a>>,
    store: impl AsyncFnOnce(Vec<CommitPartition>) -> Result<Answer, ErrorCode>,
) -> Vec<ErrorCode> {
    let (image, mut valid) = (request.shard.image.current(), Vec::new());
    let validated =
        commits.map(|commit| authorized.and_then(|()| validate(request, &image, &commit)));
    let errors: Vec<_> = validated.map(|commit| commit.map(|it| valid.push(it)).err()).collect();
    let count = valid.len();
    let stored = if count == 0 { Vec::new() } else { codes(store(valid).await, count) };
    let mut stored = stored.into_iter();
    let codes = errors.into_iter().map(|error| error.or_else(|| stored.next()));
    codes.map(|code| code.unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR)).collect()
}

fn validate(
    request: &Request,
    image: &ClusterImage,
    commit: &Commit<'_>,
) -> Result<CommitPartition, ErrorCode> {
    let topic = match commit.topic_id {
        Some(id) => &image.topic_by_id(TopicId(id.0)).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?.name,
        None => commit.topic,
    };
    request.require(Operation::Read, Resource::topic(topic))?;
    let index = PartitionIndex(commit.partition);
    image.partition(topic, index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    Ok(CommitPartition {
        topic: topic.to_owned(),
        partition: commit.partition,
        offset: commit.offset,
        leader_epoch: (commit.leader_epoch >= 0).then_some(commit.leader_epoch),
        metadata: commit.metadata.map(str::to_owned),
    })
}

/// Returns the errors that only members of consumer and streams groups get.
pub(super) fn validate_member(
    coordinator: &Coordinator<Groups>,
    commit: &CommitRequest,
    in_transaction: bool,
) -> Result<(), ErrorCode> {
    coordinator.with(|all, _| (all.validate_commit(commit, in_transaction), Effects::default()))?
}

fn codes(response: Result<Answer, ErrorCode>, count: usize) -> Vec<ErrorCode> {
    match response {
        Ok(Answer::Commit(_, Ok(outcomes))) => {
            outcomes.iter().map(|outcome| groups::code_of(outcome.error)).collect()
        }
        Ok(Answer::Commit(_, Err(error))) => vec![groups::code(error); count],
        Ok(_) => vec![ErrorCode::UNKNOWN_SERVER_ERROR; count],
        Err(error_code) => vec![error_code; count],
    }
}
