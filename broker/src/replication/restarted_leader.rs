//! Protects followers from a leader that may have started on a snapshot of its disk. A snapshot
//! looks like a crash, so only a follower's log can reveal it.

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_controller::{BrokerId, ClusterImage, LeaderTransfer, PartitionId};
use ringlane_isr::{LogSummary, Subscriber, UnseenLog, common_end};
use tracing::{error, info};

use crate::logs::disks::id_of;
use crate::partition::Partition;
use crate::shard::Shard;

/// Returns whether the log is as it was found at startup, and no leader has confirmed it, or is
/// still shorter than the one that took over from it.
pub(super) fn is_unverified(shard: &Shard, partition: &Partition) -> bool {
    shard.logs.disks.unverified.borrow().get(&partition.key) == Some(&partition.log_end())
        || is_overtaken(shard, partition)
}

pub(super) fn is_overtaken(shard: &Shard, partition: &Partition) -> bool {
    let overtaken = shard.logs.disks.overtaken.borrow();
    overtaken.get(&partition.key).is_some_and(|longer| partition.log_end() < *longer)
}

/// Describes the log on `broker` as unseen by this leader, which has not appended yet.
pub(super) fn unseen_log(partition: &Partition, broker: BrokerId) -> UnseenLog {
    let end = partition.log_end();
    let last_epoch = (partition.log_start() < end).then(|| partition.epoch_at(end.plus(-1)));
    let last_epoch = last_epoch.flatten().unwrap_or(LeaderEpoch::NONE);
    UnseenLog { broker, leader_epoch: partition.leader_epoch(), last_epoch, end }
}

/// Returns whether the subscription must be rejected, because it would truncate records that may be
/// committed. The follower takes over if this leader has appended nothing in their place.
pub(super) fn protects(
    shard: &Shard,
    partition: &Partition,
    follower: Subscriber,
    log: &LogSummary,
) -> bool {
    let image = shard.image.current();
    let Some(state) = image.partition(&partition.topic, partition.key.1) else { return false };
    if !state.is_on(follower.broker) {
        return false;
    }
    // An electable follower takes over after the ordinary comparison.
    let is_electable = state.isr.iter().chain(&state.elr).any(|other| *other == follower.broker);
    let is_guarded = !is_electable && !partition.accepts_loss();
    let lost = is_guarded.then(|| lost_records(&image, partition, follower.broker, log)).flatten();
    let fork = lost.filter(|(unseen, _)| !is_unchanged(partition, unseen)).map(|(_, from)| from);
    note_fork(partition, follower.broker, log, fork);
    if fork.is_some() {
        return true;
    }
    // A replica that has lost its first segments also starts later, but it is not electable.
    let is_newer = log.end > partition.log_end() || is_electable && partition.is_behind(log);
    let must_yield = lost.is_some()
        || is_newer && must_yield(shard, &image, partition, (follower.broker, is_electable), log);
    if must_yield && image.is_eligible(follower.broker) {
        shard.logs.disks.overtaken.borrow_mut().insert(partition.key, log.end);
        hand_over(shard, partition, follower);
    }
    must_yield
}

/// Returns whether a newer log continues this leader's with changes that may be committed.
fn must_yield(
    shard: &Shard,
    image: &ClusterImage,
    partition: &Partition,
    (broker, is_electable): (BrokerId, bool),
    log: &LogSummary,
) -> bool {
    let own = with_remote_epoch(partition);
    let is_guarded = !is_electable && !partition.accepts_loss();
    // This leader may have copied its log from one that was restored.
    let lacks_committed =
        log.high_watermark > Some(own.end) && log.start >= own.start && is_guarded;
    let is_unseen = |unseen: UnseenLog| unseen.broker == broker && is_unchanged(partition, &unseen);
    let may_lack_committed = is_unverified(shard, partition)
        || partition.is_gated()
        || UnseenLog::all(image, id_of(partition.key)).any(is_unseen);
    // An empty log has no epochs to compare, but only a deletion empties an electable one.
    let has_deleted_all = is_electable && log.start == own.end && log.end == own.end;
    (lacks_committed || may_lack_committed) && (has_deleted_all || continues(log, &own, own.end))
}

/// Returns whether the log still ends where it did when a leader went on without `unseen`.
fn is_unchanged(partition: &Partition, unseen: &UnseenLog) -> bool {
    let now = unseen_log(partition, unseen.broker);
    (now.last_epoch, now.end) == (unseen.last_epoch, unseen.end)
}

