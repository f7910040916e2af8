//! DeleteShareGroupOffsets (key 92): removes topics from an empty share group (KIP-932).

use crate::{ErrorCode, Uuid};

message! {
    /// The request.
    struct DeleteShareGroupOffsetsRequest<'a> {
        group_id: &'a str => since(0);
        topics: Vec<DeleteShareGroupOffsetsRequestTopic<'a>> => since(0);
    }

    /// An element of `topics` of [`DeleteShareGroupOffsetsRequest`].
    struct DeleteShareGroupOffsetsRequestTopic<'a> {
        topic_name: &'a str => since(0);
    }

    /// The response.
    struct DeleteShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
        responses: Vec<DeleteShareGroupOffsetsResponseTopic<'a>> => since(0);
    }

    /// An element of `responses` of [`DeleteShareGroupOffsetsResponse`].
    struct DeleteShareGroupOffsetsResponseTopic<'a> {
        topic_name: &'a str => since(0);
        topic_id: Uuid => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> => since(0).nullable_since(0);
    }
}
