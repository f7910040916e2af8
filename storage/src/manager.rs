//! Manages the logs of one shard (Kafka's `LogManager`). They share a journal, and rounds of
//! checkpoints that let it be recycled. They also share grouped syncs for logs that are not
//! durable, and a bound on open descriptors.
//!
//! The order at a start: [`crate::Recovered`] reads the checkpoints, and every shard replays
//! journals and opens its logs. [`LogManager::checkpoint_recovered_logs`] makes durable what was
//! replayed. When all shards have come that far, [`LogManager::open_journal`] recycles the
//! journals. Durable appends wait until then.

pub(crate) mod departed;
pub(crate) mod faults;
pub(crate) mod file_clock;
pub(crate) mod opening;
pub(crate) mod presence;
pub(crate) mod removals;
pub(crate) mod reserve;
mod shared;
pub(crate) mod state;
mod upkeep;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use ringlane_batch::Offset;
use ringlane_reactor::{Device, Notify, Permit, Queue, Reactor, Semaphore, SharedPool};

use crate::checkpoint::shard_file::{CheckpointRecord, ShardCheckpoint};
use crate::checkpoint::shard_state::{Rounds, Unwritable};
use crate::checkpoint::unwritable::{self, forget_unwritable, needs_whole_journal};
use crate::config::{IoConfig, LogManagerConfig};
use crate::error::StorageError;
use crate::journal::{Eraser, Extent, Journal, JournalStats, journal_directory};
use crate::log::Log;
use crate::log::batch_cache::CacheBudget;
use crate::log::read::span_bounds::SpansOut;
use crate::log::write::{BufferMemory, WriteOnceStats, Writer};
use crate::recovery::recovered::Recovered;
use crate::segment::cold_pages::ColdPages;
use crate::types::LogKey;
use faults::{Faults, LogFaults};
use state::{Allowance, DeferredJournal, Departed, FileClock, OpenLogs, Removals};

pub use shared::LogManager;
pub(crate) use shared::{AbandonedCopy, ManagerShared};

/// How many logs are closed at a time. They share rounds of checkpoints.
const CLOSED_AT_ONCE_MAX: usize = 1024;

/// What a log directory shares with the other directories of its shard, or with all shards.
#[derive(Clone)]
pub struct SharedResources {
    /// Bounds the logs with open files. [`LogManagerConfig::open_logs_max`] then only bounds what
    /// is open for a moment.
    pub open_logs: Option<OpenLogs>,
    /// What readers have read from the drive.
    pub cold_pages: ColdPages,
    /// So much of that stays in the page cache.
    pub cold_page_bytes: u64,
    /// The pool from which buffers and caches borrow what the load needs, and its capacity.
    pub buffer_memory: Option<(SharedPool, u64)>,
}

impl Default for SharedResources {
    fn default() -> Self {
        let (cold_pages, cold_page_bytes) = (ColdPages::default(), 256 << 20);
        Self { open_logs: None, cold_pages, cold_page_bytes, buffer_memory: None }
    }
}

impl LogManager {
    /// Returns the logs of `reactor`'s shard in the log directory `directory`, where `recovered`
    /// was found.
    pub fn new(
        reactor: &Reactor,
        directory: &Path,
        recovered: Arc<Recovered>,
        config: LogManagerConfig,
        shared: SharedResources,
    ) -> Self {
        let shard = reactor.shard().0;
        let found = recovered.journal(shard);
        let journal_id = found.and_then(|journal| journal.id);
        let journal_id = journal_id.unwrap_or_else(|| reactor.random_u64());
        let first_group = found.map_or(0, |journal| journal.first_group);
        let records = recovered.records_of(shard);
        let moved = records.keys().copied().collect();
        let extent = found.map_or_else(Extent::default, |journal| journal.extent);
        let shards = recovered.shards();
        let has_sync_entries = found.is_some_and(|journal| journal.has_sync_entries);
        let checkpoint =
            ShardCheckpoint { journal_id, first_group, extent, shards, has_sync_entries, records };
        let open_logs = shared.open_logs.unwrap_or_else(|| OpenLogs::new(config.open_logs_max));
        let manager = Self(Rc::new(ManagerShared {
            reactor: reactor.clone(),
            disk: reactor.disk(),
            device: Device::new(reactor, directory),
            allowance: Allowance::default(),
            interrupted: Notify::new(),
            file_clock: FileClock::new(config.open_logs_max, open_logs),
            spans_out: SpansOut::new(config.open_logs_max),
            cold_pages: (shared.cold_pages, shared.cold_page_bytes),
            writer: Writer::new(reactor, &config),
            batch_caches: CacheBudget::new(config.batch_cache_bytes_max),
            directory: directory.to_path_buf(),
            directory_id: OnceCell::new(),
            shard,
            config,
            recovered,
            deferred_journal: DeferredJournal::default(),
            journal: OnceCell::new(),
            journal_opened: Notify::new(),
            checkpoint: RefCell::new(checkpoint),
            moved: RefCell::new(moved),
            logs: RefCell::default(),
            rounds: Rounds::default(),
            removals: Removals::default(),
            departed: Departed::default(),
            undecided_copies: RefCell::default(),
            unwritable: Unwritable::default(),
            faults: Faults::default(),
            failed: RefCell::default(),
            has_failed: Notify::new(),
        }));
        if let Some((pool, capacity)) = shared.buffer_memory {
            manager.0.writer.memory().borrow_from(pool, capacity, manager.buffer_bytes_max());
        }
        manager
    }

