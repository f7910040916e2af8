//! OffsetCommit (KIP-211, KIP-320, KIP-1043): answered when the offsets are stored, and not before.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{CommitRequest, Generation, Groups, RequestToken};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
};

use super::commits::{Commit, TopicCommits, Valid, codes, validate_and_store, validate_member};
use crate::apis::{Handled, Request, coordinators, groups};
use crate::coordinator::Coordinator;
use crate::shard::Shard;

/// The first version that names topics by id (KIP-848).
const TOPIC_IDS_FROM: i16 = 10;
/// What a client sends that leaves it to the broker how long offsets are kept.
const DEFAULT_RETENTION: i64 = -1;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: OffsetCommitRequest = request.decode()?;
    let authorized = request.require(Operation::Read, Resource::group(message.group_id));
    let store = async |valid| commit(&request, &message, valid).await;
    let commits = commits(&message, request.version);
    let mut codes = validate_and_store(&request, authorized, commits, store).await.into_iter();
    let topics = message.topics.iter().map(|topic| OffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .zip(&mut codes)
            .map(|(partition, error_code)| OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code,
            })
            .collect(),
    });
    let topics = topics.collect();
    request.answer(&OffsetCommitResponse { topics, ..Default::default() })
}

fn commits<'a>(
    message: &'a OffsetCommitRequest<'_>,
    version: i16,
) -> impl Iterator<Item = TopicCommits<'a, impl ExactSizeIterator<Item = Commit<'a>>>> {
    message.topics.iter().map(move |topic| TopicCommits {
        name: topic.name,
        id: (version >= TOPIC_IDS_FROM).then_some(topic.topic_id),
        commits: topic.partitions.iter().map(|partition| Commit {
            partition: partition.partition_index,
            offset: partition.committed_offset,
            leader_epoch: partition.committed_leader_epoch,
            metadata: partition.committed_metadata,
        }),
    })
}

async fn commit(
    request: &Request,
    message: &OffsetCommitRequest<'_>,
    Valid { partitions, topics }: Valid,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let retention_ms = message.retention_time_ms;
    let mut asked = CommitRequest {
        // The coordinator gives the real one.
        token: RequestToken(0),
        group_id: message.group_id.to_owned(),
        identity: groups::identity(message.member_id, message.group_instance_id),
        generation: Generation(message.generation_id_or_member_epoch),
        knows_group_id_not_found: request.version >= 9,
        retention_ms: (retention_ms != DEFAULT_RETENTION).then_some(retention_ms),
        partitions,
    };
    let job = move |_: &Rc<Shard>, coordinator: Rc<Coordinator<Groups>>| {
        let committed = validate_member(&coordinator, &asked, false).and_then(|()| {
            let deleted = topics.remove_deleted(&coordinator, &mut asked)?;
            let response = coordinator
                .ask(|all, token, now| all.commit(CommitRequest { token, ..asked }, now));
            Ok((deleted, response?))
        });
        async move {
            let (deleted, response) = committed?;
            codes(deleted, response.await)
        }
    };
    // The offsets wait for the disk with the coordinator, though the client may leave.
    let shard = &request.shard;
    coordinators::call(shard, groups::of, message.group_id, job, request.held.clone()).await
}
