//! AlterPartitionReassignments (KIP-455, KIP-860): moves partitions to other brokers, or stops that.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_controller::{ClusterImage, Command, Outcome, Reassignment};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ringlane_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use serde_json::json;

use crate::errors::{self, EntryResult};
use crate::node::{Mode, Node, brokers_of};
use crate::request::{Handled, Request};

pub(crate) async fn handle(request: Request<'_>) -> Handled {
    let message: AlterPartitionReassignmentsRequest = request.decode()?;
    let image = request.node.image();
    let reassignments = message.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|partition| reassignment(request.node, &image, topic.name, partition))
    });
    let denial = request.caller.require(Operation::Alter, Resource::CLUSTER).err();
    let may_change_replication = message.allow_replication_factor_change;
    let fates = match denial {
        Some(error_code) => vec![(error_code, None); reassignments.count()],
        None => reassign(&request, may_change_replication, reassignments.collect()).await,
    };
    let mut fates = fates.iter();
    let responses = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let (error_code, text) = fates.next().expect("every partition has its fate");
            let (index, replicas) = (partition.partition_index, &partition.replicas);
            let details = || json!({ "partition": index, "replicas": replicas });
            request.caller.audit(Resource::topic(topic.name), *error_code, &details);
            ReassignablePartitionResponse {
                partition_index: partition.partition_index,
                error_code: *error_code,
                error_message: text.as_deref(),
            }
        });
        ReassignableTopicResponse { name: topic.name, partitions: partitions.collect() }
    });
    request.answer(&AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: message.allow_replication_factor_change,
        error_code: denial.unwrap_or(ErrorCode::NONE),
        error_message: denial.map(ErrorCode::message),
        responses: responses.collect(),
        ..Default::default()
    })
}

/// Returns the move that the client asks for, or why there is no such partition.
fn reassignment(
    node: &dyn Node,
    image: &ClusterImage,
    topic: &str,
    partition: &ReassignablePartition,
) -> Result<Reassignment, String> {
    let index = partition.partition_index;
    let Some(known) = image.topic(topic) else {
        return Err(format!("Unable to find a topic named {topic}."));
    };
    if known.partition(PartitionIndex(index)).is_none() {
        return Err(format!("Unable to find partition {topic}:{index}."));
    }
    let brokers = partition.replicas.as_ref().map(|ids| brokers_of(node, image, ids));
    Ok(Reassignment { topic: topic.to_owned(), partition: PartitionIndex(index), brokers })
}

/// Returns what becomes of each partition, in order.
async fn reassign(
    request: &Request<'_>,
    may_change_replication: bool,
    asked: Vec<Result<Reassignment, String>>,
) -> Vec<EntryResult> {
    let reassignments: Vec<Reassignment> = asked.iter().flatten().cloned().collect();
    let results = if reassignments.is_empty() {
        Vec::new()
    } else {
        let command = Command::Reassign { may_change_replication, reassignments };
        match request.node.decide(Mode::Carry, command).await {
            Ok(Outcome::Reassigned(results)) => results,
            _ => Vec::new(),
        }
    };
    let mut results = results.iter();
    let fate = |asked: Result<Reassignment, String>| match asked {
        Ok(_) => results.next().map_or((ErrorCode::REQUEST_TIMED_OUT, None), errors::fate),
        Err(text) => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(text)),
    };
    asked.into_iter().map(fate).collect()
}
