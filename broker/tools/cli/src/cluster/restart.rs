//! `ringlane cluster restart`: the rolling restart. It keeps no state: the list of the remaining
//! nodes resumes it.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use ringlane_client::balance::{self, BrokerState, BrokerStatus, Change};
use ringlane_client::cluster::{self, BrokerDescription};
use ringlane_client::health::FaultKind;
use ringlane_client::{Client, Connection, NodeId};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, list, print, print_line};
use ringlane_properties::Unit;
use ringlane_reactor::{Instant, Queue, Reactor};
use ringlane_wire::messages::ApiVersionsRequest;

use super::balance::{explain, watch};
use super::quorum::{self, Quorum};
use super::state::State;
use super::survey;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const LAG_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// A timeout closes the connection, too, so it must outlast any `--wait`.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Restart every node in turn, without an outage.
///
/// The cluster must be healthy at the start, and the command waits until it is healthy again before
/// each node. Each broker enters maintenance, is restarted by --command, and leads its partitions
/// again once it is in sync. Controller-only nodes are restarted before brokers, and the active
/// controller is the last of its group. If a step fails or takes longer than --wait, the command
/// stops and says how to resume.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane cluster restart --dry-run
  ringlane cluster restart --command 'ssh $RINGLANE_NODE_HOST systemctl restart ringlane'
  ringlane cluster restart --command 'docker restart kafka$RINGLANE_NODE_ID' --nodes 2,3")]
pub(super) struct Restart {
    /// The shell command that restarts one node. It runs on this host under `sh`, with
    /// RINGLANE_NODE_ID and RINGLANE_NODE_HOST set. For a controller-only node, it must not return
    /// before the old process has exited.
    #[arg(long, value_name = "COMMAND", required_unless_present = "dry_run")]
    command: Option<String>,
    /// Restart only these nodes, in this order. The first may already be in maintenance, which ends
    /// after its restart.
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    nodes: Vec<NodeId>,
    /// Accept a cluster with nodes that are down, faulty, out of sync or in maintenance, and
    /// restart those first. The others follow once it is healthy.
    #[arg(long)]
    dead_first: bool,
    /// The timeout of each step in seconds, such as waiting for a node to be in sync again.
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    #[arg(value_parser = amount::<u64>(Unit::SECONDS, 1..=1_000_000))]
    wait: u64,
    /// Restart a broker even if that makes partitions unavailable, such as those with one replica.
    /// They stay unavailable until the broker is back.
    #[arg(long)]
    allow_outage: bool,
    /// Show the order, check that each node could be stopped now, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Clone)]
struct Node {
    id: NodeId,
    host: String,
    /// `None` for a controller-only node.
    broker: Option<BrokerDescription>,
    /// Without `--dead-first`, every node has to be well.
    condition: Condition,
}

/// In the order in which nodes restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Dead,
    /// It runs, but has a fault of its own. The cluster may not become healthy before it restarts.
    Sick,
    Well,
}

/// Why a node cannot be stopped now.
struct Obstacle {
    failure: Failure,
    /// Replicas only have to catch up.
    is_lag: bool,
}

impl From<Failure> for Obstacle {
    fn from(failure: Failure) -> Self {
        Self { failure, is_lag: false }
    }
}

impl From<ringlane_client::Error> for Obstacle {
    fn from(error: ringlane_client::Error) -> Self {
        Failure::from(error).into()
    }
}

impl From<String> for Obstacle {
    fn from(reason: String) -> Self {
        Failure::from(reason).into()
    }
}

impl Restart {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| run(client, self.clone()))
    }
}