    /// Recycles the shard's journal, and lets durable appends begin.
    ///
    /// # Errors
    /// The disk's.
    pub async fn open_journal(&self) -> Result<(), StorageError> {
        presence::original_directory(self).await?;
        opening::open_journal(self).await?;
        upkeep::start(self);
        Ok(())
    }

    /// Returns the most memory that the write buffers, the caches and the direct writer take.
    pub fn buffer_bytes_max(&self) -> u64 {
        self.0.writer.memory_bytes_max().saturating_add(self.0.config.batch_cache_bytes_max)
    }

    /// Returns what they take now.
    pub fn buffer_memory(&self) -> BufferMemory {
        let mut memory = self.0.writer.memory_in_use();
        memory.batch_cache_bytes += self.0.batch_caches.bytes();
        memory
    }

    /// Lowers the limits of the buffers and caches by `percent`, until the next call. The caches
    /// shrink at once.
    pub fn withhold_memory(&self, percent: u8) {
        self.0.writer.withhold_memory(percent);
        self.0.batch_caches.fit_into(self.0.writer.memory());
    }

    pub(crate) fn io(&self) -> IoConfig {
        self.0.config.io
    }

    /// Returns this shard's handle of the directory's device.
    pub fn device(&self) -> &Device {
        &self.0.device
    }

    /// Returns whether durable appends wait for a checkpoint to free a file of the journal.
    pub fn is_journal_full(&self) -> bool {
        self.0.journal.get().is_some_and(Journal::waits_for_file)
    }

    pub(crate) fn spans_out(&self) -> &SpansOut {
        &self.0.spans_out
    }

    /// Returns the log directory.
    pub fn directory(&self) -> &Path {
        &self.0.directory
    }

    /// Returns whether no record of the log was ever durable in the directory, before this start.
    pub fn never_held(&self, key: LogKey) -> bool {
        self.0.recovered.never_held(key)
    }

    /// Returns how far the log was synced in this directory, by the checkpoints that this start
    /// found.
    pub fn recorded_end(&self, key: LogKey) -> Option<Offset> {
        self.0.recovered.record(key).map(|record| record.recovery_point.offset())
    }

    /// Returns whether no start has begun to write in the directory. It may be in the place of a
    /// lost one.
    pub fn is_new(&self) -> bool {
        self.0.recovered.journals().next().is_none()
    }

    /// Makes the replayed entries of this shard's logs durable, and records that in the shard's
    /// file. The journals are still needed until every shard has done so.
    ///
    /// # Errors
    /// The disk's.
    pub async fn checkpoint_recovered_logs(&self) -> Result<(), StorageError> {
        let directory = journal_directory(&self.0.directory);
        let disk = &self.0.disk;
        disk.create_dir_all(&directory).await.map_err(StorageError::io("create", &directory))?;
        let parent = &self.0.directory;
        disk.sync_dir(parent).await.map_err(StorageError::io("sync", parent))?;
        self.checkpoint().await?;
        self.write_checkpoint_file().await
    }

    /// Waits until the journal is open, and returns it.
    ///
    /// # Errors
    /// Why there will be none.
    pub(crate) async fn journal(&self) -> Result<&Journal, String> {
        loop {
            let opened = self.0.journal_opened.notified();
            if let Some(reason) = &*self.0.failed.borrow() {
                return Err(reason.clone());
            }
            if let Some(journal) = self.0.journal.get() {
                return Ok(journal);
            }
            opened.await;
        }
    }

    /// Returns the journal's counters; zeros before it is open.
    pub fn journal_stats(&self) -> JournalStats {
        self.0.journal.get().map(Journal::stats).unwrap_or_default()
    }

