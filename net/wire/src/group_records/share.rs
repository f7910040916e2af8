//! Record values of share groups (KIP-932).

use crate::uuid::Uuid;

message! {
    /// What a member holds (record type 14).
    struct ShareGroupCurrentMemberAssignmentValue {
        member_epoch: i32 => since(0);
        previous_member_epoch: i32 => since(0);
        state: i8 => since(0);
        assigned_partitions: Vec<TopicPartitions> => since(0);
    }

    /// Partitions that a member holds of one topic.
    struct TopicPartitions {
        topic_id: Uuid => since(0);
        partitions: Vec<i32> => since(0);
    }

    /// What a member declared about itself (record type 10).
    struct ShareGroupMemberMetadataValue<'a> {
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        client_id: &'a str => since(0);
        client_host: &'a str => since(0);
        subscribed_topic_names: Vec<&'a str> => since(0);
    }

    /// The epoch of a group (record type 11).
    struct ShareGroupMetadataValue {
        epoch: i32 => since(0);
        metadata_hash: i64 => since(0);
    }

    /// Which partitions have share state (record type 15).
    struct ShareGroupStatePartitionMetadataValue<'a> {
        initializing_topics: Vec<TopicPartitionsInfo<'a>> => since(0);
        initialized_topics: Vec<TopicPartitionsInfo<'a>> => since(0);
        deleting_topics: Vec<TopicInfo<'a>> => since(0);
    }

    /// Partitions of one topic.
    struct TopicPartitionsInfo<'a> {
        topic_id: Uuid => since(0);
        topic_name: &'a str => since(0);
        partitions: Vec<i32> => since(0);
    }

    /// A topic.
    struct TopicInfo<'a> {
        topic_id: Uuid => since(0);
        topic_name: &'a str => since(0);
    }

    /// A member's target assignment (record type 13).
    struct ShareGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TopicPartition> => since(0);
    }

    /// The target partitions of one topic.
    struct TopicPartition {
        topic_id: Uuid => since(0);
        partitions: Vec<i32> => since(0);
    }
}
