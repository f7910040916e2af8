//! TxnOffsetCommit (KIP-98, KIP-447): offsets that count when their transaction commits.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{CommitRequest, Generation, Groups, Producer, RequestToken};
use ringlane_storage::TransactionVersion;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
};

use super::commits::{
    Commit, TopicCommits, Topics, Valid, codes, validate_and_store, validate_member,
};
use crate::apis::transactions::join_transaction::{Joining, join};
use crate::apis::{Handled, Request, coordinators, error_versions, groups, transactions};
use crate::coordinator::{Coordinator, OFFSETS_TOPIC};
use crate::shard::Shard;

/// The first version whose clients leave it to the broker to add the group to the transaction.
const ADDS_FROM: i16 = 5;
/// The first version that names topics by id (KIP-1319).
const TOPIC_IDS_FROM: i16 = 6;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: TxnOffsetCommitRequest = request.decode()?;
    let authorized = request
        .require_transactional_id(message.transactional_id)
        .and_then(|()| request.require(Operation::Read, Resource::group(message.group_id)));
    let store = async |valid| commit(&request, &message, valid).await;
    let commits = commits(&message, request.version);
    let mut codes = validate_and_store(&request, authorized, commits, store).await.into_iter();
    let topics = message.topics.iter().map(|topic| TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .zip(&mut codes)
            .map(|(partition, error_code)| TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error_versions::known(&request, error_code),
            })
            .collect(),
    });
    let topics = topics.collect();
    request.answer(&TxnOffsetCommitResponse { topics, ..Default::default() })
}

fn commits<'a>(
    message: &'a TxnOffsetCommitRequest<'_>,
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
    message: &TxnOffsetCommitRequest<'_>,
    Valid { partitions, topics }: Valid,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let producer = transactions::producer(message.producer_id, message.producer_epoch);
    let asked = CommitRequest {
        // The coordinator gives the real one.
        token: RequestToken(0),
        group_id: message.group_id.to_owned(),
        identity: groups::identity(message.member_id, message.group_instance_id),
        generation: Generation(message.generation_id_or_member_epoch),
        knows_group_id_not_found: request.version >= TOPIC_IDS_FROM,
        retention_ms: None,
        partitions,
    };
    let (id, version) = (message.transactional_id.to_owned(), request.version);
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Groups>>| {
        commit_here(shard.clone(), coordinator, id, producer, version, (asked, topics))
    };
    // The offsets wait for the disk with the coordinator, though the client may leave.
    let shard = &request.shard;
    coordinators::call(shard, groups::of, message.group_id, job, request.held.clone()).await
}

/// Commits on the group's shard. The first commit of a transaction needs its coordinator's word.
async fn commit_here(
    shard: Rc<Shard>,
    coordinator: Rc<Coordinator<Groups>>,
    transactional_id: String,
    producer: Producer,
    version: i16,
    (mut asked, topics): (CommitRequest, Topics),
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let adds = version >= ADDS_FROM;
    let transactions_are = if adds { TransactionVersion::V2 } else { TransactionVersion::V1 };
    if let Some(guard) = coordinator.log.begin_verification(producer, transactions_are) {
        let joining = Joining {
            transactional_id: &transactional_id,
            producer,
            topic: OFFSETS_TOPIC,
            index: coordinator.log.index(),
            adds,
        };
        join(&shard, &joining).await.map_err(for_commit)?;
        coordinator.log.confirm(producer, guard);
    }
    let deleted = validate_member(&coordinator, &asked, true)
        .and_then(|()| topics.remove_deleted(&coordinator, &mut asked))
        .inspect_err(|_| coordinator.log.forget(producer))?;
    let answer = coordinator.ask(|groups, token, now| {
        groups.commit_in_transaction(producer, CommitRequest { token, ..asked }, now)
    });
    let answer = answer?.await;
    coordinator.log.forget(producer);
    codes(deleted, answer)
}

/// Returns what a client is told when its transaction was not confirmed. Clients look for the
/// group's coordinator again, not for the transaction's.
fn for_commit(error_code: ErrorCode) -> ErrorCode {
    match error_code {
        ErrorCode::NETWORK_EXCEPTION
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::CONCURRENT_TRANSACTIONS => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        _ => error_code,
    }
}
