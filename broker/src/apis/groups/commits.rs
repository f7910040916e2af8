//! What OffsetCommit and TxnOffsetCommit share: each partition is validated by itself, and the
//! valid ones go to the coordinator together.

use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::{ClusterImage, Topic};
use ringlane_coordinator::group::{CommitPartition, CommitRequest, Effects, Groups, Response};
use ringlane_wire::{ErrorCode, Uuid};

use super::resolved::{Mismatch, Resolved};
use crate::apis::{Request, groups};
use crate::coordinator::Coordinator;

/// The offsets that a request has for one topic.
pub(super) struct TopicCommits<'a, I> {
    pub(super) name: &'a str,
    /// Replaces the name in the versions that have it.
    pub(super) id: Option<Uuid>,
    pub(super) commits: I,
}

/// One offset of a request.
pub(super) struct Commit<'a> {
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

/// The topics of the valid commits, in their order.
#[derive(Default)]
pub(super) struct Topics(Vec<ValidTopic>);

struct ValidTopic {
    name: Arc<str>,
    resolved: Resolved,
    /// What its commits get if it has been deleted.
    unknown: ErrorCode,
    commit_count: usize,
}

/// Passes the valid commits to `store`. Returns an error code for each commit, in order.
/// An error in `authorized` concerns the whole request, and so every commit.
pub(super) async fn validate_and_store<'a, I: ExactSizeIterator<Item = Commit<'a>>>(
    request: &Request,
    authorized: Result<(), ErrorCode>,
    topics: impl Iterator<Item = TopicCommits<'a, I>>,
    store: impl AsyncFnOnce(Valid) -> Result<Vec<ErrorCode>, ErrorCode>,
) -> Vec<ErrorCode> {
    let (image, mut valid) = (request.shard.image.current(), Valid::default());
    let mut errors = Vec::new();
    for TopicCommits { name, id, commits } in topics.filter(|topic| topic.commits.len() > 0) {
        match authorized.and_then(|()| resolve(request, &image, name, id)) {
            Ok((topic, unknown)) => valid.add((&image, topic), unknown, commits, &mut errors),
            Err(error_code) => errors.extend(commits.map(|_| Some(error_code))),
        }
    }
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

/// Returns the topic, and the error that says that it is unknown.
fn resolve<'a>(
    request: &Request,
    image: &'a ClusterImage,
    name: &str,
    id: Option<Uuid>,
) -> Result<(&'a Topic, ErrorCode), ErrorCode> {
    let (name, unknown) = match id {
        Some(id) => {
            let topic = image.topic_by_id(TopicId(id.0)).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
            (topic.name.as_str(), ErrorCode::UNKNOWN_TOPIC_ID)
        }
        None => (name, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    };
    request.require(Operation::Read, Resource::topic(name))?;
    Ok((image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?, unknown))
}

impl Valid {
    /// Takes the commits of the partitions that exist, and adds an entry to `errors` for each.
    fn add<'a>(
        &mut self,
        (image, topic): (&ClusterImage, &Topic),
        unknown: ErrorCode,
        commits: impl ExactSizeIterator<Item = Commit<'a>>,
        errors: &mut Vec<Option<ErrorCode>>,
    ) {
        let (name, before) = (Arc::<str>::from(topic.name.as_str()), self.partitions.len());
        self.partitions.reserve(commits.len());
        errors.extend(commits.map(|commit| {
            if topic.partition(PartitionIndex(commit.partition)).is_none() {
                return Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            }
            self.partitions.push(CommitPartition {
                topic: name.clone(),
                partition: commit.partition,
                offset: commit.offset,
                leader_epoch: (commit.leader_epoch >= 0).then_some(commit.leader_epoch),
                metadata: commit.metadata.map(str::to_owned),
            });
            None
        }));
        if let commit_count @ 1.. = self.partitions.len() - before {
            let resolved = Resolved::new(image, topic);
            self.topics.0.push(ValidTopic { name, resolved, unknown, commit_count });
        }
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
            let mut errors = Vec::with_capacity(commit.partitions.len());
            for topic in &self.0 {
                let error = match topic.resolved.mismatch(&topic.name, groups) {
                    None => None,
                    Some(Mismatch::Deleted) => Some(topic.unknown),
                    Some(Mismatch::NotYetKnown) => {
                        return (Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS), Effects::default());
                    }
                };
                errors.resize(errors.len() + topic.commit_count, error);
            }
            (Ok(errors), Effects::default())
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
        Response::Commit(_, Ok(outcomes)) => {
            Ok(merge(deleted, outcomes.into_iter().map(groups::code_of).collect()))
        }
        Response::Commit(_, Err(error)) => Err(groups::code(error)),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}
