//! `ringlane cluster recover`: rebuilds a lost quorum from the data directory of one stopped node.

use std::path::PathBuf;

use clap::Args;
use ringlane_command::connect::{CommandConfig, run_on_shard};
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, list, print, print_json};
use ringlane_command::owner;
use ringlane_controller::{
    BrokerId, DIRECTORY_NAME, FormerMember, PartitionId, RecoveryPlan, slack_after_recovery,
};
use ringlane_reactor::Reactor;
use ringlane_storage::{LogDirectory, StorageError, inspect, partition_directory_name};
use ringlane_transport::Dialer;
use serde_json::{Value, json};

use crate::linked::BrokerLibrary;

/// How many partitions the text lists. `--json` has all.
const PARTITIONS_SHOWN_MAX: usize = 10;

/// Rebuild the controller quorum from one surviving node, after half of the voters or more are
/// lost for good.
///
/// The node becomes the only voter, with the metadata that it has. Changes that it never received
/// are lost. Without --execute nothing is changed: the command only says what may be lost.
///
/// If the other voters still have their disks, start them instead. That loses nothing.
#[derive(Args, Clone)]
#[command(after_help = "Steps:
  1. Stop all surviving nodes, and make sure that the lost voters stay down.
  2. Run a dry run on each survivor. Choose the one with the highest term, then index.
  3. Run with --execute on that one node only, and start it.
  4. Start the other nodes, with their old disks or with empty ones. A node with old controller
     data exits once; at its next start it moves that data away and joins. Each partition waits
     30 s for its other replicas, then elects the replica with the most complete log.

Examples:
  ringlane cluster recover /var/lib/ringlane
  ringlane cluster recover /var/lib/ringlane --json | jq '[.last_term, .last_index]'
  ringlane cluster recover /var/lib/ringlane --execute")]
pub(super) struct Recover {
    /// The node's metadata.log.dir, or else the first of its log.dirs.
    dir: PathBuf,
    #[command(flatten)]
    security: CommandConfig,
    /// Count a voter as lost even if a process at its address rejects this command's connection.
    #[arg(long)]
    ignore_rejections: bool,
    /// Rebuild the quorum. Refused while the old one can still elect a controller.
    #[arg(long)]
    execute: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

/// A partition that the survivor cannot lead.
struct Waiting<'a> {
    topic: &'a str,
    partition: i32,
    /// Its ISR and ELR.
    candidates: Vec<i32>,
}

impl Recover {
    pub(super) fn run(self, broker: &'static dyn BrokerLibrary) -> Result<(), Failure> {
        if self.execute {
            owner::keep(&self.dir)?;
        }
        run_on_shard(move |reactor| self.clone().recover(reactor, broker))
    }

    async fn recover(self, reactor: Reactor, broker: &dyn BrokerLibrary) -> Result<(), Failure> {
        let (disk, dir) = (reactor.disk(), self.dir.display());
        let Some(meta) = LogDirectory::identity(&reactor, &self.dir).await else {
            return Err(Failure::Usage(format!(
                "{dir} has no readable meta.properties: name the node's metadata.log.dir, or the \
                 first of its log.dirs"
            )));
        };
        let _lock = match inspect::lock(&disk, &self.dir).await {
            Err(StorageError::InUse(_)) => {
                return Err(format!("a node is running on {dir}: stop it first").into());
            }
            lock => lock?,
        };
        let plan = RecoveryPlan::read(&disk, &self.dir.join(DIRECTORY_NAME), meta.node_id).await;
        let mut plan = plan.map_err(|error| error.to_string())?;
        let dialer = self.security.dialer(&reactor).await?;
        plan.probe(&reactor, &*broker.controller_transport(&reactor, dialer.clone())).await;
        if !self.ignore_rejections {
            check_rejections(&reactor, broker, &dialer, &plan).await?;
        }
        if self.execute {
            if plan.has_quorum() {
                return Err(not_needed(&plan).into());
            }
            plan.execute(&reactor).await.map_err(|error| error.to_string())?;
        }
        if self.json {
            return print_json(&to_json(&plan, self.execute));
        }
        print(summary(&plan))?;
        if plan.has_quorum() {
            return print(format!("\nDry run: {}.\n", not_needed(&plan)));
        }
        print(risks(&plan) + &next_steps(&plan, self.execute))
    }
}

/// A secured voter that rejects this command is running, and must not be taken for lost.
async fn check_rejections(
    reactor: &Reactor,
    broker: &dyn BrokerLibrary,
    dialer: &Dialer,
    plan: &RecoveryPlan,
) -> Result<(), String> {
    let silent = plan.others.iter().filter(|other| other.votes && !other.is_running);
    for endpoint in silent.filter_map(|other| other.member.endpoints.first()) {
        if let Some(error) = broker.controller_rejection(reactor, dialer.clone(), endpoint).await {
            return Err(format!(
                "the voter at {endpoint} may be running ({error}); pass a node's credentials for \
                 that listener with --command-config, or use --ignore-rejections"
            ));
        }
    }
    Ok(())
}

fn not_needed(plan: &RecoveryPlan) -> String {
    let node = plan.survivor.node;
    format!("the quorum is not lost, so nothing was changed; start node {node} as usual")
}

fn waiting(plan: &RecoveryPlan) -> Vec<Waiting<'_>> {
    let mut waiting = Vec::new();
    for topic in plan.image.topics() {
        for (partition, state) in (0..).zip(&topic.partitions) {
            let candidates = state.isr.iter().chain(&state.elr);
            if !candidates.clone().any(|&broker| broker == BrokerId(plan.survivor.node)) {
                let candidates = candidates.map(|broker| broker.0).collect();
                waiting.push(Waiting { topic: &topic.name, partition, candidates });
            }
        }
    }
    waiting
}

