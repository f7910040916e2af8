//! SaslAuthenticate outside a login. `connection/authentication.rs` handles logins.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};

use crate::apis::{Handled, Request};

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    request.decode::<SaslAuthenticateRequest>()?;
    request.answer(&SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        error_message: Some("The listener does not use SASL, or the login is already complete."),
        ..Default::default()
    })
}