    /// Returns the counters of the appends that bypassed the journal.
    pub fn write_once_stats(&self) -> WriteOnceStats {
        self.0.writer.stats()
    }

    /// Closes the logs that are still open, ends the journal and closes its files. Some logs may
    /// have been created during the stop. Returns whether the next start finds everything in the
    /// logs: it need not read the journal then.
    pub async fn close(&self) -> bool {
        let was_deferred = self.0.deferred_journal.cancel().await;
        while self.close_open_logs().await {}
        if needs_whole_journal(self) {
            // The last round found that it does. An error takes the directory offline.
            drop(self.checkpoint().await);
        }
        if let Some(journal) = self.0.journal.get() {
            journal.finish().await;
        }
        // Logs that were created since then have no journal entries.
        let has_all = self.is_online() && !needs_whole_journal(self);
        if has_all && was_deferred {
            self.0.checkpoint.borrow_mut().shards = 0;
            // No start asks for that number after a clean shutdown.
            drop(self.write_checkpoint_file().await);
        }
        let is_released = has_all && self.release_journal_groups().await;
        if let Some(journal) = self.0.journal.get() {
            journal.close().await;
        }
        is_released
    }

    /// Closes the logs that are open. Returns whether there were any.
    async fn close_open_logs(&self) -> bool {
        let logs: Vec<_> = self.0.logs.borrow().values().filter_map(Weak::upgrade).collect();
        let open: Vec<_> = logs.into_iter().filter(|log| !log.is_closed()).map(Log).collect();
        let any = !open.is_empty();
        // An error takes the directory offline.
        let close = async |log: Log| drop(log.close().await);
        let at_a_time = self.at_a_time(CLOSED_AT_ONCE_MAX);
        self.0.reactor.for_each(Queue::Background, at_a_time, open, close).await;
        any
    }

    /// Records that no group is needed, as every log was closed in order. The next start counts its
    /// groups from there. If a number were used twice, old groups would seem to follow new ones,
    /// with a loss between them.
    async fn release_journal_groups(&self) -> bool {
        let Some(journal) = self.0.journal.get() else { return true };
        let next_group = journal.trimmed_to_after(journal.mark());
        self.0.rounds.is_journal_released.set(true);
        let is_recorded = {
            let mut checkpoint = self.0.checkpoint.borrow_mut();
            (checkpoint.extent, checkpoint.shards) = (Extent::default(), 0);
            // An older release may open the directory again.
            checkpoint.has_sync_entries = false;
            std::mem::replace(&mut checkpoint.first_group, next_group) == next_group
        };
        match self.write_checkpoint_file().await {
            Err(error) if !is_recorded => {
                tracing::warn!(%error, "cannot record the end of the journal, so the next startup \
                    will check every log");
                false
            }
            // Its records are still true, and no start asks for them after a clean stop. If the
            // stop is interrupted, the next start expects the files as they are.
            Err(_) => true,
            Ok(()) => {
                // On a disk that is nearly full, others could take the blocks of the next startup.
                let all = self.journal_bytes() * u64::from(self.0.reactor.shard_count());
                let space = self.0.disk.space(&self.0.directory);
                let may_free = space.is_ok_and(|space| space.free_bytes > all);
                Eraser::erase_at_shutdown(journal, may_free).await;
                true
            }
        }
    }

    /// A log that was opened or created here, and from now on belongs to the rounds.
    pub(crate) fn register(&self, log: &Log) {
        let before = self.0.logs.borrow_mut().insert(log.key(), Rc::downgrade(&log.0));
        let alive = before.and_then(|before| before.upgrade()).is_some_and(|log| !log.is_closed());
        assert!(!alive, "a log is open once");
    }

    /// Keeps the recorded state of a log that is about to be opened, even if that fails.
    pub(crate) fn adopt(&self, key: LogKey) {
        self.0.moved.borrow_mut().remove(&key);
        if let Some(record) = self.0.recovered.record(key) {
            self.0.checkpoint.borrow_mut().records.insert(key, record.clone());
        }
    }

    /// Removes the directories of [`crate::LogDirectory::pending_deletions`] in the background.
    pub fn remove_later(&self, deleted: Vec<PathBuf>) {
        removals::measure_and_remove_later(self, deleted, Some(self.0.reactor.now()));
    }

    /// Sets how long the files of deleted logs stay unless the disk is nearly full, also of those
    /// that wait already. At first they do not stay.
    pub fn set_delete_delay(&self, delay: std::time::Duration) {
        self.0.removals.delay.set(delay);
    }

