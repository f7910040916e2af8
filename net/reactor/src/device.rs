//! A shard's handle of a device's I/O scheduler (`scheduler.rs`). It also tracks the operations
//! that the shard waits for, by which a hung device is recognised.

mod deletion;
mod flight_record;
mod read_budget;
mod shared_sync;
mod standing_queue;

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::clock::Instant;
use crate::direct::DirectFile;
use crate::durations::Durations;
use crate::linux::ThreadUsage;
use crate::reactor::Reactor;
use crate::scheduler::{
    BackgroundWork, EVIDENCE_MAX, QueueLimit, Report, SMALL_COMMIT_BYTES, Scheduler, Took,
};
use crate::semaphore::Semaphore;
use crate::side::Side;
use crate::sync::Notify;
pub use deletion::PendingDeletion;
pub use flight_record::{FlightRecord, SlowCause, SlowCommits};
pub use read_budget::ReadBudget;
use standing_queue::Queues;

/// On a fast device, one in so many commits is reported to the shared scheduler.
const SAMPLED_ONE_IN: u32 = 16;
/// After this time without a completion, an inline write would probably block, too.
const STUCK: Duration = Duration::from_millis(100);
/// A shard reports its appends and writes at most this often, since that takes a lock.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);
/// A volume with a rate limit may let the writes of this time pass at once.
const BURST: Duration = Duration::from_millis(100);
/// The journal takes a sync's last partial block, so less than a block saves nothing.
const BREAK_EVEN_BYTES: u64 = DirectFile::BLOCK_BYTES as u64;

/// The device of one directory, as one shard uses it. Clones are the same handle. All handles of a
/// file system share one scheduler.
#[derive(Clone)]
pub struct Device(Rc<Handle>);

struct Handle {
    reactor: Reactor,
    directory: PathBuf,
    scheduler: Arc<Scheduler>,
    stats: RefCell<DeviceStats>,
    commits: Cell<u32>,
    syncs: Cell<u32>,
    queue: RefCell<Queues>,
    /// See [`DeviceEstimate::flush_time`].
    shortest_commit: Cell<Option<Duration>>,
    /// See [`DeviceEstimate::sync_time`].
    sync_time: Cell<Duration>,
    /// What the scheduler hears of next, and from when on.
    unreported: Cell<Report>,
    next_report: Cell<Instant>,
    /// The scheduler's response to the last report.
    prefers_writing_once: Cell<bool>,
    written_max: Cell<u64>,
    queue_limit: Cell<QueueLimit>,
    has_background: Cell<bool>,
    /// Indexed by [`Lane`], each with the time of its last progress.
    lanes: [Cell<(Progress, Instant)>; 2],
    began_operation: Notify,
    is_hung: Cell<bool>,
    /// A recent reading of the shard's thread, and its time.
    usage: Cell<(Instant, ThreadUsage)>,
    /// Held while a file is freed.
    deleting: Semaphore,
    /// How many shared syncs had failed before this handle was made.
    earlier_sync_failures: u64,
}

/// A kind of operation. Writes to the page cache go on for a while when flushes do not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lane {
    /// Syncs and direct writes.
    Flush,
    /// Writes to the page cache, by a worker.
    Write,
}

/// The operations of one [`Lane`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Operations that are running.
    pub in_flight: u32,
    /// Operations that have ended, with or without an error.
    pub completed: u64,
}

/// What one [`Device`] handle has measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeviceStats {
    /// The durations of commits.
    pub commits: Durations,
    /// Commits that waited for their window.
    pub paced_commits: u64,
    /// How long background I/O waited for the budget, in total.
    pub background_wait: Duration,
    /// Commits that took 50 ms or more.
    pub slow_commits: SlowCommits,
}

/// What a shard has seen of a device's speed.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct DeviceEstimate {
    /// The most that all shards have written in a second. `None` until commits have had a standing
    /// queue, or a bandwidth is assumed.
    pub bytes_per_second: Option<f64>,
    /// The duration of the last group of syncs, divided by its files.
    pub sync_time: Duration,
    /// The shortest commit so far.
    pub flush_time: Option<Duration>,
    /// See [`Device::break_even_bytes`].
    pub break_even_bytes: Option<u64>,
    /// Appends need all of the device's bandwidth or IOPS.
    pub is_saturated: bool,
}

/// A tracked operation. It ends when this is dropped.
#[must_use = "dropping it ends the operation"]
pub struct Operation<'a> {
    device: &'a Device,
    lane: Lane,
    began: Instant,
    /// For a commit: its size, and whether the scheduler knows of it.
    commit: Option<(usize, bool)>,
    /// For some commits: the shard's CPU time when it began.
    cpu_time: Option<Duration>,
    /// Whether it counts for the verdict on the device's speed.
    is_weighed: bool,
}

