//! What brokers ask each other about the partitions of share groups.

use ringlane_client::share::calls::{
    Bounds, DueRank, Involvement, Isolate, LogBounds, ResolveStart,
};

use super::preconditions::Failure;
use crate::apis::Request;
use crate::apis::share::log_bounds::on_broker;
use crate::share::{isolation, priority, start};

pub(super) async fn due_rank(request: &Request, call: DueRank) -> Result<Option<usize>, Failure> {
    Ok(priority::due_rank_on_broker(&request.shard, call.group.into()).await)
}

pub(super) async fn log_bounds(request: &Request, call: LogBounds) -> Result<Bounds, Failure> {
    Ok(on_broker(&request.shard, &call).await)
}

pub(super) async fn isolate(request: &Request, call: Isolate) -> Result<Involvement, Failure> {
    Ok(isolation::on_broker(&request.shard, call).await)
}

pub(super) async fn resolve_start(request: &Request, call: ResolveStart) -> Result<bool, Failure> {
    Ok(start::on_broker(&request.shard, call).await)
}
