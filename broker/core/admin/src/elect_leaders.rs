//! ElectLeaders (KIP-183, KIP-460): elects the preferred replica, or the best log where none leads.

use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_controller::{
    ClusterImage, Command, CommandError, Outcome, Partition, PartitionId, Topic, awaits_log_ends,
    successor_of,
};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::elect_leaders::{
    PartitionResult, ReplicaElectionResult, TopicPartitions,
};
use ringlane_wire::messages::{ElectLeadersRequest, ElectLeadersResponse};
use serde_json::json;

use crate::errors::{self, EntryResult};
use crate::node::{Mode, Node};
use crate::request::{Handled, Request};

/// Types of elections.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

/// How long an unclean election waits for the log ends of live replicas.
const REPORTS_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a preferred election waits for the leaders to hand over.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// The partitions of a topic whose leaders are to be elected.
struct Ballot<'a> {
    topic: &'a str,
    /// Each with its identity, or why there is none.
    partitions: Vec<(i32, Result<PartitionId, String>)>,
}

pub(crate) async fn handle(request: Request<'_>) -> Handled {
    let message: ElectLeadersRequest = request.decode()?;
    if let Err(error_code) = request.caller.require(Operation::Alter, Resource::CLUSTER) {
        return request.answer(&refusal(&request, &message, error_code, error_code.message()));
    }
    if ![PREFERRED, UNCLEAN].contains(&message.election_type) {
        let text = format!("Unknown election type {}", message.election_type);
        return request.answer(&refusal(&request, &message, ErrorCode::INVALID_REQUEST, &text));
    }
    let unclean = message.election_type == UNCLEAN;
    let image = request.node.image();
    let ballots: Vec<Ballot> = match &message.topic_partitions {
        Some(topics) => topics.iter().map(|topic| named(&image, topic)).collect(),
        None => image.topics().map(|topic| in_need(topic, unclean)).collect(),
    };
    let fates = elect(&request, unclean, &ballots).await;
    let mut fates = fates.iter();
    let results = ballots.iter().map(|ballot| {
        let partitions = ballot.partitions.iter().map(|(partition_id, _)| {
            let (error_code, text) = fates.next().expect("every partition has its fate");
            let (partition_id, error_code) = (*partition_id, *error_code);
            let details = || json!({ "partition": partition_id, "unclean": unclean });
            request.caller.audit(Resource::topic(ballot.topic), error_code, &details);
            PartitionResult { partition_id, error_code, error_message: text.as_deref() }
        });
        // Who asks for all is not told of those that need no election.
        let is_told = |result: &PartitionResult| {
            message.topic_partitions.is_some()
                || result.error_code != ErrorCode::ELECTION_NOT_NEEDED
        };
        let partition_result = partitions.filter(is_told).collect();
        ReplicaElectionResult { topic: ballot.topic, partition_result }
    });
    request.answer(&ElectLeadersResponse {
        replica_election_results: results.collect(),
        ..Default::default()
    })
}

/// Returns a response in which every partition has the same error.
fn refusal<'a>(
    request: &Request,
    message: &ElectLeadersRequest<'a>,
    error_code: ErrorCode,
    text: &'a str,
) -> ElectLeadersResponse<'a> {
    let results = message.topic_partitions.iter().flatten().map(|topic| {
        let result = |&partition_id: &i32| PartitionResult {
            partition_id,
            error_code,
            error_message: Some(text),
        };
        let partition_result = topic.partitions.iter().map(result).collect();
        ReplicaElectionResult { topic: topic.topic, partition_result }
    });
    let replica_election_results = results.collect();
    // Version 0 has no error of the whole request.
    let error_code = if request.version == 0 { ErrorCode::NONE } else { error_code };
    ElectLeadersResponse { throttle_time_ms: 0, error_code, replica_election_results }
}

