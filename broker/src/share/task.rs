//! The task of a queue: loads its state, stores its changes, and ends its locks and waits.

use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{Offset, TimestampMs};
use ringlane_config::OffsetReset;
use ringlane_reactor::{Instant, Queue, race};
use ringlane_share::partition::SharePartition;
use ringlane_share::state::{Operation, Response, State, UNRESOLVED};
use ringlane_wire::ErrorCode;
use tracing::warn;

use super::{dead_letters, idle, persister, retention};
use crate::cluster;
use crate::partition::Partition;
use crate::shard::Shard;
use crate::shard::share::{ShareQueue, ShareSettings};

/// How long a queue returns its error before it is loaded again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often a queue without writes checks whether its state was reset or deleted.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the queue of a partition that this shard leads, and starts to load it if necessary. It
/// also has the coordinator confirm that the offsets were not reset before `joined_at`.
pub(crate) fn open(
    shard: &Rc<Shard>,
    group: &Arc<str>,
    partition: Rc<Partition>,
    joined_at: Instant,
) -> Result<Rc<ShareQueue>, ErrorCode> {
    resume_arrived(shard);
    if let Some(queue) = shard.share.find(group, partition.key).filter(|it| !it.is_deposed()) {
        match queue.error.get() {
            None => {
                queue.is_used.set(true);
                queue.confirm_since(joined_at);
                return Ok(queue);
            }
            Some(ErrorCode::FENCED_STATE_EPOCH) => {}
            Some(_) if queue.opened_at < joined_at => {}
            Some(error) => return Err(error),
        }
    }
    // Clients may name any group.
    if shard.share.loading_count() >= shard.config.share_loading_partitions_max as usize {
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    let queue = ShareQueue::new(group.clone(), partition, shard.reactor.now());
    if queue.is_deposed() {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    start(shard, &queue);
    Ok(queue)
}

/// Continues the queues that have come from another core.
pub(crate) fn resume_arrived(shard: &Rc<Shard>) {
    for (key, (epoch, all)) in shard.share.arrived.take() {
        let led = shard.partitions.find(key).filter(|partition| partition.has_led_since(epoch));
        let Some(partition) = led else { continue };
        for moved in all {
            let queue = ShareQueue::new(moved.group, partition.clone(), shard.reactor.now());
            queue.leader_epoch.set(moved.sent.leader_epoch);
            queue.sent.replace(moved.sent);
            queue.machine.replace(Some(moved.machine));
            start(shard, &queue);
        }
    }
}

fn start(shard: &Rc<Shard>, queue: &Rc<ShareQueue>) {
    // Loading counts as the first write.
    queue.writes.borrow_mut().begin(queue.opened_at);
    shard.share.insert(queue.clone());
    let (log_end, loading) = (queue.partition.log_end(), shard.share.loading.clone());
    shard.share.loading_peak.update(|peak| peak.max(shard.share.loading_count()));
    let task = run(shard.clone(), queue.clone(), log_end, Some(loading));
    shard.reactor.spawn(Queue::Client, task).detach();
}

async fn run(
    shard: Rc<Shard>,
    queue: Rc<ShareQueue>,
    log_end: Offset,
    mut loading: Option<Rc<()>>,
) {
    let store = async {
        let Err(error) = load_and_store(&shard, &queue, log_end, &mut loading).await;
        queue.close(error);
    };
    let dead_letters = race(retention::expire(&shard, &queue), dead_letters::run(&shard, &queue));
    let upkeep = race(watch_state(&shard, &queue), dead_letters);
    race(tick_until_closed(&shard, &queue), race(store, upkeep)).await;
    if !queue.is_deposed() {
        shard.reactor.sleep(RETRY_PAUSE).await;
    }
    shard.share.remove(&queue);
}

async fn tick_until_closed(shard: &Shard, queue: &ShareQueue) {
    while queue.error.get().is_none() {
        let timer = queue.timer.get();
        let moved = async {
            while queue.timer.get() == timer && queue.error.get().is_none() {
                queue.work.notified().await;
            }
        };
        match timer {
            None => moved.await,
            Some(at) if at > shard.reactor.now() => {
                race(moved, shard.reactor.sleep_until(at)).await;
            }
            Some(_) => {
                queue.timer.set(None);
                queue.update(shard, SharePartition::tick);
            }
        }
    }
}

async fn load_and_store(
    shard: &Rc<Shard>,
    queue: &ShareQueue,
    log_end: Offset,
    loading: &mut Option<Rc<()>>,
) -> Result<Infallible, ErrorCode> {
    if queue.inspect(|_| ()).is_some() {
        // The last write from the previous core may be missing.
        let sent = queue.sent.borrow().clone();
        call(shard, queue, Operation::Write(sent)).await?;
    } else {
        let state = Box::pin(load(shard, queue, log_end)).await?;
        let policy = ShareSettings::of(shard, &queue.key.group).policy;
        queue.machine.replace(Some(SharePartition::load(&state, policy, shard.reactor.now())));
        queue.sent.replace(state);
    }
    *loading = None;
    loop {
        queue.writes.borrow_mut().finish();
        queue.stored.notify_all();
        queue.update(shard, |_, _| ());
        while !queue.writes.borrow().is_wanted() && !has_new_epoch(queue) {
            queue.work.notified().await;
        }
        while has_new_epoch(queue) {
            Box::pin(enter_epoch(shard, queue)).await?;
        }
        let change = queue.machine.borrow_mut().as_mut().map(SharePartition::take_change);
        let change = change.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        queue.writes.borrow_mut().begin(shard.reactor.now());
        queue.sent.borrow_mut().merge(&change);
        call(shard, queue, Operation::Write(change)).await?;
        shard.metrics.share_state_writes.increment();
    }
}

fn has_new_epoch(queue: &ShareQueue) -> bool {
    !queue.is_deposed() && !queue.is_current()
}

/// Takes a queue with its locks into a new epoch of the same leader. It fails if another leader,
/// in an epoch that this broker has missed, or a reset has touched the state.
async fn enter_epoch(shard: &Rc<Shard>, queue: &ShareQueue) -> Result<(), ErrorCode> {
    // A read would erase the other leader's epoch, which `load` needs.
    let summary = call(shard, queue, Operation::Summarize).await?;
    if queue.inspect(|machine| machine.is_described_by(&summary)) != Some(true) {
        return Err(ErrorCode::FENCED_STATE_EPOCH);
    }
    let epoch = queue.partition.leader_epoch();
    if queue.is_deposed() {
        return Ok(());
    }
    let stored = call(shard, queue, Operation::Read(epoch)).await?;
    // The summary may have been outdated.
    let mut sent = queue.sent.borrow_mut();
    if (stored.state_epoch, stored.start_offset, &stored.batches)
        != (sent.state_epoch, sent.start_offset, &sent.batches)
    {
        return Err(ErrorCode::FENCED_STATE_EPOCH);
    }
    sent.leader_epoch = epoch;
    queue.leader_epoch.set(epoch);
    queue.machine.borrow_mut().iter_mut().for_each(|machine| machine.enter_epoch(epoch));
    Ok(())
}

/// Fences earlier leaders, and returns the state with a start offset that is stored. `log_end` is
/// that at which the queue was opened.
async fn load(shard: &Rc<Shard>, queue: &ShareQueue, log_end: Offset) -> Response {
    // The read replaces the previous leader's epoch.
    let summary = call(shard, queue, Operation::Summarize).await?;
    let mut state = call(shard, queue, Operation::Read(queue.leader_epoch.get())).await?;
    if queue.is_deposed() {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let epoch_end = queue.partition.end_offset_for_epoch(summary.leader_epoch).map(|it| it.1);
    let known_end = epoch_end.unwrap_or(log_end).min(log_end);
    let has_diverged = epoch_end.is_some_and(|end| state.settled_end_at(&summary) > Some(end));
    if has_diverged || state.end_offset() > queue.partition.log_end() {
        truncate(shard, queue, state, known_end).await?;
        return Err(ErrorCode::FENCED_STATE_EPOCH);
    }
    if state.start_offset == UNRESOLVED {
        state.start_offset = initial_offset(shard, queue, known_end).await?;
        call(shard, queue, Operation::Write(state.clone())).await?;
    }
    Ok(state)
}

/// Stores `state` without the offsets from `end` on. The log has lost their records, and those
/// that take their place must not count as settled.
async fn truncate(
    shard: &Rc<Shard>,
    queue: &ShareQueue,
    mut state: State,
    end: Offset,
) -> Response {
    let (group, topic) = (&queue.key.group, &queue.partition.topic);
    warn!(
        ?group, %topic, partition = queue.key.partition.1.0,
        "the share group's state is ahead of the log end: discarding its delivery state from \
         offset {end} on"
    );
    state.truncate(end);
    state.state_epoch = state.state_epoch.saturating_add(1);
    let State { state_epoch, start_offset, .. } = state;
    call(shard, queue, Operation::Initialize { state_epoch, start_offset }).await?;
    call(shard, queue, Operation::Read(queue.leader_epoch.get())).await?;
    call(shard, queue, Operation::Write(state)).await
}

/// Applies `share.auto.offset.reset`. Records from `log_end` on may have been produced after the
/// partition was assigned, so no policy skips them.
async fn initial_offset(
    shard: &Rc<Shard>,
    queue: &ShareQueue,
    log_end: Offset,
) -> Result<Offset, ErrorCode> {
    let partition = &queue.partition;
    // The choice is final, and another broker may just have acknowledged a new policy.
    if log_end > partition.log_start() {
        while !cluster::confirm_settings(shard).await {}
    }
    let visible_end = partition.high_watermark().offset();
    let latest = if partition.is_undecided() { log_end } else { visible_end.min(log_end) };
    match ShareSettings::of(shard, &queue.key.group).group.share_auto_offset_reset {
        OffsetReset::Earliest => Ok(partition.log_start()),
        OffsetReset::ByDuration(age) => {
            let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            let since = TimestampMs(shard.reactor.wall_clock_ms().saturating_sub(age_ms).max(0));
            let found = partition.offset_for_timestamp(since).await;
            let found = found.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
            Ok(found.map_or(latest, |found| found.offset.min(latest)))
        }
        _ => Ok(latest),
    }
}

/// Retries an operation until it succeeds, or returns the error with which to close the queue.
async fn call(shard: &Rc<Shard>, queue: &ShareQueue, operation: Operation) -> Response {
    loop {
        let error = match Box::pin(persister::call(shard, &queue.key, operation.clone())).await {
            Err(ErrorCode::FENCED_LEADER_EPOCH) => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            // The group has no state for this partition.
            Err(ErrorCode::INVALID_REQUEST) => return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            Err(error) if error != ErrorCode::FENCED_STATE_EPOCH => error,
            response => return response,
        };
        shard.metrics.share_state_errors.increment();
        if !std::mem::replace(&mut queue.writes.borrow_mut().is_stalled, true) {
            let (group, topic) = (&queue.key.group, &queue.partition.topic);
            warn!(
                ?group, %topic, partition = queue.key.partition.1.0,
                "share group deliveries are paused until __share_group_state can be written: \
                 {error}"
            );
        }
        shard.reactor.sleep(RETRY_PAUSE).await;
    }
}

/// Closes a queue that is obsolete, or that nobody uses.
async fn watch_state(shard: &Rc<Shard>, queue: &Rc<ShareQueue>) {
    let idle_time = Duration::from_millis(shard.config.share_partition_idle_ms as u64);
    // A use is noticed one interval late.
    let (interval, mut unused) = (CHECK_INTERVAL.min(idle_time / 2), Duration::ZERO);
    while !queue.is_deposed() {
        let before = queue.writes.borrow().latest();
        shard.reactor.sleep(interval).await;
        let is_idle = queue.update(shard, |_, _| queue.writes.borrow().latest() == before);
        let is_unused = !queue.is_used.take() && is_idle == Some(true);
        unused = if is_unused { unused + interval } else { Duration::ZERO };
        if unused + 2 * interval > idle_time && idle::unload(shard, queue) {
            return;
        }
        if is_idle == Some(true)
            && let Ok(summary) =
                Box::pin(persister::call(shard, &queue.key, Operation::Summarize)).await
            && queue.inspect(|machine| machine.is_described_by(&summary)) == Some(false)
        {
            // A summary may be outdated, so a write decides.
            queue.confirm_since(shard.reactor.now());
        }
    }
    queue.close(ErrorCode::NOT_LEADER_OR_FOLLOWER);
}
