//! What OffsetCommit and TxnOffsetCommit share: each partition is validated by itself, and the
//! valid ones go to the coordinator together.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::ClusterImage;
use ringlane_coordinator::group::{CommitPartition, CommitRequest, Effects, Groups, Response};
use ringlane_wire::{ErrorCode, Uuid};

use super::resolved::{Mismatch, Resolved};
use crate::apis::{Request, groups};
use crate::coordinator::Coordinator;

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

/// The valid commits of a request, on their way to the coordinator.
#[derive(Default)]
pub(super) struct Valid {
    pub(super) partitions: Vec<CommitPartition>,
    pub(super) topics: Topics,
}

/// The topic of each valid commit, with the error that it gets if that topic has been deleted.
#[derive(Default)]
pub(super) struct Topics(Vec<(Resolved, ErrorCode)>);

/// Passes the valid commits to `store`. Returns an error code for each commit, in order.
/// An error in `authorized` concerns the whole request, and so every commit.
pub(super) async fn validate_and_store<'a>(
    request: &Request,
    authorized: Result<(), ErrorCode>,
    commits: impl Iterator<Item = Commit<'a>>,
    store: impl AsyncFnOnce(Valid) -> Result<Vec<ErrorCode>, ErrorCode>,
) -> Vec<ErrorCode> {
    let (image, mut valid) = (request.shard.image.current(), Valid::default());
    let validated =
        commits.map(|commit| authorized.and_then(|()| valid.add(request, &image, &commit)));
    let errors: Vec<_> = validated.map(Result::err).collect();
    let count = valid.partitions.len();
    let stored = if count == 0 { Ok(Vec::new()) } else { store(valid).await };
    merge(errors, stored.unwrap_or_else(|error_code| vec![error_code; count]))
}

/// Fills the gaps in `errors` with `codes`, in order.
fn merge(errors: Vec<Option<ErrorCode>>, codes: Vec<ErrorCode>) -> Vec<ErrorCode> {
    let mut codes = codes.into_iter();
    let merged = errors.into_iter().map(|error| error.or_else(|| codes.next()));
    merged.map(|code| code.unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR)).collect()
}

impl Valid {
    fn add(
        &mut self,
        request: &Request,
        image: &ClusterImage,
        commit: &Commit<'_>,
    ) -> Result<(), ErrorCode> {
        let (name, unknown) = match commit.topic_id {
            Some(id) => {
                let topic = image.topic_by_id(TopicId(id.0)).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
                (topic.name.as_str(), ErrorCode::UNKNOWN_TOPIC_ID)
            }
            None => (commit.topic, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        };
        request.require(Operation::Read, Resource::topic(name))?;
        let index = PartitionIndex(commit.partition);
        let topic = image.topic(name).filter(|topic| topic.partition(index).is_some());
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        self.topics.0.push((Resolved::new(image, topic), unknown));
        self.partitions.push(CommitPartition {
            topic: name.to_owned(),
            partition: commit.partition,
            offset: commit.offset,
            leader_epoch: (commit.leader_epoch >= 0).then_some(commit.leader_epoch),
            metadata: commit.metadata.map(str::to_owned),
        });
        Ok(())
    }
}

impl Topics {
    /// Removes the commits whose topics have been deleted, and returns the error of each commit.
    /// Call it on the coordinator's shard, with no wait before the commit: the deletion's
    /// tombstones are written already, so nothing would remove a later offset.
    ///
    /// # Errors
    /// One on which clients retry, if the coordinator does not know a topic yet.
    pub(super) fn remove_deleted(
        &self,
        coordinator: &Coordinator<Groups>,
        commit: &mut CommitRequest,
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        let check = |groups: &mut Groups, _| {
            let errors =
                self.0.iter().zip(&commit.partitions).map(|((topic, unknown), commit)| match topic
                    .mismatch(&commit.topic, groups)
                {
                    None => Ok(None),
                    Some(Mismatch::Deleted) => Ok(Some(*unknown)),
                    Some(Mismatch::NotYetKnown) => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
                });
            (errors.collect::<Result<Vec<_>, _>>(), Effects::default())
        };
        let errors = coordinator.with(check)??;
        let mut is_kept = errors.iter().map(Option::is_none);
        commit.partitions.retain(|_| is_kept.next() == Some(true));
        Ok(errors)
    }
}

/// Returns the errors that only members of consumer and streams groups get.
pub(super) fn validate_member(
    coordinator: &Coordinator<Groups>,
    commit: &CommitRequest,
    in_transaction: bool,
) -> Result<(), ErrorCode> {
    coordinator.with(|all, _| (all.validate_commit(commit, in_transaction), Effects::default()))?
}

/// Returns the code of each valid commit: its error from [`Topics::remove_deleted`], or its result.
pub(super) fn codes(
    deleted: Vec<Option<ErrorCode>>,
    response: Option<Response>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    match response.ok_or(ErrorCode::NOT_COORDINATOR)? {
        Response::Commit(_, Ok(outcomes)) => Ok(merge(
            deleted,
            outcomes.iter().map(|outcome| groups::code_of(outcome.error)).collect(),
        )),
        Response::Commit(_, Err(error)) => Err(groups::code(error)),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}
