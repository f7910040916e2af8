//! Detects log directories that were restored from a copy.
//!
//! A broker writes the current metadata version to a file in each directory, and then records it in
//! the cluster's metadata. A directory below the recorded number is an old copy. The
//! number advances at startup, at a clean shutdown, when another broker comes or goes, and when a
//! replica leaves an ISR of this broker: from then on it may have records that the other lacks.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{
    BrokerId, ClusterImage, Extension, RecordChange, RecordKind, RecordValue, TopicDelta,
};
use ringlane_reactor::{Disk, race};
use ringlane_sorted::SortedMap;
use ringlane_storage::StorageError;

use super::absent::Absence;
use super::{is_in_cluster, submit};
use crate::logs::recovery::OpenDirectory;
use crate::shard::Shard;

const FILE_NAME: &str = "directory-generation";
const RESTORED_FILE_NAME: &str = "directory-restored";
const FILE_BYTES_MAX: u64 = 4096;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a shutdown waits for the controllers, which may have stopped before it.
const SHUTDOWN_WAIT: Duration = Duration::from_millis(500);

/// The id and path of each log directory that was online at startup.
pub(crate) type Directories = Vec<(TopicId, PathBuf)>;

/// The generation of each directory of a broker, as the cluster remembers it.
pub(crate) struct Generations {
    by_id: SortedMap<TopicId, u64>,
    /// The directories that were offline when those of the others last advanced.
    offline: BTreeSet<TopicId>,
}

impl Generations {
    pub(crate) fn recorded(image: &ClusterImage, broker: BrokerId) -> Self {
        let record = image.record(RecordKind::DIRECTORY_GENERATIONS, &broker.0.to_be_bytes());
        let entries = record.into_iter().flat_map(|record| record.bytes.as_chunks::<24>().0);
        let decode = |entry: &[u8; 24]| {
            Some((TopicId(*entry.first_chunk()?), u64::from_be_bytes(*entry.last_chunk()?)))
        };
        let missing = image.record(RecordKind::MISSING_DIRECTORIES, &broker.0.to_be_bytes());
        let offline = missing.into_iter().flat_map(|record| record.bytes.as_chunks().0);
        Self {
            by_id: entries.filter_map(decode).collect(),
            offline: offline.copied().map(TopicId).collect(),
        }
    }

    pub(crate) fn ids(&self) -> BTreeSet<TopicId> {
        self.by_id.keys().copied().collect()
    }

    pub(crate) fn latest(&self) -> u64 {
        self.by_id.values().copied().max().unwrap_or(0)
    }

    /// Returns whether `open`, one of `all` directories, may have outdated logs.
    pub(crate) fn is_old_copy(&self, open: &OpenDirectory, all: &[OpenDirectory]) -> bool {
        let found: SortedMap<_, _> = all.iter().map(|open| (open.id(), open.generation)).collect();
        let own = self.by_id.get(&open.id());
        // If no other directory is missing or old, logs in an added one were moved there by hand.
        let are_current = self.by_id.iter().all(|(id, recorded)| found.get(id) >= Some(recorded));
        let is_added = open.generation == 0 && own.is_none();
        if is_added && (are_current || open.found.partitions.is_empty()) {
            return false;
        }
        // One that the record does not name was given up and has come back. A missing one that ran
        // without it may have taken over its logs.
        let was_offline = self.offline.contains(&open.id());
        let missing = self.by_id.iter().filter(|(id, _)| was_offline && !found.contains_key(id));
        missing
            .map(|(_, generation)| generation)
            .chain(own.or(self.by_id.values().max()))
            .any(|recorded| open.generation < *recorded)
    }

    /// Returns whether the cluster remembers exactly this generation. A higher one may belong to a
    /// history that restored controllers have forgotten.
    pub(crate) fn is_recorded(&self, id: TopicId, found: u64) -> bool {
        self.by_id.get(&id).copied().unwrap_or(0) == found
    }

    fn changes(&self, broker: BrokerId) -> Vec<RecordChange> {
        let bytes = self.by_id.iter().flat_map(|(id, at)| id.0.into_iter().chain(at.to_be_bytes()));
        let value = RecordValue { version: 0, bytes: bytes.collect() };
        let key = broker.0.to_be_bytes().into();
        let generations = RecordChange::put(RecordKind::DIRECTORY_GENERATIONS, key, value);
        let missing = (!self.offline.is_empty()).then(|| note_missing(broker, &self.offline));
        [generations].into_iter().chain(missing).collect()
    }
}

/// Returns the change that marks a broker as missing a directory, and names the `offline` ones.
pub(super) fn note_missing(broker: BrokerId, offline: &BTreeSet<TopicId>) -> RecordChange {
    let value = RecordValue { version: 0, bytes: offline.iter().flat_map(|id| id.0).collect() };
    RecordChange::put(RecordKind::MISSING_DIRECTORIES, broker.0.to_be_bytes().into(), value)
}

/// Returns the generation of a directory: 0 if its file is missing or damaged.
///
/// # Errors
/// The disk's.
pub(crate) async fn read(disk: &Disk, directory: &Path) -> Result<u64, StorageError> {
    read_version(disk, directory.join(FILE_NAME)).await
}

