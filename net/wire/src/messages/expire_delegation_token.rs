//! ExpireDelegationToken (key 40): revokes a delegation token, or sets its expiry (KIP-48).

use crate::ErrorCode;

message! {
    /// The request.
    struct ExpireDelegationTokenRequest<'a> {
        hmac: &'a [u8] => since(0);
        expiry_time_period_ms: i64 => since(0);
    }

    /// The response.
    struct ExpireDelegationTokenResponse {
        error_code: ErrorCode => since(0);
        expiry_timestamp_ms: i64 => since(0);
        throttle_time_ms: i32 => since(0);
    }
}
