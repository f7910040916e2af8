//! The I/O scheduler of one device, which all shards of the process share. Commits come first:
//! `pacing` spaces them, and `budget` gives all other I/O the rate that does not delay them.
//! `headroom` says whether appends fit through the journal. All are plain functions over their
//! state, one `estimate` of the device, and `now`. [`crate::Device`] does the waiting.

mod budget;
mod deletions;
mod estimate;
mod headroom;
mod pacing;

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use crate::clock::Instant;
use crate::linux::{BlockCounters, BlockDevice};
use crate::sync::OneshotSender;
use budget::Budget;
use deletions::Deletions;
use estimate::QUEUED_MIN;
pub(crate) use estimate::{EVIDENCE_MAX, Estimate, QueueLimit};
use headroom::Headroom;
pub(crate) use headroom::Report;
use pacing::Pacing;

/// The latency of a larger commit depends on its size, so it says little about the device.
pub(crate) const SMALL_COMMIT_BYTES: usize = 64 << 10;

/// I/O that no client waits for, and that can delay commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackgroundWork {
    /// A checkpoint writes the page cache out, and syncs it.
    Checkpoint,
    /// A file is being freed.
    Deletion,
    /// A new journal file is being filled with zeros.
    ZeroFill,
}

impl BackgroundWork {
    const ALL: [Self; 3] = [Self::Checkpoint, Self::Deletion, Self::ZeroFill];

    pub(crate) fn name(self) -> &'static str {
        ["checkpoint", "deletion", "zero_fill"][self as usize]
    }
}

/// How long a shard has waited for a commit or a sync.
#[derive(Clone, Copy)]
pub(crate) struct Took {
    pub(crate) elapsed: Duration,
    /// The shard's CPU time meanwhile, if that was measured.
    pub(crate) computed: Option<Duration>,
}

impl Took {
    /// A busy shard notices a completion only after its turn. It also computes while the device
    /// really is slow, so no more than a few turns are left out.
    fn by_device(self) -> Duration {
        self.elapsed.saturating_sub(self.computed.unwrap_or_default().min(QUEUED_MIN))
    }
}

#[derive(Default)]
#[repr(C)]
pub(crate) struct Scheduler {
    /// The device needs no pacing. Shards then report only a sample of their commits, so that they
    /// do not contend for the lock.
    is_fast: AtomicBool,
    /// Counts the checkpoints that other shards may join.
    pub(crate) checkpoint_clock: AtomicU64,
    /// Keeps the lock off the cache line of the fields above, which rarely change.
    _padding: [u64; 16],
    state: Mutex<State>,
    /// How many shards are doing each kind of [`BackgroundWork`].
    pub(crate) background: [AtomicU32; BackgroundWork::ALL.len()],
    block_device: Option<BlockDevice>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) estimate: Estimate,
    pub(crate) pacing: Pacing,
    pub(crate) budget: Budget,
    pub(crate) headroom: Headroom,
    pub(crate) deletions: Deletions,
    /// When the scrub rate covers all that the scrubbers of the device have read.
    pub(crate) scrub_paid_at: Instant,
    /// The end and the duration of the last slow commit that was logged.
    pub(crate) logged_commit: (Instant, Duration),
    /// By directory, because a host without syncfs(2) syncs only the files below it.
    pub(crate) syncs: BTreeMap<PathBuf, SharedSyncs>,
}

impl State {
    /// Returns when a small commit may start: see [`Pacing::admit`].
    pub(crate) fn admit_commit(&mut self, now: Instant, has_queued: bool) -> Instant {
        self.pacing.admit(&self.estimate, now, has_queued)
    }

    pub(crate) fn admit_write(&mut self, now: Instant, bytes: u64) -> Instant {
        self.budget.admit_write(&self.estimate, now, bytes)
    }

    pub(crate) fn admit_read(&mut self, now: Instant, bytes: u64) -> Instant {
        self.budget.admit_read(&self.estimate, now, bytes)
    }

    pub(crate) fn admit_deletion(&mut self, now: Instant, bytes: u64) -> Instant {
        self.budget.admit_deletion(&self.estimate, now, bytes)
    }

    pub(crate) fn sync_ended(&mut self, now: Instant, bytes: u64, took: Took) {
        self.budget.commit_ended(&self.estimate, now, bytes, took.by_device());
    }

    pub(crate) fn background_rate(&self) -> u64 {
        self.budget.rate(&self.estimate)
    }

    pub(crate) fn report(&mut self, now: Instant, report: Report) {
        self.estimate.appended(now, report.appended_bytes);
        if report.appended_bytes > 0 {
            self.budget.note_activity(now);
        }
        self.headroom.report(&mut self.estimate, now, report);
    }
}

/// The syncs of the file system that the shards have asked for. They are numbered from 1.
#[derive(Default)]
pub(crate) struct SharedSyncs {
    pub(crate) started: u64,
    pub(crate) succeeded: u64,
    pub(crate) is_running: bool,
    pub(crate) failures: u64,
    pub(crate) error_code: i32,
    pub(crate) waiters: Vec<OneshotSender<()>>,
}

