//! Detects that a shard's commits have a standing queue, as CoDel (RFC 8289) does for packets. The
//! device is then the limit, and it may pay to write each byte once and sync its file.
//!
//! ```text
//! journal -> commits queue -> trial of writing once -> hold of the better route -> journal
//! ```
//!
//! A queue does not show whether the device lacks bandwidth or operations, so the trial finds out.
//! Nothing shows when the journal would keep up again, so a hold ends by the clock.

use std::time::Duration;

use crate::clock::Instant;

/// A commit has queued if it took this much longer than four times the shortest one. A busy shard
/// alone can delay a completion by a millisecond or two.
const QUEUED_MIN: Duration = Duration::from_millis(3);
/// No commit is that slow on an idle device. If all have been so far, they have all queued.
const SHORTEST_MAX: Duration = Duration::from_millis(5);
/// The queue stands once commits have queued for this much longer than they have not. CoDel asks
/// for an unbroken wait, but a volume with a rate limit alternates between bursts and pauses.
const INTERVAL: Duration = Duration::from_millis(200);
const TRIAL: Duration = Duration::from_millis(500);
/// Writing once takes a little over half as many bytes for a record. It is the worse route if the
/// device then writes less than this share of what it wrote for the journal.
const THROUGHPUT_SHARE_MIN: f64 = 0.6;
/// The next hold applies if a trial soon has the same result, because each try of the worse route
/// costs throughput.
const HOLDS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(16)];

#[derive(Default)]
pub(super) struct StandingQueue {
    pub(super) shortest_commit: Option<Duration>,
    /// The time in which commits have queued, less the time in which they have not.
    queued: Duration,
    counted_until: Instant,
    /// When the queue or the trial began, and the bytes that were written since.
    began: Instant,
    written_bytes: u64,
    /// During a trial, the bytes a second that were written before it.
    journal_throughput: Option<f64>,
    last_hold: Option<Hold>,
}

#[derive(Clone, Copy)]
struct Hold {
    end: Instant,
    writes_once: bool,
    /// Its place in [`HOLDS`].
    place: usize,
}

impl StandingQueue {
    pub(super) fn prefers_writing_once(&self, now: Instant) -> bool {
        self.journal_throughput.is_some() && now < self.began + TRIAL + HOLDS[0]
            || self.last_hold.is_some_and(|hold| hold.writes_once && now < hold.end)
    }

    pub(super) fn is_standing(&self, now: Instant) -> bool {
        self.prefers_writing_once(now) || self.last_hold.is_some_and(|hold| now < hold.end)
    }

    pub(super) fn commit_ended(&mut self, began: Instant, now: Instant) {
        let took = now - began;
        let shortest = *self.shortest_commit.insert(self.shortest_commit.unwrap_or(took).min(took));
        if took >= 4 * shortest.min(SHORTEST_MAX) + QUEUED_MIN {
            self.commit_queued(began, now);
        }
    }

    /// Notes that a commit has waited from `began` until `now`.
    pub(super) fn commit_queued(&mut self, began: Instant, now: Instant) {
        if self.is_standing(now) || self.journal_throughput.is_some() {
            return;
        }
        let began = began.max(self.counted_until);
        self.queued = self.queued.saturating_sub(began - self.counted_until);
        if self.queued.is_zero() {
            (self.began, self.written_bytes) = (began, 0);
        }
        // One pause of the device is no standing queue, however long it is.
        self.queued += (now - began).min(INTERVAL / 4);
        self.counted_until = now;
        if self.queued >= INTERVAL {
            self.journal_throughput = Some(self.throughput(now));
            (self.queued, self.began, self.written_bytes) = (Duration::ZERO, now, 0);
        }
    }

    /// Counts a write that has ended `now`. The first one after a trial decides it.
    pub(super) fn wrote(&mut self, bytes: u64, now: Instant) {
        self.written_bytes += bytes;
        let is_over = now >= self.began + TRIAL;
        let Some(before) = self.journal_throughput.take_if(|_| is_over) else { return };
        let writes_once = self.throughput(now) >= THROUGHPUT_SHARE_MIN * before;
        let last = HOLDS.len() - 1;
        let repeats = |hold: &Hold| hold.writes_once == writes_once && now < hold.end + HOLDS[last];
        let place = self.last_hold.filter(repeats).map_or(0, |hold| last.min(hold.place + 1));
        self.counted_until = self.began + TRIAL + HOLDS[place];
        self.last_hold = Some(Hold { end: self.counted_until, writes_once, place });
    }

    fn throughput(&self, now: Instant) -> f64 {
        self.written_bytes as f64 / (now - self.began).as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Shard {
        queue: StandingQueue,
        now: Instant,
        /// What the device writes in a millisecond for the journal, and for writing once.
        throughputs: [u64; 2],
    }

    impl Shard {
        fn new() -> Self {
            Self { queue: StandingQueue::default(), now: Instant::default(), throughputs: [10; 2] }
        }

        /// Repeats commits of these durations in milliseconds, back to back. Returns the share of
        /// the time in which logs wrote once.
        fn commit(&mut self, durations: &[u64], seconds: u64) -> f64 {
            let (start, mut once_ms) = (self.now, 0);
            for ms in durations.iter().cycle() {
                if self.now - start >= Duration::from_secs(seconds) {
                    break;
                }
                let (began, is_once) = (self.now, self.queue.prefers_writing_once(self.now));
                self.now = began + Duration::from_millis(*ms);
                self.queue.commit_ended(began, self.now);
                self.queue.wrote(ms * self.throughputs[usize::from(is_once)], self.now);
                once_ms += ms * u64::from(is_once);
            }
            Duration::from_millis(once_ms).div_duration_f64(self.now - start)
        }
    }

    #[test]
    fn a_device_that_lacks_bandwidth_gets_each_byte_once() {
        for durations in [&[1, 40][..], &[1, 1, 1, 1, 96], &[60]] {
            let mut shard = Shard::new();
            assert!(shard.commit(durations, 2) > 0.6, "{durations:?}");
            assert!(shard.commit(durations, 100) > 0.95, "{durations:?}");
        }
    }

    #[test]
    fn a_device_that_lacks_operations_keeps_the_journal() {
        let mut shard = Shard { throughputs: [10, 3], ..Shard::new() };
        assert!(shard.commit(&[1, 40], 100) < 0.05);
    }

    #[test]
    fn a_pause_during_a_trial_costs_only_the_shortest_hold() {
        let mut shard = Shard::new();
        shard.commit(&[1, 40], 60);
        shard.throughputs[1] = 0;
        while shard.queue.last_hold.is_some_and(|hold| hold.writes_once) {
            shard.commit(&[1, 40], 1);
        }
        shard.throughputs[1] = 10;
        assert!(shard.commit(&[1, 40], 10) > 0.75);
    }

    #[test]
    fn neither_single_pauses_nor_a_device_that_is_always_slow_make_a_queue() {
        let pauses: Vec<u64> = [3000].into_iter().chain([1; 100]).collect();
        assert_eq!(Shard::new().commit(&pauses, 100), 0.0);
        assert_eq!(Shard::new().commit(&[8, 12, 20], 100), 0.0);
    }

    #[test]
    fn the_queue_is_forgotten_soon_after_a_slow_period() {
        for (slow_seconds, forgotten_after) in [(1, 1), (3, 4), (600, 17)] {
            let mut shard = Shard::new();
            assert!(shard.commit(&[1, 100], slow_seconds) > 0.0);
            shard.commit(&[1], forgotten_after);
            assert_eq!(shard.commit(&[1], 10), 0.0);
        }
    }
}
