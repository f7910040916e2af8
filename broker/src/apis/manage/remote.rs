//! The calls of tiered storage.

use std::rc::Rc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlane_batch::{Offset, PartitionIndex};
use ringlane_client::remote::{
    Describe, ListTopics, PollRestore, ProducerState, Restore, RestoreProgress, Restored, Status,
    TakeOver,
};
use ringlane_remote::{Error, catalog};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;

use super::Failure;
use crate::apis::{Request, errors, topics};
use crate::partition::PartitionKey;
use crate::security::Resource;
use crate::shard::Shard;
use crate::tiering::scans::{self, Polled};
use crate::tiering::{self, ownership, status};

pub(super) async fn describe(request: &Request, _: Describe) -> Result<Status, Failure> {
    Ok(status::of_broker(&request.shard).await)
}

pub(super) async fn list(request: &Request, _: ListTopics) -> Result<Vec<String>, Failure> {
    let store = ownership::cache(&request.shard).map_err(failure)?.store();
    catalog::topic_names(store).await.map_err(failure)
}

pub(super) async fn take_over(request: &Request, _: TakeOver) -> Result<(), Failure> {
    let result = ownership::take_over(&request.shard).await.map_err(failure);
    let details = || json!({ "take_over": request.shard.config.remote_url });
    request.audit(Resource::CLUSTER, code(&result), details);
    result
}

pub(super) async fn restore(request: &Request, call: Restore) -> Result<Option<Restored>, Failure> {
    audited(request, &call, tiering::restore::restore(&request.shard, &call).await)
}

pub(super) async fn poll_restore(
    request: &Request,
    PollRestore { restore: call, attempt, .. }: PollRestore,
) -> Result<RestoreProgress, Failure> {
    let result = match scans::poll(&request.shard, &call, attempt).await {
        Polled::Done(Ok(stored)) => tiering::restore::create(&request.shard, &call, stored).await,
        Polled::Done(Err(error)) => Err(error),
        Polled::Running(scanned) => {
            let mut progress = RestoreProgress::default();
            progress.partitions = scanned.partitions;
            progress.partitions_read = scanned.partitions_read;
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
