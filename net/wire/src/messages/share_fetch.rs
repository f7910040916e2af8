//! ShareFetch (key 78): acquires records for a member of a share group, and may acknowledge earlier
//! ones (KIP-932).

use crate::{ErrorCode, Records, Uuid};

message! {
    /// The request.
    struct ShareFetchRequest<'a> {
        group_id: Option<&'a str> => since(0).nullable_since(0);
        member_id: Option<&'a str> = Some("") => since(0).nullable_since(0);
        share_session_epoch: i32 => since(0);
        max_wait_ms: i32 => since(0);
        min_bytes: i32 => since(0);
        max_bytes: i32 = i32::MAX => since(0);
        max_records: i32 => since(1);
        batch_size: i32 => since(1);
        share_acquire_mode: i8 => since(2).ignorable();
        is_renew_ack: bool => since(2);
        topics: Vec<FetchTopic> => since(0);
        forgotten_topics_data: Vec<ForgottenTopic> => since(0);
    }

    /// An element of `topics` of [`ShareFetchRequest`].
    struct FetchTopic {
        topic_id: Uuid => since(0);
        partitions: Vec<FetchPartition> => since(0);
    }

    /// An element of `partitions` of [`FetchTopic`].
    struct FetchPartition {
        partition_index: i32 => since(0);
        acknowledgement_batches: Vec<AcknowledgementBatch> => since(0);
    }

    /// An element of `acknowledgement_batches` of [`FetchPartition`].
    struct AcknowledgementBatch {
        first_offset: i64 => since(0);
        last_offset: i64 => since(0);
        acknowledge_types: Vec<i8> => since(0);
    }

    /// An element of `forgotten_topics_data` of [`ShareFetchRequest`].
    struct ForgottenTopic {
        topic_id: Uuid => since(0);
        partitions: Vec<i32> => since(0);
    }

    /// The response.
    struct ShareFetchResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        acquisition_lock_timeout_ms: i32 => since(1);
        responses: Vec<ShareFetchableTopicResponse<'a>> => since(0);
        node_endpoints: Vec<NodeEndpoint<'a>> => since(0);
    }

    /// An element of `responses` of [`ShareFetchResponse`].
    struct ShareFetchableTopicResponse<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData<'a>> => since(0);
    }

    /// An element of `partitions` of [`ShareFetchableTopicResponse`].
    struct PartitionData<'a> {
        partition_index: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        acknowledge_error_code: ErrorCode => since(0);
        acknowledge_error_message: Option<&'a str> => since(0).nullable_since(0);
        current_leader: LeaderIdAndEpoch => since(0);
        records: Records<'a> => since(0).nullable_between(0, 0);
        acquired_records: Vec<AcquiredRecords> => since(0);
    }

    /// The `current_leader` of [`PartitionData`].
    struct LeaderIdAndEpoch {
        leader_id: i32 => since(0);
        leader_epoch: i32 => since(0);
    }

    /// An element of `acquired_records` of [`PartitionData`].
    struct AcquiredRecords {
        first_offset: i64 => since(0);
        last_offset: i64 => since(0);
        delivery_count: i16 => since(0);
    }

    /// An element of `node_endpoints` of [`ShareFetchResponse`].
    struct NodeEndpoint<'a> {
        node_id: i32 => since(0);
        host: &'a str => since(0);
        port: i32 => since(0);
        rack: Option<&'a str> => since(0).nullable_since(0);
    }
}
