//! Checks an operator's change, and turns it into a step or a dry run.

use std::collections::BTreeSet;

use ringlane_batch::PartitionIndex;
use ringlane_client::balance::{BrokerPlan, Change, CoreMove, Move, Plan, Reason, SetCore};
use ringlane_controller::{
    BalanceAction, BalanceStep, BrokerId, BrokerMode, ClusterImage, Extension, PartitionId,
    RecordChange, Replica, ReplicaFault, ShardIndex, apply_extension,
};

use crate::leaders;
use crate::model::{Model, Settings};
use crate::planner::{self, Goals, PlannedMove, TOLERANCE};
use crate::state::{Findings, Rebalance, State, numbers, partition, partitions, topic_name};
use crate::status::held_by_moves;
use crate::survey::Survey;

/// Why an operator's change is impossible.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ChangeError {
    /// No broker has that id.
    #[error("Broker {0} is not registered; `ringlane cluster status` lists the brokers.")]
    UnknownBroker(i32),
    /// The broker cannot go into maintenance.
    #[error("Broker {0} is being decommissioned; cancel the decommissioning first.")]
    Decommissioning(i32),
    /// The replica does not exist.
    #[error("Broker {0} has no replica of {1:.249}-{2}; see `ringlane topic describe`.")]
    UnknownReplica(i32, String, i32),
    /// The core does not exist.
    #[error("Broker {0} has the shards 0 to {1}; choose one of them.")]
    UnknownCore(i32, u16),
    /// Only a running broker can move a replica between its cores.
    #[error("Broker {0} is down or stopping; start it first.")]
    NotRunning(i32),
    /// The controller would not know of the fault during the move.
    #[error("The replica on broker {0} has a disk fault; wait for its repair, or fix the disk.")]
    Faulty(i32),
    /// No broker would remain.
    #[error("Broker {0} is the last remaining broker; add another broker first.")]
    LastBroker(i32),
    /// A topic has more replicas than brokers would remain.
    #[error(
        "Topic {0} has {1} replicas, but only {2} brokers would remain; add a broker, or run \
         `ringlane topic alter {0} --replication-factor {2}`."
    )]
    TooFewBrokers(String, usize, usize),
}

/// Returns the step that records `change`. It fails if the balancer's state has changed since.
///
/// # Errors
/// When the change is impossible.
pub fn change(image: &ClusterImage, change: Change) -> Result<BalanceStep, ChangeError> {
    let mut state = State::of(image);
    state.revision += 1;
    state.begin_work();
    let mut records = vec![Findings::default().stored()];
    match change {
        Change::Rebalance => state.rebalance = Some(Rebalance::Full),
        Change::RebalanceCores => _ = state.rebalance.get_or_insert(Rebalance::Cores),
        Change::CancelRebalance => state.rebalance = None,
        Change::Decommission(id)
        | Change::CancelDecommission(id)
        | Change::StartMaintenance(id)
        | Change::EndMaintenance(id) => records.push(set_mode(image, &mut state, change, id)?),
    }
    records.push(state.replacing(image));
    Ok(BalanceStep { records, actions: Vec::new() })
}

fn set_mode(
    image: &ClusterImage,
    state: &mut State,
    change: Change,
    id: i32,
) -> Result<RecordChange, ChangeError> {
    use BrokerMode::{Decommissioning, Maintenance};
    let broker = image.broker(BrokerId(id)).ok_or(ChangeError::UnknownBroker(id))?.id;
    let mode = match (change, BrokerMode::of(image, broker)) {
        (Change::Decommission(_), _) => {
            check_remaining(image, broker)?;
            Some(Decommissioning)
        }
        (Change::StartMaintenance(_), Some(Decommissioning)) => {
            return Err(ChangeError::Decommissioning(id));
        }
        (Change::StartMaintenance(_), _) => Some(Maintenance),
        (Change::CancelDecommission(_), Some(Decommissioning)) => None,
        (Change::EndMaintenance(_), Some(Maintenance)) => {
            state.returning.insert(id);
            None
        }
        (_, unchanged) => unchanged,
    };
    state.returning.retain(|other| *other != id || mode.is_none());
    Ok(BrokerMode::change(broker, mode))
}

fn check_remaining(image: &ClusterImage, leaving: BrokerId) -> Result<(), ChangeError> {
    let others = image.brokers().filter(|broker| broker.id != leaving);
    let left = others.filter(|it| !BrokerMode::Decommissioning.is_on(image, it.id)).count();
    if left == 0 {
        return Err(ChangeError::LastBroker(leaving.0));
    }
    let mut factors =
        partitions(image).map(|(id, state)| (id, state.replicas.len() - state.removing.len()));
    factors.find(|(_, factor)| *factor > left).map_or(Ok(()), |(id, factor)| {
        Err(ChangeError::TooFewBrokers(topic_name(image, id), factor, left))
    })
}

