//! ShareAcknowledge (key 79): accepts, releases, rejects or renews acquired records (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct ShareAcknowledgeRequest<'a> {
        group_id: Option<&'a str> => since(0).nullable_since(0);
        member_id: Option<&'a str> = Some("") => since(0).nullable_since(0);
        share_session_epoch: i32 => since(0);
        is_renew_ack: bool => since(2);
        topics: Vec<AcknowledgeTopic> => since(0);
    }

    /// An element of `topics` of [`ShareAcknowledgeRequest`].
    struct AcknowledgeTopic {
        topic_id: Uuid => since(0);
        partitions: Vec<AcknowledgePartition> => since(0);
    }

    /// An element of `partitions` of [`AcknowledgeTopic`].
    struct AcknowledgePartition {
        partition_index: i32 => since(0);
        acknowledgement_batches: Vec<AcknowledgementBatch> => since(0);
    }

    /// An element of `acknowledgement_batches` of [`AcknowledgePartition`].
    struct AcknowledgementBatch {
        first_offset: i64 => since(0);
        last_offset: i64 => since(0);
        acknowledge_types: Vec<i8> => since(0);
    }

    /// The response.
    struct ShareAcknowledgeResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        acquisition_lock_timeout_ms: i32 => since(2).ignorable();
        responses: Vec<ShareAcknowledgeTopicResponse<'a>> => since(0);
        node_endpoints: Vec<NodeEndpoint<'a>> => since(0);
    }

    /// An element of `responses` of [`ShareAcknowledgeResponse`].
    struct ShareAcknowledgeTopicResponse<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData<'a>> => since(0);
    }

    /// An element of `partitions` of [`ShareAcknowledgeTopicResponse`].
    struct PartitionData<'a> {
        partition_index: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        current_leader: LeaderIdAndEpoch => since(0);
    }

    /// The `current_leader` of [`PartitionData`].
    struct LeaderIdAndEpoch {
        leader_id: i32 => since(0);
        leader_epoch: i32 => since(0);
    }

    /// An element of `node_endpoints` of [`ShareAcknowledgeResponse`].
    struct NodeEndpoint<'a> {
        node_id: i32 => since(0);
        host: &'a str => since(0);
        port: i32 => since(0);
        rack: Option<&'a str> => since(0).nullable_since(0);
    }
}