    /// Keeps the records of logs that lie here and that no shard opens. Their salvaged entries go
    /// on from there: without the record they would seem to lack the entries before.
    pub fn keep_records(&self, keys: &[LogKey]) {
        let shards = self.0.reactor.shard_count();
        let file_of = |key: &&LogKey| self.0.recovered.file_of(**key);
        let is_own = |key: &&LogKey| file_of(key).is_some_and(|file| file % shards == self.0.shard);
        keys.iter().filter(is_own).for_each(|key| self.adopt(*key));
    }

    /// Returns whether `log` was not deleted. Its key may be another log's by now.
    pub(crate) fn knows(&self, log: &Log) -> bool {
        let logs = self.0.logs.borrow();
        logs.get(&log.key()).is_some_and(|known| known.as_ptr() == Rc::as_ptr(&log.0))
    }

    /// Records, durably, that logs begin anew. Older records and journal entries of them do not
    /// count any more, whichever shard has them.
    ///
    /// # Errors
    /// The disk's.
    pub(crate) async fn record_returned(
        &self,
        records: Vec<(LogKey, CheckpointRecord)>,
    ) -> Result<(), StorageError> {
        for (key, record) in records {
            self.0.moved.borrow_mut().remove(&key);
            self.0.checkpoint.borrow_mut().records.insert(key, Arc::new(record));
        }
        self.write_checkpoint_file().await
    }

    /// Lets go of a log that lives in another directory from now on.
    pub(crate) fn release(&self, log: &Log) {
        self.0.disk.unwatch_file_system(&log.directory());
        self.leave_rounds(log);
        self.forget_buffer_of(log);
        self.0.file_clock.forget(log);
    }

    /// Forgets the record of a log that was about to move here, unless the directory has the log.
    /// Returns whether there was one.
    pub(crate) fn forget_record(&self, key: LogKey) -> bool {
        !self.0.logs.borrow().contains_key(&key)
            && self.0.checkpoint.borrow_mut().records.remove(&key).is_some()
    }

    /// Forgets a log that was deleted.
    pub(crate) fn forget(&self, key: LogKey) {
        self.0.logs.borrow_mut().remove(&key);
        self.0.checkpoint.borrow_mut().records.remove(&key);
        forget_unwritable(self, key);
    }

    /// Takes the directory offline. None of its logs takes or acknowledges anything from now on.
    /// The first reason counts.
    pub fn take_offline(&self, reason: &str) {
        self.0.failed.borrow_mut().get_or_insert_with(|| reason.to_string());
        if let Some(journal) = self.0.journal.get() {
            // No round will free a file any more, so waits for one must end.
            journal.abandon(reason);
        }
        self.0.journal_opened.notify_all();
        self.0.has_failed.notify_all();
        let logs: Vec<_> = self.0.logs.borrow().values().filter_map(Weak::upgrade).collect();
        for log in logs {
            log.go_offline_with_directory(reason);
        }
    }

    /// Returns whether the directory has not failed.
    pub fn is_online(&self) -> bool {
        self.0.failed.borrow().is_none()
    }

    /// Returns why the directory is offline.
    pub fn offline_reason(&self) -> Option<String> {
        self.0.failed.borrow().clone()
    }

    /// Waits until the directory has failed, and returns the reason.
    pub async fn failed(&self) -> String {
        loop {
            let failed = self.0.has_failed.notified();
            if let Some(reason) = self.offline_reason() {
                return reason;
            }
            failed.await;
        }
    }

    /// Waits until logs have had disk faults, and returns them. Each fault is returned once.
    pub async fn next_faults(&self) -> BTreeMap<LogKey, LogFaults> {
        self.0.faults.take().await
    }

    /// Returns how many of `wanted` logs may be worked on at a time, where that opens their files.
    pub fn at_a_time(&self, wanted: usize) -> usize {
        wanted.min(self.0.file_clock.max())
    }

    /// Returns how many logs have open files, including those of directories that share the bound.
    pub fn open_log_count(&self) -> usize {
        self.0.file_clock.len()
    }

    /// Waits until a log may open its files.
    pub(crate) async fn lock_for_opening(&self) -> Permit<&Semaphore> {
        self.0.file_clock.lock().await
    }

    /// Notes that `log` has opened the files of a segment.
    pub(crate) fn opened_files(&self, log: &Log) {
        self.0.file_clock.opened(log);
    }

    /// Returns the logs that went offline because their own files could not be written, and why.
    pub fn unwritable_logs(&self) -> Vec<(LogKey, String)> {
        unwritable::unwritable_logs(self)
    }

    pub(crate) fn spawn_background(&self, task: impl Future<Output = ()> + 'static) {
        self.0.reactor.spawn(Queue::Background, task).detach();
    }
}
