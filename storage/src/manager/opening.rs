//! Opens the journal of a shard's log directory: at startup, or when its first log arrives. A shard
//! with logs on one drive then needs no journal on the others.

use std::io;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_reactor::{Backoff, Reactor, oneshot};

use super::reserve::{claim_space, restore_reserve};
use super::state::DeferredJournal;
use super::{LogManager, ManagerShared};
use crate::config::IoConfig;
use crate::error::StorageError;
use crate::journal::{Eraser, Extent, Journal, grow, journal_directory, remove_journal};

impl DeferredJournal {
    /// Keeps the journal from being opened. Returns whether it was still pending.
    pub(super) async fn cancel(&self) -> bool {
        let _guard = self.mutex.acquire().await;
        self.is_pending.take()
    }
}

/// See [`LogManager::open_journal`].
pub(super) async fn open_journal(manager: &LogManager) -> Result<(), StorageError> {
    let found = manager.0.recovered.journal(manager.0.shard);
    {
        let mut checkpoint = manager.0.checkpoint.borrow_mut();
        let next_group = found.map_or(0, |journal| journal.next_group).max(1);
        assert!(checkpoint.first_group <= next_group, "a journal's groups only grow");
        checkpoint.first_group = next_group;
        // The files are changed at will now.
        (checkpoint.extent, checkpoint.shards) = (Extent::default(), 0);
        checkpoint.has_sync_entries = false;
        let moved = manager.0.moved.take();
        checkpoint.records.retain(|key, _| !moved.contains(key));
    }
    manager.write_checkpoint_file().await?;
    let is_unused =
        manager.0.logs.borrow().is_empty() && manager.0.checkpoint.borrow().records.is_empty();
    if !(manager.io().defers_journal && is_unused) {
        open_journal_files(manager, is_unused && may_defer_space(manager)).await?;
        // A log that is being created has asked too early. Its groups take their own blocks.
        if manager.0.deferred_journal.was_required.get()
            && let Err(error) = take_deferred_space(manager).await
        {
            tracing::warn!(
                "cannot preallocate the journal, so its disk space is allocated as it \
                is written: {error}"
            );
        }
        return Ok(());
    }
    defer_journal(manager).await?;
    if !manager.0.deferred_journal.was_required.get() {
        return Ok(());
    }
    // A log that is being created has asked too early. A full disk must not fail the directory.
    match require_journal(manager).await {
        Err(error) if error.is_shortage() => {
            tracing::warn!("cannot create the journal for a new log yet, and will retry: {error}");
            let (reactor, weak) = (manager.0.reactor.clone(), Rc::downgrade(&manager.0));
            manager.spawn_background(open_after_shortage(reactor, weak));
            Ok(())
        }
        opened => opened,
    }
}

/// On a disk that is short of space, the journals take theirs while it is there.
fn may_defer_space(manager: &LogManager) -> bool {
    let all = manager.0.config.journal.file_bytes * u64::from(manager.0.reactor.shard_count());
    let has_plenty =
        || manager.0.disk.space(&manager.0.directory).is_ok_and(|it| it.free_bytes > 4 * all);
    manager.io().defers_space && has_plenty()
}

async fn take_deferred_space(manager: &LogManager) -> Result<(), StorageError> {
    let Some(journal) = manager.0.journal.get().filter(|it| it.is_space_deferred()) else {
        return Ok(());
    };
    let directory = journal_directory(&manager.0.directory);
    // A reservation that fails keeps the blocks that it got, which deletions would need.
    let taken = match claim_space(manager, journal.deferred_bytes()) {
        true => journal.take_space().await,
        false => Err(io::ErrorKind::StorageFull.into()),
    };
    taken.map_err(StorageError::io("reserve the space of", &directory))?;
    restore_reserve(manager, journal, false).await;
    Ok(())
}

async fn open_after_shortage(reactor: Reactor, manager: Weak<ManagerShared>) {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
    loop {
        reactor.sleep(backoff.next_delay()).await;
        let Some(manager) = manager.upgrade().map(LogManager).filter(LogManager::is_online) else {
            return;
        };
        match require_journal(&manager).await {
            Ok(()) => return,
            Err(error) if error.is_shortage() => {}
            Err(error) => return manager.take_offline(&error.to_string()),
        }
    }
}

