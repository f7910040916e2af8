//! ExpireDelegationToken (KIP-48): the owner or a renewer revokes a token, or sets its expiry.

use ringlane_wire::messages::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

use super::credentials::change_expiry;
use crate::apis::{Handled, Request};

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    let ExpireDelegationTokenRequest { hmac, expiry_time_period_ms } = request.decode()?;
    let (error_code, expiry_timestamp_ms) =
        change_expiry(&request, hmac, |_| expiry_time_period_ms).await;
    request.answer(&ExpireDelegationTokenResponse {
        error_code,
        expiry_timestamp_ms,
        throttle_time_ms: 0,
    })
}
