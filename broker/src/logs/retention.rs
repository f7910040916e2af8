//! The task of each shard that removes old segments of its partitions, again and again (`LogManager.cleanupLogs`).

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{HighWatermark, Offset};
use ringlane_reactor::{join_all, race};
use ringlane_storage::{LogManager, Retention, StorageError};

use super::disks::is_in_cluster;
use crate::partition::Partition;
use crate::shard::Shard;
use crate::{cluster, share};

/// The time between the passes over a full disk, where producers wait for the space.
const FULL_INTERVAL: Duration = Duration::from_secs(2);

/// Applies retention to partitions, with settings that are current. A broker that was frozen or is
/// cut off may have missed a longer retention, and its log start spreads once it leads.
#[derive(Default)]
pub(crate) struct RetentionPass {
    /// Found out when the first records are due.
    has_current_settings: Option<bool>,
    is_clock_right: Option<bool>,
}

impl RetentionPass {
    /// Removes the expired segments of a partition, and returns their number.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub(crate) async fn enforce(
        &mut self,
        shard: &Rc<Shard>,
        partition: &Partition,
    ) -> Result<usize, StorageError> {
        let (log, start) = (&partition.log, partition.log.log_start().offset());
        let mut end = expired_end(shard, partition).await?.max(start);
        if is_in_cluster(&shard.image.current()) {
            if end > start && self.has_current_settings.is_none() {
                self.has_current_settings = Some(cluster::confirm_settings(shard).await);
            }
            if self.has_current_settings != Some(true) {
                end = start;
            }
            if end > start && self.is_clock_right.is_none() {
                self.is_clock_right = Some(Box::pin(cluster::clocks::confirm(shard)).await);
            }
            if end > start && self.is_clock_right == Some(false) {
                let by_size = Retention { ms: -1, bytes: log.config().retention_bytes };
                end = log.expired_end(by_size, HighWatermark::at(end)).await?.max(start);
            }
        }
        if shard.has_pending_settings(partition) {
            end = log.log_start().offset();
        }
        if share::retention::may_wait(shard, partition) {
            end = log.retention_end(HighWatermark::at(end)).await?.max(log.log_start().offset());
            end = end.min(Box::pin(share::retention::limit(shard, partition, end)).await);
        }
        log.enforce_retention(HighWatermark::at(end.min(partition.retention_limit().offset())))
            .await
    }
}

/// Returns the offset before which the segments have expired, without the steps of the clock that
/// are held back.
async fn expired_end(shard: &Shard, partition: &Partition) -> Result<Offset, StorageError> {
    let (log, limit) = (&partition.log, partition.retention_limit());
    loop {
        let (ms, bytes) = (log.config().retention_ms, log.config().retention_bytes);
        let (held_ms, mut end) = (shard.reactor.held_back_ms(ms), log.retention_end(limit).await?);
        if held_ms > 0 {
            let longer = Retention { ms: ms.saturating_add(held_ms), bytes };
            end = log.expired_end(longer, HighWatermark::at(end)).await?;
        }
        // The log reads the wall clock itself, which may have been set meanwhile.
        if shard.reactor.held_back_ms(ms) == held_ms {
            return Ok(end);
        }
    }
}

/// Returns how long the files of a deleted log stay. As in Kafka, no topic overrides that.
pub(crate) fn delete_delay(settings: &ringlane_config::BrokerConfig) -> Duration {
    Duration::from_millis(settings.log_segment_delete_delay_ms.unsigned_abs())
}

/// Looks after the shard's partitions for as long as the shard lives.
pub(crate) async fn run(shard: Rc<Shard>) {
    // A disk that hangs must not keep the others from freeing space.
    let directories = shard.partitions.directories();
    join_all(directories.map(|(_, logs)| Box::pin(run_in(&shard, logs))).collect()).await;
}

/// Waits for `log.retention.check.interval.ms`, or briefly if the disk is full. A change of the
/// metadata may have lowered a retention, and a refused append shows that the disk has filled up.
async fn next_pass(shard: &Shard, logs: &LogManager) {
    let interval = Duration::from_millis(shard.config.log_retention_check_interval_ms as u64);
    let until_full = async {
        while !is_full(shard, logs) {
            race(shard.image.changed(), shard.logs.disks.changed.notified()).await;
            // One look at the disk covers a burst of changes.
            shard.reactor.sleep(FULL_INTERVAL / 4).await;
        }
        shard.reactor.sleep(FULL_INTERVAL).await;
    };
    _ = shard.reactor.timeout(interval, until_full).await;
}

/// Refused appends count, too, because the free space does not show a quota.
fn is_full(shard: &Shard, logs: &LogManager) -> bool {
    let disks = &shard.logs.disks;
    let is_refusing =
        disks.watched.borrow().iter().any(|(key, health)| {
            health.writes.is_present() && shard.partitions.find(*key).is_some()
        });
    // Asking a hung file system could block the shard.
    is_refusing || disks.hangs.is_empty() && logs.device().is_filling()
}

/// Returns why a partition has just lost segments.
fn reason(partition: &Partition, has_same_start: bool) -> String {
    let config = partition.log.config();
    let bytes = u64::try_from(config.retention_bytes).ok();
    match bytes.filter(|limit| partition.log.size_bytes() >= *limit) {
        _ if has_same_start => "its log start offset".to_owned(),
        Some(limit) => format!("retention.bytes={limit}"),
        None => format!("retention.ms={}", config.retention_ms),
    }
}

async fn run_in(shard: &Rc<Shard>, logs: &LogManager) {
    let directory = logs.directory();
    loop {
        next_pass(shard, logs).await;
        let mut pass = RetentionPass::default();
        for partition in shard.partitions.all() {
            // A tiered log loses a segment only after its upload, in `tiering`.
            // A mirror's log start follows its source.
            if partition.log.directory().parent() != Some(directory)
                || !partition.log.is_online()
                || partition.is_tiered()
                || cluster::mirroring::follows_log_start(shard, &partition)
            {
                continue;
            }
            let start_before = partition.log.log_start();
            match pass.enforce(shard, &partition).await {
                Ok(0) => {}
                Ok(count) => {
                    let (topic, index) = (&partition.topic, partition.key.1);
                    let start = partition.log.log_start();
                    let reason = reason(&partition, start == start_before);
                    tracing::info!(
                        "removed {count} old segments of {topic}-{index}, which now starts at \
                         {start}, because of {reason}"
                    );
                }
                Err(_) if partition.is_stopping() || partition.is_gone() => {}
                Err(error) => {
                    let log = partition.log.directory();
                    tracing::warn!(log = %log.display(), "cannot remove old segments: {error}");
                }
            }
            shard.reactor.yield_now().await;
        }
    }
}
