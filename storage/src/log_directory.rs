//! A broker's data directory. It is locked against others, identified by `meta.properties`, and
//! marked after a clean stop. Each partition has a directory in it.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_reactor::{Disk, FileLock, Queue, Reactor};

use crate::error::StorageError;
use crate::journal::{journal_directory, wait_for_late_writes};
use crate::kafka_files::meta_properties::{self, MetaProperties};
use crate::kafka_files::names::{
    is_deleted_directory, parse_future_directory, parse_partition_directory,
    partition_directory_name,
};
use crate::kafka_files::partition_metadata;
use crate::unfinished::remove_unfinished;

const FILE_BYTES_MAX: u64 = 1 << 20;
/// How many small files are read at a time.
const READS_AT_ONCE: usize = 64;

/// A partition's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDirectory {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: PartitionIndex,
    /// Its path.
    pub path: PathBuf,
    /// The topic's id; `None` when the log was never completely created: [`LogDirectory::remove`]
    /// it.
    pub topic_id: Option<TopicId>,
}

/// What a log directory holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The directories of all partitions, by name.
    pub partitions: Vec<PartitionDirectory>,
    /// Partitions whose directories do not identify them: their `partition.metadata` is damaged, or
    /// missing beside records. They stay as they are.
    pub unnamed: Vec<(String, PartitionIndex)>,
    /// Copies that were to replace a log of another log directory (see [`crate::Relocation`]).
    /// Those with a topic id are whole.
    pub copies: Vec<PartitionDirectory>,
}

/// A data directory that this process has locked, and that may have no identity yet. Dropping it
/// lets the directory go.
pub struct ClaimedDirectory {
    reactor: Reactor,
    disk: Disk,
    path: PathBuf,
    node_id: i32,
    /// The identity in the directory; `None` in a new one.
    found: Option<MetaProperties>,
    directory_id: TopicId,
    lock: FileLock,
}

impl ClaimedDirectory {
    /// Returns the id of the cluster that the directory belongs to; `None` if it is new.
    pub fn cluster_id(&self) -> Option<&str> {
        self.found.as_ref().map(|found| &*found.cluster_id)
    }

    /// Returns the directory's own id. That of a new directory is random, and
    /// [`ClaimedDirectory::identify`] writes it.
    pub fn directory_id(&self) -> TopicId {
        self.directory_id
    }

    /// Makes a directory that has an identity belong to another cluster, durably.
    ///
    /// # Errors
    /// The disk's.
    pub async fn change_cluster(&mut self, cluster_id: &str) -> Result<(), StorageError> {
        let Some(found) = &mut self.found else { return Ok(()) };
        cluster_id.clone_into(&mut found.cluster_id);
        let file = meta_properties::path(&self.path);
        self.disk.replace(&file, found.encode().as_bytes()).await.map_err(not_writable(&self.path))
    }

    /// Takes the directory for the cluster `cluster_id`. Writes the identity of a new one, durably.
    /// Removes the marker of a clean stop, durably.
    ///
    /// # Errors
    /// `Foreign` when the directory belongs to another cluster, else the disk's.
    pub async fn identify(self, cluster_id: &str) -> Result<LogDirectory, StorageError> {
        let Self { reactor, disk, path, node_id, found, directory_id, lock } = self;
        let is_new = found.is_none();
        let meta = match found {
            Some(found) => {
                found.check(&meta_properties::path(&path), node_id, Some(cluster_id))?;
                // A killed process may have left the name in memory alone, and others are about to
                // remember these ids.
                disk.sync_dir(&path).await.map_err(StorageError::io("sync", &path))?;
                found
            }
            None => {
                let (cluster_id, other_directory_ids) = (cluster_id.to_string(), BTreeSet::new());
                let new = MetaProperties { cluster_id, node_id, directory_id, other_directory_ids };
                let file = meta_properties::path(&path);
                let written = disk.replace(&file, new.encode().as_bytes()).await;
                written.map_err(not_writable(&path))?;
                new
            }
        };
        wait_for_late_writes(&reactor, &journal_directory(&path)).await?;
        let was_left_cleanly = take_clean_shutdown(&disk, &path).await?;
        Ok(LogDirectory { reactor, disk, path, meta, is_new, was_left_cleanly, _lock: lock })
    }
}

/// An empty file in the directory that has the controller's data. Without it, a copy that lacks
/// that data would look like any other log directory.
pub const CONTROLLER_DATA_MARKER: &str = "metadata-log-dir";

