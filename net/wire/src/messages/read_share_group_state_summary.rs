//! ReadShareGroupStateSummary (key 87): the start offsets and epochs of share partitions, without
//! their batches (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct ReadShareGroupStateSummaryRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<ReadStateSummaryData> => since(0);
    }

    /// An element of `topics` of [`ReadShareGroupStateSummaryRequest`].
    struct ReadStateSummaryData {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionData> => since(0);
    }

    /// An element of `partitions` of [`ReadStateSummaryData`].
    struct PartitionData {
        partition: i32 => since(0);
        leader_epoch: i32 => since(0);
    }

    /// The response.
    struct ReadShareGroupStateSummaryResponse<'a> {
        results: Vec<ReadStateSummaryResult<'a>> => since(0);
    }

    /// An element of `results` of [`ReadShareGroupStateSummaryResponse`].
    struct ReadStateSummaryResult<'a> {
        topic_id: Uuid => since(0);
        partitions: Vec<PartitionResult<'a>> => since(0);
    }

    /// An element of `partitions` of [`ReadStateSummaryResult`].
    struct PartitionResult<'a> {
        partition: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        state_epoch: i32 => since(0);
        leader_epoch: i32 => since(0);
        start_offset: i64 => since(0);
        delivery_complete_count: i32 = -1 => since(1).ignorable();
    }
}
