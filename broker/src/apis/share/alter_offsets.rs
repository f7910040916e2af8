//! AlterShareGroupOffsets (KIP-932): sets the start offsets of a share group without members. It
//! discards the delivery counts and acknowledgements of these partitions.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_coordinator::group::Error;
use ringlane_share::state::UNRESOLVED;
use ringlane_sorted::SortedMap;
use ringlane_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestTopic as RequestedTopic,
    AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition as AlteredPartition,
    AlterShareGroupOffsetsResponseTopic as AlteredTopic,
};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;

use crate::apis::groups::share_state;
use crate::apis::{Handled, Request, topics};
use crate::cluster::features;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AlterShareGroupOffsetsRequest = request.decode()?;
    match alter(&request, &message).await {
        Ok(responses) => {
            request.answer(&AlterShareGroupOffsetsResponse { responses, ..Default::default() })
        }
        Err(error) => {
            request.audit(Resource::group(message.group_id), error.code, || json!({}));
            request.answer(&AlterShareGroupOffsetsResponse {
                error_code: error.code,
                error_message: Some(&error.message),
                ..Default::default()
            })
        }
    }
}

async fn alter<'a>(
    request: &Request,
    message: &AlterShareGroupOffsetsRequest<'a>,
) -> Result<Vec<AlteredTopic<'a>>, Error> {
    let group = Resource::group(message.group_id);
    features::require_share_groups(&request.shard)?;
    request.require(Operation::Read, group)?;
    let results: Vec<_> = message.topics.iter().map(|topic| validate(request, topic)).collect();
    let all = message.topics.iter().zip(&results).flat_map(|(asked, topic)| {
        let partitions = asked.partitions.iter().zip(&topic.partitions);
        partitions.map(move |(asked, result)| (topic, result, asked.start_offset))
    });
    // The last of repeated partitions counts.
    let valid: SortedMap<_, _> = (all.clone().filter(|(_, result, _)| result.error_code.is_none()))
        .map(|(topic, it, offset)| ((TopicId(topic.topic_id.0), it.partition_index), offset))
        .collect();
    let offsets = valid.into_iter().map(|((topic, index), offset)| {
        // In Kafka, such an offset is before the log, so the group continues at the log start.
        (topic, index, if offset < UNRESOLVED.0 { 0 } else { offset })
    });
    share_state::alter_offsets(&request.shard, message.group_id, offsets.collect()).await?;
    for (topic, result, offset) in all {
        let (topic, partition) = (topic.topic_name, result.partition_index);
        let details = || json!({ "topic": topic, "partition": partition, "offset": offset });
        request.audit(group, result.error_code, details);
    }
    Ok(results)
}

fn validate<'a>(request: &Request, asked: &RequestedTopic<'a>) -> AlteredTopic<'a> {
    let (topic_name, image) = (asked.topic_name, request.shard.image.current());
    let allowed = request.require(Operation::Read, Resource::topic(topic_name));
    let found = allowed.and_then(|()| topics::find(&image, topic_name, Uuid::ZERO));
    let partitions = asked.partitions.iter().map(|asked| {
        let error = match &found {
            Err(error) => Some(*error),
            Ok(topic) if topic.partition(PartitionIndex(asked.partition_index)).is_none() => {
                Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
            }
            Ok(_) => None,
        };
        AlteredPartition {
            partition_index: asked.partition_index,
            error_code: error.unwrap_or(ErrorCode::NONE),
            error_message: error.map(ErrorCode::message),
        }
    });
    let topic_id = found.as_ref().map_or(Uuid::ZERO, |topic| Uuid(topic.id.0));
    AlteredTopic { topic_name, topic_id, partitions: partitions.collect() }
}