/// A data directory that this process holds. Lives on one shard; the logs in it may live on any.
pub struct LogDirectory {
    reactor: Reactor,
    disk: Disk,
    path: PathBuf,
    meta: MetaProperties,
    is_new: bool,
    was_left_cleanly: bool,
    _lock: FileLock,
}

impl LogDirectory {
    /// Locks the directory for the node `node_id`, and creates it if it is missing. Writes nothing
    /// else. [`ClaimedDirectory::identify`] completes this when the cluster is known.
    ///
    /// # Errors
    /// One sentence that says what to do. The directory may be in use, not writable, or belong to
    /// another node or newer version.
    pub async fn claim(
        reactor: &Reactor,
        path: &Path,
        node_id: i32,
    ) -> Result<ClaimedDirectory, StorageError> {
        let disk = reactor.disk();
        create_durably(&disk, path).await.map_err(not_writable(path))?;
        let lock = match disk.lock(&path.join(".lock")).await {
            Ok(lock) => lock,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Err(StorageError::InUse(path.to_path_buf()));
            }
            Err(error) => return Err(not_writable(path)(error)),
        };
        let found = read_identity(&disk, path, node_id).await?;
        disk.close_to_others(path).await;
        let directory_id =
            found.as_ref().map_or_else(|| random_id(reactor), |found| found.directory_id);
        let (reactor, path) = (reactor.clone(), path.to_path_buf());
        Ok(ClaimedDirectory { reactor, disk, path, node_id, found, directory_id, lock })
    }

    /// Takes the directory for the node `node_id`: creates, locks and identifies it. Without a
    /// `cluster_id` it keeps its own, and a new directory gets a random one. Removes the marker of
    /// a clean stop, durably.
    ///
    /// # Errors
    /// One sentence that says what to do. The directory may be in use, not writable, or belong to
    /// another node, cluster or newer version.
    pub async fn open(
        reactor: &Reactor,
        path: &Path,
        node_id: i32,
        cluster_id: Option<&str>,
    ) -> Result<Self, StorageError> {
        let claimed = Self::claim(reactor, path, node_id).await?;
        let cluster_id = match cluster_id.or(claimed.cluster_id()) {
            Some(cluster_id) => cluster_id.to_string(),
            None => random_id(reactor).to_string(),
        };
        claimed.identify(&cluster_id).await
    }

    /// Checks the identity of the directory `path` as [`Self::open`] does, without a lock or a
    /// write. Returns it, or `None` for a new directory.
    ///
    /// # Errors
    /// It cannot be read, or belongs to another node, cluster or newer version.
    pub async fn check_identity(
        reactor: &Reactor,
        path: &Path,
        node_id: i32,
        cluster_id: Option<&str>,
    ) -> Result<Option<MetaProperties>, StorageError> {
        let found = read_identity(&reactor.disk(), path, node_id).await?;
        if let Some(meta) = &found {
            meta.check(&meta_properties::path(path), node_id, cluster_id)?;
        }
        Ok(found)
    }

    /// Returns the identity of the directory `path`. `None` for one that is new or cannot be read.
    pub async fn identity(reactor: &Reactor, path: &Path) -> Option<MetaProperties> {
        let path = meta_properties::path(path);
        let text = reactor.disk().read(&path, FILE_BYTES_MAX).await.ok()?;
        MetaProperties::decode(&path, &text).ok()
    }

    /// Returns the lines of a new `meta.properties`, for a directory that has lost its own.
    pub fn lines_of_identity(reactor: &Reactor, node_id: i32, cluster_id: &str) -> Vec<String> {
        let (directory_id, other_directory_ids) = (random_id(reactor), BTreeSet::new());
        let cluster_id = cluster_id.to_owned();
        let meta = MetaProperties { cluster_id, node_id, directory_id, other_directory_ids };
        meta.encode().lines().map(str::to_owned).collect()
    }

    /// Remembers, durably, the broker's other log directories.
    ///
    /// # Errors
    /// The disk's.
    pub async fn remember_others(&mut self, ids: BTreeSet<TopicId>) -> Result<(), StorageError> {
        if self.meta.other_directory_ids == ids {
            return Ok(());
        }
        let meta = MetaProperties { other_directory_ids: ids, ..self.meta.clone() };
        let path = meta_properties::path(&self.path);
        let written = self.disk.replace(&path, meta.encode().as_bytes()).await;
        written.map_err(StorageError::io("write", &path))?;
        self.meta = meta;
        Ok(())
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the identity of the directory.
    pub fn meta(&self) -> &MetaProperties {
        &self.meta
    }

    /// Returns whether the directory had no identity before it was opened.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Returns whether the last stop was clean. The shards' checkpoints are then complete.
    pub fn was_left_cleanly(&self) -> bool {
        self.was_left_cleanly
    }

    /// Returns the directories of all partitions, by name.
    ///
    /// # Errors
    /// The disk's.
    pub async fn partitions(&self) -> Result<Vec<PartitionDirectory>, StorageError> {
        Ok(self.look().await?.partitions)
    }

    /// Returns the partitions in the directory.
    ///
    /// # Errors
    /// The disk's.
    pub async fn look(&self) -> Result<Found, StorageError> {
        let names = self.directories().await?;
        let named = names.iter().filter_map(|name| {
            let (topic, partition) = parse_partition_directory(name)?;
            let (topic, path) = (topic.to_string(), self.path.join(name));
            Some(PartitionDirectory { topic, partition, path, topic_id: None })
        });
        let disk = self.disk.clone();
        let identify = async move |found: PartitionDirectory| {
            let topic_id = partition_metadata::topic_of(&disk, &found.path).await;
            (found, topic_id)
        };
        let identified =
            self.reactor.for_each(Queue::Client, READS_AT_ONCE, named.collect(), identify);
        let mut found = Found::default();
        for (partition, topic_id) in identified.await {
            // The controller's own log has Kafka's name for it, and is none of a broker's partitions.
            if partition.topic == "__cluster_metadata" && !matches!(topic_id, Ok(Some(_))) {
                continue;
            }
            // A link may lead to an empty mount point, or to a volume that has failed.
            let is_doubtful = !matches!(topic_id, Ok(Some(_)))
                && self.disk.file_id(&partition.path).await.is_ok_and(|found| found.is_link);
            match topic_id {
                _ if is_doubtful => found.unnamed.push((partition.topic, partition.partition)),
                Err(StorageError::Corrupt { .. }) => {
                    found.unnamed.push((partition.topic, partition.partition));
                }
                topic_id => {
                    let topic_id = topic_id?;
                    found.partitions.push(PartitionDirectory { topic_id, ..partition });
                }
            }
        }
        for name in &names {
            let Some((topic, partition)) = parse_future_directory(name) else { continue };
            let (topic, path) = (topic.to_string(), self.path.join(name));
            let topic_id = partition_metadata::read(&self.disk, &path).await?;
            found.copies.push(PartitionDirectory { topic, partition, path, topic_id });
        }
        Ok(found)
    }

    /// Removes a copy that does not replace its log.
    ///
    /// # Errors
    /// The disk's.
    pub async fn remove_copy(&self, copy: &PartitionDirectory) -> Result<(), StorageError> {
        let path = &copy.path;
        // First: what is left of a copy must not seem whole.
        match self.disk.remove_file(&partition_metadata::path(path)).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(StorageError::io("remove a copy in", path)(error));
            }
            _ => self.disk.sync_dir(path).await.map_err(StorageError::io("sync", path))?,
        }
        self.disk.remove_dir_all(path).await.map_err(StorageError::io("remove", path))
    }

    /// Makes a whole copy the log, durably.
    ///
    /// # Errors
    /// The disk's.
    pub async fn take_copy(
        &self,
        copy: PartitionDirectory,
    ) -> Result<PartitionDirectory, StorageError> {
        let path = self.path.join(partition_directory_name(&copy.topic, copy.partition));
        let renamed = self.disk.rename(&copy.path, &path).await;
        renamed.map_err(StorageError::io("rename", &copy.path))?;
        self.disk.sync_dir(&self.path).await.map_err(StorageError::io("sync", &self.path))?;
        Ok(PartitionDirectory { path, ..copy })
    }

    /// Removes what interrupted deletions left. Gives back how many there were.
    ///
    /// # Errors
    /// The disk's.
    pub async fn remove_deleted(&self) -> Result<usize, StorageError> {
        let deleted = self.deleted().await?;
        for path in &deleted {
            self.disk.remove_dir_all(path).await.map_err(StorageError::io("remove", path))?;
        }
        Ok(deleted.len())
    }

    /// Returns what interrupted deletions left, for [`crate::LogManager::remove_later`]. If the
    /// disk is nearly full, it removes that instead, because a start needs space.
    ///
    /// # Errors
    /// The disk's.
    pub async fn pending_deletions(&self) -> Result<Vec<PathBuf>, StorageError> {
        if self.disk.is_filling(&self.path) {
            self.remove_deleted().await?;
        }
        self.deleted().await
    }

    /// These directories got their names when they were known to be logs.
    async fn deleted(&self) -> Result<Vec<PathBuf>, StorageError> {
        let names = self.directories().await?.into_iter();
        Ok(names.filter(|name| is_deleted_directory(name)).map(|it| self.path.join(it)).collect())
    }

    /// Removes the directory of a partition whose log was never completely created.
    ///
    /// # Errors
    /// `Refused` where something lies in it that is no file of a log: all of it stays. Else the disk's.
    pub async fn remove(&self, partition: &Path) -> Result<(), StorageError> {
        assert_eq!(partition.parent(), Some(&*self.path), "only directories in here are removed");
        remove_unfinished(&self.disk, partition).await
    }

    /// Marks the directory as left cleanly and closes it. Every log must have been closed.
    ///
    /// # Errors
    /// The disk's.
    pub async fn close(self) -> Result<(), StorageError> {
        let marker = marker_path(&self.path);
        let content = br#"{"version":0,"brokerEpoch":-1}"#;
        self.disk.replace(&marker, content).await.map_err(StorageError::io("write", &marker))
    }

    /// Returns the names of the directories in it, and of the links that lead to one.
    async fn directories(&self) -> Result<Vec<String>, StorageError> {
        let entries = self.disk.list(&self.path).await;
        let entries = entries.map_err(StorageError::io("list", &self.path))?;
        let mut names = Vec::new();
        for entry in entries {
            let target = async || self.disk.metadata(&self.path.join(&entry.name)).await;
            if entry.is_dir || entry.is_link && target().await.is_ok_and(|found| found.is_dir) {
                names.push(entry.name);
            }
        }
        Ok(names)
    }
}

