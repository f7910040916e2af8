//! `ringlane topic reassign` and `ringlane topic alter --replication-factor` (KIP-455).

use std::collections::BTreeMap;

use clap::Args;
use ringlane_client::balance::{self, BrokerState};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, NodeId, PartitionInfo, cluster};
use ringlane_wire::messages::AlterPartitionReassignmentsRequest;
use ringlane_wire::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};

use super::placement::{Candidate, Placement};
use crate::connect::Connect;
use crate::failure::Failure;
use crate::output::{list, print_line};
use crate::selection;

const PROGRESS: &str = "`ringlane cluster moves` shows the progress";

/// Move partitions to brokers of your choice. `ringlane cluster rebalance` chooses for you.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane topic reassign orders --partition 0 --replicas 4,2,3
  ringlane topic reassign orders --partition 0 --cancel")]
pub(super) struct Reassign {
    /// The topic.
    topic: String,
    /// The partitions.
    #[arg(long, short, value_delimiter = ',', required = true)]
    partition: Vec<i32>,
    /// The brokers, with the preferred leader first.
    #[arg(long, value_name = "ID", value_delimiter = ',', required_unless_present = "cancel")]
    replicas: Vec<NodeId>,
    /// Cancel the move, and return to the previous replicas.
    #[arg(long, conflicts_with = "replicas")]
    cancel: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
}

pub(super) async fn reassign(client: Client, args: Reassign) -> Result<(), Failure> {
    let indexes = selection::partitions(&client, &args.topic, &args.partition).await?;
    let moves = indexes.iter().map(|&partition_index| ReassignablePartition {
        partition_index,
        replicas: (!args.cancel).then(|| args.replicas.clone()),
    });
    submit(&client, &args.topic, moves.collect()).await?;
    let which = format!("partitions {} of {}", list(&indexes), args.topic);
    if args.cancel {
        return print_line(format!("cancelled the move of {which}"));
    }
    print_line(format!("moving {which} to brokers {}; {PROGRESS}", list(&args.replicas)))
}

/// Starts the reassignments that give every partition of `topics` this many replicas.
pub(super) async fn set_factor(
    client: &Client,
    topics: &[String],
    factor: usize,
) -> Result<(), Failure> {
    check_factor(client, topics, factor).await?;
    let partitions = cluster::partitions(client).await?;
    let mut placement = placement(client, &partitions).await?;
    let mut plan = Vec::new();
    for topic in topics {
        let all = partitions.range((topic.clone(), 0)..=(topic.clone(), i32::MAX));
        let moves = all
            .filter(|(_, partition)| partition.replicas.len() != factor)
            .map(|(name, partition)| resize(&mut placement, name, partition, factor));
        plan.push((topic, moves.collect::<Result<Vec<_>, _>>()?));
    }
    for (topic, moves) in plan {
        if moves.is_empty() {
            print_line(format!("{topic} already has replication factor {factor}"))?;
            continue;
        }
        submit(client, topic, moves).await?;
        print_line(format!("changing {topic} to replication factor {factor}; {PROGRESS}"))?;
    }
    Ok(())
}

async fn check_factor(client: &Client, topics: &[String], factor: usize) -> Result<(), Failure> {
    let moving = cluster::reassignments(client).await?;
    if let Some(moving) = moving.iter().find(|it| topics.contains(&it.topic)) {
        let topic = &moving.topic;
        return Err(format!("{topic} is being reassigned, so try again later; {PROGRESS}").into());
    }
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    let minimums = cluster::min_in_sync(client, &names).await?;
    if let Some((topic, minimum)) = minimums.iter().find(|(_, minimum)| **minimum > factor) {
        return Err(Failure::Failed(format!(
            "{topic} has min.insync.replicas={minimum}, above the new replication factor; \
             add --set min.insync.replicas={factor}"
        )));
    }
    Ok(())
}

async fn placement(
    client: &Client,
    partitions: &BTreeMap<(String, i32), PartitionInfo>,
) -> Result<Placement, Failure> {
    // Kafka and older releases have no balancer, and so no broker that is leaving.
    let states = match balance::status(client).await {
        Err(Error::Unsupported { .. }) => Vec::new(),
        status => status?.brokers,
    };
    let leaving = [BrokerState::Decommissioning, BrokerState::Decommissioned];
    let is_leaving =
        |id: NodeId| states.iter().any(|it| it.id == id && leaving.contains(&it.state));
    let brokers = cluster::describe(client).await?.brokers.into_iter().map(|broker| {
        let replica_count =
            partitions.values().filter(|it| it.replicas.contains(&broker.id)).count();
        let is_eligible = !broker.is_fenced && !is_leaving(broker.id);
        (broker.id, Candidate { rack: broker.rack, is_eligible, replica_count })
    });
    Ok(Placement(brokers.collect()))
}

fn resize(
    placement: &mut Placement,
    (topic, index): &(String, i32),
    partition: &PartitionInfo,
    factor: usize,
) -> Result<ReassignablePartition, String> {
    // Without a leader, it is unknown which replicas have all records.
    if partition.leader.is_none() {
        return Err(format!("{topic}-{index} has no leader; start its brokers first"));
    }
    let replicas = placement.resize(partition, factor).ok_or_else(|| {
        format!("too few brokers are available for {factor} replicas of {topic}-{index}")
    })?;
    Ok(ReassignablePartition { partition_index: *index, replicas: Some(replicas) })
}

async fn submit(
    client: &Client,
    name: &str,
    partitions: Vec<ReassignablePartition>,
) -> Result<(), Failure> {
    let topics = vec![ReassignableTopic { name, partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let submitted = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<AlterPartitionReassignmentsRequest<'_>>()?;
        frame.check(response.error_code, name, response.error_message)?;
        for result in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let subject = format!("{name}-{}", result.partition_index);
            frame.check(result.error_code, &subject, result.error_message)?;
        }
        Ok(())
    });
    Ok(submitted.await?)
}
