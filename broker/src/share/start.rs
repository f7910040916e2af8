//! Fixes where a share group starts in a partition, before the partition is assigned. If the first
//! fetch did that, `latest` would skip all records that are produced until then.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{Offset, PartitionIndex, TopicId};
use ringlane_client::share::calls::ResolveStart;
use ringlane_controller::{BrokerId, Topic};
use ringlane_reactor::{ShardId, join_all};
use ringlane_share::state::{Operation, State, UNRESOLVED};
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;

use super::{persister, task};
use crate::cluster::calls;
use crate::partition::PartitionKey;
use crate::shard::Shard;

/// How long a leader waits for its queues to load. They continue after that.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
/// Covers a leader that is still opening the logs of a new topic. Later heartbeats retry too.
const RETRY_TIME: Duration = Duration::from_secs(3);
const BACKOFF: Duration = Duration::from_millis(100);

/// Gives a start offset to those of each topic's first partitions that have none.
pub(crate) async fn resolve(
    shard: &Rc<Shard>,
    group: &str,
    topics: &[(TopicId, i32)],
) -> Result<(), ErrorCode> {
    let deadline = shard.reactor.now() + RETRY_TIME;
    loop {
        match attempt(shard, group, topics).await {
            Err(_) if shard.reactor.now() < deadline => shard.reactor.sleep(BACKOFF).await,
            result => return result,
        }
    }
}

async fn attempt(
    shard: &Rc<Shard>,
    group: &str,
    topics: &[(TopicId, i32)],
) -> Result<(), ErrorCode> {
    let (image, mut all) = (shard.image.current(), Vec::<(&Topic, i32)>::new());
    for &(id, count) in topics {
        let Some(topic) = image.topic_by_id(id) else { continue };
        all.extend((0..count.min(topic.partitions.len() as i32)).map(|index| (&**topic, index)));
    }
    let leaders = all.iter().map(|(topic, index)| leader_to_ask(shard, group, topic, *index));
    let mut by_leader = BTreeMap::<BrokerId, BTreeMap<String, Vec<i32>>>::new();
    for ((topic, index), leader) in all.iter().zip(persister::run_all(leaders).await) {
        if let Some(leader) = leader? {
            by_leader
                .entry(leader)
                .or_default()
                .entry(topic.name.clone())
                .or_default()
                .push(*index);
        }
    }
    let ask = |(broker, partitions)| {
        Box::pin(ask_leader(shard, broker, ResolveStart { group: group.to_owned(), partitions }))
    };
    let results = join_all(by_leader.into_iter().map(ask).collect()).await;
    results.into_iter().all(|is_done| is_done).then_some(()).ok_or(ErrorCode::LEADER_NOT_AVAILABLE)
}

/// Returns the leader that has to resolve the partition's start offset, if any.
async fn leader_to_ask(
    shard: &Rc<Shard>,
    group: &str,
    topic: &Topic,
    index: i32,
) -> Result<Option<BrokerId>, ErrorCode> {
    let (key, partition) =
        (persister::key(group, topic.id, index), &topic.partitions[index as usize]);
    let summary = persister::call(shard, &key, Operation::Summarize).await?;
    if summary.start_offset != UNRESOLVED {
        return Ok(None);
    }
    if summary == State::default() {
        // The summary is outdated, or a deposed coordinator's deletion has come late.
        persister::initialize(shard, group, 0, &[(topic.id, index, UNRESOLVED.0)]).await?;
    }
    // An offline partition must not delay the others. With this epoch stored, its next leader
    // starts no later than where the epoch ends.
    if partition.leader.is_none() && summary.leader_epoch.0 < 0 {
        persister::call(shard, &key, Operation::Read(partition.leader_epoch)).await?;
    }
    Ok(partition.leader)
}

