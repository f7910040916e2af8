//! SyncGroup (KIP-345, KIP-559): the leader brings the assignment, everyone gets their part.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{Generation, RequestToken, Response, SyncRequest};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::sync_group::{SyncGroupRequest, SyncGroupResponse};

use crate::apis::{Handled, Request, Started, groups};

/// The first version in which a member must say its protocol (KIP-559).
const PROTOCOL_FROM: i16 = 5;

pub(crate) async fn handle(mut request: Request) -> Handled {
    let asked = {
        let message: SyncGroupRequest = request.decode()?;
        let names_protocol = message.protocol_type.is_some() && message.protocol_name.is_some();
        if request.version >= PROTOCOL_FROM && !names_protocol {
            return request.answer(&refusal(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
        }
        if let Err(error_code) = request.require(Operation::Read, Resource::group(message.group_id))
        {
            return request.answer(&refusal(error_code));
        }
        sync_request(&request, &message)
    };
    Ok(Started::Waiting(Box::pin(async move {
        request.release_frame();
        let group_id = asked.group_id.clone();
        let answer = groups::ask(&request.shard, &group_id, move |groups, token, now| {
            groups.sync(&SyncRequest { token, ..asked }, now)
        });
        match answer.await {
            Ok(Response::Sync(_, Ok(synced))) => request.respond_later(&SyncGroupResponse {
                protocol_type: synced.protocol_type.as_deref(),
                protocol_name: synced.protocol_name.as_deref(),
                assignment: &synced.assignment,
                ..Default::default()
            }),
            Ok(Response::Sync(_, Err(error))) => {
                request.respond_later(&refusal(groups::code(error)))
            }
            Ok(_) => request.respond_later(&refusal(ErrorCode::UNKNOWN_SERVER_ERROR)),
            Err(error_code) => request.respond_later(&refusal(error_code)),
        }
    })))
}

fn sync_request(request: &Request, message: &SyncGroupRequest) -> SyncRequest {
    let assignments = message
        .assignments
        .iter()
        .map(|assignment| (assignment.member_id.to_owned(), request.share(assignment.assignment)));
    SyncRequest {
        // The coordinator gives the real one.
        token: RequestToken(0),
        group_id: message.group_id.to_owned(),
        identity: groups::identity(message.member_id, message.group_instance_id),
        generation: Generation(message.generation_id),
        protocol_type: message.protocol_type.map(str::to_owned),
        protocol_name: message.protocol_name.map(str::to_owned),
        assignments: assignments.collect(),
    }
}

fn refusal(error_code: ErrorCode) -> SyncGroupResponse<'static> {
    SyncGroupResponse { error_code, ..Default::default() }
}
