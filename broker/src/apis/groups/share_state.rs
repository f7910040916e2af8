//! Creates, resets and deletes the state of a share group's partitions. The group's coordinator
//! records each change before and after the share coordinators carry it out.

use std::collections::BTreeSet;
use std::rc::Rc;

use ringlane_batch::TopicId;
use ringlane_coordinator::group::share::{self, StateChange};
use ringlane_coordinator::group::{Effects, Error, Groups, Now, TopicPartitions, Written};
use ringlane_reactor::{Either, race};
use ringlane_wire::ErrorCode;

use crate::apis::groups;
use crate::shard::Shard;
use crate::share::{persister, start};

/// The state epoch that leaves existing state alone, so a late retry loses no acknowledgement.
const IF_ABSENT: i32 = 0;

/// A state epoch, and the start offsets that replace the state of some partitions.
type Reset<'a> = (i32, &'a [(TopicId, i32, i64)]);

/// Returns the partitions that have state.
pub(crate) async fn partitions(
    shard: &Rc<Shard>,
    group_id: &str,
) -> Result<Vec<TopicPartitions>, Error> {
    let id = group_id.to_owned();
    let act = move |groups: &mut Groups, _| (share::partitions(groups, &id), Effects::default());
    groups::with(shard, group_id, act).await?
}

/// Sets the start offsets of a group without members, which is created if it does not exist.
pub(crate) async fn alter_offsets(
    shard: &Rc<Shard>,
    group_id: &str,
    offsets: Vec<(TopicId, i32, i64)>,
) -> Result<(), Error> {
    let (id, topics) = (group_id.to_owned(), offsets.iter().map(|(topic, ..)| *topic).collect());
    let act = move |groups: &mut Groups, now| share::begin_reset(groups, &id, &topics, now);
    let (epoch, change) = begin(shard, group_id, act, |(_, change)| Some(change)).await?;
    carry_out(shard, group_id, change, Some((epoch, &offsets))).await
}

/// Deletes the state of some topics in a group without members. Returns those that had state.
pub(crate) async fn delete_offsets(
    shard: &Rc<Shard>,
    group_id: &str,
    topics: Vec<TopicId>,
) -> Result<Vec<TopicId>, Error> {
    delete(shard, group_id, Some(topics)).await
}

/// Like [`delete_offsets`]. `None` stands for all topics.
pub(super) async fn delete(
    shard: &Rc<Shard>,
    group_id: &str,
    topics: Option<Vec<TopicId>>,
) -> Result<Vec<TopicId>, Error> {
    let (id, topics) = (group_id.to_owned(), topics.map(BTreeSet::from_iter));
    let act = move |all: &mut Groups, now| share::begin_deletion(all, &id, topics.as_ref(), now);
    let change = begin(shard, group_id, act, Some).await?;
    let deleted = change.delete.clone();
    carry_out(shard, group_id, change, None).await.map(|()| deleted)
}

/// Like [`groups::write`], for an `act` that may begin a change. A change that nobody carries out
/// would block all others until its timeout, so it is cancelled if the write fails.
pub(super) async fn begin<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, Now) -> Written<T> + Send + 'static,
    change_of: fn(T) -> Option<StateChange>,
) -> Result<T, Error> {
    let on_error = move |all: &mut Groups, id: &str, result, now| {
        change_of(result).map(|change| cancel(all, id, &change, now)).unwrap_or_default()
    };
    groups::write_or_cancel(shard, group_id, move |_, all, now| act(all, now), on_error).await
}

/// Ends a change as failed. That needs no record, so it also works below the min ISR.
fn cancel(groups: &mut Groups, group_id: &str, change: &StateChange, now: Now) -> Effects {
    share::finish_change(groups, group_id, change, false, now).1
}

/// Sends a change to the share coordinators, and reports its result to the group.
pub(super) async fn carry_out(
    shard: &Rc<Shard>,
    group_id: &str,
    change: StateChange,
    reset: Option<Reset<'_>>,
) -> Result<(), Error> {
    // A successor repeats the change, and a late deletion would remove the state that it creates.
    let persisted = Box::pin(persist(shard, group_id, &change, reset));
    let result = match race(Box::pin(until_deposed(shard, group_id)), persisted).await {
        Either::First(error) => Err(error),
        Either::Second(result) => result,
    };
    let mut result = result.map_err(Error::from);
    if result.is_ok() {
        let (id, change) = (group_id.to_owned(), change.clone());
        let act = move |all: &mut Groups, now| share::finish_change(all, &id, &change, true, now);
        result = groups::write(shard, group_id, act).await;
    }
    if result.is_err() {
        let id = group_id.to_owned();
        groups::with(shard, group_id, move |all, now| ((), cancel(all, &id, &change, now))).await?;
    }
    result
}

/// Returns the error of a broker that no longer coordinates the group.
async fn until_deposed(shard: &Rc<Shard>, group_id: &str) -> ErrorCode {
    loop {
        let changed = shard.image.changed();
        if let Err(error) = groups::with(shard, group_id, |_, _| ((), Effects::default())).await {
            return error;
        }
        changed.await;
    }
}

async fn persist(
    shard: &Rc<Shard>,
    group_id: &str,
    change: &StateChange,
    reset: Option<Reset<'_>>,
) -> Result<(), ErrorCode> {
    let image = shard.image.current();
    let topics = change.delete.iter().filter_map(|id| image.topic_by_id(*id));
    let deleted = topics.flat_map(|it| (0..it.partitions.len() as i32).map(|index| (it.id, index)));
    persister::delete(shard, group_id, &deleted.collect::<Vec<_>>()).await?;
    let writes = reset.into_iter().chain([(IF_ABSENT, &change.initialize[..])]);
    for (epoch, offsets) in writes.filter(|(_, offsets)| !offsets.is_empty()) {
        persister::initialize(shard, group_id, epoch, offsets).await?;
    }
    start::resolve(shard, group_id, &change.resolve).await
}
