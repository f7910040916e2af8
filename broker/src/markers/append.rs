//! Appends a marker to a partition that this broker leads.

use std::rc::Rc;

use ringlane_batch::{EndMarker, PartitionIndex, TimestampMs};
use ringlane_coordinator::group::Effects;
use ringlane_mirror::Access;
use ringlane_reactor::ShardId;
use ringlane_storage::{AppendError, Origin};
use ringlane_wire::ErrorCode;

use super::Marker;
use crate::partition::{Acks, Partition, PartitionKey, Unacknowledged};
use crate::shard::clock::Bias;
use crate::shard::{Reply, Shard};

/// Starts the append on the partition's shard. Markers are appended in the order of submission.
/// The reply is ready when the ISR has the marker, or with the reason why it does not.
pub(crate) async fn submit(
    shard: &Rc<Shard>,
    topic: &str,
    index: PartitionIndex,
    marker: Marker,
) -> Reply<ErrorCode> {
    let image = shard.image.current();
    let found = image.topic(topic).and_then(|topic| Some((topic.id, topic.partition(index)?)));
    let Some((id, partition)) = found else {
        return Reply::Ready(Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    };
    let Some(leader) = partition.leader_core().filter(|core| core.broker == shard.broker()) else {
        return Reply::Ready(Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    };
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { append(&shard, (id, index), marker).await.err().unwrap_or(ErrorCode::NONE) }
    };
    shard.router.submit(shard, ShardId(leader.core.0), job).await
}

async fn append(shard: &Shard, key: PartitionKey, marker: Marker) -> Result<(), ErrorCode> {
    let partition = writable(shard, key)?;
    if partition.access.get() == Access::Mirror {
        // It has become a mirror, and its source has ended the transaction.
        return Ok(());
    }
    // A group coordinator that is still loading would miss the marker.
    let groups = shard.groups.find(key.1).filter(|groups| groups.log.is_of(key));
    if let Some(groups) = &groups {
        groups.with(|_, _| ((), Effects::default()))?;
    }
    let Marker { producer, committed, coordinator_epoch, version } = marker;
    let now_ms = shard.cluster.clock.get().timestamp_ms(&shard.reactor, Bias::Earlier);
    let batch = EndMarker { committed, coordinator_epoch };
    let mut batch = batch.encode(producer.id, producer.epoch, TimestampMs(now_ms));
    let epoch = partition.leader_epoch();
    let appended = partition.append(&mut batch, Origin::Coordinator(version), now_ms).await;
    let appended = appended.map_err(|error| error_code(&error))?;
    let replicated = partition.acknowledged(appended.last_offset.plus(1), epoch, Acks::All).await;
    replicated.map_err(|reason| match reason {
        Unacknowledged::Gone => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Unacknowledged::NotEnoughReplicas => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    })?;
    let Some(groups) = groups else { return Ok(()) };
    groups.with(|groups, _| {
        groups.complete_transaction(producer.id, committed, appended.base_offset);
        ((), Effects::default())
    })
}

/// Returns the partition if a marker could be committed to it now. Below min ISR, every retry
/// would add another marker to the log.
fn writable(shard: &Shard, key: PartitionKey) -> Result<Rc<Partition>, ErrorCode> {
    if shard.partitions.is_offline(key) {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    let led = shard.partitions.find(key).filter(|found| found.leads() && !found.is_stopping());
    let partition = led.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    let may_append = partition.has_enough_in_sync() && !partition.is_unconfirmed();
    if may_append { Ok(partition) } else { Err(ErrorCode::NOT_ENOUGH_REPLICAS) }
}

fn error_code(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::InvalidProducerEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        AppendError::FencedCoordinator { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        AppendError::FencedLeaderEpoch { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        AppendError::LargerThanSegment { .. } => ErrorCode::RECORD_LIST_TOO_LARGE,
        AppendError::Malformed(_) => ErrorCode::CORRUPT_MESSAGE,
        AppendError::StorageFull | AppendError::Offline(_) => ErrorCode::KAFKA_STORAGE_ERROR,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}