/// Returns how many partitions need more than one of their replicas for an election.
fn awaiting_quorum(plan: &RecoveryPlan) -> usize {
    let ids = plan.image.topics().flat_map(|topic| {
        let indexes = (0..topic.partitions.len() as i32).map(ringlane_batch::PartitionIndex);
        indexes.map(|partition| PartitionId { topic: topic.id, partition })
    });
    ids.filter(|id| slack_after_recovery(&plan.image, *id) > 0).count()
}

fn address(other: &FormerMember) -> Option<String> {
    other.member.endpoints.first().map(ToString::to_string)
}

fn summary(plan: &RecoveryPlan) -> String {
    let partitions: usize = plan.image.topics().map(|topic| topic.partitions.len()).sum();
    let mut text = format!(
        "cluster {}, node {}: metadata up to term {}, index {}; {} topic(s), {partitions} \
         partition(s)\n",
        plan.image.cluster_id(),
        plan.survivor.node,
        plan.last_term,
        plan.last_index,
        plan.image.topics().len(),
    );
    let mut table = Table::new(&["OTHER NODE", "ADDRESS", "ROLE", "STATE", "INDEX"]);
    for other in &plan.others {
        table.row(vec![
            other.member.node.to_string(),
            address(other).unwrap_or_else(|| "-".into()),
            if other.votes { "voter" } else { "observer" }.into(),
            match (other.is_running, other.votes) {
                (true, _) => "running",
                (false, true) => "down or emptied",
                // The port of a broker that waits for its quorum is closed.
                (false, false) => "down, emptied or starting",
            }
            .into(),
            other.last_index.map_or_else(|| "-".into(), |index| index.to_string()),
        ]);
    }
    if !plan.others.is_empty() {
        text += &format!("\n{}", table.text());
    }
    text
}

fn losses(plan: &RecoveryPlan) -> Vec<String> {
    let mut losses = vec![
        format!("Changes after index {}: topics, settings and reassignments.", plan.last_index),
        "Topics created since then. Their logs are renamed to *-stray, not deleted.".to_owned(),
        "Acknowledged records, if no broker that has them starts within 30 s of this node."
            .to_owned(),
    ];
    for other in plan.others.iter().filter(|other| other.last_index > Some(plan.last_index)) {
        let node = other.member.node;
        losses
            .push(format!("Newer metadata that node {node} has. Recover from that node instead."));
    }
    losses
}

fn risks(plan: &RecoveryPlan) -> String {
    let mut text = format!("\nWhat may be lost:\n  {}\n", losses(plan).join("\n  "));
    let waiting = waiting(plan);
    if !waiting.is_empty() {
        let mut table = Table::new(&["PARTITION", "NEEDS ONE OF THE BROKERS"]);
        for Waiting { topic, partition, candidates } in waiting.iter().take(PARTITIONS_SHOWN_MAX) {
            let name = partition_directory_name(topic, ringlane_batch::PartitionIndex(*partition));
            table.row(vec![name, list(candidates)]);
        }
        let (count, table) = (waiting.len(), table.text());
        text += &format!("\n{count} partition(s) have no in-sync replica on this node:\n{table}");
    }
    let count = awaiting_quorum(plan);
    if count > 0 {
        text += &format!(
            "\n{count} partition(s) have ringlane.commit=quorum, so this node alone may lack \
             acknowledged records. They get no leader until another of their in-sync replicas is \
             back, or all their brokers are running. To continue without those replicas, run \
             `ringlane cluster elect --unclean --all`.\n"
        );
    }
    text
}

fn next_steps(plan: &RecoveryPlan, is_executed: bool) -> String {
    let node = plan.survivor.node;
    if !is_executed {
        return format!(
            "\nDry run: nothing was changed. --execute makes node {node} the only voter.\n"
        );
    }
    format!(
        "\nNode {node} is now the only voter. Its old controller data is in {}.\n\
         Start it first, then the other nodes. Those with old controller data exit once, and join \
         at their next start.\n\
         Each partition waits 30 s for its other replicas, then elects the replica with the most \
         complete log.\n\
         While a partition has fewer replicas in sync than min.insync.replicas, it rejects \
         acks=all, and consumers cannot read its last records. Bring back more brokers, or run \
         `ringlane broker config --set min.insync.replicas=1`, and likewise `topic alter` for \
         topics with their own value.\n",
        plan.backup_directory().display()
    )
}

fn to_json(plan: &RecoveryPlan, is_executed: bool) -> Value {
    let other = |other: &FormerMember| {
        json!({
            "node_id": other.member.node,
            "address": address(other),
            "voter": other.votes,
            "running": other.is_running,
            "last_index": other.last_index,
        })
    };
    let partition = |Waiting { topic, partition, candidates }: Waiting<'_>| {
        json!({
            "topic": topic,
            "partition": partition,
            "needs_one_of": candidates,
        })
    };
    json!({
        "cluster_id": plan.image.cluster_id(),
        "node_id": plan.survivor.node,
        "executed": is_executed,
        "quorum_is_lost": !plan.has_quorum(),
        "partitions_awaiting_quorum": awaiting_quorum(plan),
        "generation": plan.generation,
        "last_term": plan.last_term,
        "last_index": plan.last_index,
        "unconfirmed_entries": plan.unconfirmed_entries,
        "topics": plan.image.topics().map(|topic| &topic.name).collect::<Vec<_>>(),
        "other_nodes": plan.others.iter().map(other).collect::<Vec<_>>(),
        "waiting_partitions": waiting(plan).into_iter().map(partition).collect::<Vec<_>>(),
        "may_be_lost": losses(plan),
        "backup": is_executed.then(|| plan.backup_directory().display().to_string()),
    })
}