/// Creates a directory and its missing parents, and makes all their names durable. An interrupted
/// start may have made some of them.
async fn create_durably(disk: &Disk, path: &Path) -> io::Result<()> {
    disk.create_dir_all(path).await?;
    for parent in path.ancestors().skip(1) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        match disk.sync_dir(parent).await {
            // Not ours to read, hence not made by us.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            synced => synced?,
        }
    }
    Ok(())
}

fn marker_path(dir: &Path) -> PathBuf {
    dir.join(".kafka_cleanshutdown")
}

fn not_writable(dir: &Path) -> impl FnOnce(io::Error) -> StorageError {
    let path = dir.to_path_buf();
    move |source| StorageError::NotWritable { path, source }
}

/// Reads the identity of a directory that belongs to the node `node_id`; `None` in a new one.
async fn read_identity(
    disk: &Disk,
    dir: &Path,
    node_id: i32,
) -> Result<Option<MetaProperties>, StorageError> {
    let path = meta_properties::path(dir);
    match disk.read(&path, FILE_BYTES_MAX).await {
        Ok(text) => {
            let meta = MetaProperties::decode(&path, &text)?;
            meta.check(&path, node_id, None)?;
            Ok(Some(meta))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StorageError::io("read", &path)(error)),
    }
}

fn random_id(reactor: &Reactor) -> TopicId {
    loop {
        let bits = u128::from(reactor.random_u64()) << 64 | u128::from(reactor.random_u64());
        if let Some(id) = TopicId::from_random(bits.to_be_bytes()) {
            return id;
        }
    }
}

/// Returns whether there is the marker of a clean stop.
pub(crate) async fn was_left_cleanly(disk: &Disk, dir: &Path) -> Result<bool, StorageError> {
    Ok(!is_missing(disk, &marker_path(dir)).await?)
}

/// Returns whether the file does not exist.
pub(crate) async fn is_missing(disk: &Disk, path: &Path) -> Result<bool, StorageError> {
    match disk.metadata(path).await {
        Ok(_) => Ok(false),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(StorageError::io("inspect", path)(error)),
    }
}

/// Returns whether there is the marker of a clean stop, and removes it. So the next start only sees
/// the marker of its own stop.
async fn take_clean_shutdown(disk: &Disk, dir: &Path) -> Result<bool, StorageError> {
    let marker = marker_path(dir);
    if !was_left_cleanly(disk, dir).await? {
        return Ok(false);
    }
    disk.remove_file(&marker).await.map_err(StorageError::io("remove", &marker))?;
    disk.sync_dir(dir).await.map_err(StorageError::io("sync", dir))?;
    Ok(true)
}
