//! `ringlane topic reassign` and `ringlane topic alter --replication-factor` (KIP-455).

use std::collections::BTreeMap;

use clap::Args;
use ringlane_client::balance::{self, BrokerState};
use ringlane_client::configs::Resource;
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, NodeId, PartitionInfo, cluster};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, list, print_line};
use ringlane_command::selection;
use ringlane_wire::messages::DescribeLogDirsRequest;

use super::moves::{self, Assignment};
use super::placement::{Candidate, Placement};

const PROGRESS: &str = "`ringlane cluster moves` shows the progress";
const MINIMUM_SETTING: &str = "min.insync.replicas";

/// Move partitions to brokers of your choice. `ringlane cluster rebalance` chooses for you.
///
/// They are copied at the rate that `ringlane cluster moves --throttle` sets.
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
    let which = format!("partitions {} of {}", list(&indexes), args.topic);
    if args.cancel {
        check_moving(&client, &args.topic, &indexes).await?;
        moves::cancel(&client, &args.topic, &indexes).await?;
        return print_line(format!("cancelled the move of {which}"));
    }
    let all = indexes.iter().map(|index| (args.topic.clone(), *index, args.replicas.clone()));
    start(&client, &all.collect::<Vec<_>>(), None).await?;
    print_line(format!("moving {which} to brokers {}; {PROGRESS}", list(&args.replicas)))
}

/// Starts the reassignments, and warns of those that producers must wait for.
pub(crate) async fn start(
    client: &Client,
    plan: &[Assignment],
    minimum: Option<usize>,
) -> Result<(), Error> {
    // Moving replicas does not need the permission to read settings.
    let blocked = blocked_topics(client, plan, minimum).await.unwrap_or_default();
    moves::reassign(client, plan).await?;
    for (topic, in_sync) in blocked {
        eprint_line(format!(
            "warning: {topic} is below its {MINIMUM_SETTING} until new replicas are in sync. \
             Producers with acks=all wait, so the copy is not throttled. To let them write \
             meanwhile, run `ringlane topic alter {topic} --set {MINIMUM_SETTING}={in_sync}`"
        ));
    }
    Ok(())
}

/// Returns the topics that take no writes while `plan` copies them, each with its smallest ISR.
async fn blocked_topics(
    client: &Client,
    plan: &[Assignment],
    minimum: Option<usize>,
) -> Result<BTreeMap<String, usize>, Error> {
    let mut topics: Vec<String> = plan.iter().map(|(topic, ..)| topic.clone()).collect();
    topics.dedup();
    let minimums = minimums(client, &topics, minimum).await?;
    let (partitions, mut blocked) = (cluster::partitions(client).await?, BTreeMap::new());
    for (topic, index, target) in plan {
        let Some(now) = partitions.get(&(topic.clone(), *index)) else { continue };
        // The minimum never exceeds the number of replicas.
        let count = target.len().max(now.replicas.len());
        let needed = minimums.get(topic).map_or(1, |minimum| count.min(*minimum));
        let copies = target.iter().any(|broker| !now.replicas.contains(broker));
        if copies && (1..needed).contains(&now.isr.len()) {
            let smallest = blocked.entry(topic.clone()).or_insert(needed);
            *smallest = now.isr.len().min(*smallest);
        }
    }
    Ok(blocked)
}

/// Returns each topic's `min.insync.replicas`. `minimum` is the result of [`new_minimum`].
async fn minimums(
    client: &Client,
    topics: &[String],
    minimum: Option<usize>,
) -> Result<BTreeMap<String, usize>, Error> {
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    match minimum {
        Some(minimum) => Ok(topics.iter().map(|topic| (topic.clone(), minimum)).collect()),
        None => cluster::min_in_sync(client, &names).await,
    }
}

/// The cluster would cancel some of several moves, and refuse the rest.
async fn check_moving(client: &Client, topic: &str, indexes: &[i32]) -> Result<(), Failure> {
    if indexes.len() < 2 {
        return Ok(());
    }
    let moving = cluster::reassignments(client).await?;
    let is_moving = |index: i32| moving.iter().any(|it| it.partition == index && it.topic == topic);
    indexes.iter().find(|index| !is_moving(**index)).map_or(Ok(()), |index| {
        Err(format!("{topic}-{index} is not being reassigned; leave it out of --partition").into())
    })
}

/// Returns the `min.insync.replicas` of a topic after these changes, if they decide it. It is 0 if
/// the user may not read the default. The built-in default counts only `with_built_in`, because it
/// falls with the replication factor, and rises only once new replicas are in sync.
pub(crate) async fn new_minimum(
    client: &Client,
    set: &[(String, String)],
    unset: &[String],
    with_built_in: bool,
) -> Option<usize> {
    if let Some((_, value)) = set.iter().find(|(key, _)| key == MINIMUM_SETTING) {
        return value.trim().parse().ok();
    }
    unset.iter().find(|key| *key == MINIMUM_SETTING)?;
    Some(default_minimum(client, with_built_in).await.unwrap_or(0))
}

