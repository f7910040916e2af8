//! Tells what a path leads to: a data directory, a partition's directory, or a file in one.

use std::io;
use std::path::{Path, PathBuf};

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_reactor::{DirEntry, Disk, FileLock};

use crate::error::StorageError;
use crate::kafka_files::names::{
    FileKind, deleted_directory_name, is_deleted_directory, parse_deleted_directory,
    parse_partition_directory, parse_stray_directory, partition_directory_name,
};
use crate::kafka_files::{meta_properties, partition_metadata};
use crate::saved_copies::TRUNCATED_DIRECTORY;

/// What a path leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A broker's data directory, with the partitions in it, by name.
    DataDirectory(Vec<PartitionPath>),
    /// One partition's directory.
    Partition(PartitionPath),
    /// One file.
    File(PathBuf, FileKind),
}

/// A partition's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionPath {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: PartitionIndex,
    /// Its path.
    pub path: PathBuf,
}

impl Target {
    /// Looks at `path`.
    ///
    /// # Errors
    /// The disk's; `Foreign` when the path has nothing of a broker.
    pub async fn of(disk: &Disk, path: &Path) -> Result<Self, StorageError> {
        let metadata = disk.metadata(path).await.map_err(StorageError::io("inspect", path))?;
        let foreign = |reason: &str| {
            Err(StorageError::Foreign { path: path.to_path_buf(), reason: reason.to_string() })
        };
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if !metadata.is_dir {
            let is_segment = |(kind, _): &(FileKind, _)| *kind == FileKind::Segment;
            return match FileKind::parse(name)
                .or(FileKind::parse_even_deleted(name).filter(is_segment))
            {
                Some((kind, _)) => Ok(Self::File(path.to_path_buf(), kind)),
                None => foreign(
                    "is not a .log, .index, .timeindex, .txnindex or .snapshot file named after \
                     its offset",
                ),
            };
        }
        let names = disk.list(path).await.map_err(StorageError::io("list", path))?;
        if is_partition(&names) {
            return Ok(Self::Partition(PartitionPath::of(path)));
        }
        let partitions: Vec<PartitionPath> = names
            .iter()
            .filter(|entry| entry.is_dir || entry.is_link)
            .filter(|entry| parse_partition_directory(&entry.name).is_some_and(is_brokers))
            .map(|entry| PartitionPath::of(&path.join(&entry.name)))
            .collect();
        let is_data = names.iter().any(|entry| entry.name == "meta.properties");
        // A data directory named `node-1` would pass for an empty partition.
        for entry in names.iter().filter(|entry| !is_data && (entry.is_dir || entry.is_link)) {
            let inner = path.join(&entry.name);
            if disk.metadata(&meta_properties::path(&inner)).await.is_ok() {
                let inner = inner.display();
                return foreign(&format!("holds the data directory {inner}; name that instead"));
            }
        }
        if partitions.is_empty() && !is_data {
            return foreign("is neither a data directory nor a partition directory");
        }
        Ok(Self::DataDirectory(partitions))
    }
}

/// Returns whether `names` are those of a log's directory.
pub(super) fn is_partition(names: &[DirEntry]) -> bool {
    names.iter().any(|entry| {
        entry.name == "partition.metadata"
            || matches!(FileKind::parse(&entry.name), Some((FileKind::Segment, _)))
    })
}

/// The controller's own log has Kafka's name for it, and is none of a broker's partitions.
fn is_brokers((topic, _): (&str, PartitionIndex)) -> bool {
    topic != "__cluster_metadata"
}

/// Returns the partition of `truncated/<topic>-<partition>/<copy>`.
fn saved_from(copy: &Path) -> Option<(&str, PartitionIndex)> {
    let log = copy.parent()?;
    log.parent().filter(|it| it.ends_with(TRUNCATED_DIRECTORY))?;
    parse_partition_directory(log.file_name()?.to_str()?)
}

impl PartitionPath {
    /// Returns the partition in `path`. A copy may have any name, which is then the topic's. For a
    /// path like "." the directory's own name counts.
    fn of(path: &Path) -> Self {
        let whole = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
        let name = if path.file_name().is_none() { whole.file_name() } else { path.file_name() };
        let name = name.and_then(|name| name.to_str()).unwrap_or_default();
        let parsed = parse_partition_directory(name).or_else(|| parse_deleted_directory(name));
        let parsed = parsed.or_else(|| parse_stray_directory(name)).or_else(|| saved_from(&whole));
        let (topic, partition) = parsed.unwrap_or((name, PartitionIndex(0)));
        Self { topic: topic.to_string(), partition, path: path.to_path_buf() }
    }