async fn defer_journal(manager: &LogManager) -> Result<(), StorageError> {
    let _guard = manager.0.deferred_journal.mutex.acquire().await;
    manager.0.deferred_journal.is_pending.set(true);
    remove_journal(&manager.0.disk, &journal_directory(&manager.0.directory), manager.0.shard)
        .await?;
    manager.0.checkpoint.borrow_mut().shards = manager.0.reactor.shard_count();
    manager.write_checkpoint_file().await
}

/// Opens the journal or takes its space, if startup has deferred that. Call it before a log is
/// added.
///
/// # Errors
/// The disk's. It may be tried again.
pub(crate) async fn require_journal(manager: &LogManager) -> Result<(), StorageError> {
    manager.0.deferred_journal.was_required.set(true);
    if !manager.0.deferred_journal.is_pending.get() {
        return take_deferred_space(manager).await;
    }
    let (this, (sender, receiver)) = (manager.clone(), oneshot());
    // A task, because the zeros of a journal that was dropped half open could overwrite groups.
    manager.spawn_background(async move {
        let deferred = &this.0.deferred_journal;
        let _guard = deferred.mutex.acquire().await;
        let mut opened = Ok(());
        if deferred.is_pending.get() {
            opened = open_journal_files(&this, false).await;
            deferred.is_pending.set(opened.is_err());
        }
        _ = sender.send(opened);
    });
    match receiver.await {
        // Callers wait for space after this error.
        Some(Err(StorageError::NoSpaceForJournal { path, .. })) => {
            Err(StorageError::io("create", &path)(io::ErrorKind::StorageFull.into()))
        }
        Some(opened) => opened,
        None => Err(StorageError::Offline("the shard is shutting down".to_owned())),
    }
}

async fn open_journal_files(manager: &LogManager, defers_space: bool) -> Result<(), StorageError> {
    let (journal_id, next_group) = {
        let checkpoint = manager.0.checkpoint.borrow();
        (checkpoint.journal_id, checkpoint.first_group)
    };
    let directory = journal_directory(&manager.0.directory);
    let (reactor, config) = (&manager.0.reactor, manager.0.config.journal);
    let io = IoConfig { defers_space, ..manager.io() };
    let (identity, device) = ((journal_id, manager.0.shard), (manager.0.device.clone(), io));
    let opened = Journal::open_on(reactor, &directory, identity, config, next_group, device);
    let journal = opened.await?;
    {
        let mut checkpoint = manager.0.checkpoint.borrow_mut();
        (checkpoint.extent, checkpoint.shards) = (journal.extent(), reactor.shard_count());
    }
    // Before the first group: without this record, a start would not miss lost files.
    if let Err(error) = manager.write_checkpoint_file().await {
        journal.close().await;
        return Err(error);
    }
    restore_reserve(manager, &journal, true).await;
    if manager.io().grows_journal {
        manager.spawn_background(grow_journal(Rc::downgrade(&manager.0), journal.clone()));
    }
    if let Some(interval) = manager.io().erase_interval {
        let weak = Rc::downgrade(&manager.0);
        manager.spawn_background(Eraser::run(&journal, interval, async move |must_trim| {
            let manager = weak.upgrade().map(LogManager).filter(LogManager::is_online);
            if let Some(manager) = manager.as_ref().filter(|_| must_trim) {
                // A round that fails says why.
                _ = manager.trim_journal().await;
            }
            manager.is_some()
        }));
    }
    assert!(manager.0.journal.set(journal).is_ok(), "a journal is opened once");
    manager.0.journal_opened.notify_all();
    manager.start_rounds();
    Ok(())
}

async fn grow_journal(manager: Weak<ManagerShared>, journal: Journal) {
    let manager = || manager.upgrade().map(LogManager);
    // The records that fill the file need as much space again in their segments.
    let has_space = |bytes| manager().is_some_and(|manager| claim_space(&manager, 2 * bytes));
    let record = async || {
        let Some(manager) = manager() else { return false };
        manager.0.checkpoint.borrow_mut().extent.files = journal.extent().files;
        manager.write_checkpoint_file().await.is_ok()
    };
    grow(&journal, has_space, record).await;
}