async fn run(client: Client, args: Restart) -> Result<(), Failure> {
    let brokers = cluster::describe(&client).await?.brokers;
    let mut nodes = order(brokers, &quorum::describe(&client).await?, &args.nodes)?;
    let (mut resumed, patience) = (args.nodes.first().copied(), Duration::from_secs(args.wait));
    let mut in_maintenance = BTreeSet::new();
    if args.dead_first {
        let state = survey::survey_with_modes(&client).await?;
        nodes.iter_mut().for_each(|node| node.condition = condition(&state, node));
        in_maintenance.clone_from(&state.in_maintenance);
        sort(&mut nodes, &state, &in_maintenance);
        resumed = nodes.first().map(|node| node.id);
    }
    let unwell = nodes.iter().take_while(|node| node.condition != Condition::Well).count();
    if unwell == 0 {
        // An obstacle of a later node must not show only when half of the cluster is upgraded.
        let check = async || check_all(&client, &nodes, resumed, args.allow_outage).await;
        let is_awaited = |it: &Obstacle| !args.dry_run && it.is_lag;
        wait_for(&client, patience, is_awaited, check).await?;
    } else if args.dry_run && nodes[0].condition == Condition::Sick {
        let checked = check_sick(&client, &nodes[0], args.allow_outage).await;
        checked.map_err(|obstacle| obstacle.failure)?;
    }
    let Some(command) = args.command.as_deref().filter(|_| !args.dry_run) else {
        return print(plan(&nodes));
    };
    for at in 0..nodes.len() {
        if at > 0 && nodes[at].condition == Condition::Sick {
            // The last restart may have changed which of them is needed.
            sort(&mut nodes[at..], &survey::survey(&client).await?, &in_maintenance);
        }
        let node = &nodes[at];
        let left = list(&Vec::from_iter(nodes[at..].iter().map(|node| node.id)));
        eprint_line(format!(
            "node {}: restarting ({} of {}; left: --nodes {left})",
            node.id,
            at + 1,
            nodes.len()
        ));
        let resume =
            format!("stopped at node {}; once it runs, resume with --nodes {left}", node.id);
        let restarted = match node.condition {
            Condition::Dead => execute(&client, node, command).await,
            Condition::Sick => restart_sick(&client, node, command, &args).await,
            Condition::Well => restart(&client, node, command, &args).await,
        };
        restarted.map_err(|failure| failure.and(&resume))?;
        if node.condition == Condition::Well {
            eprint_line(format!("node {}: back in service", node.id));
        } else if at + 1 == unwell {
            // One of them may need the others to come back.
            let ids = nodes[..unwell].iter().map(|node| node.id);
            let away: Vec<_> = ids.filter(|id| in_maintenance.contains(id)).collect();
            revive(&client, &away, patience).await.map_err(|failure| failure.and(&resume))?;
        }
    }
    print_line(format!(
        "restarted the nodes {}",
        list(&Vec::from_iter(nodes.iter().map(|it| it.id)))
    ))
}

/// Puts the dead nodes first, then the sick ones that can stop, and keeps the order otherwise.
fn sort(nodes: &mut [Node], state: &State, in_maintenance: &BTreeSet<NodeId>) {
    nodes.sort_by_cached_key(|node| {
        let is_needed =
            node.condition == Condition::Sick && state.degraded_needing(node.id).is_some();
        (node.condition, is_needed, !in_maintenance.contains(&node.id))
    });
}

fn condition(state: &State, node: &Node) -> Condition {
    if state.is_dead(node.id) {
        Condition::Dead
    } else if node.broker.is_some() && state.is_sick(node.id) {
        Condition::Sick
    } else {
        Condition::Well
    }
}

