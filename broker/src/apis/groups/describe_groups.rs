//! DescribeGroups (KIP-345, KIP-1043): groups with their members and what these are assigned.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{self, Effects, Error};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};

use crate::apis::{Handled, Request, groups};

type Found = Result<group::DescribedGroup, Error>;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeGroupsRequest = request.decode()?;
    let mut found: Vec<Found> = Vec::with_capacity(message.groups.len());
    for group_id in &message.groups {
        if let Err(error_code) = request.require(Operation::Describe, Resource::group(group_id)) {
            found.push(Err(error_code.into()));
            continue;
        }
        let name = (*group_id).to_owned();
        let described = groups::with(&request.shard, group_id, move |groups, _| {
            (groups.describe(&name).ok_or_else(|| Error::not_found(&name)), Effects::default())
        });
        found.push(described.await.unwrap_or_else(|error_code| Err(error_code.into())));
    }
    let groups = message.groups.iter().zip(&found);
    let wants_operations = message.include_authorized_operations;
    let groups = groups.map(|(group_id, found)| {
        let mut group = describe(request.version, group_id, found);
        if group.error_code == ErrorCode::NONE {
            group.authorized_operations =
                request.authorized_operations(wants_operations, Resource::group(group_id));
        }
        group
    });
    request.answer(&DescribeGroupsResponse { groups: groups.collect(), ..Default::default() })
}

fn describe<'a>(version: i16, group_id: &'a str, found: &'a Found) -> DescribedGroup<'a> {
    match found {
        Ok(group) => DescribedGroup {
            group_id,
            group_state: group.state.as_str(),
            protocol_type: &group.protocol_type,
            protocol_data: &group.protocol,
            members: group.members.iter().map(member).collect(),
            ..Default::default()
        },
        Err(error) if error.code != ErrorCode::GROUP_ID_NOT_FOUND => {
            DescribedGroup { error_code: error.code, group_id, ..Default::default() }
        }
        // KIP-1043: version 6 says that there is none; before, such a group is dead.
        Err(error) if version >= 6 => DescribedGroup {
            error_code: error.code,
            error_message: error.detail(),
            group_id,
            group_state: "Dead",
            ..Default::default()
        },
        Err(_) => DescribedGroup { group_id, group_state: "Dead", ..Default::default() },
    }
}

fn member(member: &group::DescribedMember) -> DescribedGroupMember<'_> {
    DescribedGroupMember {
        member_id: &member.member_id,
        group_instance_id: member.instance_id.as_deref(),
        client_id: &member.client_id,
        client_host: &member.client_host,
        member_metadata: &member.metadata,
        member_assignment: &member.assignment,
    }
}
