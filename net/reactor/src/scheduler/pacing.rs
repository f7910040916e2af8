//! Spaces small commits so that they keep a device at most half busy. Back-to-back flushes exhaust
//! volumes with an IOPS limit and virtual disks, which then pause for many milliseconds.
//!
//! Commits start in windows. The shards that start within one window share the device's flush.

use std::time::Duration;

use crate::clock::Instant;

/// A device that commits faster has no cache to flush, and a timer would cost more than it saves.
const FAST_SERVICE: Duration = Duration::from_micros(100);
/// On a slow device the groups are large enough without a longer gap.
const GAP_MAX: Duration = Duration::from_millis(1);
/// Windows that were not used add up for this long, so that bursts of a light load do not wait.
const BURST: Duration = Duration::from_millis(10);
/// Commits are paced only this long after two requests overlapped. A lone request has nobody to
/// share a group with.
const OVERLAP_MEMORY: Duration = Duration::from_millis(100);
/// So many commits in a row change the verdict on a device's speed.
pub(crate) const EVIDENCE_MAX: u32 = 16;

#[derive(Default)]
pub(crate) struct Pacing {
    /// The time of a small commit on the undisturbed device. Zero before the first one.
    service: Duration,
    /// Rises with commits that show a slow device, and falls with others. `None` before the first.
    slow_evidence: Option<u32>,
    in_flight: u32,
    last_began: Instant,
    overlap_until: Instant,
    /// The start of the latest window, which may lie in the future.
    window: Instant,
    /// When the next window would start without credit for bursts.
    next_window: Instant,
}

impl Pacing {
    pub(crate) fn service(&self) -> Duration {
        self.service
    }

    pub(crate) fn is_fast(&self) -> bool {
        !self.service.is_zero() && self.service < FAST_SERVICE
            || self.slow_evidence.is_some_and(|evidence| evidence <= EVIDENCE_MAX / 2)
    }

    /// Judges the device by a small commit, during which its shard `computed` for so long. A busy
    /// shard notices a completion only after its turn, so `service` may overstate the device's
    /// time. Only a commit for which the shard has waited shows a slow device.
    pub(crate) fn weigh(&mut self, took: Duration, computed: Duration) {
        let evidence = self.slow_evidence.unwrap_or(EVIDENCE_MAX / 2);
        if took < FAST_SERVICE {
            self.slow_evidence = Some(evidence.saturating_sub(4));
        } else if took.saturating_sub(computed) >= FAST_SERVICE {
            self.slow_evidence = Some((evidence + 1).min(EVIDENCE_MAX));
        } else if self.is_fast() {
            // Otherwise the rare pauses of a fast device would add up while the shard stays busy.
            self.slow_evidence = Some(evidence.saturating_sub(1));
        }
    }

    /// Returns when a small commit may start. `has_queued`: its entries arrived during the
    /// previous commit of its shard.
    pub(crate) fn admit(&mut self, now: Instant, has_queued: bool) -> Instant {
        // The parts of one request reach their shards at nearly the same time.
        if has_queued || self.in_flight > 0 && now - self.last_began > self.service / 2 {
            self.overlap_until = now + OVERLAP_MEMORY;
        }
        if self.service < FAST_SERVICE || now >= self.overlap_until {
            return now;
        }
        if now >= self.window + self.service / 4 {
            self.window = now + (self.next_window - now).saturating_sub(BURST);
            let period = self.service + self.service.min(GAP_MAX);
            self.next_window = self.next_window.max(self.window) + period;
        }
        self.window.max(now)
    }

    pub(crate) fn commit_began(&mut self, now: Instant) {
        self.in_flight += 1;
        self.last_began = now;
    }

    /// The steps make `service` settle at the 20th percentile, which no pause can move far.
    pub(crate) fn commit_ended(&mut self, sample: Option<Duration>) {
        self.in_flight -= 1;
        self.service = match sample {
            None => self.service,
            Some(took) if self.service.is_zero() => took.min(GAP_MAX),
            Some(took) if took < self.service => self.service - self.service / 16,
            Some(_) => self.service + self.service / 64,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Commits back to back for a second. Returns the number of commits and of those that waited.
    fn run(service_us: u64, has_queued: bool) -> (u32, u32) {
        let (mut pacing, mut now) = (Pacing::default(), Instant::default());
        let (service, mut counts) = (Duration::from_micros(service_us), (0, 0));
        while now < Instant::default() + SECOND {
            let start = pacing.admit(now, has_queued);
            counts = (counts.0 + 1, counts.1 + u32::from(start > now));
            pacing.commit_began(start);
            pacing.commit_ended(Some(service));
            now = start + service;
        }
        counts
    }

    #[test]
    fn queued_commits_keep_the_device_half_busy() {
        let (commits, _) = run(250, true);
        assert!((1900..2150).contains(&commits), "{commits}");
    }

    #[test]
    fn neither_a_lone_producer_nor_a_fast_device_waits() {
        assert_eq!(run(250, false), (4000, 0));
        assert_eq!(run(50, true), (20_000, 0));
    }

    #[test]
    fn a_busy_shard_changes_no_verdict_on_its_device() {
        let (us, mut pacing) = (Duration::from_micros, Pacing::default());
        pacing.weigh(us(400), us(350));
        assert!(!pacing.is_fast(), "no commit has been fast");
        for (device_us, is_fast) in [(400, false), (20, true), (150, false)] {
            (0..EVIDENCE_MAX).for_each(|_| pacing.weigh(us(device_us), us(5)));
            for commit in 0..1000 {
                assert_eq!(pacing.is_fast(), is_fast, "{device_us} µs, commit {commit}");
                pacing.weigh(us(if commit % 10 == 0 { 5000 } else { 500 }), us(490));
            }
        }
    }

    #[test]
    fn shards_share_a_window() {
        let (mut pacing, mut now) = (Pacing::default(), Instant::default() + SECOND);
        pacing.service = Duration::from_micros(400);
        while pacing.admit(now, true) == now {
            now = now + pacing.service;
        }
        let later = now + Duration::from_micros(10);
        assert_eq!(pacing.admit(later, true), pacing.admit(now, true));
    }

    #[test]
    fn a_pause_of_the_device_does_not_lengthen_the_gap() {
        let mut pacing = Pacing { service: Duration::from_micros(640), ..Pacing::default() };
        pacing.commit_began(Instant::default());
        pacing.commit_ended(Some(SECOND));
        assert_eq!(pacing.service(), Duration::from_micros(650));
    }
}
