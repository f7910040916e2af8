//! Asks the coordinator of a group or of a transactional id, on whichever shard it is.

use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_coordinator::group::{Now, RequestToken};
use ringlane_reactor::{LocalFuture, ShardId, race};
use ringlane_wire::ErrorCode;

use crate::cluster::leadership::is_latest_leader;
use crate::cluster::topic_creation;
use crate::coordinator::{Coordinator, Coordinators, StateMachine, partition_of};
use crate::shard::Shard;

/// How long a failed leadership check is repeated. A follower that is slow for a moment fails it,
/// and librdkafka would pass the resulting NOT_COORDINATOR to the application.
const LEADERSHIP_WAIT: Duration = Duration::from_secs(3);
const LEADERSHIP_BACKOFF: Duration = Duration::from_millis(100);

/// How long a request waits for a coordinator whose log is being created or read. After an error
/// instead, librdkafka would wait for 3 s.
const COORDINATOR_WAIT: Duration = Duration::from_secs(3);

/// How long a request waits for an internal topic that another broker may just have created.
const TOPIC_WAIT: Duration = Duration::from_millis(500);

/// Returns a shard's coordinators of one kind.
pub(super) type Of<C> = fn(&Shard) -> &Coordinators<C>;

/// Creates an internal topic on first use. The caller finds the result in the cluster image.
pub(super) async fn ensure_topic(shard: &Rc<Shard>, topic: &str) {
    if shard.image.current().topic(topic).is_none() {
        // An error may only mean that another request created the topic first.
        let _ = topic_creation::create_with_defaults(shard, &[topic.to_owned()]).await;
    } else if shard.image.settled().topic(topic).is_none() {
        // Another request is creating it, and other shards may not know it yet.
        let is_pending = || shard.image.settled().topic(topic).is_none();
        wait_for_images(shard, COORDINATOR_WAIT, &is_pending).await;
    }
}

/// Awaits `event` for at most `limit`. Once that was in vain, the shard waits no more until its
/// next image: a request may name thousands of groups.
async fn wait(shard: &Shard, limit: Duration, event: LocalFuture<'_, ()>) {
    let version = || Some(shard.image.current().version());
    if shard.image.waited_in_vain_at.get() != version()
        && shard.reactor.timeout(limit, event).await.is_err()
    {
        shard.image.waited_in_vain_at.set(version());
    }
}

/// Waits while `is_pending`, which depends on the shard's newest image and on its logs.
fn wait_for_images<'a>(
    shard: &'a Shard,
    limit: Duration,
    is_pending: &'a dyn Fn() -> bool,
) -> LocalFuture<'a, ()> {
    let event = async move {
        while is_pending() {
            race(shard.image.changed(), shard.image.moved()).await;
        }
    };
    Box::pin(wait(shard, limit, Box::pin(event)))
}

/// Returns the coordinator that the image of `version` places on this shard, when it has loaded its
/// state or the wait has ended.
async fn wait_for_coordinator<C: StateMachine>(
    shard: &Shard,
    of: Of<C>,
    index: PartitionIndex,
    version: u64,
) -> Option<Rc<Coordinator<C>>> {
    let is_pending =
        || shard.image.settled().version() < version && of(shard).find(index).is_none();
    wait_for_images(shard, COORDINATOR_WAIT, &is_pending).await;
    let coordinator = of(shard).find(index)?;
    wait(shard, COORDINATOR_WAIT, Box::pin(coordinator.loading_ended())).await;
    Some(coordinator)
}

/// Asks the coordinator of `key` something that it may answer later; `kept` stays on this shard
/// until there is an answer, whether anyone waits for it or not.
pub(super) async fn ask<C: StateMachine>(
    shard: &Rc<Shard>,
    of: Of<C>,
    key: &str,
    act: impl FnOnce(&mut C, RequestToken, Now) -> C::Effects + Send + 'static,
    kept: impl Sized + 'static,
) -> Result<C::Response, ErrorCode> {
    let job = move |_: &Rc<Shard>, coordinator: Rc<Coordinator<C>>| {
        let asked = coordinator.ask(act);
        async move { asked?.await.ok_or(ErrorCode::NOT_COORDINATOR) }
    };
    call(shard, of, key, job, kept).await
}

