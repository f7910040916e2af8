//! The cleaner of a shard: picks its dirtiest log, cleans it, and looks again (Kafka's
//! `LogCleaner`).

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::time::Duration;

use ringlane_batch::{Offset, TimestampMs};
use ringlane_reactor::{Claim, Instant, Loan, Notify, OpenOptions, Reactor, SharedPool};

use super::large_batches::Expander;
use super::offset_map::OffsetMap;
use super::pace::Pace;
use super::plan::{self, Dirty};
use super::rewrite::{Failure, Job, Round};
use crate::config::{CleanerConfig, CompactionConfig};
use crate::kafka_files::names::FileKind;
use crate::log::Log;
use crate::log::cleaning::{read_checkpoint, write_checkpoint};
use crate::log::read::damage::scrub_segment;
use crate::log::read::lookup::segment_max_timestamp;
use crate::log::replace::{
    advance_cleaned, cleaned_to, is_cleanable, mark_uncleanable, purge_at_ms, segment_views,
    set_cleaner_running, set_purge_at_ms, still_has, take_over_cleaned,
};
use crate::log::retention::roll_if_overdue;
use crate::log::transactions::last_cleanable;
use crate::segment::{SegmentView, header_at};

/// The shortest wait after a look that found nothing. Otherwise looks would take all of the shard's
/// time.
const BACKOFF_MIN: Duration = Duration::from_millis(1);

/// The shortest time between two rounds that the cleaner asks for. A rolled segment may only be
/// touched after a round. Rounds come within a minute by themselves, which is long for a small
/// topic that is to shrink.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);

/// How long after asking for a round the cleaner looks at the segments that it has sealed.
const ROUND_WAIT: Duration = Duration::from_secs(2);

/// The wait between two looks while a round waits for the memory that other shards have.
const POSTPONEMENT_STEP: Duration = Duration::from_secs(1);

/// A log to clean, if it is compacted at all.
#[derive(Clone, Debug)]
pub struct Cleanable {
    /// The log.
    pub log: Log,
    /// Nothing from here on is touched. This is the last stable offset, at most the high watermark.
    pub last_stable: Offset,
}

/// What a round did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cleaned {
    /// The log's directory.
    pub directory: PathBuf,
    /// The first offset that was not clean yet.
    pub from: Offset,
    /// The first offset that is not clean now.
    pub to: Offset,
    /// Bytes of the segments that were read, and of the new ones.
    pub bytes_before: u64,
    /// Bytes of the new segments.
    pub bytes_after: u64,
}

/// How a cleaner keeps up.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerStats {
    /// The dirty share of the dirtiest log that was due at its last look, in 0..=1.
    pub dirty_ratio_max: f64,
    /// When it last completed a round, or found that none was due.
    pub progressed_at: Instant,
}

/// See the module.
///
/// Contract: one round at a time, and one cleaner for each log. Logs may be appended to, read,
/// truncated, closed and deleted during a round. A log that changes under the cleaner is left for
/// another round.
pub struct Cleaner {
    reactor: Reactor,
    config: RefCell<CleanerConfig>,
    config_changed: Notify,
    pace: Pace,
    /// When it last had a round of checkpoints begin.
    round_wanted_at: Cell<Option<Instant>>,
    pool: SharedPool,
    /// How many cleaners use `pool`.
    cleaners: u64,
    /// Held while a round waits for its turn at `pool`.
    claim: RefCell<Option<Claim>>,
    stats: Cell<CleanerStats>,
    decompression: Option<(SharedPool, u64)>,
    /// The memory of the key map and the buffers, during a round.
    round_bytes: Cell<u64>,
}

impl Cleaner {
    /// Returns the cleaner of `reactor`'s shard.
    pub fn new(reactor: &Reactor, config: CleanerConfig) -> Self {
        Self { cleaners: 1, ..Self::sharing(reactor, config, SharedPool::default()) }
    }

