//! AlterShareGroupOffsets (key 91): resets the start offsets of an empty share group (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct AlterShareGroupOffsetsRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<AlterShareGroupOffsetsRequestTopic<'a>> => since(0);
    }

    /// An element of `topics` of [`AlterShareGroupOffsetsRequest`].
    struct AlterShareGroupOffsetsRequestTopic<'a> {
        topic_name: &'a str => since(0);
        partitions: Vec<AlterShareGroupOffsetsRequestPartition> => since(0);
    }

    /// An element of `partitions` of [`AlterShareGroupOffsetsRequestTopic`].
    struct AlterShareGroupOffsetsRequestPartition {
        partition_index: i32 => since(0);
        start_offset: i64 => since(0);
    }

    /// The response.
    struct AlterShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        responses: Vec<AlterShareGroupOffsetsResponseTopic<'a>> => since(0);
    }

    /// An element of `responses` of [`AlterShareGroupOffsetsResponse`].
    struct AlterShareGroupOffsetsResponseTopic<'a> {
        topic_name: &'a str => since(0);
        topic_id: Uuid => since(0);
        partitions: Vec<AlterShareGroupOffsetsResponsePartition<'a>> => since(0);
    }

    /// An element of `partitions` of [`AlterShareGroupOffsetsResponseTopic`].
    struct AlterShareGroupOffsetsResponsePartition<'a> {
        partition_index: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