async fn ask_leader(shard: &Rc<Shard>, broker: BrokerId, call: ResolveStart) -> bool {
    if broker == shard.broker() {
        return on_broker(shard, call).await;
    }
    let response = calls::call_on(&shard.share.dead_letter_client, shard, broker, &call);
    match shard.reactor.timeout(RESPONSE_TIMEOUT, response).await {
        Ok(Ok(is_done)) => is_done,
        // An earlier release resolves the offsets at the first fetch.
        Ok(Err(error)) => error.code() == Some(ErrorCode::UNSUPPORTED_VERSION),
        Err(_) => false,
    }
}

/// Loads the queues, which resolves their start offsets. Returns whether all were loaded.
pub(crate) async fn on_broker(shard: &Rc<Shard>, call: ResolveStart) -> bool {
    let (image, group) = (shard.image.current(), Arc::<str>::from(call.group));
    let mut by_core = SortedMap::<u16, Vec<PartitionKey>>::new();
    for (name, indexes) in &call.partitions {
        let Some(topic) = image.topic(name) else { return false };
        for index in indexes.iter().copied().map(PartitionIndex) {
            let leader = topic.partition(index).and_then(|it| it.leader_core());
            let Some(leader) = leader.filter(|it| it.broker == shard.broker()) else {
                return false;
            };
            by_core.entry(leader.core.0).or_default().push((topic.id, index));
        }
    }
    let load = |(core, keys)| {
        let group = group.clone();
        let job = move |shard: &Rc<Shard>| load_all(shard.clone(), group, keys);
        Box::pin(shard.router.call(shard, ShardId(core), job))
    };
    join_all(by_core.into_iter().map(load).collect()).await.into_iter().all(|is_done| is_done)
}

async fn load_all(shard: Rc<Shard>, group: Arc<str>, keys: Vec<PartitionKey>) -> bool {
    let all = join_all(keys.iter().map(|key| Box::pin(load(&shard, &group, *key))).collect());
    let results = shard.reactor.timeout(LOAD_TIMEOUT, all).await;
    results.is_ok_and(|all| all.into_iter().all(|is_done| is_done))
}

async fn load(shard: &Rc<Shard>, group: &Arc<str>, key: PartitionKey) -> bool {
    let since = shard.reactor.now();
    loop {
        let Some(partition) = shard.partitions.find(key) else {
            return shard.partitions.is_offline(key)
                && Box::pin(bound_offline(shard, group, key)).await.is_ok();
        };
        let Ok(queue) = task::open(shard, group, partition, since) else { return false };
        let loaded = queue.wait_for(shard, queue.confirm_since(since)).await;
        match queue.error.get().filter(|_| loaded.is_err()) {
            // It was left from before the group's offsets were reset or deleted.
            Some(ErrorCode::FENCED_STATE_EPOCH) => {}
            // `by_duration` cannot search the log. That must not delay the other partitions.
            Some(ErrorCode::KAFKA_STORAGE_ERROR) => return true,
            _ => return loaded.is_ok(),
        }
    }
}

/// Keeps the group from skipping what is produced once the log of this leader is online.
async fn bound_offline(shard: &Rc<Shard>, group: &str, key: PartitionKey) -> Result<(), ErrorCode> {
    let image = shard.image.current();
    let partition = image.topic_by_id(key.0).and_then(|topic| topic.partition(key.1));
    let epoch = partition.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.leader_epoch;
    let (is_empty, key) =
        (shard.partitions.waits_for_space(key), persister::key(group, key.0, key.1.0));
    if is_empty {
        // The log will be created within this epoch, so the epoch's end is no bound.
        let state = persister::call(shard, &key, Operation::Read(epoch)).await?;
        if state.start_offset == UNRESOLVED {
            let state = State { start_offset: Offset::ZERO, ..state };
            persister::call(shard, &key, Operation::Write(state)).await?;
        }
    } else if persister::call(shard, &key, Operation::Summarize).await?.leader_epoch.0 < 0 {
        persister::call(shard, &key, Operation::Read(epoch)).await?;
    }
    Ok(())
}
