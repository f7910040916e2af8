//! Keeps the logs of a shard true to the cluster image: what the image places here is opened or
//! created, what it no longer has is deleted.

use std::cell::LazyCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::PartitionIndex;
use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::{ClusterImage, ShardIndex, Topic, TopicDelta};
use ringlane_reactor::Queue;
use ringlane_storage::{
    CompactionConfig, Deletion, Log, LogConfig, StorageError, partition_directory_name,
};
use tracing::error;

use super::opening::{Missing, open_all};
use super::roles;
use crate::partition::{Partition, PartitionKey};
use crate::replication;
use crate::shard::log_dirs::{Place, Places};
use crate::shard::{CONTROLLER_SHARD, Shard, cleaner_config};

/// How many logs a shard opens or deletes at the same time.
pub(super) const AT_ONCE_MAX: usize = 64;

/// Opens, creates and removes logs until this shard has those of `image`; new ones have their
/// `places`. `deltas` lead from the settled image to it. Never two at a time, nor beside
/// [`create_again`].
pub(super) async fn settle(
    shard: &Rc<Shard>,
    image: &Arc<ClusterImage>,
    deltas: &[TopicDelta],
    places: &Places,
) {
    let before = shard.image.settled();
    let settings = shard.settings(image);
    let settings_changed = settings != shard.settings(&before);
    if settings_changed {
        shard.logs.cleaner.set_config(cleaner_config(&settings));
    }
    if shard.config.is_broker() {
        shard.partitions.directories().for_each(|(_, it)| {
            it.set_delete_delay(crate::logs::retention::delete_delay(&settings))
        });
    }
    remove_gone(shard, image, deltas).await;
    let mut missing = Vec::new();
    let mut visit = |topic: &Arc<Topic>, indexes: Vec<PartitionIndex>, is_reconfigured: bool| {
        shard.metrics.metadata_partitions_visited.add(indexes.len() as u64);
        let part = LazyCell::new(|| TopicPart::new(topic, &settings));
        for index in indexes {
            let key = (topic.id, index);
            if is_missing(shard, key) {
                let place = place(shard, key, places);
                missing.push(Missing { part: Rc::clone(&part), index, place });
            } else if is_reconfigured && let Some(partition) = shard.partitions.find(key) {
                part.update(&partition);
            }
        }
    };
    if settings_changed {
        image.topics().for_each(|topic| visit(topic, owned_indexes(shard, topic), true));
    } else {
        for delta in deltas {
            let Some(topic) = &delta.new else { continue };
            // New settings flush a log and wake its fetches: not for a change of another's ISR.
            if delta.old.is_none() || delta.is_reconfigured() {
                visit(topic, owned_indexes(shard, topic), true);
            } else {
                visit(topic, changed_or_offline(shard, topic, delta), false);
            }
        }
    }
    open_all(shard, missing).await;
    replication::follow(shard);
}

/// Returns whether the log of a partition that this shard owns is to be opened or created.
fn is_missing(shard: &Shard, key: PartitionKey) -> bool {
    shard.partitions.find(key).is_none()
        && !shard.logs.handovers.pending.borrow().contains(&key)
        && !shard.partitions.needs_restart(key)
}

/// Returns the partitions of a changed topic that this shard owns and may have to open.
fn changed_or_offline(shard: &Shard, topic: &Topic, delta: &TopicDelta) -> Vec<PartitionIndex> {
    let mut indexes = shard.partitions.offline_of_topic(topic.id);
    indexes.extend(&delta.partitions);
    indexes.retain(|&index| topic.partition(index).is_some_and(|state| is_owned(shard, state)));
    indexes.sort_unstable();
    indexes.dedup();
    debug_assert!(
        owned_indexes(shard, topic).into_iter().all(|index| {
            indexes.binary_search(&index).is_ok() || !is_missing(shard, (topic.id, index))
        }),
        "an unchanged partition is open, offline or being handed over"
    );
    indexes
}

/// Tries again to create the logs that wait for space.
pub(super) async fn create_again(shard: &Rc<Shard>) {
    let image = shard.image.settled();
    let settings = shard.settings(&image);
    let waiting = shard.partitions.waiting_for_space().into_iter();
    let missing = waiting.filter_map(|((id, index), place)| {
        let part = TopicPart::new(image.topic_by_id(id)?, &settings);
        Some(Missing { part, index, place })
    });
    open_all(shard, missing.collect()).await;
    replication::follow(shard);
}

/// Where a log belongs that is not open: as the image's places say, or where it was found to be
/// offline before.
fn place(shard: &Shard, key: PartitionKey, places: &Places) -> Place {
    let before = || shard.partitions.place_of_offline(key);
    places.of(key).or_else(before).unwrap_or(Place::Missing)
}

