//! RenewDelegationToken (KIP-48): the owner or a renewer extends a token, up to its maximum life.

use ringlane_wire::messages::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

use super::credentials::change_expiry;
use crate::apis::{Handled, Request};

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    let RenewDelegationTokenRequest { hmac, renew_period_ms } = request.decode()?;
    let (error_code, expiry_timestamp_ms) =
        change_expiry(&request, hmac, |settings| settings.renewal_ms(renew_period_ms)).await;
    request.answer(&RenewDelegationTokenResponse {
        error_code,
        expiry_timestamp_ms,
        throttle_time_ms: 0,
    })
}
