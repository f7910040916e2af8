//! What keeps a cluster from being healthy, as its brokers judge it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::NodeId;

/// Asks for the cluster's faults, the worst first.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DescribeFaults {}

impl Call for DescribeFaults {
    const NAME: &str = "health.faults";
    type Response = Vec<Fault>;
}

/// The kinds of [`Fault`]. [`FaultKind::KNOWN`] has them in the order of their severity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// No controller is active.
    NoController,
    /// Partitions have no leader.
    NoLeader,
    /// Partitions have too few replicas in sync to commit.
    BelowMinimum,
    /// A registered broker is fenced.
    BrokerDown,
    /// A broker counts as live, but does not respond.
    BrokerSilent,
    /// A broker fails its own health check, for example with an offline log directory.
    BrokerUnhealthy,
    /// A voter does not respond to the active controller.
    VoterDown,
    /// Partitions have replicas that are not in sync.
    OutOfSync,
    /// A broker is in ISRs, but lacks records that a quorum has committed without it.
    Lagging,
    /// A broker leads partitions whose logs are offline, damaged, or on a full or hung disk.
    FaultyLeader = 10,
    /// A kind that only a newer release knows.
    #[serde(other)]
    Other = 9,
}

impl FaultKind {
    /// The kinds that this release reports, the worst first.
    pub const KNOWN: &[Self] = &[
        Self::NoController,
        Self::NoLeader,
        Self::FaultyLeader,
        Self::BelowMinimum,
        Self::BrokerDown,
        Self::BrokerSilent,
        Self::BrokerUnhealthy,
        Self::VoterDown,
        Self::OutOfSync,
        Self::Lagging,
    ];
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// One reason why a cluster is not healthy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Fault {
    /// What kind it is.
    pub kind: FaultKind,
    /// The node that has it, unless it is a fault of the cluster or of partitions.
    pub node: Option<NodeId>,
    /// The same for people. It names no topic.
    pub text: String,
    /// For [`FaultKind::FaultyLeader`], the partitions of the topics that the caller may describe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<(String, i32)>,
}

impl Fault {
    /// Returns a fault.
    pub fn new(kind: FaultKind, node: Option<NodeId>, text: String) -> Self {
        Self { kind, node, text, partitions: Vec::new() }
    }
}

/// Returns the cluster's faults, which are none if it is healthy. Needs Describe on the cluster.
///
/// # Errors
/// As [`manage::call`].
pub async fn faults(client: &Client) -> Result<Vec<Fault>, Error> {
    manage::call(client, &DescribeFaults {}).await
}

/// Asks for the processes that have recently claimed the id of a node that was running.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DescribeClaimants {}

impl Call for DescribeClaimants {
    const NAME: &str = "health.claimants";
    type Response = Vec<Claimant>;
}

/// A second process with a node's id, such as a restored copy. The cluster ignores it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Claimant {
    /// The id that it claims.
    pub node: NodeId,
    /// The address that it advertises to controllers.
    pub address: String,
}

impl Claimant {
    /// Returns a claimant.
    pub fn new(node: NodeId, address: String) -> Self {
        Self { node, address }
    }
}
