//! Consumer groups: listed, described, their offsets, deleted.

use ringlane_wire::messages::consumer_protocol::ConsumerProtocolAssignment;
use ringlane_wire::messages::describe_groups::DescribedGroupMember;
use ringlane_wire::messages::{DeleteGroupsRequest, DescribeGroupsRequest};

use super::Admin;
use crate::error::Error;
pub use crate::groups::GroupOffset;
use crate::groups::{self, GroupType, Summary};

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// Its id.
    pub id: String,
    /// Its state, as the coordinator names it.
    pub state: String,
    /// `consumer` for consumers.
    pub protocol_type: String,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// Its id.
    pub id: String,
    /// Its state, as the coordinator names it.
    pub state: String,
    /// `consumer` for consumers.
    pub protocol_type: String,
    /// The name of the assignor in use.
    pub assignor: String,
    /// Its members.
    pub members: Vec<GroupMember>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// Its id, given by the coordinator.
    pub id: String,
    /// Its client's id.
    pub client_id: String,
    /// Where it connects from.
    pub host: String,
    /// The partitions that it has, where its assignment is a consumer's.
    pub assigned: Vec<(String, Vec<i32>)>,
}

impl Admin {
    /// Every group, by id.
    ///
    /// # Errors
    /// When a broker cannot be asked: each coordinates some groups.
    pub async fn list_groups(&self) -> Result<Vec<GroupListing>, Error> {
        let groups = groups::list(&self.client).await?.into_iter();
        let listing =
            |Summary { id, state, protocol_type, .. }| GroupListing { id, state, protocol_type };
        Ok(groups.map(listing).collect())
    }

    /// A classic group; [`groups::describe`] serves all types. Any other id is described as `Dead`,
    /// or fails with GROUP_ID_NOT_FOUND.
    ///
    /// # Errors
    /// When its coordinator cannot be asked.
    pub async fn describe_group(&self, group: &str) -> Result<GroupDescription, Error> {
        let request = DescribeGroupsRequest { groups: vec![group], ..Default::default() };
        let described = self.client.call_coordinator(group, &request, |answer| {
            let response = answer.decode::<DescribeGroupsRequest<'_>>()?;
            let found = response.groups.iter().find(|found| found.group_id == group);
            let found = found.ok_or_else(|| answer.lacks(group))?;
            answer.check(found.error_code, group, found.error_message)?;
            let is_consumer = found.protocol_type == "consumer";
            Ok(GroupDescription {
                id: group.to_owned(),
                state: found.group_state.to_owned(),
                protocol_type: found.protocol_type.to_owned(),
                assignor: found.protocol_data.to_owned(),
                members: found.members.iter().map(|m| member(m, is_consumer)).collect(),
            })
        });
        described.await
    }

    /// What a group has committed, by topic and partition.
    ///
    /// # Errors
    /// When its coordinator cannot be asked.
    pub async fn group_offsets(&self, group: &str) -> Result<Vec<GroupOffset>, Error> {
        groups::offsets(&self.client, group, GroupType::Classic).await
    }

    /// Moves a group without members: it goes on at these offsets.
    ///
    /// # Errors
    /// `Refused`: UNKNOWN_MEMBER_ID when it has members.
    pub async fn set_group_offsets(&self, group: &str, to: &[GroupOffset]) -> Result<(), Error> {
        groups::set_offsets(&self.client, group, GroupType::Classic, to).await
    }

    /// Deletes a group without members, and what it has committed.
    ///
    /// # Errors
    /// `Refused`: GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP.
    pub async fn delete_group(&self, group: &str) -> Result<(), Error> {
        let request = DeleteGroupsRequest { groups_names: vec![group] };
        let deleted = self.client.call_coordinator(group, &request, |answer| {
            let response = answer.decode::<DeleteGroupsRequest<'_>>()?;
            let result = response.results.iter().find(|result| result.group_id == group);
            let result = result.ok_or_else(|| answer.lacks(group))?;
            answer.check(result.error_code, group, None)
        });
        deleted.await
    }
}

fn member(member: &DescribedGroupMember<'_>, is_consumer: bool) -> GroupMember {
    // A member that has none yet has no bytes; what others than consumers assign is theirs to read.
    let assignment = ConsumerProtocolAssignment::decode(member.member_assignment);
    let assignment = assignment.ok().filter(|_| is_consumer).unwrap_or_default();
    let assigned = assignment.assigned_partitions.iter();
    GroupMember {
        id: member.member_id.to_owned(),
        client_id: member.client_id.to_owned(),
        host: member.client_host.to_owned(),
        assigned: assigned.map(|a| (a.topic.to_owned(), a.partitions.clone())).collect(),
    }
}
