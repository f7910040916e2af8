//! A shard's state for the controller and for other brokers (`crate::cluster`, `crate::peers`).

pub(super) mod client;
pub(crate) mod clock;
pub(super) mod departed;
pub(super) mod elections;
pub(super) mod isolation;
pub(super) mod liveness;
pub(super) mod new_topics;
pub(crate) mod peer;
pub(super) mod producer_ids;
pub(super) mod suspected;

use std::cell::{Cell, OnceCell, RefCell};

use ringlane_controller::Controller;
use ringlane_reactor::{Instant, Semaphore};
use ringlane_sorted::SortedSet;

use crate::partition::PartitionKey;

#[derive(Default)]
pub(crate) struct ClusterState {
    /// Set on the controller's shard once the controller has started.
    pub(super) controller: OnceCell<Controller>,
    /// On the controller's shard: what this broker's heartbeats report.
    pub(crate) liveness: liveness::Liveness,
    /// When a broker of a cluster of several last registered, left or changed its state.
    pub(crate) brokers_changed_at: Cell<Option<Instant>>,
    /// The partitions that the current image places on this shard, and gives no leader.
    pub(crate) leaderless: RefCell<SortedSet<PartitionKey>>,
    pub(crate) clock: Cell<clock::Clock>,
    /// On the controller's shard: this node knows nothing of steps before its startup.
    pub(crate) lacks_clock_steps: Cell<bool>,
    /// When the last catch-up for a client began, and whether it has succeeded.
    pub(crate) catch_up: Cell<Option<(Instant, bool)>>,
    /// On the controller's shard: held by the command that draws on a budget for topics.
    pub(crate) budget_turn: Semaphore,
    /// On the controller's shard.
    pub(crate) new_topics: new_topics::NewTopics,
    pub(crate) departed: departed::Departed,
    pub(crate) elections: elections::Elections,
    pub(crate) suspected: suspected::Suspected,
    /// Whether this broker is cut off from its cluster.
    pub(crate) isolation: isolation::Isolation,
    pub(crate) client: client::InterBrokerClient,
    /// For administrative calls, so that transactions never queue behind a slow one.
    pub(crate) admin_client: client::InterBrokerClient,
    /// For leadership checks. A request of `client` may wait for one, so two brokers would block
    /// each other if the checks queued on the same connections.
    pub(crate) leadership_client: client::InterBrokerClient,
    /// A leadership check has found that this node's principal may not describe topics.
    pub(crate) is_denied_describe: Cell<bool>,
    /// The block of producer ids that the controller gave this shard.
    pub(crate) producer_ids: producer_ids::ProducerIds,
}
