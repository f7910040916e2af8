//! Detects that a shard's commits have a standing queue, as CoDel (RFC 8289) does for packets. The
//! device may then be the limit. `scheduler/headroom.rs` finds out, and decides what follows.

use std::time::Duration;

use crate::clock::Instant;
use crate::scheduler::Report;

/// The queue stands once commits have queued for this much longer than they have not. CoDel asks
/// for an unbroken wait, but a volume with a rate limit alternates between bursts and pauses.
const INTERVAL: Duration = Duration::from_millis(200);

/// One pause of the device is no standing queue, however long it is, so it counts for this long.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// The queue of all commits that have waited, and that of those which waited for [`WAIT_MAX`].
#[derive(Default)]
pub(super) struct Queues {
    standing: StandingQueue,
    deep: StandingQueue,
}

impl Queues {
    /// Notes that a commit has waited from `began` until `now`, and adds what follows to `report`.
    pub(super) fn commit_queued(&mut self, began: Instant, now: Instant, report: &mut Report) {
        report.has_standing_queue |= self.standing.commit_queued(began, now);
        report.has_deep_queue |= now - began >= WAIT_MAX && self.deep.commit_queued(began, now);
    }
}

#[derive(Default)]
struct StandingQueue {
    /// The time in which commits have queued, less the time in which they have not.
    queued: Duration,
    counted_until: Instant,
}

impl StandingQueue {
    /// Notes that a commit has waited from `began` until `now`. Returns whether the queue stands.
    fn commit_queued(&mut self, began: Instant, now: Instant) -> bool {
        let began = began.max(self.counted_until);
        let earlier = self.queued.saturating_sub(began - self.counted_until);
        self.queued = (earlier + (now - began).min(WAIT_MAX)).min(INTERVAL);
        self.counted_until = now;
        self.queued == INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheduler::Estimate;

    /// Repeats commits of these durations in milliseconds, back to back, for 100 s. Returns when a
    /// queue first stood.
    fn first_queue_ms(durations: &[u64]) -> Option<u128> {
        let (mut queue, mut now) = (StandingQueue::default(), Instant::default());
        let mut drive = Estimate::default();
        let commits = durations.iter().cycle().map(|ms| {
            let (began, took) = (now, Duration::from_millis(*ms));
            now = began + took;
            drive.small_commit_ended(took);
            let stands = took >= drive.queue_limit().of(0) && queue.commit_queued(began, now);
            (stands, (now - Instant::default()).as_millis())
        });
        commits.take_while(|(_, ms)| *ms < 100_000).find(|(stands, _)| *stands).map(|(_, ms)| ms)
    }

    #[test]
    fn commits_that_mostly_wait_make_a_queue() {
        for durations in [&[1, 40][..], &[1, 1, 1, 1, 96], &[60]] {
            let first = first_queue_ms(durations);
            assert!(first.is_some_and(|ms| (200..=500).contains(&ms)), "{durations:?}: {first:?}");
        }
    }

    #[test]
    fn only_several_long_waits_in_a_row_make_a_queue_deep() {
        for (waits_ms, is_deep) in
            [(&[20; 50][..], false), (&[900, 20, 20, 900], false), (&[96; 4], true)]
        {
            let (mut queues, mut report) = (Queues::default(), Report::default());
            let mut now = Instant::default();
            for ms in waits_ms {
                let began = now;
                now = began + Duration::from_millis(*ms);
                queues.commit_queued(began, now, &mut report);
            }
            assert_eq!(report.has_deep_queue, is_deep, "{waits_ms:?}");
        }
    }

    #[test]
    fn neither_single_pauses_nor_a_device_that_is_always_slow_make_a_queue() {
        let pauses: Vec<u64> = [3000].into_iter().chain([1; 100]).collect();
        assert_eq!(first_queue_ms(&pauses), None);
        assert_eq!(first_queue_ms(&[8, 12, 20]), None);
    }
}
