//! ListOffsets (KIP-79, KIP-734): the earliest and the next offset, the first record at or after a
//! time, the record with the largest timestamp.

use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{LeaderEpoch, Offset, TimestampMs};
use ringlane_controller::ClusterImage;
use ringlane_reactor::{Queue, ShardId};
use ringlane_sorted::SortedMap;
use ringlane_storage::TimestampedOffset;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};

use crate::apis::scatter::{PartitionResult, scatter};
use crate::apis::{Handled, Request, error_versions, errors, topics};
use crate::partition::PartitionKey;
use crate::shard::Shard;

/// What a negative timestamp asks for.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// KIP-734.
const MAX_TIMESTAMP: i64 = -3;
/// KIP-405: the earliest offset on this broker's own disk.
const EARLIEST_LOCAL: i64 = -4;
/// KIP-1005: the last offset in the remote store.
const LATEST_TIERED: i64 = -5;
/// KIP-1023: the offset after that.
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The replica id of tools that compare replicas. Any replica responds, up to its log end.
const DEBUGGING_REPLICA: i32 = -2;

const REMOTE_SEARCHES_AT_ONCE: usize = 8;

struct Work {
    key: PartitionKey,
    asked: ListOffsetsPartition,
    read_committed: bool,
    is_debugging: bool,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: ListOffsetsRequest = request.decode()?;
    let works = locate_all(&request, &message, &shard.image.current());
    let timeout_ms = message.timeout_ms;
    let job = move |shard, works| look_up_here(shard, works, timeout_ms);
    let mut results = scatter(&shard, works, job).await.results().await.into_iter();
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
    let is_debugging = message.replica_id == DEBUGGING_REPLICA;
    let all = (message.topics.iter())
        .flat_map(|topic| topic.partitions.iter().map(|asked| (topic.name, asked)));
    let mut times_asked = SortedMap::new();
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
        let (owner, key) =
            topics::locate_replica(&request.shard, image, topic, asked.partition_index)?;
        Ok((owner, Work { key, asked: asked.clone(), read_committed, is_debugging }))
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
    timeout_ms: i32,
) -> Vec<PartitionResult<Option<TimestampedOffset>>> {
    let is_search =
        |work: &Work| work.asked.timestamp >= 0 || work.asked.timestamp == MAX_TIMESTAMP;
    if shard.tiering.cache.is_some() && works.iter().any(is_search) {
        return Box::pin(search_tiers(shard, works, timeout_ms)).await;
    }
    let mut results = Vec::with_capacity(works.len());
    for work in works {
        results.push(look_up(&shard, &work).await);
        shard.reactor.yield_if_due().await;
    }
    results
}

/// KIP-1075: searches that may wait for the remote store overlap, and have a deadline.
async fn search_tiers(
    shard: Rc<Shard>,
    works: Vec<Work>,
    timeout_ms: i32,
) -> Vec<PartitionResult<Option<TimestampedOffset>>> {
    let default_ms = shard.current_settings().remote_list_offsets_request_timeout_ms;
    let timeout_ms = if timeout_ms > 0 { timeout_ms as u64 } else { default_ms as u64 };
    let reactor = shard.reactor.clone();
    let deadline = reactor.now() + Duration::from_millis(timeout_ms);
    let search = async move |work: Work| {
        let left = deadline.saturating_since(shard.reactor.now());
        let found = shard.reactor.timeout(left, look_up(&shard, &work)).await;
        found.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT))
    };
    reactor.for_each(Queue::Client, REMOTE_SEARCHES_AT_ONCE, works, search).await
}

async fn look_up(shard: &Shard, work: &Work) -> PartitionResult<Option<TimestampedOffset>> {
    let find = if work.is_debugging { topics::held } else { topics::led };
    let partition = find(shard, work.key, work.asked.current_leader_epoch)?;
    let timestamp = work.asked.timestamp;
    // No consumer learns of an offset that it may not read.
    let visible = if work.is_debugging {
        partition.log_end()
    } else if work.read_committed {
        partition.last_stable_offset().offset()
    } else {
        partition.high_watermark().offset()
    };
    let needs_commit = !work.is_debugging && !matches!(timestamp, EARLIEST | EARLIEST_LOCAL);
    if needs_commit && partition.is_undecided() {
        // An earlier leader may have told a later end (KIP-207).
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    let failed = |error: ringlane_storage::ReadError| errors::of_read(&error);
    let without_timestamp = |offset: Offset, epoch: Option<LeaderEpoch>| {
        let leader_epoch = epoch.unwrap_or(partition.leader_epoch());
        Ok(Some(TimestampedOffset { offset, timestamp: TimestampMs::NONE, leader_epoch }))
    };
    let at = |offset: Offset| without_timestamp(offset, partition.epoch_at(offset));
    let uploaded_end = partition.remote_head().filter(|head| !head.is_empty()).map(|head| head.end);
    let found = match timestamp {
        LATEST => return without_timestamp(visible, None),
        EARLIEST => return at(partition.log_start()),
        EARLIEST_LOCAL => return at(partition.local_log_start().max(partition.log_start())),
        LATEST_TIERED => return uploaded_end.map_or(Ok(None), |end| at(end.plus(-1))),
        EARLIEST_PENDING_UPLOAD if !partition.is_tiered() => return Ok(None),
        EARLIEST_PENDING_UPLOAD => return at(uploaded_end.unwrap_or(partition.log_start())),
        MAX_TIMESTAMP => partition.max_timestamp().await.map_err(failed)?,
        at => partition.offset_for_timestamp(TimestampMs(at)).await.map_err(failed)?,
    };
    Ok(found.filter(|found| found.offset < visible))
}
