//! Removes records from the local log of a tiered partition, always after its head allows it.

use std::rc::Rc;

use ringlane_batch::{HighWatermark, Offset};
use ringlane_config::TopicConfig;
use ringlane_config::tiering::local_retention;
use ringlane_remote::Head;
use ringlane_storage::StorageError;

use super::heads;
use crate::cluster::mirroring::follows_log_start;
use crate::logs::retention::RetentionPass;
use crate::partition::Partition;
use crate::shard::Shard;

/// Why the log start has not moved.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeleteError {
    #[error(transparent)]
    Local(#[from] StorageError),
    #[error(transparent)]
    Head(#[from] ringlane_remote::Error),
}

/// Advances the log start of any led partition, durably, and returns it. The store is not needed:
/// the next round deletes the objects.
pub(crate) async fn delete_records_before(
    shard: &Rc<Shard>,
    partition: &Partition,
    offset: Offset,
) -> Result<Offset, DeleteError> {
    let epoch = partition.leader_epoch();
    let advance_head = async || {
        if !partition.is_tiered() {
            return Ok(());
        }
        let advance = |head: Head| Some(head.starting_at(offset));
        Box::pin(heads::commit(shard, partition, epoch, &advance)).await
    };
    advance_head().await?;
    partition.delete_records_before(offset.min(partition.high_watermark().offset())).await?;
    // Tiering may have been enabled meanwhile.
    advance_head().await?;
    Ok(partition.log_start())
}

/// Applies local retention. Followers take the resulting local log start from their leader.
pub(super) async fn evict(
    shard: &Rc<Shard>,
    partition: &Partition,
    config: &TopicConfig,
) -> Result<(), StorageError> {
    let Some(head) = partition.remote_head() else { return Ok(()) };
    let (log, before) = (&partition.log, partition.local_log_start());
    let limit = |end: Offset| HighWatermark::at(end.min(partition.retention_limit().offset()));
    if limit(head.start).offset() > before {
        partition.delete_records_before(limit(head.start).offset()).await?;
    }
    if config.remote_log_copy_disable && head.is_empty() && !follows_log_start(shard, partition) {
        RetentionPass::default().enforce(shard, partition).await?;
    } else {
        // A mirror compares its last batch with the source's, also while the store is down.
        let end = partition.log_end().plus(-i64::from(partition.is_mirror()));
        log.retain(local_retention(config), limit(head.end.min(end))).await?;
    }
    Ok(())
}

/// Returns the producer state that the evicted records have left, for a follower whose log starts
/// at `offset`. `None` if it needs none.
pub(crate) async fn producers_at(
    partition: &Partition,
    offset: Offset,
) -> Result<Option<Vec<u8>>, String> {
    // If the topic was once compacted, a transaction could stay open for want of its marker.
    if partition.remote_head().is_none() || partition.log.purged_end() > offset {
        return Ok(None);
    }
    let snapshot = partition.log.producers_at(offset).await.map_err(|error| error.to_string())?;
    snapshot.map(Some).ok_or_else(|| format!("the leader's log no longer starts at {offset}"))
}
