//! Gives the replicas whose core has changed to their new shards, with their files.
//!
//! The old shard stays responsible for a log until another has adopted it. After a failure the
//! replica counts as offline, and the handover is repeated every second. If the log cannot even be
//! closed, the controller is asked to move it back, where the usual repairs apply.

use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::Offset;
use ringlane_controller::{
    BalanceAction, BalanceStep, ClusterImage, Extension, PartitionId, Replica, ShardIndex,
};
use ringlane_isr::Doubts;
use ringlane_reactor::Queue;
use ringlane_sorted::SortedSet;
use ringlane_storage::{Handover, Log};
use tracing::{info, warn};

use super::logs::{AT_ONCE_MAX, TopicPart, core_of, delete};
use super::roles;
use crate::partition::{Partition, PartitionKey};
use crate::replication;
use crate::shard::log_dirs::Place;
use crate::shard::share::{MovedQueue, pack_queues};
use crate::shard::{Departing, Retry, Shard};

/// What the new shard needs to continue a replica.
#[derive(Clone)]
struct Parcel {
    key: PartitionKey,
    from: ShardIndex,
    log: Result<Handover, String>,
    high_watermark: Offset,
    in_sync_at: u64,
    doubts: Doubts,
    unverified: Option<Offset>,
    overtaken: Option<Offset>,
    /// The new shard must find the damaged ranges again.
    is_damaged: bool,
    queues: Vec<MovedQueue>,
}

/// Runs on the controller's shard, never beside another change of the shards' logs.
pub(super) async fn run(shard: &Rc<Shard>, image: &Arc<ClusterImage>) {
    pass_on_offline(shard, image).await;
    let (for_release, for_adoption) = (image.clone(), image.clone());
    let release = move |shard: &Rc<Shard>| release_all(shard.clone(), for_release.clone());
    let (parcels, kept): (Vec<_>, Vec<_>) =
        shard.router.call_all(shard, release).await.into_iter().unzip();
    let parcels = parcels.concat();
    move_back(shard, image, &parcels);
    let mut pending: SortedSet<_> =
        parcels.iter().map(|parcel| parcel.key).chain(kept.concat()).collect();
    let adopt =
        move |shard: &Rc<Shard>| adopt_all(shard.clone(), for_adoption.clone(), parcels.clone());
    for adopted in shard.router.call_all(shard, adopt).await.concat() {
        pending.remove(&adopted);
    }
    let complete = move |shard: &Rc<Shard>| complete_all(shard.clone(), pending.clone());
    shard.router.call_all(shard, complete).await;
}

fn own_core(shard: &Shard) -> ShardIndex {
    ShardIndex(shard.reactor.shard().0)
}

fn has_moved(shard: &Shard, image: &ClusterImage, key: PartitionKey) -> bool {
    core_of(shard, image, key).is_some_and(|to| to != own_core(shard))
}

/// Keeps the logs that startup could not open offline on their new shards, which may repair them.
async fn pass_on_offline(shard: &Rc<Shard>, image: &Arc<ClusterImage>) {
    let (old, new) = (image.clone(), image.clone());
    let take = move |shard: &Rc<Shard>| {
        let moved = shard.partitions.forget_offline(|key| has_moved(shard, &old, key));
        let mut watched = shard.logs.disks.watched.borrow_mut();
        let with_health = |(key, offline)| {
            (key, offline, watched.remove(&key).is_some_and(|health| health.is_corrupt))
        };
        ready(moved.into_iter().map(with_health).collect::<Vec<_>>())
    };
    let all = shard.router.call_all(shard, take).await.concat();
    let give = move |shard: &Rc<Shard>| {
        for (key, offline, is_corrupt) in all.iter().filter(|it| !has_moved(shard, &new, it.0)) {
            shard.partitions.put_offline(*key, offline.clone());
            shard.logs.disks.watch(*key, |health| health.is_corrupt = *is_corrupt);
        }
        ready(())
    };
    shard.router.call_all(shard, give).await;
}

