//! Finds topics and their manifests in a store, without the cluster that wrote them.

use std::rc::Rc;

use ringlane_batch::{LeaderEpoch, PartitionIndex, TopicId};
use ringlane_reactor::Queue;

use crate::cache::{Cache, OnMiss};
use crate::error::Error;
use crate::format::{
    Directory, MANIFESTS, Manifest, ObjectId, SEGMENTS, TOPICS, TopicDescription, topic_directory,
};
use crate::head::Head;
use crate::store::Store;

const PARTITIONS_AT_ONCE: usize = 12;

/// A topic as the store describes it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StoredTopic {
    /// Its id.
    pub id: TopicId,
    /// From its newest manifest.
    pub description: TopicDescription,
    /// The partitions that have a manifest.
    pub heads: Vec<(PartitionIndex, Head)>,
    /// No batch or manifest has a higher leader epoch.
    pub last_epoch: LeaderEpoch,
    /// No batch has this producer id or a higher one.
    pub next_producer_id: i64,
    /// The other topics of this name that the store has.
    pub older_ids: Vec<TopicId>,
    written_ms: i64,
}

impl StoredTopic {
    fn new(id: TopicId, description: TopicDescription) -> Self {
        let (heads, older_ids, last_epoch) = (Vec::new(), Vec::new(), LeaderEpoch::NONE);
        Self { id, description, heads, last_epoch, next_producer_id: 0, older_ids, written_ms: 0 }
    }

    fn add(&mut self, index: PartitionIndex, manifest: &Manifest) {
        let partitions = self.description.partitions.max(manifest.topic.partitions);
        if manifest.id.written_ms() > self.written_ms {
            (self.written_ms, self.description) =
                (manifest.id.written_ms(), manifest.topic.clone());
        }
        self.description.partitions = partitions;
        self.last_epoch = self.last_epoch.max(manifest.id.epoch);
        self.next_producer_id = self.next_producer_id.max(manifest.next_producer_id);
        self.heads.push((index, Head::of(manifest)));
    }
}

/// Returns the names of the topics that have a directory.
pub async fn topic_names(store: &Store) -> Result<Vec<String>, Error> {
    Ok(store.list_all(TOPICS).await?.directories)
}

/// Returns the topic with this name. If it was deleted and created again, that is the one that was
/// written last.
///
/// # Errors
/// The store's, also if one partition's manifest is damaged or missing.
pub async fn topic(cache: &Rc<Cache>, name: &str) -> Result<Option<StoredTopic>, Error> {
    let mut all = Vec::new();
    for id in topic_ids(cache.store(), name).await? {
        all.extend(load_topic(cache, name, id).await?);
    }
    all.sort_by_key(|(topic, _)| topic.written_ms);
    let Some((mut newest, missing)) = all.pop() else { return Ok(None) };
    newest.older_ids.extend(all.iter().map(|(topic, _)| topic.id));
    missing.map_or(Ok(Some(newest)), Err)
}

/// Returns the topic unless it has no manifest at all, and the error of one that is missing.
async fn load_topic(
    cache: &Rc<Cache>,
    name: &str,
    id: TopicId,
) -> Result<Option<(StoredTopic, Option<Error>)>, Error> {
    let (mut topic, mut missing) = (None, None);
    for some in partitions(cache.store(), name, id).await?.chunks(PARTITIONS_AT_ONCE) {
        let directories = some.iter().map(|index| Directory::new(name, (id, *index))).collect();
        let shared = cache.clone();
        let load = async move |directory: Directory| newest_manifest(&shared, &directory).await;
        let all = cache.reactor().for_each(Queue::Replication, some.len(), directories, load).await;
        for (index, manifest) in some.iter().zip(all) {
            match manifest {
                Ok(Some(manifest)) if manifest.topic.name != name => {
                    let reason = "it was moved from the directory of another topic";
                    return Err(Error::corrupt(&topic_directory(name, id), reason));
                }
                Ok(Some(manifest)) => topic
                    .get_or_insert_with(|| StoredTopic::new(id, manifest.topic.clone()))
                    .add(*index, &manifest),
                Ok(None) => {}
                Err(error @ Error::NotFound(_)) => missing = Some(error),
                Err(error) => return Err(error),
            }
        }
    }
    Ok(topic.map(|topic| (topic, missing)))
}

pub(crate) async fn topic_ids(store: &Store, name: &str) -> Result<Vec<TopicId>, Error> {
    let names = store.list_all(&format!("{TOPICS}{name}/")).await?.directories;
    Ok(names.iter().filter_map(|id| id.parse().ok()).collect())
}

pub(crate) async fn partitions(
    store: &Store,
    name: &str,
    id: TopicId,
) -> Result<Vec<PartitionIndex>, Error> {
    let names = store.list_all(&topic_directory(name, id)).await?.directories;
    let mut all: Vec<_> = names.iter().flat_map(|name| name.parse().map(PartitionIndex)).collect();
    all.sort_unstable();
    Ok(all)
}

/// Returns the ids of a partition's manifests, the newest last.
pub(crate) async fn manifest_ids(
    store: &Store,
    directory: &Directory,
) -> Result<Vec<ObjectId>, Error> {
    let names = store.list_all(&directory.join(MANIFESTS)).await?.objects;
    let ids = names.iter().filter_map(|name| ObjectId::parse(name.strip_suffix(".json")?));
    let mut ids: Vec<ObjectId> = ids.collect();
    ids.sort_unstable();
    Ok(ids)
}

/// Returns the committed manifest, or a successor that was written but not committed. Both name
/// only complete objects with committed records.
pub(crate) async fn newest_manifest(
    cache: &Rc<Cache>,
    directory: &Directory,
) -> Result<Option<Rc<Manifest>>, Error> {
    let mut missing = None;
    while let Some(id) = manifest_ids(cache.store(), directory).await?.pop() {
        match cache.manifest(directory, id, OnMiss::Wait).await {
            // A running cluster has replaced it since the listing.
            Err(Error::NotFound(_)) if missing != Some(id) => missing = Some(id),
            manifest => return manifest.map(Some),
        }
    }
    if cache.store().list(&directory.join(SEGMENTS), None).await?.objects.is_empty() {
        return Ok(None);
    }
    Err(Error::NotFound(directory.join(&format!("{MANIFESTS}*.json"))))
}
