//! WriteShareGroupState (key 85): persists the delivery state of share partitions at their share
//! coordinator (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct WriteShareGroupStateRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<WriteStateData> => since(0);
    }

    /// An element of `topics` of [`WriteShareGroupStateRequest`].
    struct WriteStateData {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData> => since(0);
    }

    /// An element of `partitions` of [`WriteStateData`].
    struct PartitionData {
        partition: i32 => since(0);
        state_epoch: i32 => since(0);
        leader_epoch: i32 => since(0);
        start_offset: i64 => since(0);
        delivery_complete_count: i32 = -1 => since(1).ignorable();
        state_batches: Vec<StateBatch> => since(0);
    }

    /// An element of `state_batches` of [`PartitionData`].
    struct StateBatch {
        first_offset: i64 => since(0);
        last_offset: i64 => since(0);
        delivery_state: i8 => since(0);
        delivery_count: i16 => since(0);
    }

    /// The response.
    struct WriteShareGroupStateResponse<'a> {
        results: Vec<WriteStateResult<'a>> => since(0);
    }

    /// An element of `results` of [`WriteShareGroupStateResponse`].
    struct WriteStateResult<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionResult<'a>> => since(0);
    }

    /// An element of `partitions` of [`WriteStateResult`].
    struct PartitionResult<'a> {
        partition: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
