//! The calls of `ringlane mirror`. Those that make a broker connect somewhere or read records need
//! Alter on the cluster, even if they change nothing.

use std::rc::Rc;

use ringlane_client::mirror::{
    Alter, Audit, Check, Checked, Create, MirrorStatus, Omissions, Promote, Promotion, Status,
    TopicStatus, Verify,
};
use ringlane_mirror::{DescribeLineage, Envelope, Error, Lineage, Reply, Service};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::Failure;
use crate::apis::Request;
use crate::security::Resource;

fn failure(error: Error) -> Failure {
    (error.code(), error.to_string())
}

fn service(request: &Request) -> Result<Rc<Service>, Failure> {
    request.shard.mirrors.service().map_err(failure)
}

/// `call` is the call's `Debug` form, which hides the credentials.
fn audited<T>(request: &Request, call: &str, result: Result<T, Error>) -> Result<T, Failure> {
    let code = result.as_ref().err().map_or(ErrorCode::NONE, Error::code);
    request.audit(Resource::CLUSTER, code, || json!({ "mirror": call }));
    result.map_err(failure)
}

pub(super) async fn check(request: &Request, call: Check) -> Result<Checked, Failure> {
    audited(request, &format!("{call:?}"), service(request)?.check(call).await)
}

pub(super) async fn create(request: &Request, call: Create) -> Result<(), Failure> {
    audited(request, &format!("{call:?}"), service(request)?.create(call).await)
}

pub(super) async fn alter(request: &Request, call: Alter) -> Result<(), Failure> {
    audited(request, &format!("{call:?}"), service(request)?.alter(call).await)
}

/// Every call is audited, because the promotion may complete after the last.
pub(super) async fn promote(request: &Request, call: Promote) -> Result<Promotion, Failure> {
    let result = service(request)?.promote(call.clone()).await;
    let is_done = result.as_ref().is_ok_and(|promotion| promotion.is_done);
    audited(request, &format!("{call:?}, done: {is_done}"), result)
}

pub(super) async fn status(request: &Request, call: Status) -> Result<Vec<MirrorStatus>, Failure> {
    service(request)?.status(call).await.map_err(failure)
}

pub(super) async fn verify(request: &Request, call: Verify) -> Result<Option<Audit>, Failure> {
    service(request)?.verify(call).await.map_err(failure)
}

pub(super) async fn omissions(
    request: &Request,
    call: Omissions,
) -> Result<Vec<TopicStatus>, Failure> {
    service(request)?.omissions(call).await.map_err(failure)
}

pub(super) async fn lineage(request: &Request, call: DescribeLineage) -> Result<Lineage, Failure> {
    Ok(call.respond(&request.shard.image.current()))
}

pub(super) async fn internal(request: &Request, call: Envelope) -> Result<Reply, Failure> {
    crate::mirror::deliver(&request.shard, call).await.map_err(failure)
}
