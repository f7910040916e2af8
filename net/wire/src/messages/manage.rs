//! Manage (key 20000): Ringlane's administrative calls for which Kafka has no API. The bodies are
//! JSON, so that a call can gain fields without a new version.

use crate::ErrorCode;

message! {
    /// The request.
    struct ManageRequest<'a> {
        name: &'a str => since(0);
        body: &'a [u8] => since(0);
    }

    /// The response.
    struct ManageResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
        body: &'a [u8] => since(0);
    }
}
