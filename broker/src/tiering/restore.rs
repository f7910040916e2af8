//! Creates a topic from its manifests. No record is copied: the topic keeps its id, its heads name
//! the old objects, and its logs start where those end.

use std::rc::Rc;

use ringlane_admin::replication_defaults::factor_of_copy;
use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_client::remote::{Restore, Restored};
use ringlane_config::{TopicConfig, tiering};
use ringlane_controller::{
    ClusterImage, Command, Extension, Fence, NewTopic, Outcome, RecordChange, RecordKind, Topic,
    Transition, default_factor,
};
use ringlane_remote::catalog::StoredTopic;
use ringlane_remote::{Error, Head};
use ringlane_sorted::SortedSet;
use tracing::info;

use super::heads::{submit, value};
use super::later_changes::{self, Changes, known_head, newer_heads};
use super::{ownership, scans};
use crate::shard::Shard;
use crate::shard::tiering::{head_key, head_record, producer_id_floor};

/// An election writes no manifest, so the old cluster had later leader epochs than the store knows.
/// A client that has seen one would ignore a lower epoch, and miss the truncation in an equal one.
pub(super) const EPOCH_MARGIN: i32 = 100_000;
/// The same holds for producer ids. A producer that has outlived the old cluster still uses its id,
/// and would make a new producer's batches look like duplicates.
const PRODUCER_ID_MARGIN: i64 = 100_000_000;

/// Returns `None` if the store has no such topic, or this cluster has deleted it.
pub(crate) async fn restore(shard: &Rc<Shard>, call: &Restore) -> Result<Option<Restored>, Error> {
    create(shard, call, scans::scan(shard, call, &Rc::default()).await?).await
}

/// Like [`restore`], with the result of the topic's scan.
pub(crate) async fn create(
    shard: &Rc<Shard>,
    call: &Restore,
    stored: Option<Box<StoredTopic>>,
) -> Result<Option<Restored>, Error> {
    let image = shard.image.current();
    let Some(stored) = stored.filter(|stored| !is_deleted(&image, stored)) else { return Ok(None) };
    if let Some(topic) = image.topic_by_id(stored.id) {
        let mut restored = summary_of_existing(&image, topic, &stored);
        if ownership::may_be_restored(&image) && newer_heads(&image, topic, &stored).count() > 0 {
            let settings = shard.settings(&image);
            let changes = Changes::adopting(&settings, &image, (topic, &stored), &call.configs)?;
            restored.warnings.extend(changes.notes);
            if !call.dry_run && !changes.commands.is_empty() {
                // Only a copy of the store's earlier owner can have a topic with this id.
                ownership::assume_restored(shard).await?;
                later_changes::submit_all(shard, changes.commands).await?;
            }
        }
        return Ok(Some(restored));
    }
    let topic = new_topic(shard, &image, &stored, call)?;
    let restored = summary_of_new(&image, &stored, &topic);
    if !call.dry_run {
        submit_new(shard, topic, *stored).await?;
    }
    Ok(Some(restored))
}

/// Creates `topic` with the heads of `stored`.
pub(super) async fn submit_new(
    shard: &Rc<Shard>,
    topic: NewTopic,
    stored: StoredTopic,
) -> Result<(), Error> {
    let (name, bytes) = (topic.name.clone(), summary(&stored, 0).bytes);
    raise_producer_ids(shard, stored.next_producer_id).await?;
    submit(shard, Extension::TransitionTopics(transition(topic, stored))).await?;
    info!(topic = name, bytes, "restored from the remote store");
    Ok(())
}

pub(super) fn summary_of_new(
    image: &ClusterImage,
    stored: &StoredTopic,
    topic: &NewTopic,
) -> Restored {
    let factor = match topic.replication_factor {
        default_factor::UNSET => default_factor::of(image).into(),
        factor => factor,
    };
    let mut restored = summary(stored, factor);
    restored.warnings.extend(absent_partitions(stored));
    restored
}

pub(super) fn summary_of_existing(
    image: &ClusterImage,
    topic: &Topic,
    stored: &StoredTopic,
) -> Restored {
    let mut restored = summary(stored, topic.replication_factor() as i16);
    restored.existed = true;
    let is_kept = |id: &&TopicId| image.record(RecordKind::REMOTE_DELETIONS, &id.0).is_none();
    let hidden = |id| {
        format!(
            "the store also has an older topic of this name, with id {id}, which cannot be \
             restored while this one exists; `ringlane remote verify` shows both"
        )
    };
    restored.warnings.extend(stored.older_ids.iter().filter(is_kept).map(hidden));
    let is_behind = |(index, head): &&(PartitionIndex, Head)| {
        !head.is_empty() && known_head(image, topic, index.0).is_none_or(|it| it.end < head.end)
    };
    restored.behind = stored.heads.iter().filter(is_behind).map(|(index, _)| index.0).collect();
    restored
}