impl Scheduler {
    /// Returns the scheduler of the file system that holds `path`, or will hold it.
    pub(crate) fn of_path(path: &Path) -> Arc<Self> {
        static ALL: Mutex<BTreeMap<u64, Weak<Scheduler>>> = Mutex::new(BTreeMap::new());
        let mut candidates = path.ancestors().chain([Path::new(".")]);
        let Some(found) = candidates.find_map(|path| path.metadata().ok()) else {
            return Arc::default();
        };
        let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
        let known = all.entry(found.dev()).or_default();
        let new = || Self { block_device: BlockDevice::open(found.dev()), ..Self::default() };
        let scheduler = known.upgrade().unwrap_or_else(|| Arc::new(new()));
        *known = Arc::downgrade(&scheduler);
        scheduler
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `None` if the kernel does not count this device's requests, as with `queue/iostats` at 0.
    pub(crate) fn block_counters(&self) -> Option<BlockCounters> {
        self.block_device.as_ref()?.counters().filter(|counters| counters.written_bytes > 0)
    }

    pub(crate) fn background_work(&self) -> impl Iterator<Item = BackgroundWork> {
        let runs = |work: &BackgroundWork| self.background[*work as usize].load(Ordering::Relaxed);
        BackgroundWork::ALL.into_iter().filter(move |work| runs(work) > 0)
    }

    pub(crate) fn is_fast(&self) -> bool {
        self.is_fast.load(Ordering::Relaxed)
    }

    pub(crate) fn commit_ended(&self, now: Instant, bytes: usize, took: Took, is_weighed: bool) {
        let State { estimate, pacing, budget, .. } = &mut *self.lock();
        if is_weighed {
            estimate.weigh(took.elapsed, took.computed.unwrap_or_default());
        }
        if bytes <= SMALL_COMMIT_BYTES {
            estimate.small_commit_ended(took.elapsed);
        } else {
            estimate.large_commit_ended(took.elapsed);
        }
        estimate.appended(now, 0);
        pacing.commit_ended();
        budget.commit_ended(estimate, now, bytes as u64, took.by_device());
        if self.is_fast() != estimate.is_fast() {
            self.is_fast.store(estimate.is_fast(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_seen_before_there_are_small_commits() {
        const LARGE: usize = 2 * SMALL_COMMIT_BYTES;
        let us = Duration::from_micros;
        let cases: [(&[(usize, u64)], u64); 5] = [
            (&[(LARGE, 500), (LARGE, 10_000)], 5_000),
            // The only small commit has waited in the queue.
            (&[(LARGE, 500), (4096, 10_000)], 5_000),
            // These may be the best that the device can do.
            (&[(LARGE, 10_000), (LARGE, 12_000)], 23_000),
            (&[(4096, 500), (LARGE, 10_000)], 5_000),
            // Once the usual time is known, one lucky commit does not lower the limit.
            (&[(LARGE, 500), (4096, 1000), (4096, 1000), (4096, 1000)], 7_000),
        ];
        for (commits, queued_after_us) in cases {
            assert_eq!(queue_limit(commits).of(0), us(queued_after_us), "{commits:?}");
        }
    }

    fn queue_limit(commits: &[(usize, u64)]) -> QueueLimit {
        let scheduler = Scheduler::default();
        for &(bytes, took_us) in commits {
            let took = Took { elapsed: Duration::from_micros(took_us), computed: None };
            scheduler.lock().pacing.commit_began(Instant::default());
            scheduler.commit_ended(Instant::default(), bytes, took, false);
        }
        scheduler.lock().estimate.queue_limit()
    }

    #[test]
    fn a_queue_is_seen_after_the_first_commits_have_met_a_busy_drive() {
        const FULL: usize = 2 << 20;
        let (busy, full_group) = ([(4096, 40_000); 10], Duration::from_millis(10));
        assert!(queue_limit(&busy).of(FULL) < full_group);
        // One commit after the drive has calmed down is enough for groups of any size.
        assert!(queue_limit(&[&busy[..], &[(FULL / 16, 400)]].concat()).of(0) < full_group);
        let always_slow = queue_limit(&[(4096, 8000); 100]);
        assert!(always_slow.of(FULL) > full_group, "this drive's commits take that long");
    }

    #[test]
    fn the_turns_of_a_busy_shard_do_not_lower_the_budget_but_a_slow_drive_does() {
        for (elapsed_us, is_lowered) in [(1500, false), (20_000, true)] {
            let (scheduler, mut now) = (Scheduler::default(), Instant::default());
            let at_start = scheduler.lock().background_rate();
            for number in 0..1000 {
                let elapsed = Duration::from_micros(if number % 3 == 0 { 25 } else { elapsed_us });
                now = now + elapsed;
                scheduler.lock().admit_read(now, 1);
                scheduler.lock().pacing.commit_began(now);
                scheduler.commit_ended(now, 4096, Took { elapsed, computed: Some(elapsed) }, true);
            }
            assert_eq!(scheduler.lock().background_rate() < at_start, is_lowered);
        }
    }
}
