//! Finds topics and their manifests in a store, without the cluster that wrote them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use ringlane_batch::{LeaderEpoch, PartitionIndex, TopicId};
use ringlane_reactor::Queue;
use ringlane_storage::LogKey;

use crate::cache::{Cache, OnMiss};
use crate::error::Error;
use crate::format::{
    Directory, MANIFESTS, Manifest, ObjectId, SEGMENTS, TOMBSTONE_EXTENSION, TOPIC_TOMBSTONE,
    TOPICS, TopicDescription, topic_directory,
};
use crate::head::Head;
use crate::store::Store;

const PARTITIONS_AT_ONCE: usize = 32;

/// How far the search for a topic has come.
#[derive(Clone, Copy, Default, Debug)]
pub struct Progress {
    /// The partitions that were found so far.
    pub partitions: u64,
    /// Those whose manifests were read.
    pub partitions_read: u64,
}

/// What the store has of a partition.
pub(crate) enum Stored {
    Manifest(Rc<Manifest>),
    /// Its topic is no longer tiered, and its objects are being deleted.
    Tombstone,
    Nothing,
}

/// A topic as the store describes it.
#[derive(Clone, Debug)]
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
    /// When its newest manifest was written, in milliseconds since 1970.
    pub written_ms: i64,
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
    topic_with_progress(cache, name, &Rc::default()).await
}

/// Like [`topic`], and updates `progress` on its way.
///
/// # Errors
/// As [`topic`].
pub async fn topic_with_progress(
    cache: &Rc<Cache>,
    name: &str,
    progress: &Rc<Cell<Progress>>,
) -> Result<Option<StoredTopic>, Error> {
    let mut all = Vec::new();
    for id in topic_ids(cache.store(), name).await? {
        all.extend(load_topic(cache, name, id, progress).await?);
    }
    all.sort_by_key(|(topic, _)| topic.written_ms);
    let Some((mut newest, missing)) = all.pop() else { return Ok(None) };
    newest.older_ids.extend(all.iter().map(|(topic, _)| topic.id));
    missing.map_or(Ok(Some(newest)), Err)
}

/// Like [`topic_with_progress`], for the topic with this id.
///
/// # Errors
/// As [`topic`].
pub async fn topic_by_id(
    cache: &Rc<Cache>,
    name: &str,
    id: TopicId,
    progress: &Rc<Cell<Progress>>,
) -> Result<Option<StoredTopic>, Error> {
    let Some((topic, missing)) = load_topic(cache, name, id, progress).await? else {
        return Ok(None);
    };
    missing.map_or(Ok(Some(topic)), Err)
}

/// Returns whether the deletion of a topic's objects has begun and not ended.
///
/// # Errors
/// The store's.
pub async fn is_being_deleted(store: &Store, name: &str, id: TopicId) -> Result<bool, Error> {
    Ok(partitions(store, name, id).await?.1)
}

/// The partitions of a topic that were read so far.
#[derive(Default)]
struct Found {
    topic: Option<StoredTopic>,
    /// The error of a manifest that is missing.
    missing: Option<Error>,
    /// Any other error, after which no further partition is read.
    failure: Option<Error>,
}

impl Found {
    fn add(&mut self, name: &str, (id, index): LogKey, stored: Result<Stored, Error>) {
        match stored {
            Ok(Stored::Manifest(manifest)) if manifest.topic.name != name => {
                let reason = "it was moved from the directory of another topic";
                self.failure = Some(Error::corrupt(&topic_directory(name, id), reason));
            }
            Ok(Stored::Manifest(manifest)) => (self.topic)
                .get_or_insert_with(|| StoredTopic::new(id, manifest.topic.clone()))
                .add(index, &manifest),
            Ok(Stored::Tombstone | Stored::Nothing) => {}
            Err(error @ Error::NotFound(_)) => self.missing = Some(error),
            Err(error) => self.failure = Some(error),
        }
    }
}