    /// Like [`Cleaner::new`], where the memory for keys and the rate in `config` are those of all
    /// shards together. Each shard's cleaner must get the same `pool`.
    pub fn sharing(reactor: &Reactor, config: CleanerConfig, pool: SharedPool) -> Self {
        Self {
            reactor: reactor.clone(),
            pace: Pace::new(reactor, config.io_max_bytes_per_second).shared_by(pool.clone()),
            config: config.into(),
            config_changed: Notify::new(),
            round_wanted_at: Cell::new(None),
            pool,
            cleaners: reactor.shard_count().into(),
            claim: RefCell::default(),
            stats: Cell::new(CleanerStats { dirty_ratio_max: 0.0, progressed_at: reactor.now() }),
            decompression: None,
            round_bytes: Cell::new(0),
        }
    }

    /// Makes it wait for the memory of a large batch, from a `pool` of `capacity` bytes.
    #[must_use]
    pub fn decompressing_within(self, pool: SharedPool, capacity: u64) -> Self {
        Self { decompression: Some((pool, capacity)), ..self }
    }

    /// Returns about how much memory the round in progress takes, besides that for large batches.
    pub fn memory_bytes(&self) -> u64 {
        self.round_bytes.get()
    }

    /// Changes the settings. The rate and the wait between rounds change at once, the rest in the
    /// next round.
    pub fn set_config(&self, config: CleanerConfig) {
        self.pace.set_rate(config.io_max_bytes_per_second);
        *self.config.borrow_mut() = config;
        self.config_changed.notify_all();
    }

    /// Returns how it keeps up.
    pub fn stats(&self) -> CleanerStats {
        self.stats.get()
    }

    fn note_progress(&self) {
        self.stats.set(CleanerStats { progressed_at: self.reactor.now(), ..self.stats.get() });
    }

    /// Cleans for ever, the dirtiest of `logs` first, and waits `log.cleaner.backoff.ms` when none
    /// is due. To be spawned on `Queue::Background`, and not to be dropped before the logs are
    /// closed.
    pub async fn run(&self, logs: impl Fn() -> Vec<Cleanable>) {
        loop {
            if self.clean_dirtiest(logs()).await.is_none() {
                // Look again in either case.
                let _ = self.reactor.timeout(self.backoff(), self.config_changed.notified()).await;
            }
        }
    }

    /// Returns the wait before the next look. Segments that only lack a checkpoint do not wait for
    /// a second `log.cleaner.backoff.ms`.
    fn backoff(&self) -> Duration {
        let (now, backoff) =
            (self.reactor.now(), Duration::from_millis(self.config.borrow().backoff_ms));
        let backoff = match *self.claim.borrow() {
            Some(_) => backoff.min(POSTPONEMENT_STEP),
            None => backoff,
        };
        let sealed_at = self.round_wanted_at.get().map(|at| at + ROUND_WAIT).filter(|at| *at > now);
        sealed_at.map_or(backoff, |at| backoff.min(at - now)).max(BACKOFF_MIN)
    }

    /// Runs one round: cleans the dirtiest of `logs`, as far as the memory for its keys goes. Tries
    /// the next log if that fails, so that a full device only holds up its own logs. Returns `None`
    /// when none is due or all fail. A damaged log is left alone from then on (KIP-346).
    pub async fn clean_dirtiest(&self, logs: Vec<Cleanable>) -> Option<Cleaned> {
        let mut due = Vec::new();
        for cleanable in logs {
            due.extend(self.assess(cleanable).await);
        }
        due.sort_by(|a, b| b.dirty.dirtiness(&a.dirty));
        let dirty_ratio_max = due.first().map_or(0.0, |job| job.dirty.ratio());
        self.stats.set(CleanerStats { dirty_ratio_max, ..self.stats.get() });
        if due.is_empty() {
            self.note_progress();
        }
        // The claim is kept only while the dirtiest log waits.
        let mut claim = self.claim.take();
        for job in due.iter().filter(|job| is_cleanable(&job.log)) {
            let Some((map_bytes, _loan)) = self.borrow_map(job, &mut claim) else { continue };
            claim = None;
            set_cleaner_running(&job.log, true);
            let cleaned = self.clean(job, map_bytes).await;
            set_cleaner_running(&job.log, false);
            if cleaned.is_some() {
                self.note_progress();
                return cleaned;
            }
        }
        None
    }

