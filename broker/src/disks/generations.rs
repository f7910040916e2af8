//! Detects log directories that were restored from a copy.
//!
//! A broker writes the current metadata version to a file in each directory, and then records it in
//! the cluster's metadata. A directory below the recorded number is an old copy. The
//! number advances at startup, at a clean shutdown, and whenever another broker leaves: from then
//! on this one may have records that no other has.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{
    BrokerId, ClusterImage, Extension, MetadataLevel, RecordChange, RecordKind, RecordValue,
};
use ringlane_reactor::Disk;
use ringlane_storage::StorageError;

use super::submit;
use crate::shard::Shard;

const FILE_NAME: &str = "directory-generation";
const FILE_BYTES_MAX: u64 = 4096;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a shutdown waits for the controllers, which may have stopped before it.
const SHUTDOWN_WAIT: Duration = Duration::from_millis(500);

/// The id and path of each log directory that was online at startup.
pub(crate) type Directories = Vec<(TopicId, PathBuf)>;

/// The generation of each directory of a broker, as the cluster remembers it.
pub(super) struct Generations(BTreeMap<TopicId, u64>);

impl Generations {
    pub(super) fn recorded(image: &ClusterImage, broker: BrokerId) -> Self {
        let record = image.record(RecordKind::DIRECTORY_GENERATIONS, &broker.0.to_be_bytes());
        let entries = record.into_iter().flat_map(|record| record.bytes.as_chunks::<24>().0);
        let decode = |entry: &[u8; 24]| {
            Some((TopicId(*entry.first_chunk()?), u64::from_be_bytes(*entry.last_chunk()?)))
        };
        Self(entries.filter_map(decode).collect())
    }

    /// Returns whether a directory with the generation `found` may lack records. One that the
    /// record does not name is new, or was given up and has come back.
    pub(super) fn is_stale(&self, id: TopicId, found: u64) -> bool {
        self.0.get(&id).or(self.0.values().max()).is_some_and(|recorded| found < *recorded)
    }

    fn change(&self, broker: BrokerId) -> RecordChange {
        let bytes = self.0.iter().flat_map(|(id, at)| id.0.into_iter().chain(at.to_be_bytes()));
        let value = RecordValue { version: 0, bytes: bytes.collect() };
        RecordChange::put(RecordKind::DIRECTORY_GENERATIONS, broker.0.to_be_bytes().into(), value)
    }
}

/// Returns the generation of a directory: 0 if its file is missing or damaged.
///
/// # Errors
/// The disk's.
pub(crate) async fn read(disk: &Disk, directory: &Path) -> Result<u64, StorageError> {
    let path = directory.join(FILE_NAME);
    match disk.read(&path, FILE_BYTES_MAX).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(source) => Err(StorageError::Io { tried: "read", path, source }),
        Ok(text) => Ok(String::from_utf8_lossy(&text).trim().parse().unwrap_or(0)),
    }
}

/// Advances the generation now and whenever another broker leaves. On the controller's shard.
pub(crate) async fn run(shard: Rc<Shard>, directories: Directories) {
    let (mut is_due, mut before) = (true, BTreeSet::new());
    loop {
        let (changed, image) = (shard.image.changed(), shard.image.current());
        let others = image.brokers().filter(|b| b.id != shard.broker() && image.is_eligible(b.id));
        let others: BTreeSet<_> = others.map(|broker| (broker.id, broker.epoch)).collect();
        is_due |= !before.is_subset(&others);
        before = others;
        if !is_due || !is_needed(&image) {
            changed.await;
        } else if advance(&shard, &directories).await {
            is_due = false;
        } else {
            shard.reactor.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Outdates the snapshots that were taken while this process ran.
pub(crate) async fn advance_at_shutdown(shard: &Rc<Shard>, directories: &Directories) {
    if is_needed(&shard.image.current()) {
        // Without it a snapshot looks like a crash, and the leader compares logs instead.
        let _ = shard.reactor.timeout(SHUTDOWN_WAIT, advance(shard, directories)).await;
    }
}

fn is_needed(image: &ClusterImage) -> bool {
    image.brokers().len() > 1 && image.metadata_level() >= MetadataLevel::V2
}

/// Returns whether the controller has recorded the new generation.
async fn advance(shard: &Rc<Shard>, directories: &Directories) -> bool {
    while shard.disks.is_stamping.replace(true) {
        shard.disks.changed.notified().await;
    }
    let image = shard.controller().image();
    let mut generations = Generations::recorded(&image, shard.broker());
    if directories.len() == shard.log_dirs.borrow().all().len() {
        // The logs of a directory that is gone may have been created elsewhere.
        generations.0.retain(|id, _| directories.iter().any(|(present, _)| present == id));
    }
    let (disk, text) = (shard.reactor.disk(), format!("{}\n", image.version()));
    for (id, path) in directories {
        let generation = generations.0.entry(*id).or_default();
        // A full or failed directory keeps its generation.
        if disk.replace(&path.join(FILE_NAME), text.as_bytes()).await.is_ok() {
            *generation = image.version();
        }
    }
    let command = Extension::AlterRecords(vec![generations.change(shard.broker())]);
    let is_recorded = submit(shard, command).await;
    shard.disks.is_stamping.set(false);
    shard.disks.changed.notify_all();
    is_recorded
}
