//! ShareGroupHeartbeat (key 76): joins, stays in or leaves a share group, and returns the member's
//! assignment (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct ShareGroupHeartbeatRequest<'a> {
        group_id: &'a str => since(0);
        member_id: &'a str => since(0);
        member_epoch: i32 => since(0);
        rack_id: Option<&'a str> => since(0).nullable_since(0);
        subscribed_topic_names: Option<Vec<&'a str>> => since(0).nullable_since(0);
    }

    /// The response.
    struct ShareGroupHeartbeatResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        member_id: Option<&'a str> => since(0).nullable_since(0);
        member_epoch: i32 => since(0);
        heartbeat_interval_ms: i32 => since(0);
        assignment: Option<Assignment> => since(0).nullable_since(0);
    }

    /// The `assignment` of [`ShareGroupHeartbeatResponse`].
    struct Assignment {
        topic_partitions: Vec<TopicPartitions> => since(0);
    }

    /// An element of `topic_partitions` of [`Assignment`].
    struct TopicPartitions {
        topic_id: Uuid => since(0);
        partitions: Vec<i32> => since(0);
    }
}
