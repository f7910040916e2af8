//! The log directories that are full. Small batches may still fit while larger ones do not. So a
//! directory takes records again when nothing was refused for a while.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use ringlane_reactor::{Notified, Notify, ShardId};
use ringlane_sorted::{SortedMap, SortedSet};
use ringlane_storage::{AppendError, Appended, Log};

/// How long nothing was refused when a directory counts as one with room again.
const QUIET_MS: i64 = 10_000;

/// The log directories that refuse records for want of space.
#[derive(Default)]
pub(crate) struct FullDisks {
    /// Those of this shard's logs, and when they last refused any.
    refused_at: RefCell<SortedMap<PathBuf, i64>>,
    /// What the controller's shard is to be told: a directory is full, or is not any more.
    news: RefCell<Vec<(PathBuf, bool)>>,
    has_news: Notify,
    /// On the controller's shard: the shards to which each is full.
    shards: RefCell<SortedMap<PathBuf, SortedSet<ShardId>>>,
}

impl FullDisks {
    /// Takes note of how an append to `log` went.
    pub(crate) fn observe(&self, log: &Log, outcome: &Result<Appended, AppendError>, now_ms: i64) {
        let is_full = match outcome {
            Err(AppendError::StorageFull) => true,
            Ok(_) if !self.refused_at.borrow().is_empty() => false,
            _ => return,
        };
        let log = log.directory();
        self.note(log.parent().unwrap_or(&log), is_full, now_ms);
    }

    /// Rings when the controller's shard is to be told something.
    pub(crate) fn rings(&self) -> Notified {
        self.has_news.notified()
    }

    /// Takes what it is to be told: a directory is full, or is not any more.
    pub(crate) fn take_news(&self) -> Vec<(PathBuf, bool)> {
        self.news.take()
    }

    fn note(&self, directory: &Path, is_full: bool, now_ms: i64) {
        let mut refused_at = self.refused_at.borrow_mut();
        let is_news = match refused_at.get_mut(directory) {
            Some(at) if is_full => {
                *at = now_ms;
                false
            }
            // The wall clock may have been set back.
            Some(at) => (now_ms - *at).abs() >= QUIET_MS,
            None => is_full,
        };
        if !is_news {
            return;
        }
        match is_full {
            true => refused_at.insert(directory.to_owned(), now_ms),
            false => refused_at.remove(directory),
        };
        self.news.borrow_mut().push((directory.to_owned(), is_full));
        self.has_news.notify_all();
    }

    /// Takes note of what `shard` says of a directory. Returns whether the broker as a whole sees
    /// it differently now.
    pub(crate) fn hear(&self, shard: ShardId, directory: &Path, is_full: bool) -> bool {
        let mut shards = self.shards.borrow_mut();
        let full_to = shards.entry(directory.to_owned()).or_default();
        let was_full = !full_to.is_empty();
        match is_full {
            true => full_to.insert(shard),
            false => full_to.remove(&shard),
        };
        was_full == full_to.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_directory_is_news_once_and_so_is_its_room() {
        let (disks, directory) = (FullDisks::default(), Path::new("/data"));
        let news = |is_full, now_ms| {
            disks.note(directory, is_full, now_ms);
            disks.news.take().into_iter().map(|(_, is_full)| is_full).collect::<Vec<_>>()
        };
        assert_eq!(news(false, 0), [false; 0]);
        assert_eq!(news(true, 0), [true]);
        assert_eq!(news(true, 5_000), [false; 0]);
        // A small batch fits: the next one may not.
        assert_eq!(news(false, 5_001), [false; 0]);
        assert_eq!(news(false, 5_000 + QUIET_MS), [false]);
        assert_eq!(news(false, 6_000 + QUIET_MS), [false; 0]);
        assert_eq!(news(true, 7_000 + QUIET_MS), [true]);
        assert_eq!(news(false, -3_600_000), [false]);
    }

    #[test]
    fn a_directory_that_is_full_to_several_shards_is_told_once() {
        let (disks, directory) = (FullDisks::default(), Path::new("/data"));
        assert!(disks.hear(ShardId(0), directory, true));
        assert!(!disks.hear(ShardId(1), directory, true));
        assert!(!disks.hear(ShardId(0), directory, false));
        assert!(disks.hear(ShardId(1), directory, false));
    }
}
