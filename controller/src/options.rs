//! How a controller is run, and the state of the quorum that it reports.

use std::time::Duration;

use crate::image::BrokerId;
use crate::member::Member;

/// How to run a controller.
#[derive(Clone, Debug)]
pub struct Options {
    /// The broker it runs in.
    pub broker: BrokerId,
    /// Its directory and addresses, for the others.
    pub member: Member,
    /// Whether it may vote, or only learns (`process.roles` without `controller`).
    pub votes: bool,
    /// How long a broker may be silent (`broker.session.timeout.ms`).
    pub session_timeout: Duration,
    /// A snapshot is taken, and the log cut, after this many entries. At least 1.
    pub snapshot_every: u64,
    /// The name of the cluster, should this be its first start; `None` for a random one.
    pub cluster_id: Option<String>,
}

impl Options {
    /// The defaults for that broker.
    pub fn new(broker: BrokerId) -> Self {
        Self {
            broker,
            member: Member { node: broker.0, ..Member::default() },
            votes: true,
            session_timeout: Duration::from_secs(2),
            snapshot_every: 1024,
            cluster_id: None,
        }
    }
}

/// A controller as DescribeQuorum shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voter {
    /// Who it is.
    pub member: Member,
    /// Whether it votes, or only learns.
    pub votes: bool,
    /// The last entry that it has, as the active controller knows it.
    pub last_index: Option<u64>,
}

/// The state of the quorum, as one controller knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumState {
    /// The `node.id` of the active controller. `None` while that has no majority, or is silent.
    pub active: Option<BrokerId>,
    /// The term in which it is that.
    pub term: u64,
    /// The last entry that is committed.
    pub committed: u64,
    /// All controllers, in order of `node.id`.
    pub members: Vec<Voter>,
}