/// Returns the nodes that are `wanted`, or all of them in the default order.
fn order(
    brokers: Vec<BrokerDescription>,
    quorum: &Quorum,
    wanted: &[NodeId],
) -> Result<Vec<Node>, Failure> {
    let of_broker = |broker: BrokerDescription| {
        let host = broker.address.rsplit_once(':').map_or(&*broker.address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        Node { id: broker.id, host, broker: Some(broker), condition: Condition::Well }
    };
    let mut all: Vec<Node> = brokers.into_iter().map(of_broker).collect();
    for id in quorum.voters.iter().map(|voter| voter.replica_id) {
        if all.iter().all(|node| node.id != id) {
            let host = quorum.hosts.get(&id).cloned().unwrap_or_default();
            all.push(Node { id, host, broker: None, condition: Condition::Well });
        }
    }
    all.sort_by_key(|node| (node.broker.is_some(), quorum.active == Some(node.id), node.id));
    let find = |id: &NodeId| {
        let unknown = || Failure::Usage(format!("--nodes: {id} is neither a broker nor a voter"));
        all.iter().find(|node| node.id == *id).cloned().ok_or_else(unknown)
    };
    if wanted.is_empty() { Ok(all) } else { wanted.iter().map(find).collect() }
}

fn plan(nodes: &[Node]) -> String {
    let mut table = Table::new(&["NODE", "HOST", "ROLE"]);
    for node in nodes {
        let role = if node.broker.is_some() { "broker" } else { "controller" };
        table.row(vec![node.id.to_string(), node.host.clone(), role.to_owned()]);
    }
    table.text() + "\ndry run: the nodes would restart in this order\n"
}

/// Checks that the cluster is healthy, and that each of `nodes` could be stopped.
async fn check_all(
    client: &Client,
    nodes: &[Node],
    resumed: Option<NodeId>,
    allows_outage: bool,
) -> Result<(), Obstacle> {
    check_healthy(client, resumed).await?;
    let status = balance::status(client).await.map_err(explain)?;
    if status.brokers.iter().all(|broker| broker.state != BrokerState::Maintenance) {
        for node in nodes {
            check_dispensable(client, node, allows_outage).await?;
        }
    }
    Ok(())
}

/// Only the broker `except` may be in maintenance.
async fn check_healthy(client: &Client, except: Option<NodeId>) -> Result<(), Obstacle> {
    let state = survey::survey_with_modes(client).await?;
    let others = state.in_maintenance.iter().filter(|id| Some(**id) != except);
    let others: Vec<_> = others.map(|id| format!("broker {id} is in maintenance")).collect();
    let is_lag = state.has_only_lag() && others.is_empty();
    let faults = [state.faults(), others].concat().join(", ");
    if faults.is_empty() {
        return Ok(());
    }
    let failure = format!("the cluster is not healthy: {faults}; see `ringlane cluster status`");
    Err(Obstacle { failure: failure.into(), is_lag })
}

/// Checks that the stop of a sick broker makes no degraded partition worse, whatever the flags.
async fn check_sick(client: &Client, node: &Node, allows_outage: bool) -> Result<(), Obstacle> {
    let (id, state) = (node.id, survey::survey(client).await?);
    if let Some(partition) = state.degraded_needing(id) {
        let remedy = "bring the partition's other replicas back first";
        return Err(
            format!("broker {id} is faulty, but {partition} depends on it: {remedy}").into()
        );
    }
    let mut lags = state.reported.iter().filter(|fault| fault.kind == FaultKind::Lagging);
    if let Some(lag) = lags.find(|fault| fault.node != Some(id)) {
        return Err(Obstacle { failure: lag.text.clone().into(), is_lag: true });
    }
    check_dispensable(client, node, allows_outage).await
}

/// Checks, without a change, that neither a partition nor the quorum needs the node.
async fn check_dispensable(
    client: &Client,
    node: &Node,
    allows_outage: bool,
) -> Result<(), Obstacle> {
    let id = node.id;
    let brokers = balance::status(client).await.map_err(explain)?.brokers;
    if node.broker.is_some() && !is_in(&brokers, id, BrokerState::Decommissioned) {
        let plan = balance::plan(client, Change::StartMaintenance(id)).await.map_err(explain)?;
        if let Some(first) = plan.blocked.first().filter(|_| !allows_outage) {
            let failure = format!(
                "broker {id} cannot be stopped without an outage of {}-{}: {}; `ringlane cluster \
                 maintenance {id} --dry-run` lists all such partitions, and --allow-outage \
                 restarts it anyway",
                first.topic, first.partition, first.reason
            );
            return Err(Obstacle { failure: failure.into(), is_lag: plan.waits_for_lag });
        }
    }
    quorum::check_majority(&quorum::voters(client).await?, &brokers, id)
        .map_err(|why| format!("node {id} cannot be stopped: {why}").into())
}

fn is_in(brokers: &[BrokerStatus], id: NodeId, state: BrokerState) -> bool {
    brokers.iter().any(|broker| broker.id == id && broker.state == state)
}

async fn restart(
    client: &Client,
    node: &Node,
    command: &str,
    args: &Restart,
) -> Result<(), Failure> {
    let (id, patience) = (node.id, Duration::from_secs(args.wait));
    let may_stop = async || {
        check_healthy(client, Some(id)).await?;
        check_dispensable(client, node, args.allow_outage).await
    };
    let enter = async || {
        may_stop().await?;
        let brokers = balance::status(client).await?.brokers;
        // A decommissioned broker leads nothing, and cannot enter maintenance.
        let has_partitions =
            node.broker.is_some() && !is_in(&brokers, id, BrokerState::Decommissioned);
        if has_partitions {
            enter_maintenance(client, id).await?;
        }
        Ok(has_partitions)
    };
    if !wait_for(client, patience, |_| true, enter).await? {
        let deadline = stop(client, node, command, patience).await?;
        return wait_until_healthy(client, deadline.saturating_since(client.reactor().now())).await;
    }
    let stays =
        format!("broker {id} stays in maintenance until `ringlane cluster maintenance {id} --end`");
    eprint_line(format!("node {id}: in maintenance; if this is interrupted, {stays}"));
    let in_maintenance = async {
        if args.allow_outage {
            hand_over_what_can_move(client, id).await?;
            // The flag accepts outages that settings cause, not those of a new fault.
            wait_for(client, patience, |_| true, may_stop).await?;
        } else {
            watch::apply(client, Change::StartMaintenance(id), patience).await?;
        }
        let deadline = stop(client, node, command, patience).await?;
        wait_until_healthy(client, deadline.saturating_since(client.reactor().now())).await
    };
    in_maintenance.await.map_err(|failure: Failure| failure.and(&stays))?;
    watch::apply(client, Change::EndMaintenance(id), patience).await
}

/// Two restarts may begin at the same moment, and would wait for each other. The one that finds
/// another broker in maintenance steps back, and the one with the higher id waits longer.
async fn enter_maintenance(client: &Client, id: NodeId) -> Result<(), Obstacle> {
    let version = balance::change(client, Change::StartMaintenance(id)).await?;
    let status = balance::status(client).await?;
    let mut away = status.brokers.iter().filter(|it| it.state == BrokerState::Maintenance);
    if let Some(other) = away.find(|other| other.id != id) {
        balance::change(client, Change::EndMaintenance(id)).await?;
        let failure = format!("broker {} is in maintenance", other.id).into();
        return Err(Obstacle { failure, is_lag: id > other.id });
    }
    if status.version < version {
        return Err(format!("not all brokers know yet that broker {id} is in maintenance").into());
    }
    Ok(())
}

/// It gets no maintenance, which it might never be able to finish. Its shutdown hands over.
async fn restart_sick(
    client: &Client,
    node: &Node,
    command: &str,
    args: &Restart,
) -> Result<(), Failure> {
    let (id, patience) = (node.id, Duration::from_secs(args.wait));
    let may_stop = async || check_sick(client, node, args.allow_outage).await;
    wait_for(client, patience, |_| true, may_stop).await?;
    if survey::survey(client).await?.unreachable.contains(&id) {
        execute(client, node, command).await?;
    } else {
        stop(client, node, command, patience).await?;
    }
    let is_back = async || {
        let state = survey::survey(client).await?;
        let is_down = state.is_dead(id) || state.unreachable.contains(&id);
        if is_down { Err(format!("broker {id} is down").into()) } else { Ok(()) }
    };
    wait_for(client, patience, |_| true, is_back).await
}

/// Runs the command, and waits until a broker's old process has ended. Returns when the node has
/// to be back.
async fn stop(
    client: &Client,
    node: &Node,
    command: &str,
    patience: Duration,
) -> Result<Instant, Failure> {
    let reactor = client.reactor();
    let Some(broker) = &node.broker else {
        execute(client, node, command).await?;
        return Ok(reactor.now() + patience);
    };
    // The end of this connection shows that the process has ended, whatever its release.
    let config = survey::probe_config(broker);
    let open = async || {
        Ok(Connection::open_with(reactor, &broker.address, &config, client.dialer()).await?)
    };
    let witness = wait_for(client, patience, |_| true, open).await?;
    let _busy = reactor.spawn(Queue::Client, keep_busy(reactor.clone(), witness.clone()));
    execute(client, node, command).await?;
    let deadline = reactor.now() + patience;
    while !witness.is_closed() {
        if reactor.now() >= deadline {
            let id = node.id;
            return Err(
                format!("the restart command succeeded, but broker {id} has not stopped").into()
            );
        }
        reactor.sleep(POLL_INTERVAL).await;
    }
    Ok(deadline)
}

/// Waits for the dead and sick nodes, and ends the maintenance of those that are `away`.
async fn revive(client: &Client, away: &[NodeId], patience: Duration) -> Result<(), Failure> {
    wait_until_healthy(client, patience).await?;
    for id in away {
        watch::apply(client, Change::EndMaintenance(*id), patience).await?;
    }
    Ok(())
}

/// Starts the maintenance, and waits briefly until the broker leads only what needs it.
async fn hand_over_what_can_move(client: &Client, id: NodeId) -> Result<(), Failure> {
    let version = balance::change(client, Change::StartMaintenance(id)).await?;
    let deadline = client.reactor().now() + watch::PATIENCE;
    loop {
        let status = balance::status(client).await?;
        let needed = status.blocked.iter().filter(|it| it.broker == id).count();
        let is_done = status.brokers.iter().any(|it| it.id == id && it.leaders <= needed as u64);
        if status.version >= version && is_done || client.reactor().now() >= deadline {
            return Ok(());
        }
        client.reactor().sleep(POLL_INTERVAL).await;
    }
}

/// A broker or a load balancer closes an idle connection, which would look like a restart.
async fn keep_busy(reactor: Reactor, witness: Connection) {
    let request = ApiVersionsRequest {
        client_software_name: "ringlane",
        client_software_version: env!("CARGO_PKG_VERSION"),
        ..Default::default()
    };
    while witness.call_patiently(&request, KEEP_ALIVE_TIMEOUT).await.is_ok() {
        reactor.sleep(KEEP_ALIVE_INTERVAL).await;
    }
}

async fn execute(client: &Client, node: &Node, command: &str) -> Result<(), Failure> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]);
    shell.env("RINGLANE_NODE_ID", node.id.to_string()).env("RINGLANE_NODE_HOST", &node.host);
    match client.reactor().blocking(move || shell.status()).await.and_then(|status| status) {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("the restart command has failed ({status})").into()),
        Err(error) => Err(format!("cannot run the command with `sh`: {error}").into()),
    }
}