/// Returns whether this cluster has deleted the topic.
pub(super) fn is_deleted(image: &ClusterImage, stored: &StoredTopic) -> bool {
    let mut keys = stored.heads.iter().map(|(index, _)| (stored.id, *index));
    image.record(RecordKind::REMOTE_DELETIONS, &stored.id.0).is_some()
        || image.topic_by_id(stored.id).is_none() && keys.any(|at| head_record(image, at).is_some())
}

/// Returns the topic to create, if the controller would accept it now.
pub(super) fn new_topic(
    shard: &Shard,
    image: &ClusterImage,
    stored: &StoredTopic,
    call: &Restore,
) -> Result<NewTopic, Error> {
    let (settings, original) = (shard.settings(image), &stored.description);
    let mut configs = original.configs.clone();
    configs.extend(call.configs.clone());
    let remedy = |problem: String| {
        let problem = problem.trim_end_matches('.');
        Error::Config(format!("{problem}; use --config KEY=VALUE to override a setting"))
    };
    for (key, value) in &configs {
        TopicConfig::check(key, value, &settings).map_err(remedy)?;
    }
    let config = TopicConfig::resolve(&settings, &configs);
    if !config.remote_storage_enable {
        return Err(Error::Config("a restored topic needs remote.storage.enable=true".to_owned()));
    }
    tiering::check_topic(&settings, &config, false).map_err(remedy)?;
    let factor = factor_of_copy(&shard.config, image, original.replication_factor as usize);
    let topic = NewTopic {
        name: original.name.clone(),
        id: stored.id,
        partition_count: original.partitions,
        replication_factor: call.replication_factor.unwrap_or(factor),
        assignments: Vec::new(),
        configs,
    };
    let create = Command::CreateTopics(vec![topic.clone()]);
    if let (_, Outcome::TopicsCreated(results)) =
        ringlane_controller::apply(image.clone(), image.version() + 1, &create)
        && let Some(Err(error)) = results.first()
    {
        return Err(Error::Config(error.to_string()));
    }
    Ok(topic)
}

fn summary(stored: &StoredTopic, replication_factor: i16) -> Restored {
    let mut restored = Restored::default();
    restored.topic.clone_from(&stored.description.name);
    restored.replication_factor = replication_factor;
    restored.offsets = vec![(0, 0); stored.description.partitions.max(0) as usize];
    for (index, head) in &stored.heads {
        if let Some(offsets) = restored.offsets.get_mut(index.0 as usize) {
            *offsets = (head.start.0, head.end.0);
            restored.bytes += head.bytes;
        }
    }
    restored
}

fn absent_partitions(stored: &StoredTopic) -> Option<String> {
    let present: SortedSet<i32> = stored.heads.iter().map(|(index, _)| index.0).collect();
    let absent = (0..stored.description.partitions).filter(|index| !present.contains(index));
    let absent: Vec<i32> = absent.collect();
    (!absent.is_empty()).then(|| {
        format!(
            "the remote store has no data of partitions {absent:?}, so they start empty at offset \
             0; unless they were new, the store or its copy is incomplete"
        )
    })
}

/// Moves new blocks of ids well above those that another cluster has `used`, and makes the shards
/// drop the blocks that they hold.
pub(super) async fn raise_producer_ids(shard: &Rc<Shard>, used: i64) -> Result<(), Error> {
    let floor = used.saturating_add(PRODUCER_ID_MARGIN);
    if floor > producer_id_floor(&shard.image.current()) {
        submit(shard, Extension::AllocateProducerIdsFrom((shard.broker(), floor))).await?;
        let floor = value(floor.to_string().into());
        let put = RecordChange::put(RecordKind::RESTORED_PRODUCER_IDS, Vec::new(), floor);
        submit(shard, Extension::AlterRecords(vec![put])).await?;
    }
    Ok(())
}

/// Heads without their topic would mean its deletion, so both appear in one command.
fn transition(topic: NewTopic, stored: StoredTopic) -> Transition {
    let heads = stored.heads.into_iter().map(|(index, mut head)| {
        head.is_restored = true;
        let key = head_key((stored.id, index));
        RecordChange::put(RecordKind::REMOTE_HEADS, key, value(head.encode())).expecting(None)
    });
    let deletion = RecordChange::delete(RecordKind::REMOTE_DELETIONS, stored.id.0.to_vec());
    let epoch_min = stored.last_epoch.0.saturating_add(EPOCH_MARGIN);
    Transition {
        records: heads.chain([deletion.expecting(None)]).collect(),
        created: vec![topic],
        fenced: vec![Fence { topic: stored.id, epoch_min }],
    }
}
