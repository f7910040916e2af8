//! Rounds of checkpoints. All changed logs plan their records, and one sync of the whole file
//! system makes them durable. A sync for each file would cost as many device flushes as the shard
//! has logs. The shard's file then says so, and the journal's groups from before the round are
//! free.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_reactor::{BackgroundWork, Lane, oneshot};

use super::log_part::{CheckpointPlan, finish_checkpoint, mark_clean, mark_dirty, plan_checkpoint};
use super::shard_file::path;
use super::shard_state::RoundStats;
use super::unwritable::{
    is_unwritable, needs_whole_journal, salvage_unwritable, take_offline_and_salvage,
    take_unwritable_offline, wait_for_entries_to_salvage,
};
use super::writeout::write_out_paced;
use crate::error::{StorageError, is_not_begun};
use crate::journal::{Journal, Mark, resize};
use crate::log::Log;
use crate::log::write::write_buffers::WorkSlice;
use crate::manager::departed::{has_departed, remove_departed, take_forgotten};
use crate::manager::reserve::{release_reserve, restore_reserve};
use crate::manager::{LogManager, ManagerShared};
use crate::volumes;

/// How often unused memory is given back.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
/// How long to wait after a failed round, if the journal waits for one.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How many bytes may be appended before other tasks run.
const STRETCH_BYTES: u64 = 64 << 10;

impl LogManager {
    /// Makes everything durable that was appended before the call, and moves the recovery points
    /// behind it.
    ///
    /// # Errors
    /// The disk's. When the sync itself failed all logs are offline; a full device lets the next
    /// round try again.
    pub async fn checkpoint(&self) -> Result<(), StorageError> {
        let (sender, receiver) = oneshot();
        self.0.rounds.waiting.borrow_mut().push(sender);
        self.want_round();
        match receiver.await {
            Some(outcome) => outcome.map_err(StorageError::NotCheckpointed),
            None => Err(StorageError::NotCheckpointed("the shard is shutting down".to_string())),
        }
    }

    /// Like [`LogManager::checkpoint`], and trims the journal even if no log has changed.
    pub(crate) async fn trim_journal(&self) -> Result<(), StorageError> {
        self.0.rounds.probes.set(true);
        self.checkpoint().await
    }

    /// Returns the counters of the rounds so far.
    pub fn round_stats(&self) -> RoundStats {
        self.0.rounds.stats.get()
    }

    /// Adds a changed log to the next round. The log calls this once for each round.
    pub(crate) fn enqueue_for_checkpoint(&self, log: &Log) {
        self.0.rounds.dirty.borrow_mut().push(log.clone());
    }

    /// Takes a log out of the next round.
    pub(crate) fn leave_rounds(&self, log: &Log) {
        self.0.rounds.dirty.borrow_mut().retain(|dirty| !Rc::ptr_eq(&dirty.0, &log.0));
    }

    /// Counts appended bytes, and starts a round when there are enough. `is_cached` says whether
    /// they go through the page cache.
    pub(crate) fn appended(&self, bytes: usize, is_cached: bool) {
        let rounds = &self.0.rounds;
        rounds.bytes.set(rounds.bytes.get() + bytes as u64);
        self.0.device.appended(bytes as u64);
        if is_cached {
            let now = self.0.reactor.coarse_now();
            rounds.writeout.appended(bytes as u64, now, &rounds.dirty.borrow());
        }
        self.0.writer.memory().appended(bytes as u64);
        let grown = if rounds.extra_files.get() > 0 { self.journal_bytes() / 2 } else { 0 };
        if rounds.bytes.get() >= self.0.config.checkpoint_interval_bytes.max(grown)
            || self.joins_round()
        {
            self.want_round();
        }
    }

    /// Returns whether another shard has just begun a round, and this one is halfway to its own.
    /// The other's sync writes this shard's pages anyway.
    fn joins_round(&self) -> bool {
        let (rounds, clock) = (&self.0.rounds, self.0.device.checkpoint_clock());
        rounds.seen_clock.replace(clock) != clock
            && !rounds.running.get()
            && rounds.bytes.get() >= self.journal_bytes() / 4
    }

    /// Returns the size that the journal may have now.
    pub(crate) fn journal_bytes(&self) -> u64 {
        let journal = &self.0.config.journal;
        journal.file_bytes * u64::from(journal.files + self.0.rounds.extra_files.get())
    }

