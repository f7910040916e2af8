//! JoinGroup (KIP-62, KIP-345, KIP-394, KIP-559, KIP-814): waits until the group's next generation is complete.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{
    JoinRequest, Joined, Protocol, RequestToken, Response, new_member_id,
};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::join_group::{
    JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember,
};

use crate::apis::{Handled, Request, Started, groups};

pub(crate) async fn handle(mut request: Request) -> Handled {
    let asked = {
        let message: JoinGroupRequest = request.decode()?;
        if let Err(error_code) = request.require(Operation::Read, Resource::group(message.group_id))
        {
            return Ok(Started::Done(refuse(&request, error_code, "")));
        }
        join_request(&request, &message)
    };
    Ok(Started::Waiting(Box::pin(async move {
        request.release_frame();
        let group_id = asked.group_id.clone();
        let answer = groups::ask(&request.shard, &group_id, move |groups, token, now| {
            groups.join(&JoinRequest { token, ..asked }, now)
        });
        match answer.await {
            Ok(Response::Join(_, Ok(joined))) => {
                request.respond_later(&response(&request, &joined))
            }
            Ok(Response::Join(_, Err(refused))) => {
                refuse(&request, groups::code(refused.error), &refused.member_id)
            }
            Ok(_) => refuse(&request, ErrorCode::UNKNOWN_SERVER_ERROR, ""),
            Err(error_code) => refuse(&request, error_code, ""),
        }
    })))
}

fn join_request(request: &Request, message: &JoinGroupRequest) -> JoinRequest {
    let reactor = &request.shard.reactor;
    let random = u128::from(reactor.random_u64()) << 64 | u128::from(reactor.random_u64());
    let protocols = message.protocols.iter().map(|protocol| Protocol {
        name: protocol.name.to_owned(),
        metadata: request.share(protocol.metadata),
    });
    JoinRequest {
        // The coordinator gives the real one.
        token: RequestToken(0),
        group_id: message.group_id.to_owned(),
        identity: groups::identity(message.member_id, message.group_instance_id),
        new_member_id: new_member_id(&request.client_id, message.group_instance_id, random),
        client_id: request.client_id.to_string(),
        client_host: format!("/{}", request.session.address.ip()),
        session_timeout_ms: message.session_timeout_ms,
        // Version 0 knows one timeout only (KIP-62).
        rebalance_timeout_ms: match request.version {
            0 => message.session_timeout_ms,
            _ => message.rebalance_timeout_ms,
        },
        protocol_type: message.protocol_type.to_owned(),
        protocols: protocols.collect(),
        requires_known_member_id: request.version >= 4,
        supports_skip_assignment: request.version >= 9,
    }
}

fn response<'a>(request: &Request, joined: &'a Joined) -> JoinGroupResponse<'a> {
    let members = joined.members.iter().map(|member| JoinGroupResponseMember {
        member_id: &member.member_id,
        group_instance_id: member.instance_id.as_deref(),
        metadata: &member.metadata,
    });
    JoinGroupResponse {
        generation_id: joined.generation.0,
        protocol_type: joined.protocol_type.as_deref(),
        protocol_name: protocol_name(request.version, joined.protocol_name.as_deref()),
        leader: &joined.leader,
        skip_assignment: joined.skip_assignment,
        member_id: &joined.member_id,
        members: members.collect(),
        ..Default::default()
    }
}

fn refuse(
    request: &Request,
    error_code: ErrorCode,
    member_id: &str,
) -> crate::apis::ResponseAction {
    let protocol_name = protocol_name(request.version, None);
    request.respond_later(&JoinGroupResponse {
        error_code,
        protocol_name,
        member_id,
        ..Default::default()
    })
}

/// The protocol's name as a version says it: before version 7 none is empty (KIP-559).
fn protocol_name(version: i16, name: Option<&str>) -> Option<&str> {
    if version >= 7 { name } else { name.or(Some("")) }
}
