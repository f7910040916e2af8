//! ListOffsets (KIP-79, KIP-734): the earliest and the next offset, the first record at or after a
//! time, the record with the largest timestamp.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_batch::{LeaderEpoch, Offset, TimestampMs};
use ringlane_controller::ClusterImage;
use ringlane_reactor::ShardId;
use ringlane_storage::TimestampedOffset;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};

use crate::apis::scatter::{PartitionResult, scatter};
use crate::apis::{Handled, Request, error_versions, errors, topics};
use crate::partition::PartitionKey;
use crate::security::{Operation, Resource};
use crate::shard::Shard;

/// What a negative timestamp asks for.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// KIP-734.
const MAX_TIMESTAMP: i64 = -3;
/// KIP-405: the earliest offset on this broker's own disk, where all of them are.
const EARLIEST_LOCAL: i64 = -4;
/// KIP-1005, KIP-1023: of what was moved to tiered storage, which there is none of.
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

struct Work {
    key: PartitionKey,
    asked: ListOffsetsPartition,
    read_committed: bool,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: ListOffsetsRequest = request.decode()?;
    let works = locate_all(&request, &message, &shard.image.current());
    let mut results = scatter(&shard, works, look_up_here).await.results().await.into_iter();
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut results);
        let partitions = partitions.map(|(asked, result)| response(&request, asked, result));
        ListOffsetsTopicResponse { name: topic.name, partitions: partitions.collect() }
    });
    let topics = topics.collect();
    request.answer(&ListOffsetsResponse { topics, ..Default::default() })
}

fn locate_all(
    request: &Request,
    message: &ListOffsetsRequest,
    image: &ClusterImage,
) -> Vec<PartitionResult<(ShardId, Work)>> {
    let read_committed = message.isolation_level == 1;
    let all = (message.topics.iter())
        .flat_map(|topic| topic.partitions.iter().map(|asked| (topic.name, asked)));
    let mut times_asked = BTreeMap::new();
    for (topic, asked) in all.clone() {
        *times_asked.entry((topic, asked.partition_index)).or_insert(0) += 1;
    }
    let works = all.map(|(topic, asked)| {
        request.require(Operation::Describe, Resource::topic(topic))?;
        if times_asked[&(topic, asked.partition_index)] > 1 {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if !is_known(asked.timestamp, request.version) {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        let (owner, key) = topics::locate(&request.shard, image, topic, asked.partition_index)?;
        Ok((owner, Work { key, asked: asked.clone(), read_committed }))
    });
    works.collect()
}

/// Whether that version of the API knows what the timestamp asks for.
fn is_known(timestamp: i64, version: i16) -> bool {
    match timestamp {
        LATEST | EARLIEST => true,
        MAX_TIMESTAMP => version >= 7,
        EARLIEST_LOCAL => version >= 8,
        LATEST_TIERED => version >= 9,
        EARLIEST_PENDING_UPLOAD => version >= 11,
        time => time >= 0,
    }
}

fn response(
    request: &Request,
    asked: &ListOffsetsPartition,
    result: PartitionResult<Option<TimestampedOffset>>,
) -> ListOffsetsPartitionResponse {
    let partition_index = asked.partition_index;
    let mut response = ListOffsetsPartitionResponse { partition_index, ..Default::default() };
    match result {
        Ok(Some(found)) => {
            response.timestamp = found.timestamp.0;
            response.offset = found.offset.0;
            if request.version >= 4 {
                response.leader_epoch = found.leader_epoch.0;
            }
        }
        Ok(None) => {}
        Err(error_code) => response.error_code = error_versions::known(request, error_code),
    }
    response
}

async fn look_up_here(
    shard: Rc<Shard>,
    works: Vec<Work>,
) -> Vec<PartitionResult<Option<TimestampedOffset>>> {
    let mut results = Vec::with_capacity(works.len());
    for work in works {
        results.push(look_up(&shard, &work).await);
    }
    results
}

async fn look_up(shard: &Shard, work: &Work) -> PartitionResult<Option<TimestampedOffset>> {
    let partition = topics::led(shard, work.key, work.asked.current_leader_epoch)?;
    let timestamp = work.asked.timestamp;
    // No consumer learns of an offset that it may not read.
    let visible = if work.read_committed {
        partition.last_stable_offset().offset()
    } else {
        partition.high_watermark().offset()
    };
    if partition.is_undecided() && !matches!(timestamp, EARLIEST | EARLIEST_LOCAL) {
        // An earlier leader may have told a later end (KIP-207).
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    let failed = |error: ringlane_storage::ReadError| errors::of_read(&error);
    let without_timestamp = |offset: Offset, epoch: Option<LeaderEpoch>| {
        let leader_epoch = epoch.unwrap_or(partition.leader_epoch());
        Ok(Some(TimestampedOffset { offset, timestamp: TimestampMs::NONE, leader_epoch }))
    };
    let found = match timestamp {
        LATEST => return without_timestamp(visible, None),
        EARLIEST | EARLIEST_LOCAL => {
            let offset = partition.log_start();
            return without_timestamp(offset, partition.epoch_at(offset));
        }
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => return Ok(None),
        MAX_TIMESTAMP => partition.max_timestamp().await.map_err(failed)?,
        at => partition.offset_for_timestamp(TimestampMs(at)).await.map_err(failed)?,
    };
    Ok(found.filter(|found| found.offset < visible))
}