/// Returns the metadata version at which a directory last started as an old copy without another
/// directory: 0 if it never has. Its generation does not order it against one of before.
///
/// # Errors
/// The disk's.
pub(crate) async fn restored_at(disk: &Disk, directory: &Path) -> Result<u64, StorageError> {
    read_version(disk, directory.join(RESTORED_FILE_NAME)).await
}

/// Stores what [`restored_at`] returns, durably.
///
/// # Errors
/// The disk's.
pub(super) async fn note_restored(disk: &Disk, directory: &Path, version: u64) -> io::Result<()> {
    disk.replace(&directory.join(RESTORED_FILE_NAME), format!("{version}\n").as_bytes()).await
}

async fn read_version(disk: &Disk, path: PathBuf) -> Result<u64, StorageError> {
    match disk.read(&path, FILE_BYTES_MAX).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(source) => Err(StorageError::Io { tried: "read", path, source }),
        Ok(text) => Ok(String::from_utf8_lossy(&text).trim().parse().unwrap_or(0)),
    }
}

/// Advances the generation now and whenever it is due. On the controller's shard.
pub(crate) async fn run(shard: Rc<Shard>) {
    let directories = shard.logs.disks.identities.take();
    let (mut is_due, mut before) = (true, shard.image.current());
    loop {
        let (changed, image) = (shard.image.changed(), shard.image.current());
        is_due = is_due
            || !eligible(&before, shard.broker()).eq(eligible(&image, shard.broker()))
            || has_isr_shrunk(&shard, &before, &image).await;
        before = image.clone();
        if !is_due && is_needed(&image) && Absence::is_recorded_in_doubt(&image, shard.broker()) {
            // No image announces that the last log is confirmed.
            race(changed, shard.reactor.sleep(RETRY_INTERVAL)).await;
            is_due = !Absence::has_doubts(&shard).await;
        } else if !is_due || !is_needed(&image) {
            changed.await;
        } else if advance(&shard, &directories).await {
            is_due = false;
        } else {
            shard.reactor.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns the ids and epochs of the other brokers that can be in an ISR.
fn eligible(image: &ClusterImage, own: BrokerId) -> impl Iterator<Item = (BrokerId, i64)> {
    let others = image.brokers().filter(move |b| b.id != own && image.is_eligible(b.id));
    others.map(|broker| (broker.id, broker.epoch))
}

/// Returns whether a replica has left an ISR that has this broker now.
async fn has_isr_shrunk(shard: &Shard, before: &ClusterImage, image: &ClusterImage) -> bool {
    for delta in TopicDelta::each_between(before, image) {
        let mut own = delta.updates().filter(|(_, new)| new.isr.contains(&shard.broker()));
        if own.any(|(old, new)| old.isr.iter().any(|broker| !new.isr.contains(broker))) {
            return true;
        }
        shard.reactor.yield_if_due().await;
    }
    false
}

/// Outdates the snapshots that were taken while this process ran.
pub(crate) async fn advance_at_shutdown(shard: &Rc<Shard>, directories: &Directories) {
    if is_needed(&shard.image.current()) {
        // Without it a snapshot looks like a crash, and the leader compares logs instead.
        let _ = shard.reactor.timeout(SHUTDOWN_WAIT, advance(shard, directories)).await;
    }
}

pub(super) fn is_needed(image: &ClusterImage) -> bool {
    is_in_cluster(image)
}

/// Returns whether the controller has recorded the new generation.
async fn advance(shard: &Rc<Shard>, directories: &Directories) -> bool {
    while shard.logs.disks.is_stamping.replace(true) {
        shard.logs.disks.changed.notified().await;
    }
    let has_doubts = Absence::has_doubts(shard).await;
    let image = shard.controller().image();
    let mut generations = Generations::recorded(&image, shard.broker());
    if directories.len() == shard.logs.dirs.borrow().all().len() {
        // The logs of a directory that is gone may have been created elsewhere.
        generations.by_id.retain(|id, _| directories.iter().any(|(present, _)| present == id));
    }
    let (disk, text) = (shard.reactor.disk(), format!("{}\n", image.version()));
    generations.offline = generations.ids();
    for (id, path) in directories {
        let generation = generations.by_id.entry(*id).or_default();
        // A full or failed directory keeps its generation. Its logs may be created in another one,
        // whose generation must then be higher.
        let is_online = shard.logs.dirs.borrow().is_path_online(path);
        if is_online {
            generations.offline.remove(id);
        }
        if is_online && disk.replace(&path.join(FILE_NAME), text.as_bytes()).await.is_ok() {
            *generation = image.version();
        }
    }
    let mut changes = generations.changes(shard.broker());
    changes.push(Absence::change(shard, &image, has_doubts));
    let command = Extension::AlterRecords(changes);
    let is_recorded = submit(shard, command).await;
    shard.logs.disks.is_stamping.set(false);
    shard.logs.disks.changed.notify_all();
    is_recorded
}
