//! ShareGroupDescribe (KIP-932): share groups with their members and assignments.

use ringlane_acl::Resource;
use ringlane_coordinator::group::{self, MemberDescription, share};
use ringlane_wire::Uuid;
use ringlane_wire::messages::share_group_describe::{
    Assignment, DescribedGroup, Member, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    TopicPartitions,
};

use super::members::describe_all;
use crate::apis::{Handled, Request};
use crate::cluster::features;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ShareGroupDescribeRequest = request.decode()?;
    let enabled = features::require_share_groups(&request.shard);
    let found = describe_all(&request, &message.group_ids, enabled, share::describe).await;
    let wants_operations = message.include_authorized_operations;
    let groups = found.iter().map(|(group_id, found)| match found {
        Ok(group) => DescribedGroup {
            group_id,
            group_state: group.state,
            group_epoch: group.epoch,
            assignment_epoch: group.target_epoch,
            assignor_name: group.assignor,
            members: group.members.iter().map(member).collect(),
            authorized_operations: request
                .authorized_operations(wants_operations, Resource::group(group_id)),
            ..Default::default()
        },
        Err(error) => DescribedGroup {
            group_id,
            error_code: error.code,
            error_message: error.detail(),
            ..Default::default()
        },
    });
    request.answer(&ShareGroupDescribeResponse { groups: groups.collect(), throttle_time_ms: 0 })
}

fn member(member: &MemberDescription) -> Member<'_> {
    Member {
        member_id: &member.member_id,
        rack_id: member.rack_id.as_deref(),
        member_epoch: member.epoch,
        client_id: &member.client_id,
        client_host: &member.client_host,
        subscribed_topic_names: member.topics.iter().map(String::as_str).collect(),
        assignment: assignment(&member.assignment),
    }
}

fn assignment(topics: &[group::TopicPartitions]) -> Assignment<'_> {
    let topics = topics.iter().map(|topic| TopicPartitions {
        topic_id: Uuid(topic.topic_id.0),
        topic_name: &topic.name,
        partitions: topic.partitions.clone(),
    });
    Assignment { topic_partitions: topics.collect() }
}
