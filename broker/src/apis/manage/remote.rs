//! The calls of tiered storage.

use std::rc::Rc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlane_acl::Resource;
use ringlane_batch::{Offset, PartitionIndex};
use ringlane_client::remote::{
    CheckLogs, Describe, ListTopics, PollRestore, PollTakeOver, ProducerState, Restore,
    RestoreProgress, Restored, Status, TakeOver, TakeOverProgress, TakeOverReport,
};
use ringlane_remote::{Error, catalog};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;

use super::preconditions::Failure;
use crate::apis::{Request, errors, topics};
use crate::partition::PartitionKey;
use crate::shard::Shard;
use crate::shard::tiering::TakeoverPlan;
use crate::tiering::scans::{self, Polled};
use crate::tiering::{self, log_checks, ownership, status, takeover};

pub(super) async fn describe(request: &Request, _: Describe) -> Result<Status, Failure> {
    Ok(status::of_broker(&request.shard).await)
}

pub(super) async fn list(request: &Request, _: ListTopics) -> Result<Vec<String>, Failure> {
    let store = ownership::cache(&request.shard).map_err(failure)?.store();
    catalog::topic_names(store).await.map_err(failure)
}

pub(super) async fn take_over(request: &Request, _: TakeOver) -> Result<(), Failure> {
    let call = PollTakeOver { topics: Some(Vec::new()), ..PollTakeOver::default() };
    let plan = takeover::plan(&request.shard, call.clone(), Rc::default()).await;
    let Some((topic, gap)) = finish_takeover(request, &call, plan).await?.gaps.pop() else {
        return Ok(());
    };
    Err((ErrorCode::INVALID_CONFIG, format!("Nothing was changed, because of {topic}: {gap}.")))
}

pub(super) async fn poll_take_over(
    request: &Request,
    call: PollTakeOver,
) -> Result<TakeOverProgress, Failure> {
    let (shard, own) = (request.shard.clone(), call.clone());
    let scan =
        (&request.shard.tiering.takeovers, (call.attempt, String::new(), call.restore.dry_run));
    let polled = scans::poll(&request.shard, scan, |progress| {
        Box::pin(async move { takeover::plan(&shard, own, progress).await })
    });
    Ok(match polled.await {
        Polled::Running((topics_done, topics)) => {
            TakeOverProgress { topics, topics_done, report: None }
        }
        Polled::Done(plan) => {
            let report = Some(finish_takeover(request, &call, plan).await?);
            TakeOverProgress { report, ..TakeOverProgress::default() }
        }
    })
}

async fn finish_takeover(
    request: &Request,
    call: &PollTakeOver,
    plan: Result<TakeoverPlan, Error>,
) -> Result<TakeOverReport, Failure> {
    let result = async { takeover::finish(&request.shard, call, plan?).await };
    let result = result.await.map_err(failure);
    if !call.restore.dry_run {
        let taken = result.as_ref().ok().filter(|report| report.is_taken);
        let code = taken.map_or(ErrorCode::INVALID_CONFIG, |_| ErrorCode::NONE);
        let details = || json!({ "take_over": request.shard.config.remote_url });
        request.audit(Resource::CLUSTER, code, details);
        for (topic, change) in taken.iter().flat_map(|report| &report.changes) {
            request.audit(Resource::topic(topic), code, || json!({ "adopted": change }));
        }
    }
    result
}

pub(super) async fn check_logs(request: &Request, call: CheckLogs) -> Result<Vec<i32>, Failure> {
    log_checks::of_broker(&request.shard, call).await.map_err(failure)
}

pub(super) async fn restore(request: &Request, call: Restore) -> Result<Option<Restored>, Failure> {
    audited(request, &call, tiering::restore::restore(&request.shard, &call).await)
}

pub(super) async fn poll_restore(
    request: &Request,
    PollRestore { restore: call, attempt, .. }: PollRestore,
) -> Result<RestoreProgress, Failure> {
    let (shard, own) = (request.shard.clone(), call.clone());
    let scan = (&request.shard.tiering.scans, (attempt, call.topic.clone(), call.dry_run));
    let polled = scans::poll(&request.shard, scan, |progress| {
        Box::pin(async move { scans::scan(&shard, &own, &progress).await })
    });
    let result = match polled.await {
        Polled::Done(Ok(stored)) => tiering::restore::create(&request.shard, &call, stored).await,
        Polled::Done(Err(error)) => Err(error),
        Polled::Running(scanned) => {
            let progress = RestoreProgress {
                partitions: scanned.partitions,
                partitions_read: scanned.partitions_read,
                ..RestoreProgress::default()
            };
            return Ok(progress);
        }
    };
    audited(request, &call, result).map(RestoreProgress::done)
}

fn audited<T>(request: &Request, call: &Restore, result: Result<T, Error>) -> Result<T, Failure> {
    let result = result.map_err(failure);
    if !call.dry_run {
        let details = || json!({ "restore_from": request.shard.config.remote_url });
        request.audit(Resource::topic(&call.topic), code(&result), details);
    }
    result
}

pub(super) async fn producers(
    request: &Request,
    call: ProducerState,
) -> Result<Option<String>, Failure> {
    let shard = &request.shard;
    let topic = topics::find(&shard.image.current(), "", Uuid(call.topic_id));
    let topic = topic.map_err(errors::with_message)?;
    let owner = topics::owner(shard, &topic, call.partition).map_err(errors::with_message)?;
    let key = (topic.id, PartitionIndex(call.partition));
    let job = move |shard: &Rc<Shard>| producers_here(shard.clone(), key, call);
    shard.router.call(shard, owner, job).await
}

async fn producers_here(
    shard: Rc<Shard>,
    key: PartitionKey,
    call: ProducerState,
) -> Result<Option<String>, Failure> {
    let partition = topics::led(&shard, key, call.leader_epoch).map_err(errors::with_message)?;
    let snapshot = tiering::producers_at(&partition, Offset(call.offset)).await;
    let snapshot = snapshot.map_err(|reason| (ErrorCode::KAFKA_STORAGE_ERROR, reason))?;
    Ok(snapshot.map(|snapshot| BASE64_STANDARD.encode(snapshot)))
}

/// The store's client has retried already, so the code is one that callers do not retry.
fn failure(error: Error) -> Failure {
    (ErrorCode::INVALID_CONFIG, error.to_string())
}

fn code<T>(result: &Result<T, Failure>) -> ErrorCode {
    result.as_ref().err().map_or(ErrorCode::NONE, |(code, _)| *code)
}