async fn default_minimum(client: &Client, with_built_in: bool) -> Option<usize> {
    let broker = *route::live_brokers(client).await.ok()?.first()?;
    let settings = Resource::broker(Some(broker)).describe(client).await.ok()?;
    let row = settings.iter().find(|row| row["name"] == MINIMUM_SETTING)?;
    if row["source"] == "default" && !with_built_in {
        return Some(1);
    }
    row["value"].as_str()?.parse().ok()
}

/// Starts the reassignments that give every partition of `topics` this many replicas.
pub(super) async fn set_factor(
    client: &Client,
    topics: &[String],
    factor: usize,
    minimum: Option<usize>,
) -> Result<(), Failure> {
    let plan = plan_factor(client, topics, factor, minimum).await?;
    start(client, &plan, minimum).await?;
    let unchanged = topics.iter().filter(|topic| plan.iter().all(|(name, ..)| name != *topic));
    keep_replicas(client, unchanged).await?;
    topics.iter().try_for_each(|topic| {
        print_line(match plan.iter().any(|(name, ..)| name == topic) {
            true => format!("changing {topic} to replication factor {factor}; {PROGRESS}"),
            false => format!("{topic} already has replication factor {factor}"),
        })
    })
}

/// Reassigns a partition of each topic to the brokers that it has. A topic that has got its
/// replicas by default then no longer grows with the cluster.
async fn keep_replicas(
    client: &Client,
    topics: impl Iterator<Item = &String>,
) -> Result<(), Error> {
    let mut partitions = cluster::partitions(client).await?;
    let first = |topic: &String| {
        let replicas = partitions.remove(&(topic.clone(), 0))?.replicas;
        Some((topic.clone(), 0, replicas))
    };
    let plan: Vec<Assignment> = topics.filter_map(first).collect();
    if plan.is_empty() { Ok(()) } else { moves::reassign(client, &plan).await }
}

/// Returns those reassignments. `minimum` is the result of [`new_minimum`].
pub(crate) async fn plan_factor(
    client: &Client,
    topics: &[String],
    factor: usize,
    minimum: Option<usize>,
) -> Result<Vec<Assignment>, Failure> {
    check_factor(client, topics, factor, minimum).await?;
    let partitions = cluster::partitions(client).await?;
    let mut placement = placement(client, &partitions).await?;
    let all =
        topics.iter().flat_map(|it| partitions.range((it.clone(), 0)..=(it.clone(), i32::MAX)));
    let moves = all
        .filter(|(_, partition)| partition.replicas.len() != factor)
        .map(|(name, partition)| resize(&mut placement, name, partition, factor));
    Ok(moves.collect::<Result<_, String>>()?)
}

async fn check_factor(
    client: &Client,
    topics: &[String],
    factor: usize,
    minimum: Option<usize>,
) -> Result<(), Failure> {
    let moving = cluster::reassignments(client).await?;
    if let Some(moving) = moving.iter().find(|it| topics.contains(&it.topic)) {
        let topic = &moving.topic;
        return Err(format!("{topic} is being reassigned, so try again later; {PROGRESS}").into());
    }
    let minimums = match minimum {
        Some(_) => minimums(client, topics, minimum).await?,
        // The built-in default falls with the factor.
        None => {
            let names = Vec::from_iter(topics.iter().map(String::as_str));
            cluster::given_min_in_sync(client, &names).await?
        }
    };
    if let Some((topic, minimum)) = minimums.iter().find(|(_, minimum)| **minimum > factor) {
        return Err(Failure::Failed(format!(
            "{topic} has min.insync.replicas={minimum}, above the new replication factor; \
             also set min.insync.replicas={factor}"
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
    let (brokers, mut cordoned) = (cluster::describe(client).await?.brokers, Vec::new());
    for broker in brokers.iter().filter(|broker| !broker.is_fenced) {
        // If it does not say, the cluster still refuses a replica there.
        cordoned.extend(is_cordoned(client, broker.id).await.unwrap_or(false).then_some(broker.id));
    }
    let brokers = brokers.into_iter().map(|broker| {
        let replica_count =
            partitions.values().filter(|it| it.replicas.contains(&broker.id)).count();
        let is_eligible =
            !broker.is_fenced && !is_leaving(broker.id) && !cordoned.contains(&broker.id);
        (broker.id, Candidate { rack: broker.rack, is_eligible, replica_count })
    });
    Ok(Placement(brokers.collect()))
}

/// Returns whether all log directories of `broker` are cordoned.
async fn is_cordoned(client: &Client, broker: NodeId) -> Result<bool, Error> {
    let request = DescribeLogDirsRequest { topics: Some(Vec::new()) };
    let frame = route::call_once(client, Target::Broker(broker), &request).await?;
    let directories = frame.decode::<DescribeLogDirsRequest<'_>>()?.results;
    Ok(!directories.is_empty() && directories.iter().all(|directory| directory.is_cordoned))
}

fn resize(
    placement: &mut Placement,
    (topic, index): &(String, i32),
    partition: &PartitionInfo,
    factor: usize,
) -> Result<Assignment, String> {
    // Without a leader, it is unknown which replicas have all records.
    if partition.leader.is_none() {
        return Err(format!("{topic}-{index} has no leader; start its brokers first"));
    }
    let replicas = placement.resize(partition, factor).ok_or_else(|| {
        format!("too few brokers are available for {factor} replicas of {topic}-{index}")
    })?;
    Ok((topic.clone(), *index, replicas))
}
