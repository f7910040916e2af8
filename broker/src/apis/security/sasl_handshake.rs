//! SaslHandshake outside a login: on a listener without SASL, or in a session that never expires.
//! `connection/authentication.rs` handles logins.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::apis::{Handled, Request};

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    request.decode::<SaslHandshakeRequest>()?;
    let error_code = ErrorCode::ILLEGAL_SASL_STATE;
    request.answer(&SaslHandshakeResponse { error_code, mechanisms: Vec::new() })
}
