//! Finds the copies of records that a log directory keeps for an operator to recover.

use std::io;
use std::path::{Path, PathBuf};

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_reactor::{DirEntry, Disk};

use crate::journal::journal_directory;
use crate::kafka_files::names::{parse_partition_directory, parse_stray_directory};
use crate::recovery::{salvage, torn};

/// Holds the segments that were saved before a truncation, in `<log>/<topic id>.<rest>`.
pub const TRUNCATED_DIRECTORY: &str = "truncated";

/// A file or a directory with records that no log serves.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedCopy {
    /// Relative to the log directory.
    pub path: PathBuf,
    /// The topic of its records.
    pub topic: TopicOfCopy,
    /// The partition of its records.
    pub partition: PartitionIndex,
    /// An offline log needs it to open again.
    pub is_salvage: bool,
}

/// What the name of a copy says of its topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TopicOfCopy {
    /// Its id.
    Id(TopicId),
    /// Only its name.
    Name(String),
}

/// Returns the copies in `directory`. It looks for `*.torn` files only in the logs that
/// `may_have_torn` accepts, by their directories' names.
///
/// # Errors
/// The disk's.
pub async fn saved_copies(
    disk: &Disk,
    directory: &Path,
    may_have_torn: impl Fn(&str) -> bool,
) -> io::Result<Vec<SavedCopy>> {
    let mut copies = Vec::new();
    let mut add = |path, topic, partition, is_salvage| {
        copies.push(SavedCopy { path, topic, partition, is_salvage });
    };
    for DirEntry { name, .. } in list(disk, directory).await? {
        if let Some((_, partition)) = parse_stray_directory(&name) {
            // The id comes last, or before a number.
            let parts = name.trim_end_matches("-stray").rsplit('.');
            if let Some(id) = parts.take(2).find_map(|part| part.parse().ok()) {
                add(PathBuf::from(&name), TopicOfCopy::Id(id), partition, false);
            }
        } else if let Some((topic, partition)) = parse_partition_directory(&name)
            && may_have_torn(&name)
        {
            let files = list(disk, &directory.join(&name)).await?;
            for file in files.iter().filter(|file| torn::number_of(&file.name).is_some()) {
                let path = Path::new(&name).join(&file.name);
                add(path, TopicOfCopy::Name(topic.to_owned()), partition, false);
            }
        }
    }
    for log in list(disk, &directory.join(TRUNCATED_DIRECTORY)).await? {
        let Some((topic, partition)) = parse_partition_directory(&log.name) else { continue };
        let parent = Path::new(TRUNCATED_DIRECTORY).join(&log.name);
        for DirEntry { name, .. } in list(disk, &directory.join(&parent)).await? {
            let topic = match name.split_once('.') {
                // Release 0.9.0 has saved faulty logs without their ids.
                Some(("faulty", _)) => Some(TopicOfCopy::Name(topic.to_owned())),
                Some((id, _)) => id.parse().ok().map(TopicOfCopy::Id),
                None => None,
            };
            if let Some(topic) = topic {
                add(parent.join(name), topic, partition, false);
            }
        }
    }
    for DirEntry { name, .. } in list(disk, &journal_directory(directory)).await? {
        if let Some(key) = salvage::parse_name(&name) {
            add(salvage::path(Path::new(""), key), TopicOfCopy::Id(key.0), key.1, true);
        }
    }
    Ok(copies)
}

/// Logs come and go meanwhile, and an operator may have left a file with the name of one.
async fn list(disk: &Disk, directory: &Path) -> io::Result<Vec<DirEntry>> {
    use io::ErrorKind::{NotADirectory, NotFound};
    match disk.list(directory).await {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(Vec::new()),
        listed => listed,
    }
}
