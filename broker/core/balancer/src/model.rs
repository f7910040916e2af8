//! The planner's input: the cluster as it will be once the moves in progress have finished.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_client::balance::Reason;
use ringlane_controller::{
    BrokerId, BrokerMode, ClusterImage, Partition, PartitionId, Replica, is_cordoned,
};

use crate::reassignments;
use crate::state::{State, partitions};
use crate::survey::{Disk, Rates, Survey};

/// The `ringlane.balance.*` settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Settings {
    /// Whether to rebalance, and to replace dead brokers, without being asked.
    pub continuous: bool,
    /// The time between two checks of the continuous mode.
    pub interval: Duration,
    /// How long a broker must be down before its replicas are replaced.
    pub dead_broker_timeout: Duration,
    /// A broker with fuller volumes gives replicas away.
    pub disk_max_percent: u64,
    /// How many replicas a broker receives at a time.
    pub moves_max: usize,
    /// The bytes per second that a broker sends, and receives, for moves.
    pub throttle: Option<u64>,
}

/// How often the move of a partition to a broker has stalled and was reverted.
pub(crate) type Failures = BTreeMap<(PartitionId, BrokerId), u32>;

#[derive(Clone, Debug)]
pub(crate) struct Model {
    /// In order of id.
    pub(crate) nodes: Vec<Node>,
    pub(crate) items: Vec<Item>,
    pub(crate) disk_max_percent: u64,
    pub(crate) failures: Failures,
    /// The topics with `ringlane.topic.shards.max`.
    pub(crate) shards_max: BTreeMap<TopicId, usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    Available,
    /// It keeps its replicas and takes no more. The text completes "broker 1 …".
    Unavailable(&'static str),
    Leaving(Reason),
}

impl Standing {
    pub(crate) fn of(image: &ClusterImage, id: BrokerId, dead: &BTreeSet<BrokerId>) -> Self {
        match BrokerMode::of(image, id) {
            Some(BrokerMode::Decommissioning) => Self::Leaving(Reason::Decommission),
            Some(_) => Self::Unavailable("is in maintenance"),
            None if image.is_eligible(id) => Self::Available,
            None if dead.contains(&id) => Self::Leaving(Reason::DeadBroker),
            None => Self::Unavailable("is down; start it or decommission it"),
        }
    }

    pub(crate) fn is_leaving(self) -> bool {
        matches!(self, Self::Leaving(_))
    }
}

/// A broker.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) id: BrokerId,
    pub(crate) rack: Option<String>,
    pub(crate) core_count: u16,
    pub(crate) standing: Standing,
    /// Counts what moves will add, but not what they will free: they finish in any order.
    pub(crate) disk: Disk,
    pub(crate) outgoing_bytes: u64,
    /// The part of the free space that is on the volume where a large log would go.
    pub(crate) roomiest_share: f64,
    pub(crate) is_cordoned: bool,
}

impl Node {
    /// Returns the size of the largest log that fits. A broker fills its volumes in proportion to
    /// their free space, so every planned replica takes its part of the roomiest one.
    pub(crate) fn room(&self) -> u64 {
        let free = self.disk.total_bytes.saturating_sub(self.disk.used_bytes);
        if self.is_cordoned { 0 } else { (free as f64 * self.roomiest_share) as u64 }
    }
}

/// A partition.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(crate) id: PartitionId,
    /// Indexes of nodes, the preferred leader first.
    pub(crate) replicas: Vec<usize>,
    /// Where it is now, and whether that replica may change cores.
    pub(crate) places: Vec<(Replica, bool)>,
    pub(crate) size: u64,
    pub(crate) rate: u64,
    pub(crate) hold: Option<Hold>,
}

/// Why a partition cannot be moved now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Hold {
    Moving,
    /// Its reassignment is not the balancer's, and waits for a leaving broker.
    Stranded,
    Leaderless,
}