/// Returns the partitions that a client names.
fn named<'a>(image: &ClusterImage, asked: &TopicPartitions<'a>) -> Ballot<'a> {
    let topic = image.topic(asked.topic);
    let identity = |index: i32| {
        let topic = topic.ok_or_else(|| format!("No such topic as {}", asked.topic))?;
        let partition = PartitionIndex(index);
        match topic.partition(partition) {
            Some(_) => Ok(PartitionId { topic: topic.id, partition }),
            None => Err(format!("No such partition as {}-{index}", asked.topic)),
        }
    };
    let partitions = asked.partitions.iter().map(|&index| (index, identity(index)));
    Ballot { topic: asked.topic, partitions: partitions.collect() }
}

/// Returns the partitions of a topic that are not led as they should be.
fn in_need(topic: &Topic, unclean: bool) -> Ballot<'_> {
    let needs_election = |partition: &Partition| match unclean {
        true => partition.leader.is_none(),
        false => partition.leader != partition.replicas.first().map(|replica| replica.broker),
    };
    let partitions = (0..).zip(&topic.partitions);
    let partitions =
        partitions.filter(|(_, partition)| needs_election(partition)).map(|(at, _)| {
            let identity = PartitionId { topic: topic.id, partition: PartitionIndex(at) };
            (at, Ok(identity))
        });
    Ballot { topic: &topic.name, partitions: partitions.collect() }
}

/// Returns what becomes of each partition, in order.
async fn elect(request: &Request<'_>, unclean: bool, ballots: &[Ballot<'_>]) -> Vec<EntryResult> {
    let asked = ballots.iter().flat_map(|ballot| &ballot.partitions).map(|(_, identity)| identity);
    let partitions: Vec<PartitionId> = asked.clone().flatten().copied().collect();
    if unclean {
        // After a timeout, the controller refuses the partitions that still lack a report.
        let reported = wait_for_log_ends(request.node, &partitions);
        _ = request.node.reactor().timeout(REPORTS_TIMEOUT, reported).await;
    }
    let mut results = if partitions.is_empty() {
        Vec::new()
    } else {
        let command = Command::ElectLeaders { unclean, partitions: partitions.clone() };
        match request.node.decide(Mode::Carry, command).await {
            Ok(Outcome::LeadersElected(results)) => results,
            _ => Vec::new(),
        }
    };
    if !unclean {
        await_handovers(request.node, &partitions, &mut results).await;
    }
    let mut results = results.iter();
    let fate = |asked: &Result<PartitionId, String>| match asked {
        Ok(_) => results.next().map_or((ErrorCode::REQUEST_TIMED_OUT, None), errors::fate),
        Err(text) => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(text.clone())),
    };
    asked.map(fate).collect()
}

async fn wait_for_log_ends(node: &dyn Node, partitions: &[PartitionId]) {
    loop {
        let (changed, image) = (node.image_changed(), node.image());
        let is_missing = partitions.iter().any(|&id| awaits_log_ends(&image, id));
        if !is_missing {
            return;
        }
        changed.await;
    }
}

/// Under quorum commit, a leader hands over once its successor has caught up. Waits for that, and
/// changes the results of the partitions where it has not happened.
async fn await_handovers(
    node: &dyn Node,
    partitions: &[PartitionId],
    results: &mut [Result<(), CommandError>],
) {
    let deadline = node.reactor().now() + HANDOVER_TIMEOUT;
    let is_pending = |image: &ClusterImage, id: PartitionId| {
        state_of(image, id).is_some_and(|it| successor_of(image, id, it.leader_epoch).is_some())
    };
    for (&id, result) in partitions.iter().zip(results).filter(|(_, result)| result.is_ok()) {
        while is_pending(&node.image(), id) && node.reactor().now() < deadline {
            let left = deadline.saturating_since(node.reactor().now());
            _ = node.reactor().timeout(left, node.image_changed()).await;
        }
        let image = node.image();
        if state_of(&image, id).is_some_and(|it| it.leader != Some(it.replicas[0].broker)) {
            *result = Err(CommandError::PreferredLeaderNotAvailable);
        }
    }
}

fn state_of(image: &ClusterImage, id: PartitionId) -> Option<&Partition> {
    image.topic_by_id(id.topic)?.partition(id.partition)
}