/// Returns the election that has missed records which `log` knows to be committed, and their first
/// offset. An unclean election leaves no [`UnseenLog`], so it is never found.
fn lost_records(
    image: &ClusterImage,
    partition: &Partition,
    broker: BrokerId,
    log: &LogSummary,
) -> Option<(UnseenLog, Offset)> {
    let stored = UnseenLog::all(image, id_of(partition.key)).filter(|it| it.broker == broker);
    let gate = partition.append_gate.borrow().clone();
    let awaited = gate.filter(|gate| gate.witnesses().contains(&broker));
    let epoch_at = |offset| partition.epoch_at(offset).filter(|_| offset < partition.log_end());
    stored
        .chain(awaited.map(|_| unseen_log(partition, broker)))
        .find_map(|unseen| Some((unseen, unseen.lost_from(log, partition.log_start(), epoch_at)?)))
}

/// Notes from where a follower's committed records conflict with this leader's, if they do. Both
/// were acknowledged, so only the operator can choose.
fn note_fork(partition: &Partition, broker: BrokerId, log: &LogSummary, fork: Option<Offset>) {
    let mut forked = partition.forked.borrow_mut();
    let Some(from) = fork else { return forked.retain(|other| *other != broker) };
    if forked.contains(&broker) {
        return;
    }
    forked.push(broker);
    let (topic, broker, end) = (&partition.topic, broker.0, log.high_watermark.unwrap_or(log.end));
    error!(%topic, partition = partition.key.1.0,
        "broker {broker} has committed records from offset {from} to {end} that this leader lacks, \
         because a replica was restored from a snapshot and has taken other records since. Broker \
         {broker} keeps its log and stays out of sync. To keep the leader's records, set \
         unclean.leader.election.enable=true on the topic until it is in sync: broker {broker} \
         then saves its own under truncated/. To keep those of broker {broker}, stop the replicas \
         that are in sync and run an unclean election"
    );
}

/// Returns the leader's summary. If its log starts where the uploaded records end, their last epoch
/// is added: a log that was restarted there has none to compare.
fn with_remote_epoch(partition: &Partition) -> LogSummary {
    let mut own = partition.summary();
    if let Some(head) = partition.remote_head().filter(|head| head.end == own.start)
        && let Some(epoch) = head.epoch_at(head.end)
        && own.epochs.first().is_none_or(|first| first.0 > epoch)
    {
        own.epochs.insert(0, (epoch, head.start));
        own.start = Offset::ZERO;
    }
    own
}

/// Returns whether the follower's records continue those that the leader has before `end`.
fn continues(follower: &LogSummary, leader: &LogSummary, end: Offset) -> bool {
    let first = follower.epochs.first().filter(|_| follower.start < follower.end);
    let Some((first_epoch, _)) = first else { return false };
    if follower.start >= end {
        // No record is left to compare. An older epoch was overruled by an unclean election.
        return leader.epochs.iter().all(|(epoch, at)| *at >= end || epoch <= first_epoch);
    }
    // Only committed records are worth bringing deleted ones back.
    let is_worth_it = follower.start >= leader.start || follower.high_watermark > Some(end);
    is_worth_it && common_end(follower, leader) == end
}

/// Stops appending, and asks the controller to let the follower lead.
fn hand_over(shard: &Shard, partition: &Partition, follower: Subscriber) {
    let ((topic, index), leader_epoch) = (partition.key, partition.leader_epoch().0);
    partition.log.fence(LeaderEpoch(leader_epoch + 1));
    let transfer = LeaderTransfer {
        id: PartitionId { topic, partition: index },
        leader_epoch,
        successor: follower.broker,
        successor_epoch: follower.broker_epoch,
    };
    if shard.logs.disks.transfers.borrow_mut().insert(partition.key, transfer).is_none() {
        let (topic, broker) = (&partition.topic, follower.broker.0);
        info!(%topic, partition = index.0,
            "broker {broker} has a newer log and takes over as leader"
        );
        shard.logs.disks.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(start: i64, end: i64, epochs: &[(i32, i64)]) -> LogSummary {
        let epochs = epochs.iter().map(|(epoch, at)| (LeaderEpoch(*epoch), Offset(*at))).collect();
        LogSummary::new(Offset(start), None, Offset(end), epochs)
    }

    #[test]
    fn only_the_same_history_continues_a_log() {
        let leader = log(1, 5, &[(2, 1), (4, 5)]);
        let check = |follower| continues(&follower, &leader, Offset(5));
        assert!(check(log(1, 9, &[(2, 1)])));
        assert!(check(log(8, 9, &[(2, 8)])), "retention has passed the snapshot");
        assert!(!check(log(1, 9, &[(2, 1), (3, 4)])), "it diverges earlier");
        assert!(!check(log(8, 9, &[(0, 8)])), "it lost an unclean election");
        assert!(!check(log(6, 6, &[])), "it was being emptied");
        assert!(!check(log(0, 9, &[(2, 0)])), "it has missed a DeleteRecords");
    }
}
