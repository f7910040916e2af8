//! RenewDelegationToken (key 39): extends the life of a delegation token (KIP-48).

use crate::ErrorCode;

message! {
    /// The request.
    struct RenewDelegationTokenRequest<'a> {
        hmac: &'a [u8] => since(0);
        renew_period_ms: i64 => since(0);
    }

    /// The response.
    struct RenewDelegationTokenResponse {
        error_code: ErrorCode => since(0);
        expiry_timestamp_ms: i64 => since(0);
        throttle_time_ms: i32 => since(0);
    }
}
