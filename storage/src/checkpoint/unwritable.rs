//! Logs whose own files cannot be written while the device works. Their files were made immutable
//! or lost the write permission, were removed, or are on another volume that has failed. Such a log
//! goes offline, and the others go on.
//!
//! No round includes the log any more, so its record stays as it was. Its later journal entries are
//! still needed. The rounds trim nothing until those are in a salvage file (`recovery/salvage.rs`),
//! which the next start puts back. An offline log takes no entries, so one copy has all of them. It
//! is made when the last entry is durable, and the trim ends behind it. If that fails, the
//! directory goes offline, with its journal as it is.

use std::time::Duration;

use super::log_part::{is_journaled, last_sequence};
use super::shard_state::UnwritableLog;
use crate::error::StorageError;
use crate::journal::Mark;
use crate::log::Log;
use crate::manager::LogManager;
use crate::recovery::salvage::{self, SalvageRequest, SalvagedLog};
use crate::types::LogKey;

/// How often to check whether the journal has made its entries durable.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Takes `log` offline because its files cannot be written, for `reason`. The rounds leave it out
/// from now on.
pub(crate) fn take_unwritable_offline(manager: &LogManager, log: &Log, reason: &str) {
    let remedy = "its own files cannot be written; correct their owner, mode or attributes \
        (lsattr)";
    take_offline_and_salvage(manager, log, reason, remedy);
}

/// Does the same for any other `reason` why the log's files must not be relied on.
pub(crate) fn take_offline_and_salvage(
    manager: &LogManager,
    log: &Log,
    reason: &str,
    remedy: &str,
) {
    log.go_offline(&format!("{reason}: {remedy}, and start the broker again"));
    // Before the journal is open, older journals hold the entries. The start salvages those of
    // offline logs.
    let is_salvaged = manager.0.journal.get().is_none();
    let unwritable = UnwritableLog { log: log.clone(), reason: reason.to_string(), is_salvaged };
    manager.0.unwritable.0.borrow_mut().insert(log.key(), unwritable);
    if !is_salvaged {
        manager.want_round();
    }
}

/// Returns the logs that went offline because their own files could not be written, and why.
pub(crate) fn unwritable_logs(manager: &LogManager) -> Vec<(LogKey, String)> {
    let all = manager.0.unwritable.0.borrow();
    all.iter().map(|(key, one)| (*key, one.reason.clone())).collect()
}

/// Returns whether the rounds leave the log out.
pub(crate) fn is_unwritable(manager: &LogManager, log: &Log) -> bool {
    manager.0.unwritable.0.borrow().contains_key(&log.key())
}

pub(crate) fn forget_unwritable(manager: &LogManager, key: LogKey) {
    manager.0.unwritable.0.borrow_mut().remove(&key);
}

/// Returns whether the journal must not be trimmed, as it alone has entries of an unwritable log.
pub(crate) fn needs_whole_journal(manager: &LogManager) -> bool {
    manager.0.unwritable.0.borrow().values().any(|one| !one.is_salvaged)
}

/// Waits until the journal's groups before the open one have all entries of the logs to salvage.
///
/// # Errors
/// When the journal has failed, or is full of groups that must not be trimmed.
pub(crate) async fn wait_for_entries_to_salvage(manager: &LogManager) -> Result<(), StorageError> {
    let Some(journal) = manager.0.journal.get() else { return Ok(()) };
    loop {
        let is_durable = |one: &UnwritableLog| one.is_salvaged || is_journaled(&one.log);
        let all_are = manager.0.unwritable.0.borrow().values().all(is_durable);
        if all_are || journal.is_idle() {
            return Ok(());
        }
        if let Some(reason) = journal.failed() {
            return Err(StorageError::Offline(reason));
        }
        if journal.waits_for_file() {
            let reason = "the journal is full, and has the only copy of what a log could not take";
            return Err(StorageError::Offline(reason.into()));
        }
        manager.0.reactor.sleep(POLL_INTERVAL).await;
    }
}

/// Copies what the journal has before `mark` of the logs that cannot be written to files that
/// outlive it, durably.
///
/// # Errors
/// The disk's; `Corrupt` when an entry is not there. The journal must not be trimmed then.
pub(crate) async fn salvage_unwritable(
    manager: &LogManager,
    mark: Mark,
) -> Result<(), StorageError> {
    let wanted = to_salvage(manager);
    if wanted.is_empty() {
        return Ok(());
    }
    let (id, from) = {
        let checkpoint = manager.0.checkpoint.borrow();
        (checkpoint.journal_id, checkpoint.first_group)
    };
    let journal = (manager.0.shard, id, from..mark.sequence());
    let salvaged =
        salvage::salvage_running(&manager.0.disk, &manager.0.directory, journal, &wanted).await?;
    salvaged.iter().for_each(tell);
    let mut all = manager.0.unwritable.0.borrow_mut();
    for wanted in &wanted {
        if let Some(one) = all.get_mut(&wanted.key) {
            one.is_salvaged = true;
        }
    }
    Ok(())
}

fn to_salvage(manager: &LogManager) -> Vec<SalvageRequest> {
    let (checkpoint, all) = (manager.0.checkpoint.borrow(), manager.0.unwritable.0.borrow());
    let to_salvage = all.iter().filter(|(_, one)| !one.is_salvaged);
    let wanted = to_salvage.map(|(key, one)| {
        let covered = checkpoint.records.get(key).map_or(0, |record| record.log_sequence);
        let last = last_sequence(&one.log);
        SalvageRequest { key: *key, reason: one.reason.clone(), entries: covered + 1..last + 1 }
    });
    wanted.collect()
}

fn tell(salvaged: &SalvagedLog) {
    let ((id, partition), file) = (salvaged.key, salvaged.path.display());
    tracing::error!(
        "partition {partition} of topic {id} is offline, so its records from the journal were \
         saved in {file}; the broker restores them at startup once the log's files are writable"
    );
}