/// Returns the topic unless it is deleted or has no manifest at all, and the error of one that is
/// missing.
async fn load_topic(
    cache: &Rc<Cache>,
    name: &str,
    id: TopicId,
    progress: &Rc<Cell<Progress>>,
) -> Result<Option<(StoredTopic, Option<Error>)>, Error> {
    let (indexes, false) = partitions(cache.store(), name, id).await? else { return Ok(None) };
    progress.update(|it| Progress { partitions: it.partitions + indexes.len() as u64, ..it });
    let (found, pending) = (Rc::<RefCell<Found>>::default(), RefCell::new(indexes.into_iter()));
    let shared =
        Rc::new((cache.clone(), name.to_owned(), pending, found.clone(), progress.clone()));
    // Workers share the partitions, so that a slow one holds no other back.
    let work = async move |()| {
        let (cache, name, pending, found, progress) = &*shared;
        let next = || pending.borrow_mut().next().filter(|_| found.borrow().failure.is_none());
        while let Some(index) = next() {
            let stored = partition(cache, &Directory::new(name, (id, index))).await;
            found.borrow_mut().add(name, (id, index), stored);
            progress.update(|it| Progress { partitions_read: it.partitions_read + 1, ..it });
        }
    };
    let workers = vec![(); PARTITIONS_AT_ONCE];
    cache.reactor().for_each(Queue::Replication, PARTITIONS_AT_ONCE, workers, work).await;
    let Found { mut topic, missing, failure } = found.take();
    topic.iter_mut().for_each(|topic| topic.heads.sort_by_key(|(index, _)| *index));
    failure.map_or(Ok(topic.map(|topic| (topic, missing))), Err)
}

pub(crate) async fn topic_ids(store: &Store, name: &str) -> Result<Vec<TopicId>, Error> {
    let names = store.list_all(&format!("{TOPICS}{name}/")).await?.directories;
    Ok(names.iter().filter_map(|id| id.parse().ok()).collect())
}

/// Returns the partitions that have a directory, and whether the topic is being deleted.
pub(crate) async fn partitions(
    store: &Store,
    name: &str,
    id: TopicId,
) -> Result<(Vec<PartitionIndex>, bool), Error> {
    let listing = store.list_all(&topic_directory(name, id)).await?;
    let names = listing.directories.iter();
    let mut all: Vec<_> = names.flat_map(|name| name.parse().map(PartitionIndex)).collect();
    all.sort_unstable();
    Ok((all, listing.objects.iter().any(|name| name == TOPIC_TOMBSTONE)))
}

/// Returns the ids of a partition's manifests, the newest last.
pub(crate) async fn manifest_ids(
    store: &Store,
    directory: &Directory,
) -> Result<Vec<ObjectId>, Error> {
    Ok(ids(&store.list_all(&directory.join(MANIFESTS)).await?.objects, ".json"))
}

fn ids(names: &[String], extension: &str) -> Vec<ObjectId> {
    let ids = names.iter().filter_map(|name| ObjectId::parse(name.strip_suffix(extension)?));
    let mut ids: Vec<ObjectId> = ids.collect();
    ids.sort_unstable();
    ids
}

/// Finds the committed manifest, or a successor that was written but not committed. Both name only
/// complete objects with committed records.
pub(crate) async fn partition(cache: &Rc<Cache>, directory: &Directory) -> Result<Stored, Error> {
    let mut missing = None;
    loop {
        let names = cache.store().list_all(&directory.join(MANIFESTS)).await?.objects;
        let [newest, tombstone] = [".json", TOMBSTONE_EXTENSION].map(|it| ids(&names, it).pop());
        if tombstone.is_some() && tombstone >= newest {
            return Ok(Stored::Tombstone);
        }
        let Some(id) = newest else { break };
        match cache.manifest(directory, id, OnMiss::Wait).await {
            // A running cluster has replaced it since the listing.
            Err(Error::NotFound(_)) if missing != Some(id) => missing = Some(id),
            manifest => return manifest.map(Stored::Manifest),
        }
    }
    if cache.store().list(&directory.join(SEGMENTS), None).await?.objects.is_empty() {
        return Ok(Stored::Nothing);
    }
    Err(Error::NotFound(directory.join(&format!("{MANIFESTS}*.json"))))
}