    /// Sizes the journal for the rate at which `bytes` were appended since the last round. On a
    /// slow device it keeps its size, because filling new files would delay commits.
    fn fit_journal_to_rate(&self, bytes: u64) {
        let (rounds, io, now) = (&self.0.rounds, self.io(), self.0.reactor.now());
        let elapsed = (now - rounds.began.replace(now)).as_secs_f64();
        let Some(journal) = self.0.journal.get().filter(|_| io.grows_journal) else { return };
        // Half of the journal causes a round, but this one may have another cause.
        let seconds = elapsed * (self.journal_bytes() / 2) as f64 / bytes as f64;
        let interval = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        let least = self.0.config.journal.files;
        let files = least + rounds.extra_files.get();
        let most = if self.0.device.is_fast() { io.journal_files_max } else { files };
        rounds.extra_files.set(resize(journal, files, interval, least..=most) - least);
    }

    /// Charges `bytes` to the current time slice. Returns whether the caller should yield first.
    /// Then the journal can write its group in the middle of a large request.
    pub(crate) fn charge_time_slice(&self, bytes: u64) -> bool {
        let stretch = self.0.rounds.stretch.get() + bytes;
        let is_over = stretch > STRETCH_BYTES;
        self.0.rounds.stretch.set(if is_over { 0 } else { stretch });
        is_over
    }

    /// Starts a round soon.
    pub(crate) fn want_round(&self) {
        self.0.rounds.wanted.set(true);
        if !self.0.rounds.running.replace(true) {
            let this = self.clone();
            self.spawn_background(async move { this.run_rounds().await });
        }
    }

    /// Starts a round after a file of the directory has failed. It finds out whether the whole
    /// device has.
    pub fn suspect_device(&self) {
        if self.0.journal.get().is_some() && self.0.failed.borrow().is_none() {
            self.0.rounds.probes.set(true);
            self.want_round();
        }
    }

    /// Rounds by the journal's need and by the clock, for as long as the manager is used.
    pub(crate) fn start_rounds(&self) {
        let (weak, reactor) = (Rc::downgrade(&self.0), self.0.reactor.clone());
        let interval = self.0.config.checkpoint_interval;
        let watch = async move {
            let mut next_round = reactor.now() + interval;
            let mut next_renewal = reactor.now() + IDLE_INTERVAL;
            while let Some(wanted) = wanted(&weak) {
                let rung = match wanted {
                    Some(wanted) => reactor.timeout(IDLE_INTERVAL, wanted).await.is_ok(),
                    None => true,
                };
                let Some(inner) = weak.upgrade() else { return };
                if reactor.now() >= next_renewal {
                    next_renewal = reactor.now() + IDLE_INTERVAL;
                    inner.writer.renew_memory();
                    inner.batch_caches.fit_into(inner.writer.memory());
                }
                if let Some(reason) = inner.journal.get().and_then(Journal::failed) {
                    return LogManager(inner).take_offline(&reason);
                }
                if rung || reactor.now() >= next_round {
                    if rung {
                        inner.device.announce_checkpoint();
                    }
                    let manager = LogManager(inner);
                    let done = manager.checkpoint().await;
                    if let Some(journal) = manager.0.journal.get().filter(|_| done.is_ok()) {
                        restore_reserve(&manager, journal, false).await;
                    }
                    drop(manager);
                    next_round = reactor.now() + interval;
                    if done.is_err() {
                        // No event tells that a full device has space again.
                        reactor.sleep(RETRY_INTERVAL).await;
                    }
                }
            }
        };
        self.spawn_background(watch);
    }

    async fn run_rounds(&self) {
        while self.0.rounds.wanted.replace(false) {
            self.0.device.wait_while_hung().await;
            let waiting = self.0.rounds.waiting.take();
            self.count_round(true);
            // This wakes whoever watches for a hung device. A sync may rightly take long.
            drop(self.0.device.begin(Lane::Write));
            let _work = self.0.device.begin_background(BackgroundWork::Checkpoint);
            let mut outcome = self.round().await;
            if outcome.as_ref().is_err_and(StorageError::is_full) && release_reserve(self).await {
                outcome = self.round().await;
            }
            self.count_round(false);
            if let Err(error) = &outcome
                && self.0.failed.borrow().is_none()
            {
                let directory = self.0.directory.display();
                tracing::warn!(%directory, %error, "checkpoint failed and will be retried");
            }
            for waiter in waiting {
                // The task that asked may be gone.
                let _ = waiter.send(outcome.as_ref().map(|_| ()).map_err(ToString::to_string));
            }
        }
        self.0.rounds.running.set(false);
    }

