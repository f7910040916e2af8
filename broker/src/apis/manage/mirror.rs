//! The calls of `ringlane mirror`. Those that make a broker connect somewhere or read records need
//! Alter on the cluster, even if they change nothing.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_client::mirror::{
    Alter, Audit, Check, Checked, Create, GroupAudit, MirrorStatus, Omissions, Promote, Promotion,
    Status, TopicStatus, Verify, VerifyGroups,
};
use ringlane_mirror::{
    AppendAges, DescribeAppendTimes, DescribeLineage, DescribeSettled, Envelope, Error, Lineage,
    Reply, Service, Settled,
};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::preconditions::Failure;
use crate::apis::scatter::look_up;
use crate::apis::{Request, errors, topics};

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

pub(super) async fn verify_groups(
    request: &Request,
    call: VerifyGroups,
) -> Result<Option<GroupAudit>, Failure> {
    service(request)?.verify_groups(call).await.map_err(failure)
}

pub(super) async fn settled(
    request: &Request,
    call: DescribeSettled,
) -> Result<Vec<Settled>, Failure> {
    let failure = |code: ErrorCode| (code, code.message().to_owned());
    request.require(Operation::Describe, Resource::group(&call.group)).map_err(failure)?;
    request.require(Operation::Describe, Resource::topic(&call.topic)).map_err(failure)?;
    let (image, mut all) = (request.shard.image.current(), Vec::new());
    for index in call.partitions.iter().take(DescribeSettled::PARTITIONS_MAX) {
        let index = PartitionIndex(*index);
        let topic = image.topic(&call.topic).filter(|topic| topic.partition(index).is_some());
        let key = (topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).map_err(failure)?.id, index);
        let read = crate::mirror::settled::read(&request.shard, &call.group, key).await;
        all.push(read.map_err(failure)?);
    }
    Ok(all)
}

/// Describe suffices, because it also lets a client search by timestamp.
pub(super) async fn append_times(
    request: &Request,
    call: DescribeAppendTimes,
) -> Result<Vec<Option<AppendAges>>, Failure> {
    let (shard, image) = (&request.shard, request.shard.image.current());
    let allowed = request.require(Operation::Describe, Resource::topic(&call.topic));
    allowed.map_err(errors::with_message)?;
    let indexes = call.partitions.iter().take(DescribeAppendTimes::PARTITIONS_MAX);
    let located = indexes.map(|index| topics::locate(shard, &image, &call.topic, *index));
    let found = look_up(shard, located, |shard, key| {
        let (end, ages) = topics::led(shard, key, -1)?.append_ages(shard.timestamp_ms());
        Ok(AppendAges { end: end.0, ages: Some(ages) })
    });
    Ok(found.await.into_iter().map(Result::ok).collect())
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
