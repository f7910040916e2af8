//! What the handlers of Manage check before their work, and how they fail.

use ringlane_acl::{Operation, Resource};
use ringlane_wire::ErrorCode;

use crate::apis::Request;
use crate::cluster;

/// The error code and the message for the operator.
pub(super) type Failure = (ErrorCode, String);

/// Every change of a topic with a rule reads them all.
pub(super) const RULES_MAX: usize = 1000;

pub(super) fn require(request: &Request, operation: Operation) -> Result<(), Failure> {
    request.require(operation, Resource::CLUSTER).map_err(|code| {
        (code, format!("This request needs the {operation} permission on the cluster."))
    })
}

/// Waits until this broker has applied every change that was acknowledged before the request.
pub(super) async fn catch_up(request: &Request) -> Result<(), Failure> {
    let failure = |_| (ErrorCode::REQUEST_TIMED_OUT, "No active controller responded.".to_owned());
    cluster::catch_up(&request.shard).await.map_err(failure)
}

/// Bounds the work for a list of prefixes, each of which costs a pass over its topics.
pub(super) fn distinct_prefixes(prefixes: &[String]) -> Result<(), Failure> {
    const PREFIXES_MAX: usize = RULES_MAX + 1;
    if prefixes.len() <= PREFIXES_MAX && prefixes.is_sorted_by(|one, next| one < next) {
        return Ok(());
    }
    let text = format!("A request may name {PREFIXES_MAX} prefixes, each once and in order.");
    Err((ErrorCode::INVALID_REQUEST, text))
}
