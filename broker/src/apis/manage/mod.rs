//! Manage: the administrative calls for which Kafka has no API. A handler takes the request and a
//! [`Call`], and audits what it changes.

mod balance;
mod clock;
mod connections;
mod health;
mod lag;
mod load;
mod managed;
mod mirror;
mod monitor;
mod preconditions;
mod registry;
mod remote;
pub(crate) mod rest;
mod rules;
mod share;
mod usage;
mod users;
pub(crate) mod webhooks;

use ringlane_acl::Operation;
use ringlane_client::manage::Call;
use ringlane_registry::WhoAmI;
use ringlane_registry::log::{Append, BATCH_BYTES_MAX};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{ManageRequest, ManageResponse};

use self::preconditions::{Failure, require};
use crate::apis::{Handled, Request};

/// Parsed JSON takes several times its size in memory.
const BODY_BYTES_MAX: usize = 1 << 20;

/// A row is a handler and the operation that it requires on the cluster. A handler without one
/// authorizes each resource itself.
macro_rules! calls {
    ($($handler:path $(, $operation:ident)?;)*) => {
        async fn dispatch(request: &Request, name: &str, body: &[u8]) -> Result<Vec<u8>, Failure> {
            $(if name == name_of(&$handler) {
                $(require(request, Operation::$operation)?;)?
                return Box::pin(run(request, body, $handler)).await;
            })*
            let message = format!(
                "This broker's release does not support the management request {name:.64}."
            );
            Err((ErrorCode::UNSUPPORTED_VERSION, message))
        }
    };
}

calls! {
    mirror::alter, Alter;
    mirror::append_times;
    mirror::check, Alter;
    mirror::create, Alter;
    mirror::internal, ClusterAction;
    mirror::lineage, Describe;
    mirror::omissions, Alter;
    mirror::promote, Alter;
    mirror::settled, Describe;
    mirror::status, Describe;
    mirror::verify, Alter;
    mirror::verify_groups, Alter;
    share::due_rank, ClusterAction;
    share::isolate, ClusterAction;
    share::log_bounds, ClusterAction;
    share::resolve_start, ClusterAction;
    balance::change, Alter;
    balance::set_core, Alter;
    balance::plan, Describe;
    balance::status, Describe;
    balance::homes, Describe;
    balance::measure, ClusterAction;
    balance::checkpoint, ClusterAction;
    balance::catch_ups, ClusterAction;
    balance::deletions, Describe;
    clock::confirm, Alter;
    clock::describe, Describe;
    connections::close, Alter;
    connections::list, Describe;
    health::claimants, Describe;
    health::clock, ClusterAction;
    health::condition, ClusterAction;
    health::faults, Describe;
    lag::explain;
    lag::unread, ClusterAction;
    load::describe, Describe;
    managed::alter;
    managed::list;
    monitor::health, Describe;
    monitor::metrics, Describe;
    monitor::process, Alter;
    monitor::sample, Describe;
    monitor::usage, Describe;
    monitor::offline_logs, Describe;
    registry::append, ClusterAction;
    registry::read, ClusterAction;
    remote::check_logs, ClusterAction;
    remote::describe, Describe;
    remote::list, Alter;
    remote::poll_restore, Alter;
    remote::poll_take_over, Alter;
    remote::producers, ClusterAction;
    remote::restore, Alter;
    remote::take_over, Alter;
    rest::consumer, ClusterAction;
    rules::check;
    rules::list, DescribeConfigs;
    rules::reservations, DescribeConfigs;
    rules::set, AlterConfigs;
    rules::violations, DescribeConfigs;
    usage::activity;
    usage::growth, Describe;
    users::describe, Alter;
    users::rotate, Alter;
    users::rotating, Describe;
    webhooks::create, Alter;
    webhooks::deliveries, Describe;
    webhooks::list, Describe;
    webhooks::revoke, Alter;
    webhooks::rotate, Alter;
}

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ManageRequest = request.decode()?;
    let result = if message.name == WhoAmI::NAME {
        // It needs no permission, because it tells a client only who it is.
        Ok(serde_json::json!(request.session.principal.as_str()).to_string().into_bytes())
    } else {
        dispatch(&request, message.name, message.body).await
    };
    let (error_code, error_message, body) = match &result {
        Ok(body) => (ErrorCode::NONE, None, &body[..]),
        Err((code, message)) => (*code, Some(message.as_str()), &[][..]),
    };
    request.answer(&ManageResponse { throttle_time_ms: 0, error_code, error_message, body })
}

fn name_of<'a, C: Call, F>(_: &impl Fn(&'a Request, C) -> F) -> &'static str {
    C::NAME
}

async fn run<'a, C: Call, F: Future<Output = Result<C::Response, Failure>>>(
    request: &'a Request,
    body: &[u8],
    handler: impl Fn(&'a Request, C) -> F,
) -> Result<Vec<u8>, Failure> {
    // A batch for `_schemas` is one string in base64.
    let bytes_max = if C::NAME == Append::NAME { 2 * BATCH_BYTES_MAX } else { BODY_BYTES_MAX };
    if body.len() > bytes_max {
        let message = format!("The management request is larger than {} MiB.", bytes_max >> 20);
        return Err((ErrorCode::INVALID_REQUEST, message));
    }
    let call = serde_json::from_slice(body).map_err(|error| {
        (ErrorCode::INVALID_REQUEST, format!("Invalid arguments: {:.200}", error.to_string()))
    })?;
    let response = handler(request, call).await?;
    let encoded = match C::IS_LARGE {
        true => request.shard.reactor.offload(true, move || serde_json::to_vec(&response)).await,
        false => serde_json::to_vec(&response),
    };
    encoded.map_err(|error| (ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string()))
}
