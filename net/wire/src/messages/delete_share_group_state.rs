//! DeleteShareGroupState (key 86): removes share partitions from their share coordinator (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct DeleteShareGroupStateRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<DeleteStateData> => since(0);
    }

    /// An element of `topics` of [`DeleteShareGroupStateRequest`].
    struct DeleteStateData {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData> => since(0);
    }

    /// An element of `partitions` of [`DeleteStateData`].
    struct PartitionData {
        partition: i32 => since(0);
    }

    /// The response.
    struct DeleteShareGroupStateResponse<'a> {
        results: Vec<DeleteStateResult<'a>> => since(0);
    }

    /// An element of `results` of [`DeleteShareGroupStateResponse`].
    struct DeleteStateResult<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionResult<'a>> => since(0);
    }

    /// An element of `partitions` of [`DeleteStateResult`].
    struct PartitionResult<'a> {
        partition: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
