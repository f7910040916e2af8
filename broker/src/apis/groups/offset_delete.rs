//! OffsetDelete (KIP-496): deletes offsets of topics that a group no longer consumes.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_coordinator::group::Response;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};
use serde_json::json;

use crate::apis::{Handled, Request, groups};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: OffsetDeleteRequest = request.decode()?;
    let deleted = delete_valid(&request, &message).await;
    let mut codes = match deleted {
        Ok(codes) => codes.into_iter(),
        Err(error_code) => {
            request.audit(Resource::group(message.group_id), error_code, || json!({}));
            return request.answer(&OffsetDeleteResponse { error_code, ..Default::default() });
        }
    };
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut codes).map(|(partition, error_code)| {
            let partition_index = partition.partition_index;
            let details = || json!({ "topic": topic.name, "partition": partition_index });
            request.audit(Resource::group(message.group_id), error_code, details);
            OffsetDeleteResponsePartition { partition_index, error_code }
        });
        OffsetDeleteResponseTopic { name: topic.name, partitions: partitions.collect() }
    });
    let topics = topics.collect();
    request.answer(&OffsetDeleteResponse { topics, ..Default::default() })
}

/// Deletes the offsets of the partitions that pass validation. Returns a code for every partition.
async fn delete_valid(
    request: &Request,
    message: &OffsetDeleteRequest<'_>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    request.require(Operation::Delete, Resource::group(message.group_id))?;
    if message.group_id.is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }
    let image = request.shard.image.current();
    let named = message.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| (topic.name, partition.partition_index))
    });
    let validated = named.map(|(topic, index)| {
        request.require(Operation::Read, Resource::topic(topic))?;
        let found = image.partition(topic, PartitionIndex(index));
        found.map(|_| (topic.to_owned(), index)).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    });
    let validated: Vec<_> = validated.collect();
    let valid = validated.iter().flatten().cloned().collect();
    let mut deleted = delete(request, message.group_id, valid).await?.into_iter();
    let codes = validated.into_iter().map(|partition| partition.err().or_else(|| deleted.next()));
    Ok(codes.map(|code| code.unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR)).collect())
}

/// Returns what became of each partition, in order.
async fn delete(
    request: &Request,
    group_id: &str,
    partitions: Vec<(String, i32)>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let name = group_id.to_owned();
    let answer = groups::ask(&request.shard, group_id, move |groups, token, now| {
        groups.delete_offsets(token, &name, &partitions, now)
    });
    match answer.await? {
        Response::DeleteOffsets(_, Ok(outcomes)) => {
            Ok(outcomes.into_iter().map(groups::code_of).collect())
        }
        Response::DeleteOffsets(_, Err(error)) => Err(groups::code(error)),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}
