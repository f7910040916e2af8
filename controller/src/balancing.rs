//! What the balancer asks of the controller. Each action names the state that it was planned for,
//! and does nothing in another one, so a plan from an outdated image is harmless.

use rkyv::{Archive, Deserialize, Serialize};

use crate::command::PartitionId;
use crate::image::{BrokerId, ClusterImage, Partition, Replica, ShardIndex, Topic};
use crate::record::{RecordChange, RecordKind, RecordValue};
use crate::replica_fault::{ReplicaFault, fault_of, is_intact};
use crate::slack::slack_of;

/// How an operator has taken a broker out of service. It outlasts restarts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BrokerMode {
    /// It leads only where no other broker can.
    Maintenance = 1,
    /// It gets new replicas only where the other brokers do not suffice.
    Decommissioning = 2,
}

impl BrokerMode {
    /// Returns the mode of `broker`; `None` if it is in service.
    pub fn of(image: &ClusterImage, broker: BrokerId) -> Option<Self> {
        match image.record(RecordKind::BROKER_MODES, &broker.0.to_be_bytes())?.bytes[..] {
            [1] => Some(Self::Maintenance),
            [2] => Some(Self::Decommissioning),
            _ => None,
        }
    }

    /// Returns whether `broker` is in this mode.
    pub fn is_on(self, image: &ClusterImage, broker: BrokerId) -> bool {
        Self::of(image, broker) == Some(self)
    }

    /// Returns the change that sets or clears the mode of `broker`.
    pub fn change(broker: BrokerId, mode: Option<Self>) -> RecordChange {
        let (kind, key) = (RecordKind::BROKER_MODES, broker.0.to_be_bytes().to_vec());
        let Some(mode) = mode else { return RecordChange::delete(kind, key) };
        RecordChange::put(kind, key, RecordValue { version: 0, bytes: vec![mode as u8] })
    }
}

/// One step of the balancer. If a precondition of the records fails, no action is taken.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub struct BalanceStep {
    /// The balancer's own state.
    pub records: Vec<RecordChange>,
    /// Taken in order, as far as they are possible.
    pub actions: Vec<(PartitionId, BalanceAction)>,
}

/// A change of one partition.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub enum BalanceAction {
    /// Starts a reassignment.
    Start {
        /// The present replicas.
        from: Vec<BrokerId>,
        /// As many replicas.
        to: Vec<BrokerId>,
    },
    /// Completes the reassignment to these replicas once the new ones are in sync, so that a dead
    /// replica that takes no part in it does not hold it up.
    Complete(Vec<BrokerId>),
    /// Cancels the reassignment to these replicas.
    Revert(Vec<BrokerId>),
    /// Lets an in-sync replica lead.
    Lead(BrokerId),
    /// Gives a replica to another core of its broker.
    MoveCore(Replica, ShardIndex),
    /// Like `Complete`, but other replicas go than the reassignment was to remove.
    CompleteWithout {
        /// The target of the reassignment.
        to: Vec<BrokerId>,
        /// As many replicas as it was to remove.
        dropped: Vec<BrokerId>,
    },
}

impl BalanceAction {
    /// Returns whether the action would be taken now.
    pub fn is_possible(&self, image: &ClusterImage, id: PartitionId) -> bool {
        let Some(topic) = image.topic_by_id(id.topic) else { return false };
        let Some(state) = topic.partition(id.partition) else { return false };
        let is_moving_to = |to: &[BrokerId]| state.is_being_reassigned() && state.target() == to;
        let can_drop = |dropped: &[BrokerId]| {
            let drops_copy = state.isr.iter().chain(&state.elr).any(|it| dropped.contains(it));
            let mut staying = state.isr.iter().filter(|broker| !dropped.contains(broker));
            let has_all =
                |it: &BrokerId| slack_of(image, id) == 0 && is_intact(image, id, state, *it);
            keeps_isr(image, topic, state, dropped) && (!drops_copy || staying.any(has_all))
        };
        let can_complete = |dropped: &[BrokerId]| {
            dropped.len() == state.removing.len()
                && state.adding.iter().all(|broker| state.isr.contains(broker))
                && can_drop(dropped)
        };
        match self {
            Self::MoveCore(replica, core) => {
                let cores = image.broker(replica.broker).map_or(0, |broker| broker.core_count);
                state.replicas.contains(replica)
                    && replica.core != *core
                    && core.0 < cores
                    && image.is_eligible(replica.broker)
                    // A fault is unknown until the new core reports it, and may be all that keeps
                    // a reassignment from deleting the other copies. A failed handover moves back.
                    && fault_of(image, id, state, replica.broker).is_none_or(|fault| {
                        fault == ReplicaFault::Offline && !state.is_being_reassigned()
                    })
            }
            // The ISR of a leaderless partition names dead brokers, whose disks may be gone.
            _ if state.leader.is_none() => false,
            Self::Start { from, to } => {
                !state.is_being_reassigned()
                    && state.target() == *from
                    && to.len() == from.len()
                    && to.iter().all(|broker| state.is_on(*broker) || image.is_eligible(*broker))
            }
            Self::Complete(to) => is_moving_to(to) && can_complete(&state.removing),
            Self::CompleteWithout { to, dropped } => is_moving_to(to) && can_complete(dropped),
            Self::Revert(to) => is_moving_to(to) && can_drop(&state.adding),
            Self::Lead(broker) => {
                let replica = state.replicas.iter().find(|replica| replica.broker == *broker);
                state.leader != Some(*broker)
                    && state.isr.contains(broker)
                    && image.is_eligible(*broker)
                    && !BrokerMode::Maintenance.is_on(image, *broker)
                    && replica.is_some_and(|at| ReplicaFault::of(image, id, *at).is_none())
            }
        }
    }
}

/// Returns whether the ISR stays as it is, or at its minimum, without the `dropped` replicas.
fn keeps_isr(image: &ClusterImage, topic: &Topic, state: &Partition, dropped: &[BrokerId]) -> bool {
    let stays = |broker: &&BrokerId| !dropped.contains(broker) && image.is_eligible(**broker);
    let left = state.isr.iter().filter(stays).count();
    left == state.isr.len()
        || left >= image.min_in_sync(topic, state.replicas.len() - dropped.len())
}

/// A broker stores this name among its own settings while all its log directories are cordoned.
/// Only it can tell, because the metadata does not have `log.dirs`.
pub const ALL_CORDONED: &str = "ringlane.cordoned/all";

/// Returns whether all log directories of `broker` are cordoned.
pub fn is_cordoned(image: &ClusterImage, broker: BrokerId) -> bool {
    image.broker_configs(Some(broker)).contains_key(ALL_CORDONED)
}

impl Partition {
    /// Returns the brokers that it has once its reassignment, if any, is complete.
    pub fn target(&self) -> Vec<BrokerId> {
        let brokers = self.replicas.iter().map(|replica| replica.broker);
        brokers.filter(|broker| !self.removing.contains(broker)).collect()
    }
}
