//! Protects followers from a leader that may have started on a snapshot of its disk. A snapshot
//! looks like a crash, so only a follower with a longer log can reveal it.

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_controller::{LeaderTransfer, MetadataLevel, PartitionId};
use tracing::{error, info};

use crate::partition::{LogSummary, Partition, Subscriber, common_end};
use crate::shard::Shard;

/// Returns whether the subscription must be rejected, because it would truncate records that
/// continue the log which this leader found at startup.
pub(super) fn protects(
    shard: &Shard,
    partition: &Partition,
    follower: Subscriber,
    log: &LogSummary,
) -> bool {
    let recovered_end = shard.disks.unverified.borrow().get(&partition.key).copied();
    let Some(recovered_end) = recovered_end.filter(|end| *end < log.end) else { return false };
    let (own, image) = (partition.summary(), shard.image.current());
    let Some(state) = image.partition(&partition.topic, partition.key.1) else { return false };
    if !continues(log, &own, recovered_end)
        || !state.is_on(follower.broker)
        || image.metadata_level() < MetadataLevel::V2
    {
        return false;
    }
    if own.end == recovered_end {
        if image.is_eligible(follower.broker) {
            hand_over(shard, partition, follower);
        }
        return true;
    }
    // An electable follower takes over after the ordinary comparison.
    let is_electable = state.isr.iter().chain(&state.elr).any(|other| *other == follower.broker);
    let config = partition.config();
    let accepts_loss = !config.durable || config.unclean_leader_election_enable;
    let has_forked = !is_electable && !accepts_loss && log.high_watermark > Some(recovered_end);
    if has_forked {
        error!(
            topic = %partition.topic,
            partition = partition.key.1.0,
            "broker {} has committed records from offset {recovered_end} that this leader lacked \
             at startup and has written others for: that replica stays out of the ISR; copy its \
             log elsewhere, then restart this broker to truncate it",
            follower.broker.0
        );
    }
    has_forked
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
    if shard.disks.transfers.borrow_mut().insert(partition.key, transfer).is_none() {
        let (topic, broker) = (&partition.topic, follower.broker.0);
        info!(%topic, partition = index.0, "broker {broker} has a longer log and takes over");
        shard.disks.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(start: i64, end: i64, epochs: &[(i32, i64)]) -> LogSummary {
        let epochs = epochs.iter().map(|(epoch, at)| (LeaderEpoch(*epoch), Offset(*at))).collect();
        LogSummary { start: Offset(start), high_watermark: None, end: Offset(end), epochs }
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
