//! Waits until an appended batch may be acknowledged, as the producer's `acks` demands.

use ringlane_wire::ErrorCode;

use super::append::{AppendOptions, AppendedBatch};
use super::result::ProduceResult;
use crate::partition::{Acks, Unacknowledged};
use crate::shard::Shard;
use crate::shard::metrics::ProduceStage;

/// Returns the result for the producer, once it is certain.
pub(super) async fn acknowledge(
    shard: &Shard,
    batch: &AppendedBatch,
    options: &AppendOptions,
) -> ProduceResult {
    if let Err(error_code) = wait(shard, batch, options).await {
        return error_code.into();
    }
    let records = batch.appended.last_offset.0 - batch.appended.base_offset.0 + 1;
    ProduceResult {
        appended: Some((batch.partition.key, records.unsigned_abs())),
        base_offset: batch.appended.base_offset.0,
        log_append_time_ms: batch.appended.log_append_time_ms.unwrap_or(-1),
        log_start_offset: batch.partition.log_start().0,
        ..ErrorCode::NONE.into()
    }
}

/// The request's timeout bounds only the wait for other replicas, not the one for the local disk:
/// a producer that times out would write its records again.
async fn wait(
    shard: &Shard,
    batch: &AppendedBatch,
    options: &AppendOptions,
) -> Result<(), ErrorCode> {
    let end = batch.appended.last_offset.plus(1);
    let acknowledged = |acks| batch.partition.acknowledged(end, batch.epoch, acks);
    if options.acks == 0 {
        return Ok(());
    }
    let has_others = batch.partition.has_others();
    acknowledged(if has_others { Acks::Leader } else { Acks::All }).await.map_err(error_code_of)?;
    let durable_at =
        shard.metrics.end_stage(ProduceStage::Disk, batch.appended_at, shard.reactor.now());
    if !has_others || options.acks == 1 {
        return Ok(());
    }
    let replicated = shard.reactor.timeout(options.timeout, acknowledged(Acks::All)).await;
    shard.metrics.end_stage(ProduceStage::Replication, durable_at, shard.reactor.now());
    replicated.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?.map_err(error_code_of)
}

fn error_code_of(cause: Unacknowledged) -> ErrorCode {
    match cause {
        Unacknowledged::Gone => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Unacknowledged::Stopping | Unacknowledged::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        Unacknowledged::LogOffline => ErrorCode::KAFKA_STORAGE_ERROR,
        Unacknowledged::NotEnoughReplicas => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    }
}