    /// Returns the memory for the keys of `job`, unless it should wait for more. A quarter of the
    /// buffer is divided among the cleaners, so that small logs never wait for large ones.
    fn borrow_map(&self, job: &Job, claim: &mut Option<Claim>) -> Option<(u64, Loan)> {
        let config = *self.config.borrow();
        let wanted = OffsetMap::bytes_for(job.dirty.keys_max(), config.load_factor);
        let own = config.dedupe_buffer_bytes / 4 / self.cleaners;
        let capacity = config.dedupe_buffer_bytes - own * self.cleaners;
        let granted = claim.as_mut().and_then(Claim::try_take).inspect(|_| *claim = None);
        let mut loan = granted.unwrap_or_else(|| self.pool.borrow(0, 0));
        loan.resize(wanted.saturating_sub(own), capacity);
        let bytes = own + loan.amount();
        let is_short = bytes < wanted.min(own + capacity) / 2;
        let is_worth = job.dirty.is_worth_a_part(bytes as f64 / wanted as f64);
        if is_short && !is_worth {
            let queue = || self.pool.claim_whole(wanted.saturating_sub(own), capacity);
            self.claim.borrow_mut().get_or_insert_with(|| claim.take().unwrap_or_else(queue));
            return None;
        }
        Some((bytes, loan))
    }

    /// Returns the cleaning job for a log, if it is due.
    async fn assess(&self, cleanable: Cleanable) -> Option<Job> {
        let log = cleanable.log;
        let config = log.config();
        let compaction = config.compaction?;
        if !is_cleanable(&log) {
            return None;
        }
        roll_if_overdue(&log, compaction.max_compaction_lag_ms).await;
        let (mut segments, truncations) = segment_views(&log);
        let last_stable = last_cleanable(&log, cleanable.last_stable);
        let touchable = plan::touchable(&segments, last_stable.min(log.sealed_end())).len();
        if touchable < plan::touchable(&segments, last_stable).len() {
            self.want_round(&log);
        }
        segments.truncate(touchable);
        if segments.is_empty() {
            return None;
        }
        let first = plan::first_dirty(self.cleaned_to(&log).await, log.log_start().offset());
        self.keep_old_enough(&log, &mut segments, first, &compaction).await;
        let dirty = plan::dirty(&segments, first);
        let is_overdue = self.is_overdue(&log, &segments, first, &compaction).await;
        // Reading may have suspended this task: the log must not have changed.
        let due = (dirty.is_due(&compaction, is_overdue)
            || self.must_purge(&log, &dirty, &compaction))
            && still_has(&log, &segments, truncations);
        due.then_some(Job { log, segments, truncations, dirty, config, compaction })
    }

    /// Returns whether an idle log has expired tombstones, whose keys `max.compaction.lag.ms` is
    /// meant to erase. Kafka keeps them until the next write.
    fn must_purge(&self, log: &Log, dirty: &Dirty, config: &CompactionConfig) -> bool {
        config.max_compaction_lag_ms < i64::MAX
            && dirty.is_all_clean()
            && purge_at_ms(log) <= self.reactor.expiry_clock_ms(config.delete_retention_ms)
    }

    /// Asks for a round of checkpoints, which seals rolled segments, unless one was asked for a
    /// moment ago.
    fn want_round(&self, log: &Log) {
        let now = self.reactor.now();
        if self.round_wanted_at.get().is_none_or(|wanted| wanted + ROUND_INTERVAL <= now) {
            self.round_wanted_at.set(Some(now));
            log.want_checkpoint();
        }
    }

    async fn cleaned_to(&self, log: &Log) -> Option<Offset> {
        if cleaned_to(log).is_none() {
            let file = read_checkpoint(&self.reactor.disk(), &log.directory()).await;
            take_over_cleaned(log, file);
        }
        cleaned_to(log)
    }

    /// Removes the dirty segments from the first one on that is younger than
    /// `min.compaction.lag.ms`.
    async fn keep_old_enough(
        &self,
        log: &Log,
        segments: &mut Vec<SegmentView>,
        first: Offset,
        config: &CompactionConfig,
    ) {
        if config.min_compaction_lag_ms <= 0 {
            return;
        }
        let now_ms = self.reactor.expiry_clock_ms(config.min_compaction_lag_ms);
        let clean = segments.partition_point(|segment| segment.end <= first);
        for index in clean..segments.len() {
            let newest = segment_max_timestamp(log, segments[index].base).await;
            // One that cannot be read is not known to be old.
            let newest_ms = newest.map_or(i64::MAX, |newest| {
                newest.map_or(TimestampMs::NONE.0, |newest| newest.timestamp.0)
            });
            if plan::is_too_young(newest_ms, config, now_ms) {
                return segments.truncate(index);
            }
        }
    }

