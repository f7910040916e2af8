//! The rate of a device's background I/O. It halves while that I/O delays commits, and grows while
//! it does not. It never falls below twice the rate of appends, so the work keeps up.

use std::time::Duration;

use super::SMALL_COMMIT_BYTES;
use super::estimate::Estimate;
use crate::clock::Instant;

const MIB: u64 = 1 << 20;
/// In bytes a second.
const RATE_MIN: u64 = 32 * MIB;
const RATE_AT_START: u64 = 128 * MIB;
const RATE_MAX: u64 = 16 << 30;
/// How often the rate is adjusted.
const INTERVAL: Duration = Duration::from_millis(100);
/// After this time without a commit or an append, nothing can be delayed, and nothing waits.
const IDLE: Duration = Duration::from_secs(1);
/// No read or write waits longer, however many others do.
const WAIT_MAX: Duration = Duration::from_millis(250);
/// The rate halves if more than one in so many commits of an interval were slow.
const SLOW_ONE_IN: u32 = 20;
/// Reading or freeing a byte costs this fraction of writing it.
const CHEAP_FRACTION: u64 = 4;
/// A deletion pauses this many times as long as its last step took.
const DELETION_PAUSES: u32 = 3;
/// However many bytes wait for deletion, the budget alone would not keep them for longer. The
/// pauses still apply.
const DELETION_BACKLOG_SECONDS: u64 = 60;

pub(crate) struct Budget {
    /// The bytes of files that wait for their deletion.
    pub(crate) deletion_backlog: u64,
    rate: u64,
    active_until: Instant,
    /// Until then, an interval without a commit may be one in which a commit was held up.
    commits_until: Instant,
    /// Until then, background I/O counts as running.
    background_until: Instant,
    /// When the I/O that was admitted so far is paid for.
    paid_at: Instant,
    next_deletion: Instant,
    /// How long the last step of a deletion took.
    deletion_step: Duration,
    interval: Interval,
}

#[derive(Default)]
struct Interval {
    began: Instant,
    commits: u32,
    slow_commits: u32,
    has_background: bool,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            deletion_backlog: 0,
            rate: RATE_AT_START,
            active_until: Instant::default(),
            commits_until: Instant::default(),
            background_until: Instant::default(),
            paid_at: Instant::default(),
            next_deletion: Instant::default(),
            deletion_step: Duration::ZERO,
            interval: Interval::default(),
        }
    }
}

fn time_for(bytes: u64, rate: u64) -> Duration {
    Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / rate.max(1))
}

impl Budget {
    /// In bytes a second.
    pub(crate) fn rate(&self, drive: &Estimate) -> u64 {
        self.rate.max(2 * drive.append_rate())
    }

    /// Returns whether the durations of commits decide anything now.
    pub(crate) fn has_background(&self, now: Instant) -> bool {
        now < self.background_until
    }

    /// Judges a group of the journal, or a sync of segments, that `took` so long for `bytes`.
    pub(crate) fn commit_ended(
        &mut self,
        drive: &Estimate,
        now: Instant,
        bytes: u64,
        took: Duration,
    ) {
        let mut limit = drive.delayed_after();
        if bytes > SMALL_COMMIT_BYTES as u64 {
            // The device may have more bandwidth than it has shown, but this much is no delay yet.
            limit += time_for(bytes, (drive.bandwidth() as u64).max(RATE_MIN));
        }
        self.interval.commits += 1;
        self.interval.slow_commits += u32::from(took > limit);
        self.commits_until = now + IDLE;
        self.note_activity(now);
    }

    /// Returns when `bytes` may be written.
    pub(crate) fn admit_write(&mut self, drive: &Estimate, now: Instant, bytes: u64) -> Instant {
        if now >= self.active_until {
            return now;
        }
        (self.interval.has_background, self.background_until) = (true, now + IDLE);
        let start = self.paid_at.clamp(now, now + WAIT_MAX);
        self.paid_at = start + time_for(bytes, self.rate(drive));
        start
    }

    /// Returns when `bytes` may be read.
    pub(crate) fn admit_read(&mut self, drive: &Estimate, now: Instant, bytes: u64) -> Instant {
        self.admit_write(drive, now, bytes / CHEAP_FRACTION)
    }

    /// Returns when the blocks of `bytes` may be freed. The cost of that is the file system's
    /// commit and the device's discard, so the gap also follows the measured time of a step.
    pub(crate) fn admit_deletion(&mut self, drive: &Estimate, now: Instant, bytes: u64) -> Instant {
        if now >= self.active_until {
            return now;
        }
        (self.interval.has_background, self.background_until) = (true, now + IDLE);
        let keeping_up = time_for(bytes, 2 * drive.append_rate());
        let gap = (self.deletion_step * (DELETION_PAUSES + 1)).min(keeping_up).min(WAIT_MAX);
        let start = self.next_deletion.max(now);
        let rate =
            self.rate(drive).max(self.deletion_backlog / DELETION_BACKLOG_SECONDS / CHEAP_FRACTION);
        self.next_deletion = start + gap.max(time_for(bytes / CHEAP_FRACTION, rate));
        start
    }