/// See [`Device::begin_syncs`].
#[derive(Clone, Copy)]
pub struct Syncs {
    began: Instant,
    cpu_time: Option<Duration>,
}

/// Counts as running [`BackgroundWork`] until it is dropped.
struct Working(Arc<Scheduler>, BackgroundWork);

impl Drop for Working {
    fn drop(&mut self) {
        self.0.background[self.1 as usize].fetch_sub(1, Relaxed);
    }
}

impl Device {
    /// Returns a new handle for the device of `directory`, which need not exist yet.
    pub fn new(reactor: &Reactor, directory: &Path) -> Self {
        let scheduler = match &reactor.0 {
            Side::Uring(_) | Side::Epoll(_) => Scheduler::of_path(directory),
            Side::Sim(shard) => shard.scheduler(directory),
        };
        let earlier_sync_failures =
            scheduler.lock().syncs.get(directory).map_or(0, |it| it.failures);
        let queue_limit = Cell::new(scheduler.lock().estimate.queue_limit());
        Self(Rc::new(Handle {
            earlier_sync_failures,
            reactor: reactor.clone(),
            directory: directory.to_owned(),
            scheduler,
            stats: RefCell::default(),
            commits: Cell::default(),
            syncs: Cell::default(),
            queue: RefCell::default(),
            shortest_commit: Cell::default(),
            sync_time: Cell::default(),
            unreported: Cell::default(),
            next_report: Cell::default(),
            prefers_writing_once: Cell::default(),
            written_max: Cell::default(),
            queue_limit,
            has_background: Cell::default(),
            lanes: Default::default(),
            began_operation: Notify::new(),
            is_hung: Cell::new(false),
            usage: Cell::default(),
            deleting: Semaphore::default(),
        }))
    }

    /// Returns how long a commit of `bytes` should wait for more entries. `has_queued` says whether
    /// its entries arrived during the shard's previous commit. Ask once for each commit.
    pub fn commit_delay(&self, bytes: usize, has_queued: bool) -> Duration {
        if bytes > SMALL_COMMIT_BYTES || self.0.scheduler.is_fast() {
            return Duration::ZERO;
        }
        let now = self.0.reactor.coarse_now();
        let delay = self.0.scheduler.lock().admit_commit(now, has_queued) - now;
        self.0.stats.borrow_mut().paced_commits += u64::from(!delay.is_zero());
        delay
    }

