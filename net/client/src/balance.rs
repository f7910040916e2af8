//! The calls of Ringlane's balancer: rebalances, decommissions, maintenance, and their progress.

use std::fmt;

use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{IncrementalAlterConfigsRequest, UnregisterBrokerRequest};
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::NodeId;

/// The dynamic broker setting that limits the bytes per second of the balancer's moves.
pub const THROTTLE_SETTING: &str = "ringlane.balance.throttled.rate";

/// What an operator asks of the balancer. Repeating a change does no harm.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Evens out replicas, leaders and cores.
    Rebalance,
    /// Evens out only the cores of each broker, which copies no data.
    RebalanceCores,
    /// Ends a rebalance, and reverts its unfinished moves.
    CancelRebalance,
    /// Moves all replicas off a broker.
    Decommission(NodeId),
    /// Returns a broker to service, and reverts the unfinished moves off it.
    CancelDecommission(NodeId),
    /// Moves leadership off a broker. Its replicas stay.
    StartMaintenance(NodeId),
    /// Lets a broker lead again.
    EndMaintenance(NodeId),
}

impl Call for Change {
    const NAME: &str = "balance.change";
    /// A [`Status::version`] that includes the change.
    type Response = u64;
}

/// Asks what a change would do.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DryRun(pub Change);

impl Call for DryRun {
    const NAME: &str = "balance.plan";
    type Response = Plan;
}

/// Gives one replica to another core of its broker. Needs Alter on the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetCore {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The replica's broker.
    pub broker: NodeId,
    /// The core, counted from 0.
    pub core: u16,
}

impl Call for SetCore {
    const NAME: &str = "balance.set_core";
    /// A [`Status::version`] that includes the change.
    type Response = u64;
}

/// Asks for the [`Status`].
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Describe {}

impl Call for Describe {
    const NAME: &str = "balance.status";
    type Response = Status;
}

/// What the balancer is doing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// The metadata version of the broker that responded.
    pub version: u64,
    /// Whether `ringlane.balance.continuous` is set.
    pub continuous: bool,
    /// Whether a rebalance is in progress.
    pub rebalancing: bool,
    /// Why that rebalance starts no moves now.
    pub paused: Option<String>,
    /// The limit for each broker; `None` if there is none.
    pub throttle_bytes_per_second: Option<u64>,
    /// Moves completed since the balancer was last idle.
    pub completed_moves: u64,
    /// Replicas that changed cores in that time.
    pub completed_core_moves: u64,
    /// Moves that are planned and not started.
    pub queued_moves: u64,
    /// What those will copy.
    pub queued_bytes: u64,
    /// The registered brokers.
    pub brokers: Vec<BrokerStatus>,
    /// All reassignments in progress, whoever started them.
    pub moves: Vec<Move>,
    /// The replicas outside their ISRs that are copying, those of moves included.
    pub catching_up: Vec<CatchUp>,
    /// Partitions that keep a broker from being stopped. A dry run lists all, this the first 1,000.
    pub blocked: Vec<Blocked>,
    /// What limited the last plan.
    pub notes: Vec<String>,
}

/// A broker and its share of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerStatus {
    /// Its `node.id`.
    pub id: NodeId,
    /// Its `broker.rack`.
    pub rack: Option<String>,
    /// Whether it is not fenced.
    pub live: bool,
    /// What the operator has made of it.
    pub state: BrokerState,
    /// How many replicas it has.
    pub replicas: u64,
    /// How many partitions it leads.
    pub leaders: u64,
    /// The size of its logs; `None` if it did not respond.
    pub size_bytes: Option<u64>,
    /// How full its volumes are; `None` if it did not respond.
    pub disk_used_percent: Option<u64>,
    /// How many replicas each core owns.
    pub core_replicas: Vec<u64>,
}

/// Whether a broker is in service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BrokerState {
    /// It takes replicas and leads.
    #[default]
    Active,
    /// It leads only where no other broker can.
    Maintenance,
    /// Its maintenance has ended, and it does not lead its partitions again yet.
    Returning,
    /// Its replicas are moving away.
    Decommissioning,
    /// It has no replicas left.
    Decommissioned,
}

/// Why a partition moves, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// A broker has been down for too long.
    DeadBroker,
    /// A broker is being decommissioned.
    Decommission,
    /// A disk is too full.
    Disk,
    /// Replicas share a rack.
    Rack,
    /// Replica counts, sizes or write rates are uneven.
    Load,
    /// Only the leader changes.
    Leader,
    /// Somebody sent AlterPartitionReassignments.
    #[default]
    Manual,
}

impl fmt::Display for BrokerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A change of a partition's brokers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The replicas before.
    pub from: Vec<NodeId>,
    /// The replicas afterwards, the preferred leader first.
    pub to: Vec<NodeId>,
    /// Why it moves.
    pub reason: Reason,
    /// What all new replicas together must copy.
    pub size_bytes: u64,
    /// What they have of that.
    pub copied_bytes: u64,
    /// Why it cannot finish now, and the remedy.
    pub stuck: Option<String>,
}

