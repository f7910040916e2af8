//! Logs that were deleted, and that a journal or a checkpoint still knows. A partition that moves to
//! another broker may return, also to another shard. A start must not take the old log's entries
//! for the new one's. So the new log numbers its entries behind the old ones.
//!
//! An empty file beside the journals tells every shard the last number:
//! `<topic id>-<partition>.<number>.left`. It goes when a checkpoint has freed the old entries.
//! At startup it shows that a log of the same name in another directory does not need them.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use ringlane_reactor::OpenOptions;

use super::LogManager;
use super::state::DepartedLog;
use crate::checkpoint::log_part::{is_journaled, last_sequence};
use crate::error::StorageError;
use crate::journal::journal_directory;
use crate::log::Log;
use crate::recovery::departed::{last_entries_in, path};
use crate::types::LogKey;

/// Forgets `log`, which is being deleted, and tells all shards so. Its directory still has its name:
/// no shard has created the log anew.
pub(crate) async fn forget_departing(log: &Log) {
    let (manager, key, last_entry) = (log.0.manager(), log.key(), last_sequence(log));
    let is_recorded = manager.0.checkpoint.borrow().records.contains_key(&key);
    manager.forget(key);
    if last_entry == 0 && !is_recorded {
        return;
    }
    let next_group = manager.0.journal.get().map_or(0, |journal| journal.mark().sequence());
    let groups_end = next_group + u64::from(!is_journaled(log));
    let file = path(&manager.0.directory, key, last_entry);
    match manager.0.disk.open(&file, OpenOptions::CREATE_EMPTY).await {
        Ok(_) => manager.0.departed.0.borrow_mut().push(DepartedLog { file, groups_end }),
        // A full disk must not keep the log from being deleted.
        Err(error) => return tracing::warn!("cannot create {}: {error}", file.display()),
    }
    sync_journal_directory(&manager).await;
}

/// Makes the traces of a deletion durable. A failure must not keep the log from being deleted.
pub(super) async fn sync_journal_directory(manager: &LogManager) {
    let dir = journal_directory(&manager.0.directory);
    if let Err(error) = manager.0.disk.sync_dir(&dir).await {
        tracing::warn!("cannot sync {}: {error}", dir.display());
    }
}

/// Returns whether the next round should free the entries of deleted logs.
pub(crate) fn has_departed(manager: &LogManager) -> bool {
    !manager.0.departed.0.borrow().is_empty()
}

/// Takes the files of deleted logs that the shard's next checkpoint file does not know any more. Its
/// journal begins at `first_group` then.
pub(crate) fn take_forgotten(manager: &LogManager, first_group: u64) -> Vec<PathBuf> {
    let mut departed = manager.0.departed.0.borrow_mut();
    let forgotten = departed.extract_if(.., |log| log.groups_end <= first_group);
    forgotten.map(|log| log.file).collect()
}

/// Removes the files that [`take_forgotten`] gave, in the background. The next start removes the
/// rest.
pub(crate) fn remove_departed(manager: &LogManager, files: Vec<PathBuf>) {
    if files.is_empty() {
        return;
    }
    let disk = manager.0.disk.clone();
    manager.spawn_background(async move {
        for file in files {
            if let Err(error) = disk.remove_file(&file).await {
                tracing::warn!("cannot remove {}: {error}", file.display());
            }
        }
    });
}

/// Returns the last entry of each log that a journal or a checkpoint may still know, and that was
/// deleted since the start.
///
/// # Errors
/// The disk's.
pub(crate) async fn last_entries(
    manager: &LogManager,
) -> Result<BTreeMap<LogKey, u64>, StorageError> {
    let dir = journal_directory(&manager.0.directory);
    let names = match manager.0.disk.list(&dir).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeMap::new()),
        names => names.map_err(StorageError::io("list", &dir))?,
    };
    Ok(last_entries_in(&names))
}
