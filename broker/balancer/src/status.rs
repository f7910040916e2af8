//! Describes the progress of moves, and why one is stuck. Any broker can do so.

use std::collections::BTreeMap;

use ringlane_client::balance::{BrokerState, BrokerStatus, Move, Reason, Status};
use ringlane_controller::{
    BalanceAction, Broker, BrokerId, BrokerMode, ClusterImage, Partition, PartitionId, Replica,
    ReplicaFault,
};

use crate::change::named;
use crate::leaders;
use crate::model::Settings;
use crate::planner::PlannedMove;
use crate::state::{BLOCKED_MAX, Findings, State, partitions};
use crate::survey::Survey;

/// Returns the status. The survey needs to list only the replicas that are being reassigned.
pub fn status(image: &ClusterImage, settings: &Settings, survey: &Survey) -> Status {
    let (state, findings) = (State::of(image), Findings::of(image));
    let mut status = Status::default();
    (status.version, status.rebalancing) = (image.version(), state.rebalance.is_some());
    (status.continuous, status.throttle_bytes_per_second) =
        (settings.continuous, settings.throttle);
    (status.queued_moves, status.queued_bytes) = (state.queued_moves, state.queued_bytes);
    status.completed_moves = state.completed_moves;
    status.completed_core_moves = state.completed_core_moves;
    status.paused = findings.paused.filter(|_| status.rebalancing);
    (status.blocked, status.notes) = (findings.blocked, findings.notes);
    status.blocked.extend(leaders::endangered(image, BLOCKED_MAX));
    status.brokers = brokers(image, &state, survey);
    let own = state.moves.iter().filter(|started| started.in_progress(image).is_some());
    let own: BTreeMap<_, _> = own.map(|started| (started.id(), started)).collect();
    for (id, current) in partitions(image).filter(|(_, it)| it.is_being_reassigned()) {
        let mut moving = progress(image, survey, id, current);
        if let Some(started) = own.get(&id) {
            (moving.reason, moving.from) = (started.reason, started.from.clone());
        }
        moving.stuck = obstacle(image, settings, id, current, moving.reason);
        status.moves.push(moving);
    }
    status
}

fn brokers(image: &ClusterImage, state: &State, survey: &Survey) -> Vec<BrokerStatus> {
    let mut all: BTreeMap<BrokerId, BrokerStatus> =
        image.brokers().map(|broker| (broker.id, without_replicas(broker, survey))).collect();
    for (_, current) in partitions(image) {
        for replica in &current.replicas {
            let broker = all.get_mut(&replica.broker).expect("replicas are on registered brokers");
            broker.replicas += 1;
            broker.leaders += u64::from(current.leader == Some(replica.broker));
            broker.core_replicas[usize::from(replica.core.0)] += 1;
        }
    }
    for (id, broker) in &mut all {
        broker.state = match BrokerMode::of(image, *id) {
            Some(BrokerMode::Maintenance) => BrokerState::Maintenance,
            Some(_) if broker.replicas == 0 => BrokerState::Decommissioned,
            Some(_) => BrokerState::Decommissioning,
            None if state.returning.contains(&id.0) => BrokerState::Returning,
            None => BrokerState::Active,
        };
    }
    all.into_values().collect()
}

fn without_replicas(broker: &Broker, survey: &Survey) -> BrokerStatus {
    let (mut status, report) = (BrokerStatus::default(), survey.reports.get(&broker.id));
    (status.id, status.rack, status.live) = (broker.id.0, broker.rack.clone(), !broker.fenced);
    status.core_replicas = vec![0; broker.core_count.into()];
    status.size_bytes = report.map(|report| report.size_bytes);
    status.disk_used_percent =
        report.and_then(|report| report.disk.used_bytes.checked_div(report.disk.total_bytes / 100));
    status
}

fn progress(image: &ClusterImage, survey: &Survey, id: PartitionId, current: &Partition) -> Move {
    let brokers = current.replicas.iter().map(|replica| replica.broker);
    let size = brokers.clone().map(|broker| survey.size(broker, id)).max().unwrap_or(0);
    let from = brokers.filter(|broker| !current.adding.contains(broker)).collect();
    let (to, bytes) = (current.target(), size * current.adding.len() as u64);
    let mut moving = named(image, &PlannedMove { id, from, to, reason: Reason::Manual, bytes });
    moving.copied_bytes = current.adding.iter().map(|broker| survey.size(*broker, id)).sum();
    moving
}

/// Returns why a reassignment cannot finish now.
fn obstacle(
    image: &ClusterImage,
    settings: &Settings,
    id: PartitionId,
    current: &Partition,
    reason: Reason,
) -> Option<String> {
    let Some(leader) = current.leader_core() else {
        return Some("it has no leader; start a broker that has its records".to_owned());
    };
    let is_missing = |broker| !current.isr.contains(broker) && !current.removing.contains(broker);
    let missing = current.replicas.iter().filter(|replica| is_missing(&replica.broker));
    let (new, old): (Vec<&Replica>, _) =
        missing.partition(|at| current.adding.contains(&at.broker));
    let is_own = reason != Reason::Manual;
    if !new.is_empty() {
        let is_stopped = is_own && settings.throttle == Some(0);
        let stopped = || is_stopped.then(|| "the throttle is 0; raise it".to_owned());
        let mut involved = new.into_iter().chain([&leader]);
        return involved.find_map(|replica| trouble(image, id, *replica)).or_else(stopped);
    }
    if is_own && BalanceAction::Complete(current.target()).is_possible(image, id) {
        return None;
    }
    let lagging = **old.first()?;
    let why = trouble(image, id, lagging)
        .unwrap_or_else(|| format!("broker {} is catching up", lagging.broker.0));
    Some(format!("too few of its replicas would be in sync, because {why}"))
}

fn trouble(image: &ClusterImage, id: PartitionId, replica: Replica) -> Option<String> {
    let why = if image.is_live(replica.broker) {
        match ReplicaFault::of(image, id, replica)? {
            ReplicaFault::Full => "has a full disk; free space",
            ReplicaFault::Damaged => "cannot read all of the log; see its log",
            _ => "has the log offline; see its log",
        }
    } else {
        "is down; start it"
    };
    Some(format!("broker {} {why}", replica.broker.0))
}