    /// Returns the partition whose directory has the file `path`.
    pub fn around(path: &Path) -> Self {
        Self::of(path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new(".")))
    }

    /// Returns whether its directory has the name of a deleted log.
    pub fn is_deleted(&self) -> bool {
        let path = self.path.canonicalize().unwrap_or_else(|_| self.path.clone());
        path.file_name().and_then(|name| name.to_str()).is_some_and(is_deleted_directory)
    }

    /// Returns the id of its topic, if its directory says it.
    pub async fn topic_id(&self, disk: &Disk) -> Option<TopicId> {
        partition_metadata::read(disk, &self.path).await.ok().flatten()
    }

    /// Returns the deleted logs of `topic` that are still in the data directory `dir`.
    ///
    /// # Errors
    /// The disk's.
    pub async fn deleted(disk: &Disk, dir: &Path, topic: &str) -> Result<Vec<Self>, StorageError> {
        let names = disk.list(dir).await.map_err(StorageError::io("list", dir))?;
        let of_topic = |entry: DirEntry| {
            let (found, partition) = parse_deleted_directory(&entry.name)?;
            // The name of a deleted directory has no room for a long topic name.
            let expected = deleted_directory_name(&partition_directory_name(topic, partition), 0);
            let is_same = parse_deleted_directory(&expected) == Some((found, partition));
            is_same.then(|| Self {
                topic: topic.to_owned(),
                partition,
                path: dir.join(&entry.name),
            })
        };
        Ok(names.into_iter().filter_map(of_topic).collect())
    }

    /// Returns its segments in order: first those that were deleted before its start and wait for
    /// their removal, and then its own.
    ///
    /// # Errors
    /// The disk's.
    pub async fn segments(&self, disk: &Disk) -> Result<[Vec<PathBuf>; 2], StorageError> {
        let names = disk.list(&self.path).await.map_err(StorageError::io("list", &self.path))?;
        let mut names = Vec::from_iter(names.into_iter().map(|entry| entry.name));
        names.retain(|it| matches!(FileKind::parse_even_deleted(it), Some((FileKind::Segment, _))));
        names.sort();
        // A later deleted file is one that compaction has replaced.
        let mut own =
            names.split_off(names.iter().take_while(|it| FileKind::parse(it).is_none()).count());
        own.retain(|name| FileKind::parse(name).is_some());
        Ok([names, own].map(|names| names.iter().map(|name| self.path.join(name)).collect()))
    }

    /// Returns the files in it that can be inspected, in order of the offsets that name them.
    ///
    /// # Errors
    /// The disk's.
    pub async fn files(&self, disk: &Disk) -> Result<Vec<(PathBuf, FileKind)>, StorageError> {
        let names = disk.list(&self.path).await.map_err(StorageError::io("list", &self.path))?;
        let known = names.into_iter().filter(|entry| !entry.is_dir).filter_map(|entry| {
            FileKind::parse(&entry.name).map(|(kind, offset)| ((offset, kind), entry.name))
        });
        let mut files: Vec<_> = known.collect();
        files.sort();
        Ok(files.into_iter().map(|((_, kind), name)| (self.path.join(name), kind)).collect())
    }
}

/// Takes the lock that a running broker holds on its data directory. `dir` is that directory or
/// lies in it. Returns `None` where there is no lock file.
///
/// # Errors
/// `InUse` while a broker runs, else the disk's.
pub async fn lock(disk: &Disk, dir: &Path) -> Result<Option<FileLock>, StorageError> {
    // Not `parent()`: `dir` may be "." or lead through a link.
    let is_data = disk.metadata(&meta_properties::path(dir)).await.is_ok();
    let directory = if is_data { dir.to_path_buf() } else { dir.join("..") };
    let path = directory.join(".lock");
    if disk.metadata(&path).await.is_err() {
        return Ok(None);
    }
    match disk.lock(&path).await {
        Ok(lock) => Ok(Some(lock)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            Err(StorageError::InUse(directory))
        }
        Err(error) => Err(StorageError::io("lock", &path)(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_file_belongs_to_the_partition_that_it_was_truncated_from() {
        for path in ["data/truncated/orders-3/faulty.2/0.log", "data/orders-3/0.log"] {
            let found = PartitionPath::around(Path::new(path));
            assert_eq!((found.topic.as_str(), found.partition), ("orders", PartitionIndex(3)));
        }
    }
}