/// A replica that copies its leader's log, and is not in sync yet.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CatchUp {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The replica's broker.
    pub broker: NodeId,
    /// About how much of the leader's log it lacks.
    pub left_bytes: u64,
    /// How fast it has copied in the last seconds; `None` until that was measured.
    pub bytes_per_second: Option<u64>,
    /// How fast the leader's log has grown in that time.
    pub growth_bytes_per_second: u64,
    /// When it will be in sync at these rates; `None` if they are unknown, or it does not gain.
    pub seconds_left: Option<u64>,
}

impl CatchUp {
    /// Returns how long `replicas` need together. They share a link or a throttle, so those that
    /// finish leave their rate to the others.
    pub fn seconds_left_of<'a>(replicas: impl IntoIterator<Item = &'a Self>) -> Option<u64> {
        let (mut left, mut rate, mut growth) = (0, 0, 0);
        for it in replicas {
            left += it.left_bytes;
            rate += it.bytes_per_second.unwrap_or(0);
            growth += it.growth_bytes_per_second;
        }
        (rate > growth).then(|| left.div_ceil(rate - growth))
    }
}

/// A change of the core that owns a replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CoreMove {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The replica's broker.
    pub broker: NodeId,
    /// The core before.
    pub from: u16,
    /// The core afterwards.
    pub to: u16,
    /// The partition's write rate.
    pub bytes_per_second: u64,
}

/// A partition that still needs a broker.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Blocked {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The broker that is leaving or in maintenance.
    pub broker: NodeId,
    /// The cause and the remedy.
    pub reason: String,
}

/// What a broker carries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// How many replicas it has.
    pub replicas: u64,
    /// How many of them are preferred leaders.
    pub leaders: u64,
    /// Their size.
    pub size_bytes: u64,
    /// Their write rate.
    pub bytes_per_second: u64,
}

/// What a plan does to a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BrokerPlan {
    /// Its `node.id`.
    pub id: NodeId,
    /// Its load once the moves in progress have finished.
    pub before: Load,
    /// Its load after the plan.
    pub after: Load,
}

/// What a change would do.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Plan {
    /// The registered brokers.
    pub brokers: Vec<BrokerPlan>,
    /// The moves between brokers, in the order in which they start.
    pub moves: Vec<Move>,
    /// The moves between cores.
    pub core_moves: Vec<CoreMove>,
    /// The partitions that cannot leave a broker.
    pub blocked: Vec<Blocked>,
    /// What limits the plan.
    pub notes: Vec<String>,
    /// Whether only lagging replicas block it, which may catch up by themselves.
    pub waits_for_lag: bool,
}

/// Returns what the balancer is doing. Needs Describe on the cluster.
///
/// # Errors
/// As [`manage::call`].
pub async fn status(client: &Client) -> Result<Status, Error> {
    manage::call(client, &Describe {}).await
}

/// Measures the load for a few seconds, and returns what `change` would do. Needs Describe on the
/// cluster.
///
/// # Errors
/// As [`change`].
pub async fn plan(client: &Client, change: Change) -> Result<Plan, Error> {
    manage::call(client, &DryRun(change)).await
}

/// Starts `change`, which the cluster then carries out by itself. Returns a [`Status::version`]
/// that includes it. Needs Alter on the cluster.
///
/// # Errors
/// As [`manage::call`]; `Refused` says why the change is impossible.
pub async fn change(client: &Client, change: Change) -> Result<u64, Error> {
    manage::call(client, &change).await
}

/// Sets [`THROTTLE_SETTING`] for the cluster, with effect on running moves. Needs AlterConfigs on
/// the cluster.
///
/// # Errors
/// When no broker can be asked, or it refuses.
pub async fn set_throttle(client: &Client, bytes_per_second: i64) -> Result<(), Error> {
    const BROKER: i8 = 4;
    let value = bytes_per_second.to_string();
    let set = AlterableConfig { name: THROTTLE_SETTING, config_operation: 0, value: Some(&value) };
    let all = AlterConfigsResource { resource_type: BROKER, resource_name: "", configs: vec![set] };
    let request = IncrementalAlterConfigsRequest { resources: vec![all], validate_only: false };
    let altered = client.call_any(&request, |answer| {
        let response = answer.decode::<IncrementalAlterConfigsRequest<'_>>()?;
        let result = response.responses.first().ok_or_else(|| answer.lacks(THROTTLE_SETTING))?;
        answer.check(result.error_code, THROTTLE_SETTING, result.error_message)
    });
    altered.await
}

/// Removes a decommissioned broker that has been stopped. Needs Alter on the cluster.
///
/// # Errors
/// When no broker can be asked, or it refuses.
pub async fn unregister(client: &Client, broker_id: NodeId) -> Result<(), Error> {
    let request = UnregisterBrokerRequest { broker_id };
    let removed = client.call_any(&request, |answer| {
        let response = answer.decode::<UnregisterBrokerRequest>()?;
        answer.check(response.error_code, "", response.error_message)
    });
    removed.await
}