/// Asks the coordinator of `key` something that it answers at once.
pub(super) async fn with<C: StateMachine, T: Send + 'static>(
    shard: &Rc<Shard>,
    of: Of<C>,
    key: &str,
    act: impl FnOnce(&mut C, Now) -> (T, C::Effects) + Send + 'static,
) -> Result<T, ErrorCode> {
    let job = move |_: &Rc<Shard>, coordinator: Rc<Coordinator<C>>| {
        std::future::ready(coordinator.with(act))
    };
    call(shard, of, key, job, ()).await
}

/// Returns once it is certain that `coordinator` had no successor when this was called.
///
/// # Errors
/// NOT_COORDINATOR, on which clients look the coordinator up again.
pub(super) async fn confirm_leadership<C: StateMachine>(
    shard: &Rc<Shard>,
    coordinator: &Coordinator<C>,
) -> Result<(), ErrorCode> {
    let deadline = shard.reactor.now() + LEADERSHIP_WAIT;
    loop {
        // Boxed, so that callers who seldom get here do not carry its state.
        let is_latest = Box::pin(is_latest_leader(shard, coordinator.log.partition())).await;
        if is_latest && coordinator.is_loaded() {
            return Ok(());
        }
        if !coordinator.is_loaded() || shard.reactor.now() >= deadline {
            return Err(ErrorCode::NOT_COORDINATOR);
        }
        shard.reactor.sleep(LEADERSHIP_BACKOFF).await;
    }
}

/// Returns the shard and partition that coordinate `key`.
///
/// # Errors
/// NOT_COORDINATOR where another broker does, or none before the internal topic exists.
fn locate<C: StateMachine>(
    shard: &Shard,
    key: &str,
) -> Result<(ShardId, PartitionIndex), ErrorCode> {
    let image = shard.image.current();
    let index = partition_of(&image, C::TOPIC, key).map_err(|_| ErrorCode::NOT_COORDINATOR)?;
    let partition = image.partition(C::TOPIC, index);
    let partition = partition.filter(|partition| !shard.cluster.isolation.suspends(partition));
    match partition.and_then(|partition| partition.leader_core()) {
        Some(leader) if leader.broker == shard.broker() => Ok((ShardId(leader.core.0), index)),
        _ => Err(ErrorCode::NOT_COORDINATOR),
    }
}

/// Runs `job` on the shard that coordinates `key`; `kept` stays on this one until it has ended.
///
/// # Errors
/// When that is not here, or not yet after a wait.
pub(super) async fn call<C: StateMachine, T, F>(
    shard: &Rc<Shard>,
    of: Of<C>,
    key: &str,
    job: impl FnOnce(&Rc<Shard>, Rc<Coordinator<C>>) -> F + Send + 'static,
    kept: impl Sized + 'static,
) -> Result<T, ErrorCode>
where
    T: Send + 'static,
    F: Future<Output = Result<T, ErrorCode>> + 'static,
{
    let lacks_topic = || shard.image.borrow().topic(C::TOPIC).is_none();
    if lacks_topic() && shard.image.current().brokers().len() > 1 {
        wait_for_images(shard, TOPIC_WAIT, &lacks_topic).await;
    }
    let (owner, index) = locate::<C>(shard, key)?;
    let version = shard.image.borrow().version();
    let job = move |shard: &Rc<Shard>| {
        let begun = match of(shard).find(index).filter(|found| !found.is_loading()) {
            Some(coordinator) => Ok(job(shard, coordinator)),
            None => Err((shard.clone(), job)),
        };
        async move {
            let future = match begun {
                Ok(future) => future,
                Err((shard, job)) => {
                    let found = Box::pin(wait_for_coordinator(&shard, of, index, version)).await;
                    job(&shard, found.ok_or(ErrorCode::NOT_COORDINATOR)?)
                }
            };
            future.await
        }
    };
    shard.router.submit_keeping(shard, owner, job, kept).await.await
}
