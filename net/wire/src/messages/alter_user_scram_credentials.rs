//! AlterUserScramCredentials (key 51): sets and deletes SCRAM credentials (KIP-554).

use crate::ErrorCode;

message! {
    /// The request.
    struct AlterUserScramCredentialsRequest<'a> {
        deletions: Vec<ScramCredentialDeletion<'a>> => since(0);
        upsertions: Vec<ScramCredentialUpsertion<'a>> => since(0);
    }

    /// An element of `deletions` of [`AlterUserScramCredentialsRequest`].
    struct ScramCredentialDeletion<'a> {
        name: &'a str => since(0);
        mechanism: i8 => since(0);
    }

    /// An element of `upsertions` of [`AlterUserScramCredentialsRequest`].
    struct ScramCredentialUpsertion<'a> {
        name: &'a str => since(0);
        mechanism: i8 => since(0);
        iterations: i32 => since(0);
        salt: &'a [u8] => since(0);
        salted_password: &'a [u8] => since(0);
    }

    /// The response.
    struct AlterUserScramCredentialsResponse<'a> {
        throttle_time_ms: i32 => since(0);
        results: Vec<AlterUserScramCredentialsResult<'a>> => since(0);
    }

    /// An element of `results` of [`AlterUserScramCredentialsResponse`].
    struct AlterUserScramCredentialsResult<'a> {
        user: &'a str => since(0);
        error_code: ErrorCode => since(0);
        error_message: Option<&'a str> = Some("") => since(0).nullable_since(0);
    }
}
