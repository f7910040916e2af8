//! The nodes that clients see. With one address a broker is one node. With an address for each core
//! (`ringlane.core.endpoints`) every core is a node besides, and partitions name the core that owns them, so that an
//! ordinary client connects to it directly. A core's node id is computed from broker and core and never stored. A client is
//! told the addresses of the listener that it has reached, as in Kafka: the others may not be within its reach.

use std::sync::Arc;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{
    Broker, BrokerId, ClusterImage, Endpoint, Partition, PartitionId, ReplicaFault, ShardIndex,
    Topic,
};
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;

/// Core node ids lie this far apart, above every `node.id` (at most 999,999).
const CORE_STRIDE: i32 = 1_000_000;

/// Returns the replicas that Metadata calls offline: their broker is fenced, their log is offline,
/// or another disk fault keeps them out of the ISR.
pub(crate) fn offline_replicas(
    image: &ClusterImage,
    topic: &Topic,
    index: i32,
) -> impl Iterator<Item = BrokerId> {
    let id = PartitionId { topic: topic.id, partition: PartitionIndex(index) };
    let Partition { replicas, isr, .. } = &topic.partitions[index as usize];
    replicas.iter().filter_map(move |replica| {
        let is_faulty = ReplicaFault::of(image, id, *replica)
            .is_some_and(|fault| fault == ReplicaFault::Offline || !isr.contains(&replica.broker));
        (is_faulty || !image.is_live(replica.broker)).then_some(replica.broker)
    })
}

/// One node, as Metadata names it.
pub(crate) struct Node<'a> {
    /// Its id.
    pub(crate) id: i32,
    /// Where it listens.
    pub(crate) endpoint: &'a Endpoint,
    /// The broker's rack.
    pub(crate) rack: Option<&'a str>,
}

/// The id of `core` of `broker` as a node of its own.
pub(crate) fn core_node_id(broker: BrokerId, core: ShardIndex) -> i32 {
    (i32::from(core.0) + 1) * CORE_STRIDE + broker.0
}

/// Returns the broker that the node of this id is, or is a core of; `None` where no node has it.
pub(crate) fn broker_of(image: &ClusterImage, node_id: i32) -> Option<BrokerId> {
    let broker = image.broker(BrokerId(node_id.rem_euclid(CORE_STRIDE)))?;
    let mut cores = broker.core_endpoints.iter();
    let is_core = cores.any(|core| core_node_id(broker.id, core.core) == node_id);
    (broker.id.0 == node_id || is_core).then_some(broker.id)
}

/// Returns every node of the cluster: each broker that is live or that `is_kept` selects, then each
/// of its cores that has an address.
pub(crate) fn all<'a>(
    image: &'a ClusterImage,
    listener: &str,
    is_kept: impl Fn(BrokerId) -> bool,
) -> Vec<Node<'a>> {
    let mut nodes = Vec::new();
    for broker in image.brokers().filter(|broker| !broker.fenced || is_kept(broker.id)) {
        let rack = broker.rack.as_deref();
        nodes.extend(main_node(broker, listener));
        let cores = broker.core_endpoints.iter();
        nodes.extend(cores.filter(|core| core.endpoint.listener == listener).map(|core| Node {
            id: core_node_id(broker.id, core.core),
            endpoint: &core.endpoint,
            rack,
        }));
    }
    nodes
}

/// Returns the address of a broker's listener.
pub(crate) fn endpoint<'a>(broker: &'a Broker, listener: &str) -> Option<&'a Endpoint> {
    broker.endpoints.iter().find(|endpoint| endpoint.listener == listener)
}

/// Returns the broker as a whole.
fn main_node<'a>(broker: &'a Broker, listener: &str) -> Option<Node<'a>> {
    let endpoint = endpoint(broker, listener)?;
    Some(Node { id: broker.id.0, endpoint, rack: broker.rack.as_deref() })
}

/// The node that serves `partition`'s replica on `broker`: its core where that has an address, else the broker.
pub(crate) fn replica_node_id(
    image: &ClusterImage,
    partition: &Partition,
    broker: BrokerId,
) -> i32 {
    let has_core_addresses =
        image.broker(broker).is_some_and(|broker| !broker.core_endpoints.is_empty());
    match partition.core_on(broker) {
        Some(core) if has_core_addresses => core_node_id(broker, core),
        _ => broker.0,
    }
}

/// The broker that leads the partition, if it lives.
pub(crate) fn leader_broker<'a>(
    image: &'a ClusterImage,
    partition: &Partition,
) -> Option<&'a Broker> {
    image.broker(partition.leader_core()?.broker).map(Arc::as_ref).filter(|broker| !broker.fenced)
}

/// Returns the id of the node that serves the partition's leader.
pub(crate) fn leader_node_id(image: &ClusterImage, partition: &Partition) -> Option<i32> {
    let broker = leader_broker(image, partition)?;
    Some(replica_node_id(image, partition, broker.id))
}

/// Returns the node that serves the partition's leader, where clients of `listener` reach it.
pub(crate) fn leader_node<'a>(
    image: &'a ClusterImage,
    partition: &Partition,
    listener: &str,
) -> Option<Node<'a>> {
    let leader = partition.leader_core()?;
    let broker = leader_broker(image, partition)?;
    let mut cores = broker.core_endpoints.iter();
    let core = cores.find(|core| core.core == leader.core && core.endpoint.listener == listener);
    match core {
        Some(core) => Some(Node {
            id: core_node_id(broker.id, core.core),
            endpoint: &core.endpoint,
            rack: broker.rack.as_deref(),
        }),
        None => main_node(broker, listener),
    }
}

/// Where a partition is led, for a client that came to the wrong broker (KIP-951).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Hint {
    pub(crate) leader_id: i32,
    pub(crate) leader_epoch: i32,
}

/// The leaders that one answer names besides its errors, and their addresses.
pub(crate) struct Hints<'a> {
    image: &'a ClusterImage,
    listener: &'a str,
    /// The client knows them.
    are_known: bool,
    nodes: SortedMap<i32, Node<'a>>,
}

impl<'a> Hints<'a> {
    /// Returns the hints for a client of `listener`, none yet.
    pub(crate) fn new(image: &'a ClusterImage, listener: &'a str, are_known: bool) -> Self {
        Self { image, listener, are_known, nodes: SortedMap::new() }
    }

    /// Returns the leader of a partition that answers `error_code`, where that helps.
    pub(crate) fn of(
        &mut self,
        error_code: ErrorCode,
        topic: Option<&Topic>,
        index: i32,
    ) -> Option<Hint> {
        let helps = self.are_known
            && matches!(
                error_code,
                ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
            );
        let partition = topic.filter(|_| helps)?.partition(PartitionIndex(index))?;
        let node = leader_node(self.image, partition, self.listener)?;
        let hint = Hint { leader_id: node.id, leader_epoch: partition.leader_epoch.0 };
        self.nodes.insert(node.id, node);
        Some(hint)
    }

    /// Names all live nodes, if any was named and `is_needed`. franz-go before 1.21.0 drops the
    /// nodes that a hint omits. It then has two connections to one, which reorder its batches.
    pub(crate) fn name_all_if(&mut self, is_needed: impl FnOnce() -> bool) {
        if !self.nodes.is_empty() && is_needed() {
            let nodes = all(self.image, self.listener, |_| false);
            self.nodes = nodes.into_iter().map(|node| (node.id, node)).collect();
        }
    }

    /// Returns the nodes that were named.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node<'a>> {
        self.nodes.values()
    }
}
