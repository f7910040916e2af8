//! Describes the progress of moves, and why one is stuck. Any broker can do so.

use std::collections::BTreeMap;

use ringlane_client::balance::{Blocked, BrokerState, BrokerStatus, Move, Reason, Status};
use ringlane_controller::{
    BalanceAction, Broker, BrokerId, BrokerMode, ClusterImage, Partition, PartitionId, Replica,
    ReplicaFault,
};

use crate::change::named;
use crate::leaders;
use crate::manual;
use crate::model::Settings;
use crate::planner::PlannedMove;
use crate::reassignments;
use crate::state::{BLOCKED_MAX, Findings, State, partitions, topic_name};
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
    status.blocked.extend(held_by_moves(image, &state, &status.blocked));
    status.blocked.extend(leaders::endangered(image, BLOCKED_MAX));
    status.brokers = brokers(image, &state, survey);
    let own = state.moves.iter().filter(|started| started.in_progress(image).is_some());
    let own: BTreeMap<_, _> = own.map(|started| (started.id(), started)).collect();
    for (id, current) in partitions(image).filter(|(_, it)| it.is_being_reassigned()) {
        let mut moving = progress(image, survey, id, current);
        if let Some(started) = own.get(&id) {
            (moving.reason, moving.from) = (started.reason, started.from.clone());
        }
        let is_own = moving.reason != Reason::Manual;
        moving.stuck = obstacle(image, settings, id, current, is_own).map(|it| it.reason);
        status.moves.push(moving);
    }
    status
}

/// The balancer's metrics.
#[derive(Clone, Copy, Debug)]
pub struct Gauges {
    /// Moves that are running or queued.
    pub moves: u64,
    /// Replicas that cannot leave a dead or decommissioning broker, up to 1,000.
    pub blocked: u64,
}

/// Returns the balancer's metrics.
pub fn gauges(image: &ClusterImage) -> Gauges {
    let (state, listed) = (State::of(image), Findings::of(image).blocked);
    let blocked =
        (listed.len() + held_by_moves(image, &state, &listed).len()).min(BLOCKED_MAX) as u64;
    Gauges { moves: state.moves.len() as u64 + state.queued_moves, blocked }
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

/// Returns the replicas that cannot leave a decommissioning broker because their reassignment waits
/// for a dead or faulty one, apart from those that are `listed` already.
pub(crate) fn held_by_moves(
    image: &ClusterImage,
    state: &State,
    listed: &[Blocked],
) -> Vec<Blocked> {
    let brokers = image.brokers().map(|broker| broker.id);
    let leaving: Vec<_> =
        brokers.filter(|id| BrokerMode::Decommissioning.is_on(image, *id)).collect();
    if leaving.is_empty() {
        return Vec::new();
    }
    let (own, mut held) = (reassignments::own(image, state), Vec::new());
    for (id, current) in partitions(image).filter(|(_, it)| it.is_being_reassigned()) {
        let found = obstacle(image, &Settings::default(), id, current, own.contains(&id));
        let Some(Obstacle { mut reason, is_lasting: true }) = found else { continue };
        let (topic, partition) = (topic_name(image, id), id.partition.0);
        if !own.contains(&id) {
            let cancel =
                format!("ringlane topic reassign {topic} --partition {partition} --cancel");
            reason = format!("its reassignment is stuck: {reason}, or run `{cancel}`");
        }
        for broker in leaving.iter().filter(|it| current.is_on(**it)).map(|it| it.0) {
            let is_same =
                |it: &Blocked| (it.partition, it.broker, &it.topic) == (partition, broker, &topic);
            if !listed.iter().any(is_same) {
                held.push(Blocked {
                    topic: topic.clone(),
                    partition,
                    broker,
                    reason: reason.clone(),
                });
            }
        }
        if held.len() >= BLOCKED_MAX {
            break;
        }
    }
    held
}

/// Why a reassignment cannot finish now.
struct Obstacle {
    reason: String,
    /// It waits for a dead or faulty broker, and will not be reverted for that.
    is_lasting: bool,
}

fn obstacle(
    image: &ClusterImage,
    settings: &Settings,
    id: PartitionId,
    current: &Partition,
    is_own: bool,
) -> Option<Obstacle> {
    let found = |reason: String, is_lasting: bool| Some(Obstacle { reason, is_lasting });
    let Some(leader) = current.leader_core() else {
        return found(
            "the partition has no leader; start a broker that has its records".to_owned(),
            true,
        );
    };
    let is_missing = |broker| !current.isr.contains(broker) && !current.removing.contains(broker);
    let missing = current.replicas.iter().filter(|replica| is_missing(&replica.broker));
    let (new, old): (Vec<&Replica>, _) =
        missing.partition(|at| current.adding.contains(&at.broker));
    let can_end = |end: BalanceAction| is_own && end.is_possible(image, id);
    if !new.is_empty() {
        if let Some(why) = new.iter().find_map(|replica| trouble(image, id, **replica)) {
            return found(why, !can_end(BalanceAction::Revert(current.target())));
        } else if let Some(why) = trouble(image, id, leader) {
            return found(why, true);
        }
        let is_stopped =
            settings.throttle == Some(0) && (is_own || manual::is_throttled(image, id, current));
        return found("the throttle is 0, which pauses the move; raise it".to_owned(), false)
            .filter(|_| is_stopped);
    }
    if can_end(BalanceAction::Complete(current.target())) {
        return None;
    }
    let lagging = **old.first()?;
    let why = trouble(image, id, lagging)
        .unwrap_or_else(|| format!("broker {} is catching up", lagging.broker.0));
    let is_lasting = old.iter().all(|replica| trouble(image, id, **replica).is_some());
    found(format!("too few of its replicas would be in sync, because {why}"), is_lasting)
}

fn trouble(image: &ClusterImage, id: PartitionId, replica: Replica) -> Option<String> {
    let why = if image.is_live(replica.broker) {
        match ReplicaFault::of(image, id, replica)? {
            ReplicaFault::Full => "has a full or hung disk; free space or check the device",
            ReplicaFault::Damaged => {
                "cannot read all of the partition's log; check the broker's log for the cause"
            }
            _ => "has taken the partition's log offline; check the broker's log for the cause",
        }
    } else {
        "is down; start it"
    };
    Some(format!("broker {} {why}", replica.broker.0))
}