async fn wait_until_healthy(client: &Client, patience: Duration) -> Result<(), Failure> {
    let check = async || match survey::survey(client).await?.faults().join(", ") {
        faults if faults.is_empty() => Ok(()),
        faults => Err(format!("the cluster is not healthy: {faults}").into()),
    };
    wait_for(client, patience, |_| true, check).await
}

/// Repeats `check` while its obstacle is one to wait for, and tells the obstacles as they change.
async fn wait_for<T>(
    client: &Client,
    patience: Duration,
    is_awaited: impl Fn(&Obstacle) -> bool,
    check: impl AsyncFn() -> Result<T, Obstacle>,
) -> Result<T, Failure> {
    let reactor = client.reactor();
    let (deadline, mut told) = (reactor.now() + patience, String::new());
    loop {
        let obstacle = match check().await {
            Ok(value) => return Ok(value),
            Err(obstacle) if !is_awaited(&obstacle) => return Err(obstacle.failure),
            Err(obstacle) => obstacle,
        };
        let text = obstacle.failure.to_string();
        if reactor.now() >= deadline {
            return Err(format!("after --wait, {text}").into());
        }
        // The text of a lag changes with every measurement.
        let pause = if obstacle.is_lag { LAG_INTERVAL } else { POLL_INTERVAL };
        if text != told {
            eprint_line(format!("waiting: {text}"));
            told = text;
        }
        reactor.sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use ringlane_wire::messages::describe_quorum::response::ReplicaState;

    use super::*;

    #[test]
    fn controllers_come_first_and_the_active_one_last_among_them() {
        let broker = |id| BrokerDescription {
            id,
            address: "[::1]:9092".into(),
            rack: None,
            is_fenced: false,
        };
        let voter = |replica_id| ReplicaState { replica_id, ..Default::default() };
        let quorum =
            Quorum { active: Some(8), voters: [1, 8, 9].map(voter).into(), ..Quorum::default() };
        let ids = |wanted: &[NodeId]| {
            let nodes = order(vec![broker(2), broker(1)], &quorum, wanted).ok()?;
            assert!(nodes.iter().all(|node| node.broker.is_none() || node.host == "::1"));
            Some(Vec::from_iter(nodes.iter().map(|node| node.id)))
        };
        assert_eq!(ids(&[]), Some(vec![9, 8, 1, 2]));
        assert_eq!(ids(&[2, 9]), Some(vec![2, 9]));
        assert_eq!(ids(&[3]), None);
    }
}
