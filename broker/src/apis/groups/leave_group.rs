//! LeaveGroup (KIP-345, KIP-800): one member or many.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{LeaveOutcome, LeaveRequest};
use ringlane_wire::messages::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberResponse};

use crate::apis::{Handled, Request, groups};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: LeaveGroupRequest = request.decode()?;
    if let Err(error_code) = request.require(Operation::Read, Resource::group(message.group_id)) {
        return request.answer(&LeaveGroupResponse { error_code, ..Default::default() });
    }
    let members = match request.version {
        0..=2 => vec![groups::identity(message.member_id, None)],
        _ => {
            let members = message.members.iter();
            members
                .map(|member| groups::identity(member.member_id, member.group_instance_id))
                .collect()
        }
    };
    let asked = LeaveRequest { group_id: message.group_id.to_owned(), members };
    let left = groups::write(&request.shard, message.group_id, move |groups, now| {
        let (outcomes, effects) = groups.leave(&asked, now);
        (outcomes.map_err(|error| groups::code(error).into()), effects)
    });
    match left.await.map_err(|error| error.code) {
        Ok(outcomes) => request.answer(&response(request.version, &outcomes)),
        Err(error_code) => request.answer(&LeaveGroupResponse { error_code, ..Default::default() }),
    }
}

fn response(version: i16, outcomes: &[LeaveOutcome]) -> LeaveGroupResponse<'_> {
    if version <= 2 {
        let error_code = groups::code_of(outcomes.first().and_then(|outcome| outcome.error));
        return LeaveGroupResponse { error_code, ..Default::default() };
    }
    let members = outcomes.iter().map(|outcome| MemberResponse {
        member_id: &outcome.identity.member_id,
        group_instance_id: outcome.identity.instance_id.as_deref(),
        error_code: groups::code_of(outcome.error),
    });
    LeaveGroupResponse { members: members.collect(), ..Default::default() }
}