/// What the partitions of one topic share.
pub(super) struct TopicPart {
    pub(super) topic: Arc<Topic>,
    pub(super) name: Arc<str>,
    pub(super) config: Rc<TopicConfig>,
    pub(super) log_config: Rc<LogConfig>,
}

impl TopicPart {
    pub(super) fn new(topic: &Arc<Topic>, settings: &BrokerConfig) -> Rc<Self> {
        let config = TopicConfig::resolve(settings, &topic.configs);
        let log_config = log_config(&config, settings.producer_id_expiration_ms);
        Rc::new(Self {
            topic: topic.clone(),
            name: topic.name.as_str().into(),
            config: config.into(),
            log_config: log_config.into(),
        })
    }

    /// Returns what the image says of a partition.
    pub(super) fn state(&self, index: PartitionIndex) -> &ringlane_controller::Partition {
        self.topic.partition(index).expect("an owned partition is in its topic")
    }

    pub(super) fn update(&self, partition: &Partition) {
        partition.set_config(self.config.clone(), self.log_config.clone());
    }

    /// Returns the name of a partition's directory.
    pub(super) fn directory_name(&self, index: PartitionIndex) -> String {
        partition_directory_name(&self.topic.name, index)
    }
}

/// The part of a topic's settings that its logs follow.
fn log_config(config: &TopicConfig, producer_id_expiration_ms: i32) -> LogConfig {
    // The broker's default policy may have changed since tiering was enabled.
    let compacts = config.cleanup_policy.compact && !config.remote_storage_enable;
    LogConfig {
        segment_jitter_ms: config.segment_jitter_ms,
        retention_ms: config.retention_ms,
        retention_bytes: config.retention_bytes,
        retention_by_timestamp: config.retention_by_timestamp,
        cleanup_deletes: config.cleanup_policy.delete,
        file_delete_delay_ms: config.file_delete_delay_ms,
        segment_bytes: config.segment_bytes as u64,
        segment_ms: config.segment_ms,
        index_interval_bytes: config.index_interval_bytes as u32,
        segment_index_bytes: config.segment_index_bytes as u32,
        timestamp_type: config.message_timestamp_type,
        producer_id_expiration_ms: i64::from(producer_id_expiration_ms),
        durable: config.durable,
        flush_messages: config.flush_messages as u64,
        flush_ms: config.flush_ms,
        compaction: compacts.then_some(CompactionConfig {
            min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
            min_compaction_lag_ms: config.min_compaction_lag_ms,
            max_compaction_lag_ms: config.max_compaction_lag_ms,
            delete_retention_ms: config.delete_retention_ms,
        }),
    }
}

/// Returns the partitions of `topic` whose replica on this broker belongs to this shard.
pub(super) fn owned_indexes(shard: &Shard, topic: &Topic) -> Vec<PartitionIndex> {
    let indexes = (0..).map(PartitionIndex).zip(&topic.partitions);
    indexes.filter(|(_, state)| is_owned(shard, state)).map(|(index, _)| index).collect()
}

fn is_owned(shard: &Shard, state: &ringlane_controller::Partition) -> bool {
    state.core_on(shard.broker()) == Some(ShardIndex(shard.reactor.shard().0))
}

/// Returns whether a replica of this broker has changed its core.
pub(super) fn has_changed_cores(shard: &Shard, deltas: &[TopicDelta]) -> bool {
    let (own, updates) = (shard.broker(), deltas.iter().flat_map(TopicDelta::updates));
    updates.filter_map(|(old, new)| old.core_on(own).zip(new.core_on(own))).any(|(a, b)| a != b)
}

/// Returns whether a new topic has the name of a deleted one.
pub(super) fn has_reused_name(deltas: &[TopicDelta], image: &ClusterImage) -> bool {
    let mut olds = deltas.iter().flat_map(|delta| &delta.old);
    olds.any(|old| image.topic(&old.name).is_some_and(|new| new.id != old.id))
}

/// Returns the core that owns this broker's replica of a partition.
pub(super) fn core_of(
    shard: &Shard,
    image: &ClusterImage,
    key: PartitionKey,
) -> Option<ShardIndex> {
    image.topic_by_id(key.0)?.partition(key.1)?.core_on(shard.broker())
}

/// Does only the removals of [`settle`].
pub(super) async fn vacate(shard: Rc<Shard>, image: Arc<ClusterImage>, deltas: Arc<[TopicDelta]>) {
    remove_gone(&shard, &image, &deltas).await;
    replication::follow(&shard);
}

