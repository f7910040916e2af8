//! DescribeShareGroupOffsets (key 90): the start offsets and lag of share groups (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct DescribeShareGroupOffsetsRequest<'a> {
        groups: Vec<DescribeShareGroupOffsetsRequestGroup<'a>> => since(0);
    }

    /// An element of `groups` of [`DescribeShareGroupOffsetsRequest`].
    struct DescribeShareGroupOffsetsRequestGroup<'a> {
        group_id: &'a str => since(0);
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic<'a>>> = Some(Vec::new())
            => since(0).nullable_since(0);
    }

    /// An element of `topics` of [`DescribeShareGroupOffsetsRequestGroup`].
    struct DescribeShareGroupOffsetsRequestTopic<'a> {
        topic_name: &'a str => since(0);
        partitions: Vec<i32> => since(0);
    }

    /// The response.
    struct DescribeShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        groups: Vec<DescribeShareGroupOffsetsResponseGroup<'a>> => since(0);
    }

    /// An element of `groups` of [`DescribeShareGroupOffsetsResponse`].
    struct DescribeShareGroupOffsetsResponseGroup<'a> {
        group_id: &'a str => since(0);
        topics: Vec<DescribeShareGroupOffsetsResponseTopic<'a>> => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }

    /// An element of `topics` of [`DescribeShareGroupOffsetsResponseGroup`].
    struct DescribeShareGroupOffsetsResponseTopic<'a> {
        topic_name: &'a str => since(0);
        topic_id: Uuid => since(0);
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition<'a>> => since(0);
    }

    /// An element of `partitions` of [`DescribeShareGroupOffsetsResponseTopic`].
    struct DescribeShareGroupOffsetsResponsePartition<'a> {
        partition_index: i32 => since(0);
        start_offset: i64 => since(0);
        leader_epoch: i32 => since(0);
        lag: i64 = -1 => since(1).ignorable();
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