impl Model {
    pub(crate) fn new(
        image: &ClusterImage,
        settings: &Settings,
        survey: &Survey,
        rates: &Rates,
        dead: &BTreeSet<BrokerId>,
    ) -> Self {
        let nodes = image.brokers().map(|broker| {
            let report = survey.fresh(broker.id);
            let standing = match Standing::of(image, broker.id, dead) {
                Standing::Available if report.is_none() => {
                    Standing::Unavailable("does not report its load; see its log")
                }
                standing => standing,
            };
            let (id, rack, core_count) = (broker.id, broker.rack.clone(), broker.core_count);
            let disk = report.map(|report| report.disk).unwrap_or_default();
            let free = disk.total_bytes.saturating_sub(disk.used_bytes).max(1);
            let roomiest_share = (disk.least_free_bytes as f64 / free as f64).min(1.0);
            let (is_cordoned, outgoing_bytes) = (is_cordoned(image, id), 0);
            Node {
                id,
                rack,
                core_count,
                standing,
                disk,
                outgoing_bytes,
                roomiest_share,
                is_cordoned,
            }
        });
        let (disk_max_percent, failures) = (settings.disk_max_percent, Failures::new());
        let limits = image.topics().filter_map(|it| Some((it.id, image.shards_max(&it.configs)?)));
        let (nodes, shards_max) = (nodes.collect(), limits.collect());
        let mut model = Self { nodes, items: Vec::new(), disk_max_percent, failures, shards_max };
        let own = reassignments::own(image, &State::of(image));
        for (id, state) in partitions(image) {
            let is_leaving = |broker| model.nodes[model.index_of(broker)].standing.is_leaving();
            let hold = if state.leader.is_none() {
                Some(Hold::Leaderless)
            } else if !state.is_being_reassigned() {
                None
            } else if !own.contains(&id) && reassignments::is_stranded(image, state, is_leaving) {
                Some(Hold::Stranded)
            } else {
                Some(Hold::Moving)
            };
            model.add(id, state, hold, survey, rates.get(&id).copied().unwrap_or(0));
        }
        model
    }

    fn add(
        &mut self,
        id: PartitionId,
        state: &Partition,
        hold: Option<Hold>,
        survey: &Survey,
        rate: u64,
    ) {
        let size = state.replicas.iter().map(|at| survey.size(at.broker, id)).max().unwrap_or(0);
        for Replica { broker, .. } in &state.replicas {
            let (node, present) = (self.index_of(*broker), survey.size(*broker, id));
            if state.removing.contains(broker) {
                self.nodes[node].outgoing_bytes += present;
            } else if !state.isr.contains(broker) {
                self.nodes[node].disk.used_bytes += size - present;
            }
        }
        let is_free = |at: &Replica| survey.replica(at.broker, id).is_some_and(|it| !it.pinned);
        let places = state.replicas.iter().map(|at| (*at, hold.is_none() && is_free(at))).collect();
        let replicas = state.target().into_iter().map(|broker| self.index_of(broker)).collect();
        self.items.push(Item { id, replicas, places, size, rate, hold });
    }

    pub(crate) fn index_of(&self, broker: BrokerId) -> usize {
        let found = self.nodes.binary_search_by_key(&broker, |node| node.id);
        found.expect("replicas are on registered brokers")
    }

    pub(crate) fn ids(&self, nodes: &[usize]) -> Vec<BrokerId> {
        nodes.iter().map(|node| self.nodes[*node].id).collect()
    }

    pub(crate) fn is_available(&self, node: usize) -> bool {
        self.nodes[node].standing == Standing::Available
    }

    /// Returns why a rebalance must wait. It would be undone when that broker returns.
    pub(crate) fn pause(&self) -> Option<String> {
        self.nodes.iter().find_map(|node| match node.standing {
            Standing::Unavailable(why) => Some(format!("broker {} {why}", node.id.0)),
            _ => None,
        })
    }
}
