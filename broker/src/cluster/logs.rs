//! Keeps the logs of a shard true to the cluster image: what the image places here is opened or
//! created, what it no longer has is deleted.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{ClusterImage, CoreIndex, Topic};
use ringlane_reactor::Queue;
use ringlane_storage::{CompactionConfig, Log, LogConfig, StorageError, partition_directory_name};
use tracing::error;

use super::opening::{Missing, open_all};
use super::roles;
use crate::config::{BrokerConfig, TopicConfig};
use crate::partition::{Partition, PartitionKey};
use crate::replication;
use crate::shard::log_dirs::{Place, Places};
use crate::shard::{CONTROLLER_SHARD, Shard, cleaner_config};

/// How many logs a shard opens or deletes at the same time.
pub(super) const AT_ONCE_MAX: usize = 64;

/// Opens, creates and removes logs until this shard has those of `image`; new ones have their
/// `places`. Never two at a time, nor beside [`create_again`].
pub(super) async fn settle(shard: &Rc<Shard>, image: &Arc<ClusterImage>, places: &Places) {
    let before = shard.image.settled();
    let settings = shard.settings(image);
    let (shards, now) = (shard.reactor.shard_count(), shard.reactor.now());
    shard.replication.throttles.set_rates(&settings, image, shards, now);
    let settings_changed = settings != shard.settings(&before);
    if settings_changed {
        shard.logs.cleaner.set_config(cleaner_config(&settings));
    }
    let has_removed = remove_gone(shard, &before, image).await;
    let mut missing = Vec::new();
    for topic in image.topics() {
        let old = before.topic_by_id(topic.id).filter(|_| !settings_changed);
        if old.is_some_and(|old| Arc::ptr_eq(old, topic)) {
            continue;
        }
        // New settings flush a log and wake its fetches: not for a change of another's ISR.
        let is_reconfigured = old.is_none_or(|old| old.configs != topic.configs);
        let part = TopicPart::new(shard, topic, &settings);
        for index in owned_indexes(shard, topic) {
            match shard.partitions.find((topic.id, index)) {
                Some(partition) if is_reconfigured => part.update(&partition),
                Some(_) => {}
                None if shard.logs.handovers.pending.borrow().contains(&(topic.id, index)) => {}
                None if shard.partitions.needs_restart((topic.id, index)) => {}
                None => {
                    let place = place(shard, (topic.id, index), places);
                    missing.push(Missing { part: part.clone(), index, place });
                }
            }
        }
    }
    let has_changed = has_removed || !missing.is_empty();
    open_all(shard, missing).await;
    if has_changed && image.brokers().len() > 1 {
        replication::follow(shard);
    }
}

/// Tries again to create the logs that wait for space.
pub(super) async fn create_again(shard: &Rc<Shard>) {
    let image = shard.image.settled();
    let settings = shard.settings(&image);
    let waiting = shard.partitions.waiting_for_space().into_iter();
    let missing = waiting.filter_map(|((id, index), place)| {
        let part = TopicPart::new(shard, image.topic_by_id(id)?, &settings);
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
    pub(super) fn new(shard: &Shard, topic: &Arc<Topic>, settings: &BrokerConfig) -> Rc<Self> {
        let config = TopicConfig::resolve(settings, &topic.configs);
        let log_config = log_config(&config, shard.config.producer_id_expiration_ms);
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
    let own = shard.reactor.shard().0;
    let indexes = (0..).map(PartitionIndex).zip(&topic.partitions);
    indexes
        .filter(|(_, partition)| {
            partition.core_on(shard.broker()).is_some_and(|core| core.0 == own)
        })
        .map(|(index, _)| index)
        .collect()
}

/// Returns whether a replica of this broker has changed its core.
pub(super) fn has_changed_cores(
    shard: &Shard,
    before: &ClusterImage,
    image: &ClusterImage,
) -> bool {
    let own = shard.broker();
    before.topics().any(|old| {
        let new = image.topic_by_id(old.id).filter(|new| !Arc::ptr_eq(new, old));
        let pairs = new.into_iter().flat_map(|new| old.partitions.iter().zip(&new.partitions));
        pairs.filter_map(|(old, new)| old.core_on(own).zip(new.core_on(own))).any(|(a, b)| a != b)
    })
}

/// Returns whether a new topic has the name of a deleted one.
pub(super) fn has_reused_name(before: &ClusterImage, image: &ClusterImage) -> bool {
    before.topics().any(|old| image.topic(&old.name).is_some_and(|new| new.id != old.id))
}

/// Returns the core that owns this broker's replica of a partition.
pub(super) fn core_of(shard: &Shard, image: &ClusterImage, key: PartitionKey) -> Option<CoreIndex> {
    image.topic_by_id(key.0)?.partition(key.1)?.core_on(shard.broker())
}

/// Does only the removals of [`settle`].
pub(super) async fn vacate(shard: Rc<Shard>, image: Arc<ClusterImage>) {
    if remove_gone(&shard, &shard.image.settled(), &image).await {
        replication::follow(&shard);
    }
}

/// Removes what this shard no longer has: partitions of deleted topics, and those that were moved
/// to other brokers. Returns whether an open partition was among them.
async fn remove_gone(shard: &Rc<Shard>, before: &ClusterImage, image: &ClusterImage) -> bool {
    let is_gone = |key: PartitionKey| core_of(shard, image, key).is_none();
    // Before any wait: a later image may bring a replica back, and let it join the ISR.
    let removed = shard.partitions.remove(is_gone);
    for partition in &removed {
        roles::resign(shard, partition);
        shard.logs.relocations.cancel(partition.key);
        partition.end();
    }
    for topic in before.topics() {
        let now = image.topic_by_id(topic.id);
        if !now.is_some_and(|now| Arc::ptr_eq(now, topic)) {
            remove_offline(shard, topic, &is_gone).await;
        }
    }
    let has_removed = !removed.is_empty();
    let task_shard = shard.clone();
    let delete = async move |partition| delete(&task_shard, partition).await;
    shard.reactor.for_each(Queue::Client, AT_ONCE_MAX, removed, delete).await;
    has_removed
}

/// Removes the partitions of a topic that are offline and gone, and their files, which would be in
/// the way of a new topic of the name.
async fn remove_offline(shard: &Rc<Shard>, topic: &Topic, is_gone: &impl Fn(PartitionKey) -> bool) {
    let of_topic = shard.partitions.remove_offline(topic.id, is_gone);
    for (key, place) in of_topic {
        let Place::In(index) = place else { continue };
        let Some(logs) = shard.partitions.directory(index) else { continue };
        let name = partition_directory_name(&topic.name, key.1);
        let directory = logs.directory().join(&name);
        if let Err(error) = Log::delete_unopened(logs, &directory, key).await {
            leave_behind(shard, key, &directory, &error).await;
        }
    }
}

pub(super) async fn delete(shard: &Rc<Shard>, partition: Rc<Partition>) {
    let directory = partition.log.directory();
    if let Err(error) = partition.log.clone().delete().await {
        leave_behind(shard, partition.key, &directory, &error).await;
    }
}

/// Reports a log that cannot be deleted. If its replica returns, it gets the same log directory:
/// a startup may be unable to tell which of two copies is current.
async fn leave_behind(shard: &Rc<Shard>, key: PartitionKey, path: &Path, error: &StorageError) {
    error!(log = %path.display(), "the files of a deleted partition stay behind: {error}");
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
