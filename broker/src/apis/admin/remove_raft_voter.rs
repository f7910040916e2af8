//! RemoveRaftVoter (KIP-853): a controller loses its vote, and goes on learning.

use ringlane_acl::{Operation, Resource};
use ringlane_controller::Member;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use serde_json::json;

use super::quorum;
use crate::apis::{Handled, Request, errors};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: RemoveRaftVoterRequest = request.decode()?;
    let removed = remove(&request, &message).await;
    let (error_code, error_message) = match &removed {
        Ok(()) => (ErrorCode::NONE, None),
        Err((code, text)) => (*code, Some(text.as_str())),
    };
    request.audit(Resource::CLUSTER, error_code, || json!({ "voter": message.voter_id }));
    request.answer(&RemoveRaftVoterResponse { throttle_time_ms: 0, error_code, error_message })
}

async fn remove(
    request: &Request,
    message: &RemoveRaftVoterRequest<'_>,
) -> Result<(), (ErrorCode, String)> {
    request.require(Operation::Alter, Resource::CLUSTER).map_err(errors::with_message)?;
    let shard = &request.shard;
    let (node, directory) = (message.voter_id, message.voter_directory_id);
    let image = shard.image.current();
    quorum::check_voter(image.cluster_id(), message.cluster_id, node, directory)?;
    let state = quorum::state(shard).await;
    let is_voter = state.members.iter().any(|known| {
        known.votes && known.member.node == node && known.member.directory == directory.0
    });
    if !is_voter {
        let text = format!(
            "Cannot remove voter {} from the set of voters {}",
            quorum::key(node, directory),
            quorum::voters(&state)
        );
        return Err((ErrorCode::VOTER_NOT_FOUND, text));
    }
    let member = Member { node, directory: directory.0, endpoints: Vec::new() };
    quorum::change_voter(shard, member, false).await
}
