//! DescribeShareGroupOffsets (KIP-932, KIP-1226): the start offset and the lag of share partitions.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{Offset, PartitionIndex};
use ringlane_controller::Topic;
use ringlane_share::state::Operation::Summarize;
use ringlane_share::state::{Response, State};
use ringlane_sorted::SortedSet;
use ringlane_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as RequestedGroup,
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as DescribedGroup,
    DescribeShareGroupOffsetsResponsePartition as DescribedPartition,
    DescribeShareGroupOffsetsResponseTopic as DescribedTopic,
};
use ringlane_wire::{ErrorCode, Uuid};

use super::log_bounds;
use crate::apis::groups::share_state;
use crate::apis::{Handled, Request};
use crate::cluster::features;
use crate::shard::Shard;
use crate::share::persister;

/// The name, the id and the partitions of each topic.
type Topics = Vec<(String, Uuid, Vec<DescribedPartition<'static>>)>;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeShareGroupOffsetsRequest = request.decode()?;
    // Repeating a large group would multiply the response.
    let (mut seen, mut results) = (SortedSet::new(), Vec::new());
    for group in message.groups.iter().filter(|group| seen.insert(group.group_id)) {
        results.push((group.group_id, describe_group(&request, group).await));
    }
    let groups = results.iter_mut().map(|(group_id, result)| {
        let error = result.as_ref().err().copied();
        let topics = result.iter_mut().flatten().map(|(name, id, partitions)| DescribedTopic {
            topic_name: name,
            topic_id: *id,
            partitions: std::mem::take(partitions),
        });
        DescribedGroup {
            group_id,
            topics: topics.collect(),
            error_code: error.unwrap_or(ErrorCode::NONE),
            error_message: error.map(ErrorCode::message),
        }
    });
    request.answer(&DescribeShareGroupOffsetsResponse {
        throttle_time_ms: 0,
        groups: groups.collect(),
    })
}

async fn describe_group(
    request: &Request,
    group: &RequestedGroup<'_>,
) -> Result<Topics, ErrorCode> {
    let shard = &request.shard;
    features::require_share_groups(shard)?;
    request.require(Operation::Describe, Resource::group(group.group_id))?;
    let wanted = match &group.topics {
        Some(all) => {
            all.iter().map(|it| (it.topic_name.to_owned(), it.partitions.clone())).collect()
        }
        None => visible_partitions(request, group.group_id).await?,
    };
    let (image, mut topics) = (shard.image.current(), Vec::new());
    for (name, partitions) in wanted {
        let allowed = request.require(Operation::Describe, Resource::topic(&name));
        topics.push(if let Some(topic) = image.topic(&name).filter(|_| allowed.is_ok()) {
            (
                name,
                Uuid(topic.id.0),
                describe_topic(shard, group.group_id, topic, &partitions).await,
            )
        } else {
            // As in Kafka, an unknown topic has no offsets and no error.
            let describe = |index| described(index, allowed.map(|()| State::default()), None);
            (name, Uuid::ZERO, partitions.into_iter().map(describe).collect())
        });
    }
    Ok(topics)
}

async fn visible_partitions(
    request: &Request,
    group_id: &str,
) -> Result<Vec<(String, Vec<i32>)>, ErrorCode> {
    let mut all = match share_state::partitions(&request.shard, group_id).await {
        Err(error) if error.code != ErrorCode::GROUP_ID_NOT_FOUND => return Err(error.code),
        result => result.unwrap_or_default(),
    };
    all.retain(|topic| request.is_allowed(Operation::Describe, Resource::topic(&topic.name)));
    Ok(all.into_iter().map(|topic| (topic.name, topic.partitions)).collect())
}

async fn describe_topic(
    shard: &Rc<Shard>,
    group_id: &str,
    topic: &Topic,
    partitions: &[i32],
) -> Vec<DescribedPartition<'static>> {
    let partitions = Vec::from_iter(SortedSet::from_iter(partitions.iter().copied()));
    let calls = partitions.iter().map(|&index| async move {
        topic.partition(PartitionIndex(index)).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        persister::call(shard, &persister::key(group_id, topic.id, index), Summarize).await
    });
    let summaries = persister::run_all(calls).await;
    let bounds = log_bounds::in_cluster(shard, topic, &partitions).await;
    let all = partitions.iter().zip(summaries);
    all.map(|(index, summary)| described(*index, summary, bounds.get(index))).collect()
}

fn described(
    index: i32,
    summary: Response,
    log: Option<&(i64, i64)>,
) -> DescribedPartition<'static> {
    let (error, state) = (summary.as_ref().err().copied(), summary.unwrap_or_default());
    DescribedPartition {
        partition_index: index,
        start_offset: state.start_offset.0,
        leader_epoch: state.leader_epoch.0,
        lag: log.and_then(|&(start, end)| state.lag(Offset(start), Offset(end))).unwrap_or(-1),
        error_code: error.unwrap_or(ErrorCode::NONE),
        error_message: error.map(ErrorCode::message),
    }
}
