//! Decides when a shard's journal erases its copies of records: within two intervals of their
//! append, and at a clean shutdown.

use std::rc::Weak;
use std::time::Duration;

use ringlane_reactor::Reactor;

use super::{LogManager, ManagerShared};
use crate::journal::{Journal, journal_directory};

/// Runs for as long as the manager is used and online.
pub(super) async fn run(weak: Weak<ManagerShared>, reactor: Reactor, interval: Duration) {
    // What an earlier run has left is due after the first interval.
    let Some(mut mark) = weak.upgrade().and_then(|it| it.journal.get().map(Journal::age)) else {
        return;
    };
    let mut aged_at = reactor.now();
    loop {
        reactor.sleep_until(aged_at + interval).await;
        let manager = weak.upgrade().map(LogManager).filter(LogManager::is_online);
        let Some(manager) = manager else { return };
        let journal = manager.0.journal.get().expect("a journal stays once it is open");
        if journal.is_closed() {
            return;
        }
        if !journal.is_trimmed_to(mark) {
            // A round that fails says why.
            _ = manager.trim_journal().await;
        }
        if journal.is_trimmed_to(mark) {
            journal.erase(mark).await.unwrap_or_else(|error| warn(&manager, &error));
            mark = journal.age();
        }
        aged_at = reactor.now();
    }
}

/// Erases all groups. The shard's checkpoint must say that none is needed.
pub(super) async fn erase_at_shutdown(manager: &LogManager, journal: &Journal) {
    // On a disk that is nearly full, others could take the blocks that the next startup needs.
    let all = manager.journal_bytes() * u64::from(manager.0.reactor.shard_count());
    let space = manager.0.disk.space(&manager.0.directory);
    let may_free = space.is_ok_and(|space| space.free_bytes > all);
    journal.erase_all(may_free).await.unwrap_or_else(|error| warn(manager, &error));
}

fn warn(manager: &LogManager, error: &std::io::Error) {
    tracing::warn!(
        "cannot erase old records from the journal of shard {} in {}, so deleted records may \
         remain there until a later attempt succeeds: {error}",
        manager.0.shard,
        journal_directory(&manager.0.directory).display()
    );
}