/// Removes what this shard no longer has: partitions of deleted topics, and those that were moved
/// to other brokers.
async fn remove_gone(shard: &Rc<Shard>, image: &ClusterImage, deltas: &[TopicDelta]) {
    let is_gone = |key: PartitionKey| core_of(shard, image, key).is_none();
    // Before any wait: a later image may bring a replica back, and let it join the ISR.
    let mut removed = Vec::new();
    for delta in deltas.iter().filter(|delta| delta.old.is_some()) {
        shard.metrics.metadata_partitions_visited.add(delta.partitions.len() as u64);
        let gone =
            delta.partitions.iter().map(|&index| (delta.id, index)).filter(|it| is_gone(*it));
        for partition in gone.filter_map(|key| shard.partitions.remove_one(key)) {
            let reason = deletion(shard, image, &partition);
            removed.push((partition, reason));
        }
    }
    debug_assert!(!shard.partitions.all().iter().any(|partition| is_gone(partition.key)));
    for (partition, _) in &removed {
        roles::resign(shard, partition);
        shard.logs.relocations.cancel(partition.key);
        partition.end();
    }
    for topic in deltas.iter().filter_map(|delta| delta.old.as_ref()) {
        remove_offline(shard, topic, &is_gone).await;
    }
    let task_shard = shard.clone();
    let delete = async move |(partition, reason)| delete(&task_shard, partition, reason).await;
    shard.reactor.for_each(Queue::Replication, AT_ONCE_MAX, removed, delete).await;
}

/// Removes the partitions of a topic that are offline and gone, and their files, which would be in
/// the way of a new topic of the name.
async fn remove_offline(shard: &Rc<Shard>, topic: &Topic, is_gone: &impl Fn(PartitionKey) -> bool) {
    let of_topic = shard.partitions.remove_offline(topic.id, is_gone);
    for (key, place) in of_topic {
        if let Place::In(index) = place {
            delete_unopened(shard, topic, key, index).await;
        }
    }
}

/// Removes the logs whose topics were deleted, or whose replicas were reassigned, during recovery.
/// No shard has opened them, so their files would stay. `deltas` lead from the image that recovery
/// used to the first that is settled.
pub(super) async fn remove_recovered(
    shard: &Rc<Shard>,
    image: &ClusterImage,
    deltas: &[TopicDelta],
) {
    for delta in deltas {
        let Some(topic) = &delta.old else { continue };
        for key in delta.partitions.iter().map(|&index| (delta.id, index)) {
            let was_here = topic.partition(key.1).is_some_and(|it| it.is_on(shard.broker()));
            if !was_here || core_of(shard, image, key).is_some() {
                continue;
            }
            let Some(directory) = shard.logs.dirs.borrow().directory_of(key) else { continue };
            delete_unopened(shard, topic, key, directory).await;
            shard.logs.dirs.borrow_mut().forget_keys(key..=key);
        }
    }
}

async fn delete_unopened(shard: &Rc<Shard>, topic: &Topic, key: PartitionKey, directory: usize) {
    let Some(logs) = shard.partitions.directory(directory) else { return };
    let path = logs.directory().join(partition_directory_name(&topic.name, key.1));
    if let Err(error) = Log::delete_unopened(logs, &path, key).await {
        leave_behind(shard, key, &path, &error).await;
    }
}

/// Returns why `image` no longer has a partition on this broker, for an export of its files.
pub(super) fn deletion(
    shard: &Shard,
    image: &ClusterImage,
    partition: &Partition,
) -> Option<Deletion> {
    if image.topic_by_id(partition.key.0).is_some() {
        return Some(Deletion::Replica);
    }
    let partition_count =
        shard.image.settled().topic_by_id(partition.key.0)?.partitions.len() as i32;
    let (log_start, time_ms) = (partition.log_start(), shard.reactor.wall_clock_ms());
    Some(Deletion::Topic { partition_count, log_start, time_ms })
}

pub(super) async fn delete(shard: &Rc<Shard>, partition: Rc<Partition>, reason: Option<Deletion>) {
    let directory = partition.log.directory();
    if let Err(error) = partition.log.clone().delete_because(reason).await {
        leave_behind(shard, partition.key, &directory, &error).await;
    }
}

/// Reports a log that cannot be deleted. If its replica returns, it gets the same log directory:
/// a startup may be unable to tell which of two copies is current.
async fn leave_behind(shard: &Rc<Shard>, key: PartitionKey, path: &Path, error: &StorageError) {
    error!(log = %path.display(), "cannot remove the files of a deleted partition: {error}");
    let mut directories = shard.partitions.directories();
    let holder = directories.find(|(_, logs)| path.parent() == Some(logs.directory()));
    let topic = shard.image.current().topic_by_id(key.0).map(|topic| topic.name.clone());
    if let (Some((index, _)), Some(topic)) = (holder, topic) {
        let want = move |shard: &Rc<Shard>| {
            shard.logs.dirs.borrow_mut().want(&topic, key.1, index);
            std::future::ready(())
        };
        shard.router.call(shard, CONTROLLER_SHARD, want).await;
    }
}
