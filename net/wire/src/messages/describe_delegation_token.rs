//! DescribeDelegationToken (key 41): lists delegation tokens (KIP-48).

use crate::ErrorCode;

message! {
    /// The request.
    struct DescribeDelegationTokenRequest<'a> {
        owners: Option<Vec<DescribeDelegationTokenOwner<'a>>> = Some(Vec::new())
            => since(0).nullable_since(0);
    }

    /// An element of `owners` of [`DescribeDelegationTokenRequest`].
    struct DescribeDelegationTokenOwner<'a> {
        principal_type: &'a str => since(0);
        principal_name: &'a str => since(0);
    }

    /// The response.
    struct DescribeDelegationTokenResponse<'a> {
        error_code: ErrorCode => since(0);
        tokens: Vec<DescribedDelegationToken<'a>> => since(0);
        throttle_time_ms: i32 => since(0);
    }

    /// An element of `tokens` of [`DescribeDelegationTokenResponse`].
    struct DescribedDelegationToken<'a> {
        principal_type: &'a str => since(0);
        principal_name: &'a str => since(0);
        token_requester_principal_type: &'a str => since(3);
        token_requester_principal_name: &'a str => since(3);
        issue_timestamp: i64 => since(0);
        expiry_timestamp: i64 => since(0);
        max_timestamp: i64 => since(0);
        token_id: &'a str => since(0);
        hmac: &'a [u8] => since(0);
        renewers: Vec<DescribedDelegationTokenRenewer<'a>> => since(0);
    }

    /// An element of `renewers` of [`DescribedDelegationToken`].
    struct DescribedDelegationTokenRenewer<'a> {
        principal_type: &'a str => since(0);
        principal_name: &'a str => since(0);
    }
}
