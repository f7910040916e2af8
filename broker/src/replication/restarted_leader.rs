//! Protects followers from a leader that may have started on a snapshot of its disk. A snapshot
//! looks like a crash, so only a follower with a longer log can reveal it.

use ringlane_batch::LeaderEpoch;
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
    // Deleted records have no epochs to compare, and must not return.
    let common = common_end(log, &own).max(log.start.min(recovered_end));
    let is_continuation = common == recovered_end && log.start >= own.start;
    if !is_continuation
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
