//! AddRaftVoter (KIP-853): a controller that learns gets a vote.

use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{Endpoint, Member};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{AddRaftVoterRequest, AddRaftVoterResponse};
use serde_json::json;

use super::quorum;
use crate::apis::{Handled, Request, errors};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AddRaftVoterRequest = request.decode()?;
    let added = add(&request, &message).await;
    let (error_code, error_message) = match &added {
        Ok(()) => (ErrorCode::NONE, None),
        Err((code, text)) => (*code, Some(text.as_str())),
    };
    request.audit(Resource::CLUSTER, error_code, || json!({ "voter": message.voter_id }));
    request.answer(&AddRaftVoterResponse { throttle_time_ms: 0, error_code, error_message })
}

async fn add(
    request: &Request,
    message: &AddRaftVoterRequest<'_>,
) -> Result<(), (ErrorCode, String)> {
    request.require(Operation::Alter, Resource::CLUSTER).map_err(errors::with_message)?;
    let shard = &request.shard;
    let (node, directory) = (message.voter_id, message.voter_directory_id);
    let image = shard.image.current();
    quorum::check_voter(image.cluster_id(), message.cluster_id, node, directory)?;
    if message.listeners.is_empty() {
        let text = "The request didn't include an endpoint of the voter".to_owned();
        return Err((ErrorCode::INVALID_REQUEST, text));
    }
    let state = quorum::state(shard).await;
    if state.members.iter().any(|known| known.votes && known.member.node == node) {
        let text = format!(
            "The voter id for {} is already part of the set of voters {}.",
            quorum::key(node, directory),
            quorum::voters(&state)
        );
        return Err((ErrorCode::DUPLICATE_VOTER, text));
    }
    let endpoints = message.listeners.iter().map(|listener| Endpoint {
        listener: listener.name.to_owned(),
        host: listener.host.to_owned(),
        port: listener.port,
    });
    let member = Member { node, directory: directory.0, endpoints: endpoints.collect() };
    let adding = quorum::change_voter(shard, member, true);
    let Ok(timeout_ms @ 1..) = u64::try_from(message.timeout_ms) else { return adding.await };
    let added = shard.reactor.timeout(Duration::from_millis(timeout_ms), adding).await;
    added.unwrap_or_else(|_| {
        let text = format!("The voter was not added within {timeout_ms} ms; it may still be added");
        Err((ErrorCode::REQUEST_TIMED_OUT, text))
    })
}