    /// Returns whether a dirty segment begins with a batch that is older than
    /// `max.compaction.lag.ms`.
    async fn is_overdue(
        &self,
        log: &Log,
        segments: &[SegmentView],
        first: Offset,
        config: &CompactionConfig,
    ) -> bool {
        let now_ms = self.reactor.wall_clock_ms();
        if config.max_compaction_lag_ms == i64::MAX {
            return false;
        }
        let (disk, dir) = (self.reactor.disk(), log.directory());
        for segment in segments.iter().filter(|segment| segment.end > first && segment.len > 0) {
            let path = FileKind::Segment.path(&dir, segment.base);
            let Ok(file) = disk.open(&path, OpenOptions::READ).await else { continue };
            if let Ok(Some(batch)) = header_at(&file, 0, segment.len).await
                && plan::is_overdue(batch.max_timestamp.0, config, now_ms)
            {
                return true;
            }
        }
        false
    }

    /// Finds the damaged ranges that made a round fail, so that they can be repaired.
    async fn locate_damage(&self, job: &Job) {
        for segment in &job.segments {
            let paced = async |bytes| self.pace.spend(&job.log, bytes).await;
            // The scan itself reports a segment that cannot be read.
            let _ = scrub_segment(&job.log, segment.base, paced).await;
        }
    }

    async fn clean(&self, job: &Job, map_bytes: u64) -> Option<Cleaned> {
        let (disk, dir) = (self.reactor.disk(), job.log.directory());
        let mut round = Round {
            job,
            settings: CleanerConfig { dedupe_buffer_bytes: map_bytes, ..*self.config.borrow() },
            pace: &self.pace,
            disk: &disk,
            dir: dir.clone(),
            now_ms: self.reactor.wall_clock_ms(),
            held_back_ms: self.reactor.held_back_ms(job.compaction.delete_retention_ms),
            hash_key: (self.reactor.random_u64(), self.reactor.random_u64()),
            expander: Expander::new(self.decompression.clone()),
        };
        let wanted = OffsetMap::bytes_for(job.dirty.keys_max(), round.settings.load_factor);
        self.round_bytes.set(wanted.min(map_bytes) + 2 * round.settings.io_buffer_bytes);
        let outcome = round.run().await;
        self.round_bytes.set(0);
        let log = dir.display();
        let done = match outcome {
            Ok(done) => done,
            Err(Failure::Changed) => return None,
            Err(Failure::Short(reason)) => {
                tracing::warn!(%log, reason, "compaction failed and will be retried");
                return None;
            }
            Err(Failure::Broken(reason)) => {
                mark_uncleanable(&job.log);
                tracing::error!(%log, reason, "compaction of this log is disabled until a restart");
                self.locate_damage(job).await;
                return None;
            }
        };
        let (from, to) = (job.dirty.first, done.end?);
        set_purge_at_ms(
            &job.log,
            plan::purge_time(done.latest_horizon, &job.compaction, round.now_ms),
        );
        if from == to {
            // Such rounds must not follow each other without the back-off.
            return None;
        }
        // A truncation lowers the checkpoint under this lock, and must not miss this write.
        let _files_guard = job.log.0.files_mutex.acquire().await;
        if !advance_cleaned(&job.log, to, job.truncations) {
            return None;
        }
        if let Err(error) = write_checkpoint(&disk, &dir, to).await {
            tracing::warn!(%log, %error, "cannot write the cleaner checkpoint, so the log will be \
                compacted again after a restart");
        }
        let (bytes_before, bytes_after) = (done.bytes_before, done.bytes_after);
        tracing::info!(%log, %from, %to, bytes_before, bytes_after, "compacted");
        Some(Cleaned { directory: dir, from, to, bytes_before, bytes_after })
    }
}
