//! The progress of a log's cleaning, kept in `cleaner-offset-checkpoint` in the log's directory.
//! The file moves with the log and dies with it; Kafka has one for all logs. It never claims more
//! than was cleaned. A tombstone may go once all records before it are clean. So a claim that
//! outlived a truncation would bring old records back.

use std::path::{Path, PathBuf};

use ringlane_batch::Offset;
use ringlane_reactor::Disk;

use crate::error::StorageError;
use crate::kafka_files::offset_checkpoint;

/// How far compaction has changed this log, or the one that it was copied from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Compacted {
    /// Records before this offset were removed, or have caused the removal of others.
    pub(crate) end: Offset,
    /// The offset after the last tombstone or transaction marker that was purged.
    pub(crate) purged_end: Offset,
}

impl Compacted {
    pub(crate) const NOTHING: Self = Self { end: Offset::ZERO, purged_end: Offset::ZERO };

    /// See [`super::Log::required_end`].
    pub(crate) fn required_end(self) -> Offset {
        self.end.max(self.purged_end)
    }
}

/// The part in memory. It takes a few bytes, as every log has one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cleaning {
    /// Counts replacements of segments. Files that were opened by name before and after one may not
    /// match.
    pub(crate) replacements: u64,
    /// The base of a segment whose files are being renamed. They stay open until that has ended.
    pub(crate) renaming: Option<Offset>,
    /// The first offset that is not clean. It counts once the file was read.
    cleaned_to: Offset,
    is_cleaned_to_known: bool,
    /// The lowest end of the log since it was opened. No claim reaches beyond it.
    end_min: Offset,
    pub(crate) compacted: Compacted,
    /// The log's end when compaction was switched on, or first ran. That may be a mistake, so
    /// replaced segments wait like deleted ones until the log is clean up to here.
    pub(crate) first_pass_end: Offset,
    /// The file `copy-source` may not name the log's current source.
    pub(crate) is_source_unwritten: bool,
    /// Tombstones and markers from here on stay, because a follower does not have them yet.
    pub(crate) purge_limit: Offset,
    /// When an idle log gets a round that purges its tombstones. After a startup, nothing says that
    /// it has none.
    pub(crate) purge_at_ms: i64,
    /// The cleaning failed (KIP-346). The log is left alone until the next start.
    pub(crate) is_uncleanable: bool,
    /// The log is being copied to another directory.
    pub(crate) is_paused: bool,
    /// The log is being given to another shard.
    pub(crate) is_leaving: bool,
    /// The cleaner is working in the log's directory.
    pub(crate) is_running: bool,
}

impl Default for Cleaning {
    fn default() -> Self {
        let end_min = Offset(i64::MAX);
        Self {
            replacements: 0,
            renaming: None,
            cleaned_to: Offset::ZERO,
            is_cleaned_to_known: false,
            end_min,
            compacted: Compacted::NOTHING,
            first_pass_end: Offset::ZERO,
            is_source_unwritten: false,
            purge_limit: Offset(i64::MAX),
            purge_at_ms: 0,
            is_uncleanable: false,
            is_paused: false,
            is_leaving: false,
            is_running: false,
        }
    }
}

impl Cleaning {
    /// The log was loaded, or truncated, and ends at `end`.
    pub(crate) fn log_ends(&mut self, end: Offset) {
        self.end_min = self.end_min.min(end);
        self.cleaned_to = self.cleaned_to.min(end);
    }

    /// Notes that everything before `offset` is clean.
    pub(crate) fn advance(&mut self, offset: Offset) {
        (self.cleaned_to, self.is_cleaned_to_known) = (self.cleaned_to.max(offset), true);
    }

    /// Takes over the claim in the file, unless one is known.
    pub(crate) fn take_over(&mut self, file: Option<Offset>) {
        let claim = file.unwrap_or(Offset::ZERO).min(self.end_min);
        self.advance(self.cleaned_to().unwrap_or(claim));
    }

    /// Notes that segments of the log, which ends at `log_end`, are about to be replaced. Returns
    /// whether that is part of its first pass.
    pub(crate) fn begin_replacement(&mut self, log_end: Offset) -> bool {
        if self.cleaned_to == Offset::ZERO {
            self.first_pass_end = log_end;
        }
        self.cleaned_to < self.first_pass_end
    }

    pub(crate) fn cleaned_to(&self) -> Option<Offset> {
        self.is_cleaned_to_known.then_some(self.cleaned_to)
    }
}

pub(crate) const FILE_NAME: &str = "cleaner-offset-checkpoint";

pub(super) fn path(dir: &Path) -> PathBuf {
    dir.join(FILE_NAME)
}

/// Returns how far the log in `dir` was cleaned, by its file; `None` without one. A damaged file
/// only costs another cleaning.
pub(crate) async fn read_checkpoint(disk: &Disk, dir: &Path) -> Option<Offset> {
    let path = path(dir);
    match offset_checkpoint::read_offset(disk, &path).await {
        Ok(offset) => (offset >= Offset::ZERO).then_some(offset),
        Err(StorageError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
            None
        }
        Err(error) => {
            let log = dir.display();
            tracing::warn!(%log, %error, "cannot read the cleaner checkpoint, so compaction starts \
                from the beginning of the log");
            None
        }
    }
}

/// Records, durably, that the log in `dir` is clean before `offset`.
pub(crate) async fn write_checkpoint(
    disk: &Disk,
    dir: &Path,
    offset: Offset,
) -> Result<(), StorageError> {
    let name = dir.file_name().and_then(|name| name.to_str()).unwrap_or("log-0");
    offset_checkpoint::write_offset(disk, &path(dir), name, offset).await
}

/// Lowers the claim before the log in `dir` is truncated to `end`. Later batches behind that are
/// not clean.
pub(crate) async fn lower_checkpoint(
    disk: &Disk,
    dir: &Path,
    end: Offset,
) -> Result<(), StorageError> {
    match offset_checkpoint::read_offset(disk, &path(dir)).await {
        Ok(cleaned) if cleaned <= end => Ok(()),
        Ok(_) => write_checkpoint(disk, dir, end).await,
        Err(StorageError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
            Ok(())
        }
        // The next read may succeed, and find any claim.
        Err(_) => write_checkpoint(disk, dir, Offset::ZERO).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_claim_outlives_a_truncation() {
        let mut cleaning = Cleaning::default();
        cleaning.log_ends(Offset(100));
        cleaning.take_over(Some(Offset(400)));
        assert_eq!(cleaning.cleaned_to(), Some(Offset(100)), "the log had lost what was clean");
        cleaning.advance(Offset(300));
        cleaning.log_ends(Offset(250));
        assert_eq!(cleaning.cleaned_to(), Some(Offset(250)));
        cleaning.take_over(Some(Offset(1000)));
        assert_eq!(cleaning.cleaned_to(), Some(Offset(250)), "the file is read once");
    }
}
