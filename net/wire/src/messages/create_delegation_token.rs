//! CreateDelegationToken (key 38): issues a delegation token (KIP-48, KIP-373).

use crate::ErrorCode;

message! {
    /// The request.
    struct CreateDelegationTokenRequest<'a> {
        owner_principal_type: Option<&'a str> = Some("") => since(3).nullable_since(3);
        owner_principal_name: Option<&'a str> = Some("") => since(3).nullable_since(3);
        renewers: Vec<CreatableRenewers<'a>> => since(0);
        max_lifetime_ms: i64 => since(0);
    }

    /// An element of `renewers` of [`CreateDelegationTokenRequest`].
    struct CreatableRenewers<'a> {
        principal_type: &'a str => since(0);
        principal_name: &'a str => since(0);
    }

    /// The response.
    struct CreateDelegationTokenResponse<'a> {
        error_code: ErrorCode => since(0);
        principal_type: &'a str => since(0);
        principal_name: &'a str => since(0);
        token_requester_principal_type: &'a str => since(3);
        token_requester_principal_name: &'a str => since(3);
        issue_timestamp_ms: i64 => since(0);
        expiry_timestamp_ms: i64 => since(0);
        max_timestamp_ms: i64 => since(0);
        token_id: &'a str => since(0);
        hmac: &'a [u8] => since(0);
        throttle_time_ms: i32 => since(0);
    }
}