/// Also returns the partitions that stay, because a newer image lets them lead here again: a leader
/// must not lose its state within an epoch.
async fn release_all(
    shard: Rc<Shard>,
    image: Arc<ClusterImage>,
) -> (Vec<Parcel>, Vec<PartitionKey>) {
    let mut all: Vec<_> = shard.logs.handovers.departing.take().into_values().collect();
    let mut kept = Vec::new();
    for partition in shard.partitions.remove(|key| has_moved(&shard, &image, key)) {
        if partition.leads() {
            kept.push(partition.key);
            part_of(&shard, &image, partition.key).update(&partition);
            shard.partitions.take_up(partition);
            continue;
        }
        roles::resign(&shard, &partition);
        shard.logs.relocations.cancel(partition.key);
        partition.hand_over();
        all.push(Departing { partition, released: None });
    }
    let own = shard.clone();
    let release = async move |departing: Departing| release(&own, &image, departing).await;
    let parcels = shard.reactor.for_each(Queue::Replication, AT_ONCE_MAX, all, release).await;
    (parcels.into_iter().flatten().collect(), kept)
}

/// Returns `None` if the replica was deleted or has returned meanwhile.
async fn release(shard: &Rc<Shard>, image: &ClusterImage, departing: Departing) -> Option<Parcel> {
    let Departing { partition, released } = departing;
    let queues = Box::pin(pack_queues(shard, partition.key)).await;
    let Some(core) = core_of(shard, image, partition.key) else {
        let reason = super::logs::deletion(shard, image, &partition);
        delete(shard, partition, reason).await;
        return None;
    };
    let log = match released {
        Some(released) => Ok(released),
        None if partition.is_truncating() => Err("its log is being truncated".to_owned()),
        None if core == own_core(shard) => {
            let part = part_of(shard, image, partition.key);
            partition.log.set_config(part.log_config.clone());
            let parcel = Parcel { queues, ..pack(shard, &partition, Err(String::new())) };
            resume(shard, &part, &parcel, partition.log.clone());
            shard.logs.disks.watch(partition.key, |_| ());
            return None;
        }
        None => Handover::release(&partition.log).await.map_err(|error| error.to_string()),
    };
    let parcel = Parcel { queues, ..pack(shard, &partition, log.clone()) };
    let departing = Departing { partition, released: log.ok() };
    shard.logs.handovers.departing.borrow_mut().insert(parcel.key, departing);
    Some(parcel)
}

fn pack(shard: &Shard, partition: &Partition, log: Result<Handover, String>) -> Parcel {
    let (key, disks) = (partition.key, &shard.logs.disks);
    Parcel {
        key,
        from: own_core(shard),
        log,
        high_watermark: partition.high_watermark().offset(),
        in_sync_at: partition.in_sync_at.get(),
        doubts: partition.doubts.borrow().clone(),
        unverified: disks.unverified.borrow().get(&key).copied(),
        overtaken: disks.overtaken.borrow().get(&key).copied(),
        is_damaged: !partition.log.damaged_ranges().is_empty()
            || disks
                .watched
                .borrow()
                .get(&key)
                .is_some_and(|it| it.needs_scan || it.reads.is_present()),
        queues: Vec::new(),
    }
}

fn move_back(shard: &Rc<Shard>, image: &ClusterImage, parcels: &[Parcel]) {
    let actions = parcels.iter().filter(|parcel| parcel.log.is_err()).filter_map(|parcel| {
        let replica = Replica { broker: shard.broker(), core: core_of(shard, image, parcel.key)? };
        let id = PartitionId { topic: parcel.key.0, partition: parcel.key.1 };
        let action = BalanceAction::MoveCore(replica, parcel.from);
        action.is_possible(image, id).then_some((id, action))
    });
    let step = BalanceStep { records: Vec::new(), actions: actions.collect() };
    if !step.actions.is_empty() {
        let (own, step) = (shard.clone(), Extension::Balance(step));
        let submit = async move { drop(own.controller().submit_extension(step).await) };
        shard.reactor.spawn(Queue::Controller, submit).detach();
    }
}

