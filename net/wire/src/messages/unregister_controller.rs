//! UnregisterController (key 94): forgets a controller that will not come back.

use crate::ErrorCode;

message! {
    /// The request.
    struct UnregisterControllerRequest {
        controller_id: i32 => since(0);
    }

    /// The response.
    struct UnregisterControllerResponse<'a> {
        throttle_time_ms: i32 => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
    }
}
