//! Describes a group of unknown type. Each type has its own API, which denies the other types.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::consumer_protocol::ConsumerProtocolAssignment;
use ringlane_wire::messages::streams_group_describe::{self, Subtopology, TaskIds};
use ringlane_wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest,
};

use super::model::{Group, GroupType, Member};
use crate::client::Client;
use crate::error::Error;

/// Returns the group, or `None` if it does not exist.
///
/// # Errors
/// When its coordinator does not respond, or denies access.
pub async fn describe(client: &Client, id: &str) -> Result<Option<Group>, Error> {
    for kind in [GroupType::Classic, GroupType::Consumer, GroupType::Share, GroupType::Streams] {
        let described = match kind {
            GroupType::Classic => classic(client, id).await,
            GroupType::Consumer => consumer(client, id).await,
            GroupType::Share => share(client, id).await,
            GroupType::Streams => streams(client, id).await,
        };
        match described {
            // Before version 6, DescribeGroups calls an unknown group dead.
            Ok(group) if group.state != "Dead" => return Ok(Some(group)),
            Err(error) if !is_other_type(&error) => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

fn is_other_type(error: &Error) -> bool {
    matches!(error, Error::Unsupported { .. })
        || matches!(
            error.code(),
            Some(ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION)
        )
}

fn identity(id: &str, client_id: &str, host: &str) -> Member {
    Member { id: id.into(), client_id: client_id.into(), host: host.into(), ..Default::default() }
}

async fn classic(client: &Client, id: &str) -> Result<Group, Error> {
    let request = DescribeGroupsRequest { groups: vec![id], ..Default::default() };
    let described = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<DescribeGroupsRequest<'_>>()?;
        let group = response.groups.first().ok_or_else(|| answer.lacks(id))?;
        answer.check(group.error_code, id, group.error_message)?;
        let members = group.members.iter().map(|member| {
            let assignment = ConsumerProtocolAssignment::decode(member.member_assignment).ok();
            let assignment = assignment.filter(|_| group.protocol_type == "consumer");
            let topics = assignment.unwrap_or_default().assigned_partitions.into_iter();
            Member {
                instance_id: member.group_instance_id.map(str::to_owned),
                assigned: topics.map(|it| (it.topic.into(), it.partitions)).collect(),
                ..identity(member.member_id, member.client_id, member.client_host)
            }
        });
        Ok(Group {
            id: id.to_owned(),
            kind: GroupType::Classic,
            state: group.group_state.to_owned(),
            assignor: group.protocol_data.to_owned(),
            epoch: None,
            members: members.collect(),
        })
    });
    described.await
}

async fn consumer(client: &Client, id: &str) -> Result<Group, Error> {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![id], ..Default::default() };
    let described = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<ConsumerGroupDescribeRequest<'_>>()?;
        let group = response.groups.first().ok_or_else(|| answer.lacks(id))?;
        answer.check(group.error_code, id, group.error_message)?;
        let members = group.members.iter().map(|member| {
            let topics = member.assignment.topic_partitions.iter();
            Member {
                instance_id: member.instance_id.map(str::to_owned),
                epoch: Some(member.member_epoch),
                assigned: topics.map(|it| (it.topic_name.into(), it.partitions.clone())).collect(),
                ..identity(member.member_id, member.client_id, member.client_host)
            }
        });
        Ok(Group {
            id: id.to_owned(),
            kind: GroupType::Consumer,
            state: group.group_state.to_owned(),
            assignor: group.assignor_name.to_owned(),
            epoch: Some(group.group_epoch),
            members: members.collect(),
        })
    });
    described.await
}

async fn share(client: &Client, id: &str) -> Result<Group, Error> {
    let request = ShareGroupDescribeRequest { group_ids: vec![id], ..Default::default() };
    let described = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<ShareGroupDescribeRequest<'_>>()?;
        let group = response.groups.first().ok_or_else(|| answer.lacks(id))?;
        answer.check(group.error_code, id, group.error_message)?;
        let members = group.members.iter().map(|member| {
            let topics = member.assignment.topic_partitions.iter();
            Member {
                epoch: Some(member.member_epoch),
                assigned: topics.map(|it| (it.topic_name.into(), it.partitions.clone())).collect(),
                ..identity(member.member_id, member.client_id, member.client_host)
            }
        });
        Ok(Group {
            id: id.to_owned(),
            kind: GroupType::Share,
            state: group.group_state.to_owned(),
            assignor: group.assignor_name.to_owned(),
            epoch: Some(group.group_epoch),
            members: members.collect(),
        })
    });
    described.await
}

async fn streams(client: &Client, id: &str) -> Result<Group, Error> {
    let request = StreamsGroupDescribeRequest { group_ids: vec![id], ..Default::default() };
    let described = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<StreamsGroupDescribeRequest<'_>>()?;
        let group = response.groups.first().ok_or_else(|| answer.lacks(id))?;
        answer.check(group.error_code, id, group.error_message)?;
        let topology = group.topology.as_ref().and_then(|it| it.subtopologies.as_deref());
        let topology = topology.unwrap_or_default();
        Ok(Group {
            id: id.to_owned(),
            kind: GroupType::Streams,
            state: group.group_state.to_owned(),
            assignor: group.assignor_name.unwrap_or_default().to_owned(),
            epoch: Some(group.group_epoch),
            members: group.members.iter().map(|member| streams_member(member, topology)).collect(),
        })
    });
    described.await
}

fn streams_member(
    member: &streams_group_describe::Member<'_>,
    topology: &[Subtopology<'_>],
) -> Member {
    let assigned = member.assignment.active_tasks.iter().flat_map(|tasks| {
        let parts = topology.iter().filter(|part| part.subtopology_id == tasks.subtopology_id);
        let topics = parts.flat_map(|part| {
            let repartitioned = part.repartition_source_topics.iter().map(|topic| topic.name);
            part.source_topics.iter().copied().chain(repartitioned)
        });
        topics.map(|topic| (topic.to_owned(), tasks.partitions.clone()))
    });
    Member {
        instance_id: member.instance_id.map(str::to_owned),
        epoch: Some(member.member_epoch),
        assigned: assigned.collect(),
        process_id: Some(member.process_id.to_owned()),
        active_tasks: task_names(&member.assignment.active_tasks),
        standby_tasks: task_names(&member.assignment.standby_tasks),
        ..identity(member.member_id, member.client_id, member.client_host)
    }
}

fn task_names(tasks: &[TaskIds<'_>]) -> Vec<String> {
    let names = tasks.iter().flat_map(|TaskIds { subtopology_id, partitions }| {
        partitions.iter().map(move |partition| format!("{subtopology_id}_{partition}"))
    });
    names.collect()
}