    /// Tracks a durable write of `bytes` for which clients wait.
    pub fn begin_commit(&self, bytes: usize) -> Operation<'_> {
        let number = self.0.commits.replace(self.0.commits.get().wrapping_add(1));
        let is_sampled = number < EVIDENCE_MAX || number.is_multiple_of(SAMPLED_ONE_IN);
        let is_reported = is_sampled || !self.is_fast();
        let mut operation = self.begin(Lane::Flush);
        if is_reported {
            self.0.scheduler.lock().pacing.commit_began(operation.began);
        }
        operation.commit = Some((bytes, is_reported));
        // Reading the CPU time is a system call.
        operation.is_weighed = is_sampled && bytes <= SMALL_COMMIT_BYTES;
        let needs_cpu_time = operation.is_weighed || is_reported && self.0.has_background.get();
        operation.cpu_time = needs_cpu_time.then(|| self.0.reactor.cpu_time());
        operation
    }

    /// Returns whether a small commit takes the device less than 60 µs.
    pub fn is_fast(&self) -> bool {
        self.0.scheduler.is_fast()
    }

    /// Tracks an operation that a working device completes promptly.
    pub fn begin(&self, lane: Lane) -> Operation<'_> {
        let (cell, began) = (&self.0.lanes[lane as usize], self.0.reactor.now());
        let (mut progress, since) = cell.get();
        progress.in_flight += 1;
        cell.set((progress, if progress.in_flight == 1 { began } else { since }));
        self.0.began_operation.notify_all();
        Operation { device: self, lane, began, commit: None, cpu_time: None, is_weighed: false }
    }

    /// Names `work` in the records of slow commits, on all shards, until the result is dropped.
    #[must_use = "dropping it ends the work"]
    pub fn begin_background(&self, work: BackgroundWork) -> impl Sized + use<> {
        self.0.scheduler.background[work as usize].fetch_add(1, Relaxed);
        Working(self.0.scheduler.clone(), work)
    }

    /// Returns the state of a lane.
    pub fn progress(&self, lane: Lane) -> Progress {
        self.0.lanes[lane as usize].get().0
    }

    /// Waits until the next tracked operation begins.
    pub async fn next_operation(&self) {
        self.0.began_operation.notified().await;
    }

    /// Says whether the device hangs, which another shard may have noticed.
    pub fn set_hung(&self, is_hung: bool) {
        self.0.is_hung.set(is_hung);
    }

    /// Waits while the device is known to hang. A write to the page cache of a frozen file system
    /// would block the whole shard.
    pub async fn wait_while_hung(&self) {
        while self.0.is_hung.get() {
            self.0.reactor.sleep(STUCK).await;
        }
    }

    /// Returns whether the device hangs, or some lane has had no completion for unusually long.
    pub fn is_stuck(&self, now: Instant) -> bool {
        let mut lanes = self.0.lanes.iter().map(Cell::get);
        self.0.is_hung.get()
            || lanes.any(|(progress, since)| progress.in_flight > 0 && now - since >= STUCK)
    }

    /// Counts appended bytes, with which background work has to keep up.
    pub fn appended(&self, bytes: u64) {
        self.report(|report| report.appended_bytes += bytes);
    }

    /// Counts the part of [`Device::appended`] that bypasses the journal.
    pub fn bypassed(&self, bytes: u64) {
        self.report(|report| report.bypassed_bytes += bytes);
    }

    /// Counts bytes that were written to the device, other than by a commit.
    pub fn wrote(&self, bytes: u64) {
        self.report(|report| report.written_bytes += bytes);
    }

    /// Reports that `bytes` were written and synced from `began` until now, which shows that the
    /// device has at least that bandwidth.
    pub fn wrote_file(&self, bytes: u64, began: Instant) {
        let took = self.0.reactor.now() - began + BURST;
        self.0.scheduler.lock().estimate.raise(bytes as f64 / took.as_secs_f64());
    }

    fn report(&self, count: impl FnOnce(&mut Report)) {
        let (mut report, now) = (self.0.unreported.take(), self.0.reactor.coarse_now());
        count(&mut report);
        if now < self.0.next_report.get() {
            return self.0.unreported.set(report);
        }
        self.0.next_report.set(now + REPORT_INTERVAL);
        let mut state = self.0.scheduler.lock();
        state.report(now, report);
        self.0.prefers_writing_once.set(state.headroom.prefers_writing_once());
        self.0.written_max.set(state.estimate.bandwidth() as u64);
        self.0.queue_limit.set(state.estimate.queue_limit());
        self.0.has_background.set(state.budget.has_background(now));
    }

    /// Notes the beginning of a group of syncs, for [`Device::synced`].
    pub fn begin_syncs(&self) -> Syncs {
        let cpu_time = self.0.has_background.get().then(|| self.0.reactor.cpu_time());
        Syncs { began: self.0.reactor.now(), cpu_time }
    }

    /// Reports that clients have waited for `bytes` to be written and synced in so many `files`.
    /// Background work yields to such syncs as it does to commits.
    pub fn synced(&self, syncs: Syncs, files: usize, bytes: u64) {
        let now = self.0.reactor.now();
        self.0.sync_time.set((now - syncs.began).div_f64(files.max(1) as f64));
        let number = self.0.syncs.replace(self.0.syncs.get().wrapping_add(1));
        let is_sampled = number.is_multiple_of(SAMPLED_ONE_IN) || !self.is_fast();
        // The time of a small sync is that of the file system's own commit.
        if is_sampled && bytes > SMALL_COMMIT_BYTES as u64 {
            let took = self.took(now - syncs.began, syncs.cpu_time);
            self.0.scheduler.lock().sync_ended(now, bytes, took);
        }
    }

    /// `cpu_time` is the shard's at the beginning.
    fn took(&self, elapsed: Duration, cpu_time: Option<Duration>) -> Took {
        Took { elapsed, computed: cpu_time.map(|at| self.0.reactor.cpu_time().saturating_sub(at)) }
    }

    /// Reports that appends have waited for a commit to begin, from `began` until now.
    pub fn appends_queued(&self, began: Instant) {
        let now = self.0.reactor.now();
        self.report(|report| self.0.queue.borrow_mut().commit_queued(began, now, report));
    }

    /// Raises [`DeviceEstimate::bytes_per_second`] to a bandwidth that was measured beforehand.
    pub fn assume_bandwidth(&self, bytes_per_second: u64) {
        self.0.scheduler.lock().estimate.assume(bytes_per_second as f64);
    }

    /// Returns from how many bytes on a sync of their file should replace the journal. `None`
    /// unless `Device::prefers_writing_once`.
    pub fn break_even_bytes(&self) -> Option<u64> {
        self.prefers_writing_once().then_some(BREAK_EVEN_BYTES)
    }

    /// Returns whether the device lacks the bandwidth to write the current appends twice.
    pub(crate) fn prefers_writing_once(&self) -> bool {
        self.0.prefers_writing_once.get()
    }

    /// Returns the bytes a second that the device has shown so far. It may be capable of more.
    pub fn shown_bandwidth(&self) -> u64 {
        self.0.written_max.get()
    }

    /// Returns what this shard has seen of the device's speed.
    pub fn estimate(&self) -> DeviceEstimate {
        // An idle shard would otherwise show its last decision for ever.
        self.report(|_| ());
        let state = self.0.scheduler.lock();
        DeviceEstimate {
            bytes_per_second: state.estimate.limit(),
            sync_time: self.0.sync_time.get(),
            flush_time: self.0.shortest_commit.get(),
            break_even_bytes: self.break_even_bytes(),
            is_saturated: state.headroom.is_saturated(self.0.reactor.coarse_now()),
        }
    }

    /// Returns how often a shard has called [`Device::announce_checkpoint`].
    pub fn checkpoint_clock(&self) -> u64 {
        self.0.scheduler.checkpoint_clock.load(Relaxed)
    }

    /// Tells the other shards that this one begins a checkpoint. If they take theirs now, they
    /// share its sync.
    pub fn announce_checkpoint(&self) {
        self.0.scheduler.checkpoint_clock.fetch_add(1, Relaxed);
    }

    /// Returns whether [`Device::sync_file_system`] is known to sync file by file.
    pub fn syncs_each_file(&self) -> bool {
        !matches!(self.0.reactor.0, Side::Sim(_))
            && crate::linux::FileSystems::syncs_each_file(&self.0.directory)
    }

    /// Waits until the budget allows a background write of `bytes`.
    pub async fn admit_write(&self, bytes: u64) {
        let start = self.0.scheduler.lock().admit_write(self.0.reactor.now(), bytes);
        self.wait_until(start).await;
    }

    /// Waits until the budget allows a read of `bytes` that the page cache does not have.
    pub async fn admit_read(&self, bytes: u64) {
        let start = self.0.scheduler.lock().admit_read(self.0.reactor.now(), bytes);
        self.wait_until(start).await;
    }

    /// Waits until `bytes` fit in a scrub rate that all shards share on this device, and in the
    /// budget of reads. Time in which nothing was scrubbed allows no burst afterwards.
    pub async fn admit_scrub(&self, bytes: u64, bytes_per_second: u64) {
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(bytes_per_second.max(1));
        let cost = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        let paid_at = {
            let mut state = self.0.scheduler.lock();
            state.scrub_paid_at = state.scrub_paid_at.max(self.0.reactor.now()) + cost;
            state.scrub_paid_at
        };
        self.0.reactor.sleep_until(paid_at).await;
        self.admit_read(bytes).await;
    }

    /// Returns the budget of background writes beside commits, in bytes a second.
    pub fn background_rate(&self) -> u64 {
        self.0.scheduler.lock().background_rate()
    }

    /// Returns what this handle has measured.
    pub fn stats(&self) -> DeviceStats {
        *self.0.stats.borrow()
    }

    async fn wait_until(&self, start: Instant) {
        let wait = start - self.0.reactor.now();
        if !wait.is_zero() {
            self.0.stats.borrow_mut().background_wait += wait;
            self.0.reactor.sleep_until(start).await;
        }
    }
}

impl Drop for Operation<'_> {
    fn drop(&mut self) {
        let handle = &self.device.0;
        let (cell, now) = (&handle.lanes[self.lane as usize], handle.reactor.now());
        let Progress { in_flight, completed } = cell.get().0;
        cell.set((Progress { in_flight: in_flight - 1, completed: completed + 1 }, now));
        let took = now - self.began;
        let limit = handle.queue_limit.get().of(self.commit.map_or(0, |(bytes, _)| bytes));
        let has_queued = self.lane == Lane::Flush && took >= limit;
        if has_queued {
            self.device.report(|report| report.has_queued = true);
        }
        let Some((bytes, is_reported)) = self.commit else { return };
        handle.stats.borrow_mut().commits.add(took);
        handle.shortest_commit.set(Some(handle.shortest_commit.get().unwrap_or(took).min(took)));
        self.device.report(|report| {
            report.written_bytes += bytes as u64;
            report.committed_bytes += bytes as u64;
            if has_queued {
                handle.queue.borrow_mut().commit_queued(self.began, now, report);
            }
        });
        if is_reported {
            let took = self.device.took(took, self.cpu_time);
            handle.scheduler.commit_ended(now, bytes, took, self.is_weighed);
        }
    }
}
