//! Entering a classic group: join, and as its leader assign, then sync (KIP-394 gives the member its id first).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use ringlane_wire::messages::join_group::JoinGroupRequestProtocol;
use ringlane_wire::messages::sync_group::SyncGroupRequestAssignment;
use ringlane_wire::messages::{JoinGroupRequest, SyncGroupRequest};

use super::GroupConfig;
use super::assignor::Assignor;
use crate::client::Client;
use crate::error::Error;
use crate::response_frame::ResponseFrame;

const PROTOCOL_TYPE: &str = "consumer";
/// The subscription's version: owned partitions, generations and racks, which later ones add, mean
/// nothing to our assignors.
const SUBSCRIPTION_VERSION: i16 = 0;

/// Who a member is in a generation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Membership {
    pub(super) member_id: String,
    pub(super) generation: i32,
}

/// The result of a join.
pub(super) struct Generation {
    pub(super) membership: Membership,
    /// The member's partitions by topic.
    pub(super) assigned: BTreeMap<String, Vec<i32>>,
    /// If the member leads the group: the number of partitions that it has seen of each topic of
    /// all members.
    pub(super) counts: BTreeMap<String, usize>,
}

/// What one attempt to join came to.
enum Joined {
    Leader(Membership, BTreeMap<String, Vec<String>>),
    Follower(Membership),
}

/// Joins until it is a member with an assignment: topics with their partitions. `member_id` is that of before, or
/// empty; it is set as soon as the coordinator gives one, so that whoever stops waiting can still leave.
pub(super) async fn join(
    client: &Client,
    config: &GroupConfig,
    assignor: Assignor,
    member_id: &mut String,
) -> Result<Generation, Error> {
    let mut retry = client.retry(client.config().retry_timeout + config.rebalance_timeout);
    // A coordinator that is not there is no group that takes its time.
    let mut reach = client.call_retry();
    loop {
        let error = match attempt(client, config, assignor, member_id).await {
            Ok(joined) => return Ok(joined),
            Err(error) => error,
        };
        if error.is_unreachable() {
            reach.after(error).await?;
            continue;
        }
        reach = client.call_retry();
        match error.code() {
            Some(ErrorCode::MEMBER_ID_REQUIRED) => {}
            Some(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::ILLEGAL_GENERATION) => member_id.clear(),
            // The next generation has begun already.
            Some(ErrorCode::REBALANCE_IN_PROGRESS) => {}
            _ => retry.after(error).await?,
        }
    }
}

async fn attempt(
    client: &Client,
    config: &GroupConfig,
    assignor: Assignor,
    member_id: &mut String,
) -> Result<Generation, Error> {
    let answer = send_join(client, config, assignor, member_id).await?;
    let (membership, members) = match read_join(&answer, config, member_id)? {
        Joined::Follower(membership) => (membership, BTreeMap::new()),
        Joined::Leader(membership, members) => (membership, members),
    };
    let counts = count_partitions(client, &members).await?;
    let assignments = assign(assignor, &members, &counts)?;
    let assigned = sync(client, config, assignor, &membership, &assignments).await?;
    Ok(Generation { membership, assigned, counts })
}

async fn send_join(
    client: &Client,
    config: &GroupConfig,
    assignor: Assignor,
    member_id: &str,
) -> Result<ResponseFrame, Error> {
    let topics = config.topics.iter().map(String::as_str).collect();
    let subscription = ConsumerProtocolSubscription { topics, ..Default::default() };
    let metadata = encoded(subscription.encode(SUBSCRIPTION_VERSION))?;
    let request = JoinGroupRequest {
        group_id: &config.group,
        session_timeout_ms: config.session_timeout.as_millis() as i32,
        rebalance_timeout_ms: config.rebalance_timeout.as_millis() as i32,
        member_id,
        protocol_type: PROTOCOL_TYPE,
        protocols: vec![JoinGroupRequestProtocol { name: assignor.name(), metadata: &metadata }],
        ..Default::default()
    };
    let coordinator = client.group_coordinator(&config.group).await?;
    coordinator.call_patiently(&request, config.rebalance_timeout).await
}

