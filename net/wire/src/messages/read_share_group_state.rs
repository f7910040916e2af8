//! ReadShareGroupState (key 84): loads the delivery state of share partitions from their share
//! coordinator (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct ReadShareGroupStateRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<ReadStateData> => since(0);
    }

    /// An element of `topics` of [`ReadShareGroupStateRequest`].
    struct ReadStateData {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData> => since(0);
    }

    /// An element of `partitions` of [`ReadStateData`].
    struct PartitionData {
        partition: i32 => since(0);
        leader_epoch: i32 => since(0);
    }

    /// The response.
    struct ReadShareGroupStateResponse<'a> {
        results: Vec<ReadStateResult<'a>> => since(0);
    }

    /// An element of `results` of [`ReadShareGroupStateResponse`].
    struct ReadStateResult<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionResult<'a>> => since(0);
    }

    /// An element of `partitions` of [`ReadStateResult`].
    struct PartitionResult<'a> {
        partition: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        state_epoch: i32 => since(0);
        start_offset: i64 => since(0);
        state_batches: Vec<StateBatch> => since(0);
    }

    /// An element of `state_batches` of [`PartitionResult`].
    struct StateBatch {
        first_offset: i64 => since(0);
        last_offset: i64 => since(0);
        delivery_state: i8 => since(0);
        delivery_count: i16 => since(0);
    }
}