    async fn round(&self) -> Result<(), StorageError> {
        if let Some(reason) = &*self.0.failed.borrow() {
            return Err(StorageError::Offline(reason.clone()));
        }
        if let Err(error) = wait_for_entries_to_salvage(self).await {
            return Err(self.undo_round(Vec::new(), error));
        }
        let mark = self.0.journal.get().map(|journal| journal.mark());
        self.fit_journal_to_rate(self.0.rounds.bytes.take());
        self.0.writer.round_began();
        let dirty = self.take_dirty();
        let probes = self.0.rounds.probes.replace(false);
        // Entries of deleted logs still fill the journal.
        let is_full = || self.0.journal.get().is_some_and(Journal::is_checkpoint_wanted);
        let is_needed = probes || is_full() || needs_whole_journal(self) || has_departed(self);
        if dirty.is_empty() && !is_needed {
            return Ok(());
        }
        if let Some(mark) = mark
            && let Err(error) = salvage_unwritable(self, mark).await
        {
            return Err(self.undo_round(dirty, error));
        }
        let plans = match self.plan(&dirty).await {
            Ok(plans) => plans,
            Err(error) => return Err(self.undo_round(dirty, error)),
        };
        // Before the journal is open, there are no commits that a burst could delay.
        if mark.is_some() {
            write_out_paced(self, &dirty).await;
        }
        let needed = plans.iter().filter_map(|(_, plan)| plan.needs_groups_from).min();
        let mark = mark.map(|mark| needed.map_or(mark, |needed| needed.min(mark)));
        // The next round keeps the needed part.
        let mark = mark.filter(|_| !needs_whole_journal(self));
        match self.finish_round(plans, mark).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.undo_round(dirty, error)),
        }
    }

    /// Returns the logs for a round, and marks all of them clean now. [`Self::undo_round`] has to
    /// find those, too, that the round never came to.
    fn take_dirty(&self) -> Vec<Log> {
        let mut dirty = self.0.rounds.dirty.take();
        dirty.iter().for_each(mark_clean);
        dirty.retain(|log| !is_unwritable(self, log));
        // Logs with a running writeback come last: it will have ended by then.
        dirty.sort_by_key(Log::has_writeback);
        dirty
    }

    /// Plans the records of the logs. Each log begins before its turn, many at a time: workers
    /// write its buffer, and the turn finds that done. The shard alone would take several times as
    /// long.
    async fn plan(&self, dirty: &[Log]) -> Result<Vec<(Log, CheckpointPlan)>, StorageError> {
        let mut plans = Vec::with_capacity(dirty.len());
        let mut slice = WorkSlice::default();
        let mut begun = VecDeque::new();
        for (n, log) in dirty.iter().enumerate() {
            self.begin_checkpoints(&dirty[n..], &mut begun).await;
            let begun = begun.pop_front().flatten();
            let bytes = if begun.is_some() { 0 } else { log.buffered_bytes() };
            let mut plan = plan_checkpoint(log, begun).await;
            if matches!(plan, Ok(Some(_))) && log.0.state.borrow().is_separate {
                plan = self
                    .sync_separate(log)
                    .await
                    .and_then(|is_synced| Ok(plan?.filter(|_| is_synced)));
            }
            if !self.knows(log) {
                // It was deleted, or has moved to another directory, which has its own rounds.
                continue;
            }
            let plan = match plan {
                Err(error) if error.is_of_one_log() => {
                    take_unwritable_offline(self, log, &error.to_string());
                    None
                }
                plan => plan?,
            };
            if let Some(plan) = plan {
                if plan.needs_groups_from.is_some() {
                    // The next round may come before the files are cut. It must not trim the groups
                    // that this one keeps.
                    mark_dirty(log);
                }
                plans.push((log.clone(), plan));
            }
            if slice.charge(bytes) {
                self.0.reactor.yield_now().await;
            }
        }
        Ok(plans)
    }

    /// Syncs a log that the round's sync does not cover. Returns false if it has no part in the
    /// round any more. A volume that fails takes only its own logs offline.
    async fn sync_separate(&self, log: &Log) -> Result<bool, StorageError> {
        let dir = log.directory();
        let Err(error) = volumes::sync(&self.0.disk, &dir).await else { return Ok(true) };
        let is_begun = !is_not_begun(&error);
        let error = StorageError::io("sync the file system of", &dir)(error);
        // A move to another log directory renames the log before this manager forgets it.
        log.0.settled_in_directory().await;
        if !self.knows(log) || log.0.is_closed() {
            return Ok(false);
        }
        if is_begun {
            take_offline_and_salvage(self, log, &error.to_string(), "repair its volume");
            return Ok(false);
        }
        Err(error)
    }

    async fn finish_round(
        &self,
        plans: Vec<(Log, CheckpointPlan)>,
        mark: Option<Mark>,
    ) -> Result<(), StorageError> {
        self.sync_file_system().await?;
        let mark = mark.filter(|_| !self.0.rounds.is_journal_released.get());
        let forgotten = {
            let mut checkpoint = self.0.checkpoint.borrow_mut();
            for (log, plan) in &plans {
                // A deleted log was forgotten. The record of one that was truncated since is as
                // true as before: the journal has the truncation behind it.
                if self.knows(log) {
                    checkpoint.records.insert(log.key(), plan.record.clone());
                }
            }
            if let (Some(journal), Some(mark)) = (self.0.journal.get(), &mark) {
                checkpoint.first_group = journal.trimmed_to_after(*mark);
                checkpoint.extent = journal.extent();
            }
            take_forgotten(self, checkpoint.first_group)
        };
        self.write_checkpoint_file().await?;
        for (log, plan) in &plans {
            match finish_checkpoint(log, plan).await {
                // The record covers the log, so none of its entries are needed.
                Err(error) if error.is_of_one_log() => log.go_offline(&error.to_string()),
                finished => finished?,
            }
        }
        if let (Some(journal), Some(mark)) = (self.0.journal.get(), mark) {
            journal.trim(mark);
        }
        remove_departed(self, forgotten);
        self.0.writer.round_succeeded();
        Ok(())
    }

    fn count_round(&self, running: bool) {
        let stats = &self.0.rounds.stats;
        let rounds = stats.get().rounds + u64::from(!running);
        stats.set(RoundStats { rounds, running, ..stats.get() });
    }

    /// Makes everything durable that was written to the file system before the call. One call at a
    /// time: the kernel reports a failed write-back once. Its caller ends the logs before another
    /// one hears of no error.
    ///
    /// # Errors
    /// The disk's; all logs are then offline, for good. A shortage, where it could not begin.
    pub(crate) async fn sync_file_system(&self) -> Result<(), StorageError> {
        let _guard = self.0.rounds.sync_mutex.acquire().await;
        let synced = self.sync().await;
        if let Some(reason) = &*self.0.failed.borrow() {
            return Err(StorageError::Offline(reason.clone()));
        }
        synced.map_err(|error| {
            let is_begun = !is_not_begun(&error);
            let error = StorageError::io("sync the file system of", &self.0.directory)(error);
            if is_begun {
                // It is unknown which part is on disk, and a second sync would not tell
                // (fsyncgate).
                self.take_offline(&error.to_string());
            }
            error
        })
    }

    async fn sync(&self) -> std::io::Result<()> {
        let (reactor, stats) = (&self.0.reactor, &self.0.rounds.stats);
        let begin = reactor.now();
        let synced = self.0.device.sync_file_system().await;
        let (taken, before) = (reactor.now() - begin, stats.get());
        let sync_time_max = before.sync_time_max.max(taken);
        stats.set(RoundStats { sync_time: before.sync_time + taken, sync_time_max, ..before });
        synced
    }

    /// Puts the logs of a failed round back into the next one. If space, descriptors or threads
    /// were missing, they go on. Otherwise nothing more is acknowledged.
    fn undo_round(&self, dirty: Vec<Log>, error: StorageError) -> StorageError {
        if !error.is_shortage() {
            self.take_offline(&error.to_string());
        } else if self.0.journal.get().is_some_and(Journal::is_checkpoint_wanted) {
            // Appends do not fail when the journal fills up: they wait for a round.
            dirty.iter().for_each(|log| self.0.faults.report_full(log.key()));
        }
        dirty.iter().for_each(mark_dirty);
        error
    }

    /// Replaces the shard's file with the records in memory. Only one call runs at a time. The end
    /// of a stop may meet a round, and both write the same temporary file.
    pub(crate) async fn write_checkpoint_file(&self) -> Result<(), StorageError> {
        let _guard = self.0.rounds.files_mutex.acquire().await;
        let checkpoint = self.0.checkpoint.borrow().clone();
        // Before the journal is open, the version describes the journal of the previous run.
        let announces = checkpoint.has_sync_entries && self.0.journal.get().is_some();
        // A clean shutdown resets the number of shards, and leaves what older releases can read.
        let may_have_base = checkpoint.shards > 0 && self.0.journal.get().is_some();
        let (place, mut writer) = ((&*self.0.directory, self.0.shard), self.0.rounds.writer.take());
        let base_bytes = if may_have_base { self.io().checkpoint_base_bytes as usize } else { 0 };
        let written = Box::pin(writer.write(&self.0.reactor, place, checkpoint, base_bytes)).await;
        self.0.rounds.writer.set(writer);
        let path = path(&self.0.directory, self.0.shard);
        written.map_err(StorageError::io("write", &path))?;
        self.0.writer.set_announced(announces);
        Ok(())
    }
}

/// Returns what rings when the journal wants a round; nothing inside if it wants one now. `None`
/// when the manager is not used any more.
fn wanted(manager: &Weak<ManagerShared>) -> Option<Option<ringlane_reactor::Notified>> {
    let manager = manager.upgrade()?;
    let journal = manager.journal.get()?;
    let wanted = journal.wants_checkpoint();
    let now = journal.failed().is_some()
        || journal.is_checkpoint_wanted() && manager.failed.borrow().is_none();
    Some((!now).then_some(wanted))
}