    pub(crate) fn deletion_step_ended(&mut self, took: Duration) {
        self.deletion_step = took;
    }

    /// Notes a commit or an append, which background work could delay.
    pub(crate) fn note_activity(&mut self, now: Instant) {
        self.active_until = now + IDLE;
        if now - self.interval.began < INTERVAL {
            return;
        }
        let ended = std::mem::take(&mut self.interval);
        self.interval.began = now;
        if ended.has_background && (ended.commits > 0 || now >= self.commits_until) {
            let is_disturbing = ended.slow_commits * SLOW_ONE_IN > ended.commits;
            let rate = if is_disturbing { self.rate / 2 } else { self.rate + self.rate / 8 };
            self.rate = rate.clamp(RATE_MIN, RATE_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Runs three seconds of background writes beside commits that take `took`.
    fn after(took: Duration, appended_each_ms: u64) -> (Budget, Estimate, Instant) {
        let (mut budget, mut drive, mut now) = <(Budget, Estimate, Instant)>::default();
        drive.small_commit_ended(MS / 4);
        for _ in 0..3000 {
            now = now + MS;
            drive.appended(now, appended_each_ms);
            budget.commit_ended(&drive, now, 4096, took);
            budget.admit_write(&drive, now, 1);
        }
        (budget, drive, now + MS)
    }

    fn rate_after(took: Duration, appended_each_ms: u64) -> u64 {
        let (budget, drive, _) = after(took, appended_each_ms);
        budget.rate(&drive)
    }

    #[test]
    fn the_rate_follows_the_latency_of_commits_and_keeps_up_with_appends() {
        assert!(rate_after(MS / 4, 0) > 16 * RATE_AT_START);
        assert_eq!(rate_after(5 * MS, 0), RATE_MIN);
        assert_eq!(rate_after(5 * MS, MIB).div_ceil(MIB), 2000);
    }

    #[test]
    fn a_large_commit_is_slow_only_beyond_the_time_of_its_bytes() {
        for (took_ms, is_slow) in [(10, false), (20, true), (800, true)] {
            let (mut budget, mut drive, mut now) = <(Budget, Estimate, Instant)>::default();
            drive.raise(100.0 * MIB as f64);
            for ms in 0..5000 {
                now = now + MS;
                if ms % took_ms == 0 {
                    budget.commit_ended(&drive, now, MIB, took_ms * MS);
                }
                // Appends go on while a commit waits.
                budget.note_activity(now);
                budget.admit_write(&drive, now, 1);
            }
            assert_eq!(budget.rate(&drive), if is_slow { RATE_MIN } else { RATE_MAX }, "{took_ms}");
        }
    }

    #[test]
    fn nothing_starves_and_nothing_waits_on_an_idle_device() {
        let (mut budget, drive, now) = after(5 * MS, 0);
        assert_eq!(budget.admit_write(&drive, now, RATE_MIN / 8), now);
        assert_eq!(budget.admit_write(&drive, now, 100 * RATE_MIN), now + 125 * MS);
        assert_eq!(budget.admit_read(&drive, now, 1), now + WAIT_MAX);
        assert_eq!(budget.admit_write(&drive, now + IDLE, 1), now + IDLE);
    }

    #[test]
    fn a_large_backlog_is_deleted_as_fast_as_the_pauses_allow() {
        for (backlog, gap_us) in [(1 << 30, 31_250), (60 << 30, 3906), (10 << 40, 2000)] {
            let (mut budget, drive, now) = after(5 * MS, 0);
            budget.deletion_backlog = backlog;
            budget.deletion_step_ended(MS / 2);
            let [first, second] = [(); 2].map(|()| budget.admit_deletion(&drive, now, 4 * MIB));
            assert_eq!((second - first).as_micros(), gap_us);
        }
    }

    #[test]
    fn slow_deletions_pause_unless_appends_would_outrun_them() {
        for (appended_each_ms, gap_ms) in [(0, 80), (MIB / 10, 20)] {
            let (mut budget, drive, now) = after(MS / 4, appended_each_ms);
            budget.deletion_step_ended(20 * MS);
            let [first, second] = [(); 2].map(|()| budget.admit_deletion(&drive, now, 4 * MIB));
            assert_eq!((first, (second - first).as_millis()), (now, gap_ms));
        }
    }
}
