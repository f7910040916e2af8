//! DescribeQuorum (KIP-595, KIP-836, KIP-853): the controllers, and how far each has the metadata log.
//! Entries are numbered as Raft does, so an end is the number after the last entry.

use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_client::ResponseFrame;
use ringlane_controller::{BrokerId, MemberContact, QuorumDescription, QuorumState, Voter};
use ringlane_wire::messages::describe_quorum::response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use ringlane_wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use ringlane_wire::{ErrorCode, Uuid};

use super::quorum;
use crate::apis::{Handled, Request};

/// The topic by which Kafka's clients ask for the metadata log. It has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The first version that tells directories and addresses (KIP-853).
const DIRECTORIES_FROM: i16 = 2;

/// How long the active controller may take to answer. Then this one says what it knows.
const ANSWER_MAX: Duration = Duration::from_secs(2);

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeQuorumRequest = request.decode()?;
    if let Err(error_code) = request.require(Operation::Describe, Resource::CLUSTER) {
        return request.answer(&DescribeQuorumResponse {
            error_code,
            error_message: Some(error_code.message()),
            ..Default::default()
        });
    }
    if !is_for_metadata(&message) {
        return request.answer(&unknown_topics(&message));
    }
    let QuorumDescription { state, contacts, is_complete, .. } =
        quorum::describe(&request.shard).await;
    if !is_complete
        && let Some(answer) = ask_active(&request, &message, &state).await
        && let Ok(answer) = answer.decode::<DescribeQuorumRequest<'_>>()
    {
        return request.answer(&answer);
    }
    let now_ms = request.shard.reactor.wall_clock_ms();
    let has_directories = request.version >= DIRECTORIES_FROM;
    let replicas = |votes: bool| {
        let members =
            state.members.iter().zip(&contacts).filter(|(member, _)| member.votes == votes);
        members.map(|(member, contact)| replica(member, contact, now_ms, has_directories)).collect()
    };
    let partition = PartitionData {
        partition_index: 0,
        error_code: match state.active {
            Some(_) => ErrorCode::NONE,
            None => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        },
        error_message: Some(""),
        leader_id: state.active.map_or(-1, |active| active.0),
        leader_epoch: i32::try_from(state.term).unwrap_or(i32::MAX),
        high_watermark: end(state.committed),
        current_voters: replicas(true),
        observers: replicas(false),
    };
    // Kafka has only the voters' addresses, and its tools print whatever they get.
    let shows_all = request.peer.software.borrow().is_ringlane();
    let nodes = state.members.iter().filter(|it| has_directories && (it.votes || shows_all));
    let nodes = nodes.map(node);
    request.answer(&DescribeQuorumResponse {
        error_code: ErrorCode::NONE,
        error_message: Some(""),
        topics: vec![TopicData { topic_name: METADATA_TOPIC, partitions: vec![partition] }],
        nodes: nodes.collect(),
    })
}

/// Forwards the request, for an active controller of an older release, which reports progress in
/// no other way. A request at a controller listener may itself be forwarded, so it is not.
async fn ask_active(
    request: &Request,
    message: &DescribeQuorumRequest<'_>,
    state: &QuorumState,
) -> Option<ResponseFrame> {
    let shard = &request.shard;
    let active = state.active.filter(|active| *active != shard.broker())?;
    let mut endpoints = state.members.iter().flat_map(|voter| &voter.member.endpoints);
    if endpoints.any(|endpoint| *endpoint.listener == *request.listener) {
        return None;
    }
    let active = state.members.iter().find(|voter| voter.member.node == active.0)?;
    let endpoint = active.member.endpoints.first()?;
    let node = BrokerId(active.member.node);
    let answer = shard.cluster.client.call(shard, node, endpoint, request.version, message);
    shard.reactor.timeout(ANSWER_MAX, answer).await.ok()?.ok()
}

fn is_for_metadata(message: &DescribeQuorumRequest) -> bool {
    match &message.topics[..] {
        [topic] if topic.topic_name == METADATA_TOPIC => {
            matches!(&topic.partitions[..], [partition] if partition.partition_index == 0)
        }
        _ => false,
    }
}

fn unknown_topics<'a>(message: &DescribeQuorumRequest<'a>) -> DescribeQuorumResponse<'a> {
    let error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| PartitionData {
            partition_index: partition.partition_index,
            error_code,
            error_message: None,
            ..Default::default()
        });
        TopicData { topic_name: topic.topic_name, partitions: partitions.collect() }
    });
    DescribeQuorumResponse { error_message: None, topics: topics.collect(), ..Default::default() }
}

/// Returns the end of a log whose last entry has this number.
fn end(last: u64) -> i64 {
    i64::try_from(last).map_or(i64::MAX, |last| last.saturating_add(1))
}

fn replica(
    voter: &Voter,
    contact: &MemberContact,
    now_ms: i64,
    has_directories: bool,
) -> ReplicaState {
    let timestamp = |age: Option<Duration>| age.map_or(-1, |age| now_ms - age.as_millis() as i64);
    ReplicaState {
        replica_id: voter.member.node,
        replica_directory_id: if has_directories {
            Uuid(voter.member.directory)
        } else {
            Uuid::ZERO
        },
        log_end_offset: voter.last_index.map_or(-1, end),
        last_fetch_timestamp: timestamp(contact.since_response),
        last_caught_up_timestamp: timestamp(contact.since_caught_up),
    }
}

fn node(voter: &Voter) -> Node<'_> {
    let listeners = voter.member.endpoints.iter().map(|endpoint| Listener {
        name: &endpoint.listener,
        host: &endpoint.host,
        port: endpoint.port,
    });
    Node { node_id: voter.member.node, listeners: listeners.collect() }
}
