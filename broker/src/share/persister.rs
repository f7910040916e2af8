//! Sends operations to the coordinator of a share partition, on whichever shard or broker it is.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{Offset, PartitionIndex, TopicId};
use ringlane_controller::{BrokerId, ShardIndex};
use ringlane_reactor::{Backoff, Either, ShardId, join_all, race};
use ringlane_share::state::{Operation, Response, State, StateKey};
use ringlane_wire::ErrorCode;

use super::remote;
use crate::cluster::topic_creation;
use crate::coordinator::{SHARE_STATE_TOPIC, partition_of};
use crate::shard::{Reply, Shard};

/// How long [`call`] retries.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// Operations of one administrative request that are in flight together.
const CALLS_AT_ONCE: usize = 128;

/// Where a coordinator is.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Location {
    broker: BrokerId,
    core: ShardIndex,
    index: PartitionIndex,
}

/// Sets start offsets. With state epoch 0 it only creates the states that are missing, so that a
/// late retry cannot undo acknowledgements. With any other epoch it replaces them.
pub(crate) async fn initialize(
    shard: &Rc<Shard>,
    group_id: &str,
    state_epoch: i32,
    partitions: &[(TopicId, i32, i64)],
) -> Result<(), ErrorCode> {
    ensure_topic(shard).await;
    let calls = partitions.iter().map(|&(topic, index, start)| {
        initialize_one(shard, key(group_id, topic, index), state_epoch, Offset(start))
    });
    run_all(calls).await.into_iter().collect()
}

async fn initialize_one(
    shard: &Rc<Shard>,
    key: StateKey,
    mut state_epoch: i32,
    start_offset: Offset,
) -> Result<(), ErrorCode> {
    if state_epoch > 0 {
        // A leader raises the state epoch, too, after its log was truncated.
        let stored = call(shard, &key, Operation::Summarize).await?;
        state_epoch = state_epoch.max(stored.state_epoch.saturating_add(1));
    }
    match call(shard, &key, Operation::Initialize { state_epoch, start_offset }).await {
        Err(ErrorCode::FENCED_STATE_EPOCH) if state_epoch == 0 => Ok(()),
        response => response.map(drop),
    }
}

/// Deletes the states of these partitions, if they have any.
pub(crate) async fn delete(
    shard: &Rc<Shard>,
    group_id: &str,
    partitions: &[(TopicId, i32)],
) -> Result<(), ErrorCode> {
    let calls = partitions.iter().map(|&(topic, index)| async move {
        call(shard, &key(group_id, topic, index), Operation::Delete).await.map(drop)
    });
    run_all(calls).await.into_iter().collect()
}

/// Runs calls, a limited number at a time. Once one has timed out, the rest fail without trying.
pub(crate) async fn run_all<T, F: Future<Output = Result<T, ErrorCode>>>(
    calls: impl Iterator<Item = F>,
) -> Vec<Result<T, ErrorCode>> {
    let (mut calls, mut results) = (calls.peekable(), Vec::new());
    let timeout = ErrorCode::COORDINATOR_NOT_AVAILABLE;
    while calls.peek().is_some() {
        let some = join_all(calls.by_ref().take(CALLS_AT_ONCE).map(Box::pin).collect()).await;
        let has_timed_out = some.iter().any(|result| result.as_ref().err() == Some(&timeout));
        results.extend(some);
        if has_timed_out {
            results.extend(calls.by_ref().map(|_| Err(timeout)));
        }
    }
    results
}

async fn ensure_topic(shard: &Rc<Shard>) {
    if shard.image.current().topic(SHARE_STATE_TOPIC).is_none() {
        // An error may only mean that another request created the topic first.
        let _ = topic_creation::create_with_defaults(shard, &[SHARE_STATE_TOPIC.to_owned()]).await;
    }
}

pub(crate) fn key(group_id: &str, topic: TopicId, index: i32) -> StateKey {
    StateKey { group: group_id.into(), partition: (topic, PartitionIndex(index)) }
}

/// Sends an operation, and retries while its coordinator is unavailable, for a limited time.
pub(crate) async fn call(shard: &Rc<Shard>, key: &StateKey, operation: Operation) -> Response {
    let attempts = async {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            match attempt(shard, key, &operation).await {
                Err(error) if error.is_retriable() && error != ErrorCode::FENCED_LEADER_EPOCH => {}
                response => return response,
            }
            race(shard.image.changed(), shard.reactor.sleep(backoff.next_delay())).await;
        }
    };
    let response = shard.reactor.timeout(CALL_TIMEOUT, Box::pin(attempts)).await;
    response.unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))
}

async fn attempt(shard: &Rc<Shard>, key: &StateKey, operation: &Operation) -> Response {
    if shard.image.current().topic(SHARE_STATE_TOPIC).is_none() {
        return match operation {
            Operation::Summarize | Operation::Delete => Ok(State::default()),
            Operation::Read(_) | Operation::Write(_) => Err(ErrorCode::INVALID_REQUEST),
            Operation::Initialize { .. } => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };
    }
    let location = locate(shard, key)?;
    if location.broker == shard.broker() {
        return submit_at(shard, location, key.clone(), operation.clone()).await.await;
    }
    // A coordinator that was replaced may never respond.
    let moved = async {
        shard.image.changed().await;
        while locate(shard, key) == Ok(location) {
            shard.image.changed().await;
        }
    };
    let sent = Box::pin(remote::call(shard, (location.broker, location.core), key, operation));
    match race(sent, moved).await {
        Either::First(response) => response,
        Either::Second(()) => Err(ErrorCode::NOT_COORDINATOR),
    }
}

/// Starts an operation if this broker coordinates its share partition.
pub(crate) async fn submit(
    shard: &Rc<Shard>,
    key: StateKey,
    operation: Operation,
) -> Reply<Response> {
    match locate(shard, &key) {
        Ok(at) if at.broker == shard.broker() => submit_at(shard, at, key, operation).await,
        other => Reply::Ready(Some(other.and(Err(ErrorCode::NOT_COORDINATOR)))),
    }
}

fn locate(shard: &Shard, key: &StateKey) -> Result<Location, ErrorCode> {
    let image = shard.image.current();
    let index = partition_of(&image, SHARE_STATE_TOPIC, &key.to_string())?;
    let leader = image.partition(SHARE_STATE_TOPIC, index).and_then(|found| found.leader_core());
    let leader = leader.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    Ok(Location { broker: leader.broker, core: leader.core, index })
}

async fn submit_at(
    shard: &Rc<Shard>,
    location: Location,
    key: StateKey,
    operation: Operation,
) -> Reply<Response> {
    let job = move |shard: &Rc<Shard>| apply(shard.clone(), location.index, key, operation);
    shard.router.submit(shard, ShardId(location.core.0), job).await
}

async fn apply(
    shard: Rc<Shard>,
    index: PartitionIndex,
    key: StateKey,
    operation: Operation,
) -> Response {
    let coordinator = shard.share.coordinators.find(index).ok_or(ErrorCode::NOT_COORDINATOR)?;
    // The cleanup would take a topic that this shard does not know yet for a deleted one.
    let image = shard.image.current();
    let known = image.topic_by_id(key.partition.0).and_then(|it| it.partition(key.partition.1));
    if known.is_none() && operation != Operation::Delete {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    let response = coordinator
        .ask(|states, token, now| states.apply(token.0, key, operation, now.wall_clock_ms))?;
    response.await.ok_or(ErrorCode::NOT_COORDINATOR)?.1
}
