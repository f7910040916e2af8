//! TxnOffsetCommit (KIP-98, KIP-447): offsets that count when their transaction commits.

use std::rc::Rc;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::ClusterImage;
use ringlane_storage::TransactionVersion;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

use crate::apis::transactions::join_transaction::{Joining, join};
use crate::apis::{Handled, Request, coordinators, error_versions, groups, transactions};
use crate::coordinator::{Coordinator, OFFSETS_TOPIC};
use crate::group::{
    Answer, CommitPartition, CommitRequest, Generation, Groups, Producer, RequestToken,
};
use crate::shard::Shard;

/// The first version whose clients leave it to the broker to add the group to the transaction.
const ADDS_FROM: i16 = 5;
/// The first version that names topics by id (KIP-1319).
const TOPIC_IDS_FROM: i16 = 6;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: TxnOffsetCommitRequest = request.decode()?;
    let image = request.shard.image.current();
    let mut codes: Vec<Result<(), ErrorCode>> = Vec::new();
    let mut partitions = Vec::new();
    for topic in &message.topics {
        for partition in &topic.partitions {
            let commit = commit_partition(&image, request.version, topic, partition);
            codes.push(commit.map(|commit| partitions.push(commit)));
        }
    }
    let outcomes = commit(&request, &message, partitions).await;
    let mut stored = outcomes.into_iter();
    let mut codes = codes.into_iter().map(|code| match code {
        Ok(()) => stored.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR),
        Err(code) => code,
    });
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

fn commit_partition(
    image: &ClusterImage,
    version: i16,
    topic: &TxnOffsetCommitRequestTopic,
    partition: &TxnOffsetCommitRequestPartition,
) -> Result<CommitPartition, ErrorCode> {
    let found = match version >= TOPIC_IDS_FROM {
        true => image.topic_by_id(TopicId(topic.topic_id.0)).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
        false => image.topic(topic.name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    }?;
    let index = PartitionIndex(partition.partition_index);
    found.partition(index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let epoch = partition.committed_leader_epoch;
    Ok(CommitPartition {
        topic: found.name.clone(),
        partition: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: (epoch >= 0).then_some(epoch),
        metadata: partition.committed_metadata.map(str::to_owned),
    })
}

/// What became of each partition that was given to the coordinator, in order.
async fn commit(
    request: &Request,
    message: &TxnOffsetCommitRequest<'_>,
    partitions: Vec<CommitPartition>,
) -> Vec<ErrorCode> {
    let count = partitions.len();
    if count == 0 {
        return Vec::new();
    }
    let producer = transactions::producer(message.producer_id, message.producer_epoch);
    let asked = CommitRequest {
        // The coordinator gives the real one.
        token: RequestToken(0),
        group_id: message.group_id.to_owned(),
        identity: groups::identity(message.member_id, message.group_instance_id),
        generation: Generation(message.generation_id_or_member_epoch),
        knows_group_id_not_found: false,
        retention_ms: None,
        partitions,
    };
    let (id, version) = (message.transactional_id.to_owned(), request.version);
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Groups>>| {
        commit_here(shard.clone(), coordinator, id, producer, version, asked)
    };
    // The offsets wait for the disk with the coordinator, though the client may leave.
    let shard = &request.shard;
    let answer =
        coordinators::call(shard, groups::of, message.group_id, job, request.held.clone()).await;
    match answer {
        Ok(Answer::Commit(_, Ok(outcomes))) => {
            outcomes.iter().map(|outcome| groups::code_of(outcome.error)).collect()
        }
        Ok(Answer::Commit(_, Err(error))) => vec![groups::code(error); count],
        Ok(_) => vec![ErrorCode::UNKNOWN_SERVER_ERROR; count],
        Err(error_code) => vec![error_code; count],
    }
}

/// Commits on the group's shard. The first commit of a transaction needs its coordinator's word.
async fn commit_here(
    shard: Rc<Shard>,
    coordinator: Rc<Coordinator<Groups>>,
    transactional_id: String,
    producer: Producer,
    version: i16,
    asked: CommitRequest,
) -> Result<Answer, ErrorCode> {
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
    let answer = coordinator.ask(|groups, token, now| {
        groups.commit_in_transaction(producer, CommitRequest { token, ..asked }, now)
    });
    let answer = answer?.await.ok_or(ErrorCode::NOT_COORDINATOR);
    coordinator.log.forget(producer);
    answer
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
