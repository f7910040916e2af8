//! DeleteRecords (KIP-107, KIP-204): moves the log start of partitions. The response waits until
//! the ISR has persisted it, so the records stay deleted after a crash or a failover.

use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::Offset;
use ringlane_controller::ClusterImage;
use ringlane_reactor::{Queue, ShardId};
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopicResult,
};
use serde_json::json;

use crate::apis::scatter::{PartitionResult, scatter};
use crate::apis::{Handled, Request, Started, topics};
use crate::partition::{Partition, PartitionKey};
use crate::shard::Shard;
use crate::tiering::{self, DeleteError};

/// Asks for all that is visible to go.
const HIGH_WATERMARK: i64 = -1;
/// Where a partition starts whose start could not be moved.
const UNKNOWN: i64 = -1;
/// How many partitions of a request are trimmed together, and so share a checkpoint.
const AT_ONCE_MAX: usize = 1024;

/// A partition's new start, on its way to the shard that owns it.
struct Work {
    key: PartitionKey,
    offset: i64,
}

type Deleted = PartitionResult<i64>;

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: DeleteRecordsRequest = request.decode()?;
    let works = locate_all(&request, &message, &shard.image.current());
    let timeout = Duration::from_millis(u64::try_from(message.timeout_ms).unwrap_or(0));
    let job = move |shard, works| delete_here(shard, works, timeout);
    let gather = scatter(&shard, works, job).await;
    drop(message);
    Ok(Started::Waiting(Box::pin(async move {
        let slots = gather.results().await;
        let Ok(message) = request.decode::<DeleteRecordsRequest>() else {
            return crate::apis::ResponseAction::Close(
                "internal error: the request could not be decoded a second time".into(),
            );
        };
        audit(&request, &message, &slots);
        request.respond_later(&answer(&message, &slots))
    })))
}

fn audit(request: &Request, message: &DeleteRecordsRequest, results: &[Deleted]) {
    let mut results = results.iter();
    for topic in &message.topics {
        for (asked, result) in topic.partitions.iter().zip(&mut results) {
            let (offset, code) = (result.unwrap_or(asked.offset), result.err());
            let details = || json!({ "partition": asked.partition_index, "offset": offset });
            request.audit(Resource::topic(topic.name), code.unwrap_or(ErrorCode::NONE), details);
        }
    }
}

fn locate_all(
    request: &Request,
    message: &DeleteRecordsRequest,
    image: &ClusterImage,
) -> Vec<PartitionResult<(ShardId, Work)>> {
    let shard = &request.shard;
    let works = message.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|asked| {
            request.require(Operation::Delete, Resource::topic(topic.name))?;
            let (owner, key) = topics::locate(shard, image, topic.name, asked.partition_index)?;
            if topics::is_internal(topic.name) {
                return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
            }
            Ok((owner, Work { key, offset: asked.offset }))
        })
    });
    works.collect()
}

/// `timeout` bounds the wait for the followers.
async fn delete_here(shard: Rc<Shard>, works: Vec<Work>, timeout: Duration) -> Vec<Deleted> {
    let (reactor, began) = (shard.reactor.clone(), shard.reactor.now());
    let delete = async move |work: Work| {
        let timeout = timeout.saturating_sub(shard.reactor.now() - began);
        delete(&shard, &work, timeout).await
    };
    reactor.for_each(Queue::Client, AT_ONCE_MAX, works, delete).await
}

async fn delete(shard: &Rc<Shard>, work: &Work, timeout: Duration) -> Deleted {
    let partition = topics::led(shard, work.key, -1)?;
    let start = delete_on_leader(shard, &partition, work).await?;
    match shard.reactor.timeout(timeout, partition.deleted_on_followers(Offset(start))).await {
        Ok(Ok(())) => Ok(start),
        Ok(Err(_)) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Err(_) => Err(ErrorCode::REQUEST_TIMED_OUT),
    }
}

/// Kafka's `Partition.deleteRecordsOnLeader`.
async fn delete_on_leader(shard: &Rc<Shard>, partition: &Partition, work: &Work) -> Deleted {
    if partition.access.get() == ringlane_mirror::Access::Changing {
        return Err(ErrorCode::LEADER_NOT_AVAILABLE);
    }
    if !partition.config().cleanup_policy.lets_clients_delete() || partition.is_mirror() {
        return Err(ErrorCode::POLICY_VIOLATION);
    }
    let high_watermark = partition.high_watermark();
    let needs_high_watermark = work.offset == HIGH_WATERMARK || work.offset > high_watermark.0;
    if needs_high_watermark && partition.is_undecided() {
        // The previous leader may have had a higher one. Clients retry on this error.
        return Err(ErrorCode::LEADER_NOT_AVAILABLE);
    }
    let offset = match work.offset {
        HIGH_WATERMARK => high_watermark.offset(),
        offset => Offset(offset),
    };
    if offset < Offset::ZERO || offset > high_watermark.offset() {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    match tiering::delete_records_before(shard, partition, offset).await {
        Ok(start) => Ok(start.0),
        Err(DeleteError::Head(_)) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Err(_) if partition.is_stopping() => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Err(error) => {
            tracing::warn!(topic = %partition.topic, "cannot delete records: {error}");
            Err(ErrorCode::KAFKA_STORAGE_ERROR)
        }
    }
}

/// The answer in the order of the request; a topic or partition that is named twice is answered once, with its last outcome.
fn answer<'a>(message: &DeleteRecordsRequest<'a>, slots: &[Deleted]) -> DeleteRecordsResponse<'a> {
    let mut outcomes = slots.iter();
    let mut results: SortedMap<&str, SortedMap<i32, Deleted>> = SortedMap::new();
    for topic in &message.topics {
        let partitions = results.entry(topic.name).or_default();
        for (asked, outcome) in topic.partitions.iter().zip(&mut outcomes) {
            partitions.insert(asked.partition_index, *outcome);
        }
    }
    let topics = results.into_iter().map(|(name, partitions)| DeleteRecordsTopicResult {
        name,
        partitions: partitions.into_iter().map(result).collect(),
    });
    DeleteRecordsResponse { topics: topics.collect(), ..Default::default() }
}

fn result((partition_index, deleted): (i32, Deleted)) -> DeleteRecordsPartitionResult {
    let (low_watermark, error_code) = match deleted {
        Ok(low_watermark) => (low_watermark, ErrorCode::NONE),
        Err(error_code) => (UNKNOWN, error_code),
    };
    DeleteRecordsPartitionResult { partition_index, low_watermark, error_code }
}
