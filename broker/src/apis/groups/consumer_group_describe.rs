//! ConsumerGroupDescribe (KIP-848, KIP-1099): groups with their members' current and target
//! assignments.

use ringlane_acl::Resource;
use ringlane_coordinator::group::{self, MemberDescription, consumer};
use ringlane_wire::Uuid;
use ringlane_wire::messages::consumer_group_describe::{
    Assignment, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedGroup,
    Member, TopicPartitions,
};

use super::members::describe_all;
use crate::apis::{Handled, Request};
use crate::cluster::features;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ConsumerGroupDescribeRequest = request.decode()?;
    let enabled = features::require_consumer_groups(&request.shard);
    let found = describe_all(&request, &message.group_ids, enabled, consumer::describe).await;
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
    request.answer(&ConsumerGroupDescribeResponse { groups: groups.collect(), throttle_time_ms: 0 })
}

fn member(member: &MemberDescription) -> Member<'_> {
    Member {
        member_id: &member.member_id,
        instance_id: member.instance_id.as_deref(),
        rack_id: member.rack_id.as_deref(),
        member_epoch: member.epoch,
        client_id: &member.client_id,
        client_host: &member.client_host,
        subscribed_topic_names: member.topics.iter().map(String::as_str).collect(),
        subscribed_topic_regex: Some(member.pattern.as_deref().unwrap_or_default()),
        assignment: assignment(&member.assignment),
        target_assignment: assignment(&member.target),
        member_type: i8::from(!member.is_classic),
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
