//! ShareGroupDescribe (key 77): the members, epochs and assignments of share groups (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct ShareGroupDescribeRequest<'a> {
        group_ids: Vec<&'a str> => since(0);
        include_authorized_operations: bool => since(0);
    }

    /// The response.
    struct ShareGroupDescribeResponse<'a> {
        throttle_time_ms: i32 => since(0);
        groups: Vec<DescribedGroup<'a>> => since(0);
    }

    /// An element of `groups` of [`ShareGroupDescribeResponse`].
    struct DescribedGroup<'a> {
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        group_id: &'a str => since(0);
        group_state: &'a str => since(0);
        group_epoch: i32 => since(0);
        assignment_epoch: i32 => since(0);
        assignor_name: &'a str => since(0);
        members: Vec<Member<'a>> => since(0);
        authorized_operations: i32 = i32::MIN => since(0);
    }

    /// An element of `members` of [`DescribedGroup`].
    struct Member<'a> {
        member_id: &'a str => since(0);
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        member_epoch: i32 => since(0);
        client_id: &'a str => since(0);
        client_host: &'a str => since(0);
        subscribed_topic_names: Vec<&'a str> => since(0);
        assignment: Assignment<'a> => since(0);
    }

    /// The `assignment` of [`Member`].
    struct Assignment<'a> {
        topic_partitions: Vec<TopicPartitions<'a>> => since(0);
    }

    /// An element of `topic_partitions` of [`Assignment`].
    struct TopicPartitions<'a> {
        topic_id: Uuid => since(0);
        topic_name: &'a str => since(0);
        partitions: Vec<i32> => since(0);
    }
}