/// Returns the partitions that this shard has adopted.
async fn adopt_all(
    shard: Rc<Shard>,
    image: Arc<ClusterImage>,
    mut parcels: Vec<Parcel>,
) -> Vec<PartitionKey> {
    parcels.retain(|parcel| core_of(&shard, &image, parcel.key) == Some(own_core(&shard)));
    let own = shard.clone();
    let adopt = async move |parcel: Parcel| adopt(&own, &image, parcel).await;
    let adopted = shard.reactor.for_each(Queue::Replication, AT_ONCE_MAX, parcels, adopt).await;
    replication::follow(&shard);
    adopted.into_iter().flatten().collect()
}

async fn adopt(shard: &Rc<Shard>, image: &ClusterImage, parcel: Parcel) -> Option<PartitionKey> {
    let (key, part) = (parcel.key, part_of(shard, image, parcel.key));
    let (name, from, to) = (part.directory_name(key.1), parcel.from.0, own_core(shard).0);
    match open(shard, &part, &parcel).await {
        Ok(log) => {
            resume(shard, &part, &parcel, log);
            shard.metrics.core_moves.increment();
            info!(name, from, to, "a replica has moved to another core");
            Some(key)
        }
        Err(reason) => {
            if !shard.partitions.is_offline(key) {
                warn!(name, from, to, "a replica cannot change cores, and is offline: {reason}");
            }
            // Without a place, no repair touches its files.
            shard.partitions.stay_offline(key, Place::Missing, &reason, Retry::WithTopic);
            shard.logs.disks.watch(key, |_| ());
            None
        }
    }
}

async fn open(shard: &Shard, part: &TopicPart, parcel: &Parcel) -> Result<Log, String> {
    let handover = parcel.log.clone()?;
    let mut managers = shard.partitions.directories().map(|(_, logs)| logs);
    let logs = managers.find(|logs| handover.directory().parent() == Some(logs.directory()));
    let logs = logs.ok_or("its log directory is offline")?;
    handover.adopt(logs, part.log_config.clone()).await.map_err(|error| error.to_string())
}

fn part_of(shard: &Shard, image: &ClusterImage, key: PartitionKey) -> Rc<TopicPart> {
    let topic = image.topic_by_id(key.0).expect("the image has a core for the replica");
    TopicPart::new(topic, &shard.settings(image))
}

fn resume(shard: &Rc<Shard>, part: &TopicPart, parcel: &Parcel, log: Log) {
    let (key, disks) = (parcel.key, &shard.logs.disks);
    disks.unverified.borrow_mut().extend(parcel.unverified.map(|end| (key, end)));
    disks.overtaken.borrow_mut().extend(parcel.overtaken.map(|end| (key, end)));
    if parcel.is_damaged {
        disks.watch(key, |health| health.needs_scan = true);
    }
    let (name, config, shown) = (part.name.clone(), part.config.clone(), parcel.high_watermark);
    let full_disks = shard.logs.full_disks.clone();
    let partition = Partition::open(name, key, log, config, full_disks, Some(shown));
    partition.in_sync_at.set(parcel.in_sync_at);
    partition.doubts.replace(parcel.doubts.clone());
    shard.partitions.take_up(partition.clone());
    let image = shard.image.current();
    let topic = image.topic_by_id(key.0).unwrap_or(&part.topic);
    shard.clients.refused_producers.note_incomplete(shard.reactor.now());
    roles::take_first_role(shard, &image, topic, &partition);
    if partition.leads() && !parcel.queues.is_empty() {
        let arrived = (partition.leader_epoch(), parcel.queues.clone());
        shard.share.arrived.borrow_mut().insert(key, arrived);
    }
}

async fn complete_all(shard: Rc<Shard>, pending: SortedSet<PartitionKey>) {
    let (handovers, disks) = (&shard.logs.handovers, &shard.logs.disks);
    let all = handovers.departing.take().into_iter();
    let (waiting, adopted) = all.partition(|(key, _)| pending.contains(key));
    handovers.departing.replace(waiting);
    handovers.pending.replace(pending);
    for (key, departed) in adopted {
        if shard.partitions.find(key).is_none() {
            disks.watched.borrow_mut().remove(&key);
            disks.unverified.borrow_mut().remove(&key);
            disks.overtaken.borrow_mut().remove(&key);
        }
        Handover::complete(&departed.partition.log).await;
    }
}