/// Returns the step that gives a replica to a core.
///
/// # Errors
/// When either does not exist, the broker is not running, or the replica is faulty.
pub fn set_core(image: &ClusterImage, asked: &SetCore) -> Result<BalanceStep, ChangeError> {
    let (broker, partition) = (BrokerId(asked.broker), PartitionIndex(asked.partition));
    let cores = image.broker(broker).ok_or(ChangeError::UnknownBroker(broker.0))?.core_count;
    let unknown = || ChangeError::UnknownReplica(broker.0, asked.topic.clone(), partition.0);
    let topic = image.topic(&asked.topic).ok_or_else(unknown)?;
    let core = topic.partition(partition).and_then(|it| it.core_on(broker)).ok_or_else(unknown)?;
    if asked.core >= cores {
        return Err(ChangeError::UnknownCore(broker.0, cores - 1));
    } else if !image.is_eligible(broker) {
        return Err(ChangeError::NotRunning(broker.0));
    }
    let (id, replica) = (PartitionId { topic: topic.id, partition }, Replica { broker, core });
    if ReplicaFault::of(image, id, replica).is_some() {
        return Err(ChangeError::Faulty(broker.0));
    }
    let actions = vec![(id, BalanceAction::MoveCore(replica, ShardIndex(asked.core)))];
    Ok(BalanceStep { records: Vec::new(), actions })
}

/// Returns what `asked` would do, from two surveys of which the second began at `image`.
///
/// # Errors
/// As [`change`].
pub fn dry_run(
    image: &ClusterImage,
    settings: &Settings,
    [baseline, survey]: &[Survey; 2],
    asked: Change,
) -> Result<Plan, ChangeError> {
    let step = Extension::Balance(change(image, asked)?);
    let (image, _) = apply_extension(image.clone(), image.version() + 1, &step);
    if let Change::StartMaintenance(_) = asked {
        return Ok(maintenance_plan(&image));
    }
    let rates = survey.rates_since(baseline);
    let model = Model::new(&image, settings, survey, &rates, &BTreeSet::new());
    let brokers = (asked == Change::Rebalance).then_some(TOLERANCE);
    let cores = brokers.or((asked == Change::RebalanceCores).then_some(TOLERANCE));
    let mut plan = describe(&image, &model, &planner::plan(&model, Goals { brokers, cores }));
    let mut held = held_by_moves(&image, &State::of(&image), &plan.blocked);
    held.retain(|it| {
        !plan.moves.iter().any(|m| m.partition == it.partition && m.topic == it.topic)
    });
    plan.blocked.extend(held);
    let pause = brokers.and(model.pause());
    plan.notes.extend(pause.map(|why| format!("the rebalance would wait, because {why}")));
    Ok(plan)
}

fn describe(image: &ClusterImage, model: &Model, planned: &planner::Plan) -> Plan {
    let mut plan = Plan::default();
    let loads = planner::loads(model).into_iter().zip(planner::loads(&planned.after));
    for (node, (before, after)) in model.nodes.iter().zip(loads) {
        plan.brokers.push(BrokerPlan { id: node.id.0, before, after });
    }
    plan.moves = planned.moves.iter().map(|planned| named(image, planned)).collect();
    plan.core_moves.extend(planned.core_moves.iter().map(|planned| CoreMove {
        topic: topic_name(image, planned.id),
        partition: planned.id.partition.0,
        broker: planned.from.broker.0,
        from: planned.from.core.0,
        to: planned.to.0,
        bytes_per_second: planned.rate,
    }));
    plan.blocked = planned.named_blocked(image, usize::MAX);
    plan.notes.clone_from(&planned.notes);
    plan
}

/// Each move names the old and the new leader.
fn maintenance_plan(image: &ClusterImage) -> Plan {
    let mut plan = Plan::default();
    for (id, next) in leaders::successors(image) {
        let from = partition(image, id).and_then(|state| state.leader).into_iter().collect();
        let planned = PlannedMove { id, from, to: vec![next], reason: Reason::Leader, bytes: 0 };
        plan.moves.push(named(image, &planned));
    }
    plan.blocked = leaders::endangered(image, usize::MAX);
    plan
}

pub(crate) fn named(image: &ClusterImage, planned: &PlannedMove) -> Move {
    let mut named = Move::default();
    (named.topic, named.partition) = (topic_name(image, planned.id), planned.id.partition.0);
    (named.from, named.to) = (numbers(&planned.from), numbers(&planned.to));
    (named.reason, named.size_bytes) = (planned.reason, planned.bytes);
    named
}
