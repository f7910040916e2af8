//! Record values of consumer groups (KIP-848).

use crate::uuid::Uuid;

message! {
    /// What a member holds (record type 8).
    struct ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: i32 => since(0);
        previous_member_epoch: i32 => since(0);
        state: i8 => since(0);
        assigned_partitions: Vec<TopicPartitions> => since(0);
        partitions_pending_revocation: Vec<TopicPartitions> => since(0);
    }

    /// Partitions that a member holds of one topic.
    struct TopicPartitions {
        topic_id: Uuid => since(0);
        partitions: Vec<i32> => since(0);
        assignment_epochs: Option<Vec<i32>> => since(0).nullable_since(0).tag(0);
    }

    /// What a member declared about itself (record type 5).
    struct ConsumerGroupMemberMetadataValue<'a> {
        instance_id: Option<&'a str> => since(0).nullable_since(0);
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        client_id: &'a str => since(0);
        client_host: &'a str => since(0);
        subscribed_topic_names: Vec<&'a str> => since(0);
        subscribed_topic_regex: Option<&'a str> => since(0).nullable_since(0);
        rebalance_timeout_ms: i32 = -1 => since(0);
        server_assignor: Option<&'a str> => since(0).nullable_since(0);
        classic_member_metadata: Option<ClassicMemberMetadata<'a>>
            => since(0).nullable_since(0).tag(0);
    }

    /// What only a member with the classic protocol has.
    struct ClassicMemberMetadata<'a> {
        session_timeout_ms: i32 => since(0);
        supported_protocols: Vec<ClassicProtocol<'a>> => since(0);
    }

    /// An assignor of a classic member, with its subscription.
    struct ClassicProtocol<'a> {
        name: &'a str => since(0);
        metadata: &'a [u8] => since(0);
    }

    /// The epoch of a group (record type 3).
    struct ConsumerGroupMetadataValue {
        epoch: i32 => since(0);
        metadata_hash: i64 => since(0).tag(0);
    }

    /// The topics that a pattern resolves to (record type 16).
    struct ConsumerGroupRegularExpressionValue<'a> {
        topics: Vec<&'a str> => since(0);
        version: i64 => since(0);
        timestamp: i64 => since(0);
    }

    /// A member's target assignment (record type 7).
    struct ConsumerGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TopicPartition> => since(0);
    }

    /// The target partitions of one topic.
    struct TopicPartition {
        topic_id: Uuid => since(0);
        partitions: Vec<i32> => since(0);
    }
}
