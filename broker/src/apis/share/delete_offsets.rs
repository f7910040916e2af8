//! DeleteShareGroupOffsets (KIP-932): makes a share group without members forget topics.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_coordinator::group::Error;
use ringlane_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic as DeletedTopic,
};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;

use crate::apis::groups::share_state;
use crate::apis::{Handled, Request, topics};
use crate::cluster::features;

const NO_OFFSETS: &str = "The share group has no offsets for this topic.";

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DeleteShareGroupOffsetsRequest = request.decode()?;
    match delete(&request, &message).await {
        Ok(responses) => {
            request.answer(&DeleteShareGroupOffsetsResponse { responses, ..Default::default() })
        }
        Err(error) => {
            request.audit(Resource::group(message.group_id), error.code, || json!({}));
            request.answer(&DeleteShareGroupOffsetsResponse {
                error_code: error.code,
                error_message: Some(&error.message),
                ..Default::default()
            })
        }
    }
}

async fn delete<'a>(
    request: &Request,
    message: &DeleteShareGroupOffsetsRequest<'a>,
) -> Result<Vec<DeletedTopic<'a>>, Error> {
    let (group, image) = (Resource::group(message.group_id), request.shard.image.current());
    features::require_share_groups(&request.shard)?;
    request.require(Operation::Delete, group)?;
    let names = message.topics.iter().map(|topic| topic.topic_name);
    let find = |name| -> Result<TopicId, ErrorCode> {
        request.require(Operation::Read, Resource::topic(name))?;
        Ok(topics::find(&image, name, Uuid::ZERO)?.id)
    };
    let found: Vec<_> = names.clone().map(find).collect();
    let valid = found.iter().flatten().copied().collect();
    let deleted = share_state::delete_offsets(&request.shard, message.group_id, valid).await?;
    let results = names.zip(found).map(|(topic_name, found)| {
        let (error_code, error_message) = match found {
            Ok(id) if deleted.contains(&id) => (ErrorCode::NONE, None),
            Ok(_) => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(NO_OFFSETS)),
            Err(error) => (error, Some(error.message())),
        };
        request.audit(group, error_code, || json!({ "topic": topic_name }));
        let topic_id = found.map_or(Uuid::ZERO, |id| Uuid(id.0));
        DeletedTopic { topic_name, topic_id, error_code, error_message }
    });
    Ok(results.collect())
}
