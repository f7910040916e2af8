//! SaslAuthenticate (key 36): one round of a SASL exchange (KIP-152, KIP-368).

use crate::ErrorCode;

message! {
    /// The request.
    struct SaslAuthenticateRequest<'a> {
        auth_bytes: &'a [u8] => since(0);
    }

    /// The response.
    struct SaslAuthenticateResponse<'a> {
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
        auth_bytes: &'a [u8] => since(0);
        session_lifetime_ms: i64 => since(1).ignorable();
    }
}
