//! Gives partitions the heads of their remote data, and keeps new leaders consistent with them.
//!
//! Uploaded records are never overruled. A replica that is elected with a log that does not
//! continue them restarts its log at their end before it leads.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{EndMarker, Offset, ProducerEpoch, ProducerId, TimestampMs};
use ringlane_controller::{ClusterImage, RecordKind};
use ringlane_reactor::Queue;
use ringlane_remote::Head;
use ringlane_storage::{Origin, TransactionVersion};
use tracing::warn;

use super::mirroring::open_transactions;
use crate::partition::{Alignment, Partition, RemoteLog};
use crate::replication;
use crate::shard::Shard;
use crate::shard::tiering::{head_record, parse_head_key};

const RETRY: Duration = Duration::from_secs(1);

/// Applies the heads that have changed since `before`.
pub(super) fn take_all(shard: &Shard, before: &ClusterImage, image: &ClusterImage) {
    let [old, new] = [before, image].map(|image| image.record_table(RecordKind::REMOTE_HEADS));
    if old.is_same(&new) {
        return;
    }
    for key in new.keys_changed_since(&old).filter_map(parse_head_key) {
        if let Some(partition) = shard.partitions.find(key) {
            take(shard, image, &partition);
        }
    }
}

/// Applies the head that `image` has for a partition.
pub(super) fn take(shard: &Shard, image: &ClusterImage, partition: &Rc<Partition>) {
    let Some(record) = head_record(image, partition.key) else { return };
    match Head::decode(&record.bytes) {
        Some(head) => RemoteLog::update(partition, shard.tiering.cache.as_ref(), head),
        None => partition.log.go_offline("this release cannot read its remote metadata"),
    }
}

/// Returns whether the log must restart before the replica takes its role. The followers of a
/// restored topic do so, too, and thus stay in the ISR.
pub(super) fn must_restart(partition: &Partition, is_elected: bool) -> bool {
    partition.remote_head().is_some_and(|head| {
        let is_restored = head.is_restored && partition.log_end() == Offset::ZERO;
        (is_elected || is_restored)
            && !partition.leads()
            && !head.is_continued_by(&partition.log)
            && partition.log.is_offline().is_none()
    })
}

/// Restarts the log of a replica without a role, unless a later image has given it one.
pub(super) async fn restart(shard: &Shard, partition: &Partition) {
    let is_idle = partition.followed().is_none() && !partition.is_being_cut();
    let head = partition.remote_head().filter(|_| is_idle && must_restart(partition, true));
    let Some(head) = head else { return };
    let (topic, index, start) = (&partition.topic, partition.key.1.0, head.end);
    if !head.is_restored {
        warn!(
            %topic, partition = index, log_end = partition.log_end().0,
            "the new leader lacks uploaded records: its log continues after them, at offset {start}"
        );
    }
    let restarted = async {
        replication::save_truncated(shard, partition, start).await.map_err(|e| e.to_string())?;
        let reset = Alignment::Reset { start, purged_end: Offset::ZERO };
        partition.align(reset).await.map_err(|error| error.to_string())
    };
    let restarted = restarted.await;
    // No follower has confirmed the new log either.
    if let Some(end) = shard.logs.disks.unverified.borrow_mut().get_mut(&partition.key) {
        *end = partition.log_end();
    }
    if let Err(error) = restarted {
        warn!(%topic, partition = index, "cannot restart the log, and retries: {error}");
        shard.reactor.sleep(RETRY).await;
    }
}

/// Writes the markers of uploaded transactions again if an unclean election or a restart of the log
/// has lost them. The coordinator will not, so they would hang or end like their producers' next
/// ones.
pub(super) fn end_uploaded_transactions(shard: &Shard, partition: &Rc<Partition>) {
    let Some(head) = partition.remote_head().filter(|_| partition.leads()) else { return };
    let markers = lost_markers(&head, partition);
    // A mirror copies the markers again.
    if markers.is_empty() || partition.is_mirror() {
        return;
    }
    let (partition, now_ms) = (partition.clone(), shard.reactor.wall_clock_ms());
    let append = async move {
        for (id, producer_epoch, marker) in markers {
            // The coordinator's marker and the producer's next transaction may have come first.
            if !is_lost(&head, &partition, id) {
                continue;
            }
            let mut batch = marker.encode(id, producer_epoch, TimestampMs(now_ms));
            let origin = Origin::Coordinator(TransactionVersion::V1);
            if let Err(error) = partition.append(&mut batch, origin, now_ms).await {
                warn!(topic = %partition.topic, "cannot end the transaction of {id}: {error}");
            }
        }
    };
    shard.reactor.spawn(Queue::Client, append).detach();
}

/// Every transaction that begins among the uploaded records has ended, and was committed unless the
/// head lists it.
fn lost_markers(head: &Head, partition: &Partition) -> Vec<(ProducerId, ProducerEpoch, EndMarker)> {
    let open = open_transactions(partition).into_iter();
    let open = open.map(|open| (open.producer_id, open.producer_epoch, open.coordinator_epoch));
    let is_restarted = partition.log_end() < head.end.plus(head.aborting.len() as i64);
    let unknown = head.aborting.iter().map(|id| (ProducerId(*id), ProducerEpoch(0), -1));
    let unknown = unknown.filter(|(id, ..)| is_restarted && !partition.knows_producer(*id));
    let lost = open.filter(|(id, ..)| is_lost(head, partition, *id)).chain(unknown);
    let marker = |(id, epoch, coordinator_epoch): (ProducerId, _, _)| {
        (id, epoch, EndMarker { committed: !head.aborting.contains(&id.0), coordinator_epoch })
    };
    lost.map(marker).collect()
}

fn is_lost(head: &Head, partition: &Partition, producer: ProducerId) -> bool {
    match partition.log.transaction_of(producer) {
        Some(open) => (head.start..head.end).contains(&open.first_offset),
        None => !partition.knows_producer(producer),
    }
}
