//! The calls that show and confirm the steps of this broker's clock.

use ringlane_acl::Resource;
use ringlane_client::clock::{ClockStatus, ConfirmClock, DescribeClock};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::preconditions::Failure;
use crate::apis::Request;
use crate::cluster::clock_steps;

pub(super) async fn describe(request: &Request, _: DescribeClock) -> Result<ClockStatus, Failure> {
    Ok(clock_steps::status(&request.shard))
}

pub(super) async fn confirm(request: &Request, call: ConfirmClock) -> Result<(), Failure> {
    let result = clock_steps::confirm(&request.shard, call.time_ms).await;
    let code = if result.is_ok() { ErrorCode::NONE } else { ErrorCode::INVALID_REQUEST };
    request.audit(Resource::CLUSTER, code, || json!({ "confirm_clock": call.time_ms }));
    result.map_err(|error| (code, error.to_string()))
}
