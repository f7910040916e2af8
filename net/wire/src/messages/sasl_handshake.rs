//! SaslHandshake (key 17): chooses the SASL mechanism of a connection (KIP-43).

use crate::ErrorCode;

message! {
    /// The request.
    struct SaslHandshakeRequest<'a> {
        mechanism: &'a str => since(0);
    }

    /// The response.
    struct SaslHandshakeResponse<'a> {
        error_code: ErrorCode => since(0);
        mechanisms: Vec<&'a str> => since(0);
    }
}