/// What the coordinator says; it may give the member its id also when it refuses.
fn read_join(
    answer: &ResponseFrame,
    config: &GroupConfig,
    member_id: &mut String,
) -> Result<Joined, Error> {
    let response = answer.decode::<JoinGroupRequest<'_>>()?;
    if !response.member_id.is_empty() {
        response.member_id.clone_into(member_id);
    }
    answer.check(response.error_code, &config.group, None)?;
    let membership =
        Membership { member_id: member_id.clone(), generation: response.generation_id };
    if response.leader != response.member_id {
        return Ok(Joined::Follower(membership));
    }
    let mut members = BTreeMap::new();
    for member in &response.members {
        let subscription = ConsumerProtocolSubscription::decode(member.metadata);
        let subscription = subscription.map_err(|error| Error::Data {
            place: format!("the subscription of {} in group {}", member.member_id, config.group),
            reason: error.to_string(),
        })?;
        let topics = subscription.topics.iter().map(|topic| (*topic).to_owned()).collect();
        members.insert(member.member_id.to_owned(), topics);
    }
    Ok(Joined::Leader(membership, members))
}

/// A topic that does not exist has no partitions.
async fn count_partitions(
    client: &Client,
    members: &BTreeMap<String, Vec<String>>,
) -> Result<BTreeMap<String, usize>, Error> {
    let mut counts = BTreeMap::new();
    let topics = BTreeSet::from_iter(members.values().flatten().map(String::as_str));
    if !topics.is_empty() {
        // Another member may have joined again because it saw new partitions. Errors recur below.
        let _ = client.refresh(&Vec::from_iter(topics.iter().copied())).await;
    }
    for topic in topics {
        let count = match client.topic(topic).await {
            Ok(known) => known.partitions.len(),
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => 0,
            Err(error) => return Err(error),
        };
        counts.insert(topic.to_owned(), count);
    }
    Ok(counts)
}

/// What each member gets, encoded.
fn assign(
    assignor: Assignor,
    members: &BTreeMap<String, Vec<String>>,
    counts: &BTreeMap<String, usize>,
) -> Result<Vec<(String, Bytes)>, Error> {
    let mut encoded_assignments = Vec::new();
    for (member, topics) in assignor.assign(members, counts) {
        let partitions = topics.iter();
        let partitions = partitions
            .map(|(topic, partitions)| TopicPartition { topic, partitions: partitions.clone() });
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: partitions.collect(),
            ..Default::default()
        };
        encoded_assignments.push((member, encoded(assignment.encode(SUBSCRIPTION_VERSION))?));
    }
    Ok(encoded_assignments)
}

fn encoded(bytes: Result<Bytes, ringlane_wire::EncodeError>) -> Result<Bytes, Error> {
    bytes.map_err(|error| Error::Invalid(format!("the group's topics cannot be sent: {error}")))
}

async fn sync(
    client: &Client,
    config: &GroupConfig,
    assignor: Assignor,
    membership: &Membership,
    assignments: &[(String, Bytes)],
) -> Result<BTreeMap<String, Vec<i32>>, Error> {
    let assignments = assignments.iter();
    let assignments = assignments
        .map(|(member_id, assignment)| SyncGroupRequestAssignment { member_id, assignment });
    let request = SyncGroupRequest {
        group_id: &config.group,
        generation_id: membership.generation,
        member_id: &membership.member_id,
        protocol_type: Some(PROTOCOL_TYPE),
        protocol_name: Some(assignor.name()),
        assignments: assignments.collect(),
        ..Default::default()
    };
    let coordinator = client.group_coordinator(&config.group).await?;
    let answer = coordinator.call_patiently(&request, config.rebalance_timeout).await?;
    let response = answer.decode::<SyncGroupRequest<'_>>()?;
    answer.check(response.error_code, &config.group, None)?;
    if response.assignment.is_empty() {
        return Ok(BTreeMap::new());
    }
    let assignment = ConsumerProtocolAssignment::decode(response.assignment);
    let assignment = assignment.map_err(|error| Error::Data {
        place: format!("the assignment of group {}", config.group),
        reason: error.to_string(),
    })?;
    let partitions = assignment.assigned_partitions.into_iter();
    Ok(partitions.map(|assigned| (assigned.topic.to_owned(), assigned.partitions)).collect())
}
