//! InitializeShareGroupState (key 83): sets the start offsets of share partitions at their share
//! coordinator (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct InitializeShareGroupStateRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<InitializeStateData> => since(0);
    }

    /// An element of `topics` of [`InitializeShareGroupStateRequest`].
    struct InitializeStateData {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData> => since(0);
    }

    /// An element of `partitions` of [`InitializeStateData`].
    struct PartitionData {
        partition: i32 => since(0);
        state_epoch: i32 => since(0);
        start_offset: i64 => since(0);
    }

    /// The response.
    struct InitializeShareGroupStateResponse<'a> {
        results: Vec<InitializeStateResult<'a>> => since(0);
    }

    /// An element of `results` of [`InitializeShareGroupStateResponse`].
    struct InitializeStateResult<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionResult<'a>> => since(0);
    }

    /// An element of `partitions` of [`InitializeStateResult`].
    struct PartitionResult<'a> {
        partition: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
