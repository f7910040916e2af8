//! Reports the log ends of this shard's leaderless partitions, so that an election can pick the
//! best log: an unclean one, or any under quorum commit.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_controller::{
    ClusterImage, Extension, LogEnd, LogReport, LogReports, Outcome, Partition, PartitionId,
    ShardIndex, TopicDelta, has_outdated_isr, slack_of,
};
use ringlane_reactor::{Instant, race};
use ringlane_sorted::SortedMap;
use ringlane_storage::Log;

use crate::shard::{CONTROLLER_SHARD, Shard};

/// How often leaderless partitions are checked. Most get a leader sooner, without a report.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How long an automatic unclean election waits for replicas that are down. Without it, the first
/// broker back after an outage would lead, and an empty broker starts fastest.
const GRACE: Duration = Duration::from_secs(3);

/// The same after a recovery of the quorum, when an operator starts the brokers one by one.
const RECOVERY_GRACE: Duration = Duration::from_secs(30);

/// How long the controller may take before the reports are sent again.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A leaderless partition that this shard has a replica of.
struct Leaderless {
    /// The partition's epoch and this broker's. Any change may have voided the last report.
    epochs: (i32, i64),
    leader_epoch: LeaderEpoch,
    /// When the wait for replicas that are down ends.
    deadline: Instant,
    reported: Option<LogReport>,
}

/// Runs on every shard once its logs are open.
pub(crate) async fn report_log_ends(shard: Rc<Shard>) {
    let mut known = SortedMap::new();
    loop {
        let (changed, started) = (shard.image.changed(), shard.cluster.elections.started());
        let image = shard.image.current();
        let own = image.broker(shard.broker()).filter(|own| !own.fenced);
        match own {
            Some(own) => {
                known = leaderless(&shard, &image, own.epoch, known);
                send_changes(&shard, own.epoch, &mut known).await;
            }
            None => known.clear(),
        }
        drop(image);
        if known.is_empty() {
            changed.await;
        }
        race(started, shard.reactor.sleep(CHECK_INTERVAL)).await;
    }
}

/// Updates the shard's lists of leaderless partitions.
pub(super) fn note_leaderless(shard: &Shard, image: &ClusterImage, delta: &TopicDelta) {
    let mut all = shard.cluster.leaderless.borrow_mut();
    for &index in &delta.partitions {
        let state = delta.new.as_ref().and_then(|topic| topic.partition(index));
        let is_electing = state.is_some_and(|state| state.leader.is_none())
            && slack_of(image, PartitionId { topic: delta.id, partition: index }) > 0;
        shard.cluster.elections.note((delta.id, index), is_electing, shard.reactor.now());
        if state.is_some_and(|state| is_leaderless_here(shard, state)) {
            all.insert((delta.id, index));
        } else {
            all.remove(&(delta.id, index));
        }
    }
}

fn is_leaderless_here(shard: &Shard, state: &Partition) -> bool {
    let core = ShardIndex(shard.reactor.shard().0);
    state.leader.is_none() && state.core_on(shard.broker()) == Some(core)
}

fn leaderless(
    shard: &Shard,
    image: &ClusterImage,
    broker_epoch: i64,
    mut known: SortedMap<PartitionId, Leaderless>,
) -> SortedMap<PartitionId, Leaderless> {
    let (mut found, now) = (SortedMap::new(), shard.reactor.now());
    for &(topic, partition) in shard.cluster.leaderless.borrow().iter() {
        let state = image.topic_by_id(topic).and_then(|topic| topic.partition(partition));
        let Some(state) = state.filter(|state| is_leaderless_here(shard, state)) else { continue };
        let (id, epochs) =
            (PartitionId { topic, partition }, (state.partition_epoch, broker_epoch));
        let deadline = now + if has_outdated_isr(image, id) { RECOVERY_GRACE } else { GRACE };
        let new = Leaderless { epochs, leader_epoch: state.leader_epoch, deadline, reported: None };
        found.insert(id, known.remove(&id).filter(|old| old.epochs == epochs).unwrap_or(new));
    }
    let all = || image.topics().flat_map(|topic| &topic.partitions);
    debug_assert_eq!(found.len(), all().filter(|state| is_leaderless_here(shard, state)).count());
    found
}

/// Returns `None` while the log is being opened or truncated.
fn report(shard: &Shard, id: PartitionId, state: &Leaderless) -> Option<LogReport> {
    let has_waited = shard.reactor.now() >= state.deadline;
    let key = (id.topic, id.partition);
    let end = match shard.partitions.find(key) {
        Some(partition) if partition.leader_epoch() == state.leader_epoch => end_of(&partition.log),
        // A hanging disk must not block the election for ever.
        _ if has_waited || shard.partitions.is_offline(key) => None,
        _ => return None,
    };
    Some(LogReport { id, leader_epoch: state.leader_epoch.0, end, has_waited })
}

fn end_of(log: &Log) -> Option<LogEnd> {
    let (start, end) = (log.log_start().offset(), log.log_end().offset());
    // Not the latest epoch of the log: its leader may have written nothing.
    let last_epoch = (start < end).then(|| log.epoch_at(Offset(end.0 - 1)).0);
    log.is_online().then_some(LogEnd { last_epoch, offset: end.0 })
}

async fn send_changes(
    shard: &Rc<Shard>,
    epoch: i64,
    known: &mut SortedMap<PartitionId, Leaderless>,
) {
    let changed = known.iter().filter_map(|(&id, state)| {
        report(shard, id, state).filter(|report| state.reported != Some(*report))
    });
    let reports: Vec<LogReport> = changed.collect();
    if reports.is_empty() {
        return;
    }
    let all = LogReports { broker: shard.broker(), epoch, reports: reports.clone() };
    let submit = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            let submitted = shard.controller().submit_extension(Extension::ReportLogEnds(all));
            matches!(shard.reactor.timeout(SUBMIT_TIMEOUT, submitted).await, Ok(Ok(Outcome::Done)))
        }
    };
    let is_stored = shard.router.call(shard, CONTROLLER_SHARD, submit).await;
    for report in reports {
        known.entry(report.id).and_modify(|state| state.reported = is_stored.then_some(report));
    }
}
