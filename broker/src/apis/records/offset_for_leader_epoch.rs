//! OffsetForLeaderEpoch (KIP-279, KIP-320): where an epoch ended, so that a consumer notices a log
//! that was truncated.

use std::cmp::Ordering;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{LeaderEpoch, PartitionIndex};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopicResult,
};

use crate::apis::{Handled, Request, scatter, topics};
use crate::partition::PartitionKey;
use crate::shard::Shard;

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: OffsetForLeaderEpochRequest = request.decode()?;
    let is_broker = request.is_allowed(Operation::ClusterAction, Resource::CLUSTER);
    let image = shard.image.current();
    let works = message.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|asked| {
            if !is_broker {
                request.require(Operation::Describe, Resource::topic(topic.topic))?;
            }
            // As in Kafka, a follower checks the epoch before its role. A leader that is cut off
            // learns from that whether it has a successor, also from a replica that was removed.
            if let Some(state) = image.partition(topic.topic, PartitionIndex(asked.partition))
                && (message.replica_id >= 0 || state.is_on(shard.broker()))
            {
                match asked.current_leader_epoch.cmp(&state.leader_epoch.0) {
                    Ordering::Less if asked.current_leader_epoch >= 0 => {
                        return Err(ErrorCode::FENCED_LEADER_EPOCH);
                    }
                    Ordering::Greater => return Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
                    _ => {}
                }
            }
            let (owner, key) = topics::locate(&shard, &image, topic.topic, asked.partition)?;
            Ok((owner, (key, asked.clone())))
        })
    });
    let mut ends = scatter::look_up(&shard, works, epoch_end).await.into_iter();
    let mut results = Vec::with_capacity(message.topics.len());
    for topic in &message.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (asked, end) in topic.partitions.iter().zip(&mut ends) {
            partitions.push(end.unwrap_or_else(|error_code| EpochEndOffset {
                error_code,
                partition: asked.partition,
                ..Default::default()
            }));
        }
        results.push(OffsetForLeaderTopicResult { topic: topic.topic, partitions });
    }
    request.answer(&OffsetForLeaderEpochResponse { topics: results, ..Default::default() })
}

fn epoch_end(
    shard: &Shard,
    (key, asked): (PartitionKey, OffsetForLeaderPartition),
) -> Result<EpochEndOffset, ErrorCode> {
    let partition = topics::led(shard, key, asked.current_leader_epoch)?;
    // Not limited by the high watermark, as in Kafka: a new leader's may be below what consumers
    // have read, and they would take that for a truncation.
    let end = partition.end_offset_for_epoch(LeaderEpoch(asked.leader_epoch));
    if partition.is_unconfirmed() && end.is_some_and(|(_, end)| end == partition.log_end()) {
        // Another replica may have more of this epoch, and the consumer would go back for nothing.
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let (leader_epoch, end_offset) = end.map_or((-1, -1), |(epoch, end)| (epoch.0, end.0));
    let partition = asked.partition;
    Ok(EpochEndOffset { error_code: ErrorCode::NONE, partition, leader_epoch, end_offset })
}
