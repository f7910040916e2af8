//! Spaces small commits so that they keep a device at most half busy. Back-to-back flushes exhaust
//! volumes with an IOPS limit and virtual disks, which then pause for many milliseconds.
//!
//! Commits start in windows. The shards that start within one window share the device's flush.

use std::time::Duration;

use super::estimate::{Estimate, FAST_SERVICE};
use crate::clock::Instant;

/// On a slow device the groups are large enough without a longer gap.
const GAP_MAX: Duration = Duration::from_millis(1);
/// Windows that were not used add up for this long, so that bursts of a light load do not wait.
const BURST: Duration = Duration::from_millis(10);
/// Commits are paced only this long after two requests overlapped. A lone request has nobody to
/// share a group with.
const OVERLAP_MEMORY: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(crate) struct Pacing {
    in_flight: u32,
    last_began: Instant,
    overlap_until: Instant,
    /// The start of the latest window, which may lie in the future.
    window: Instant,
    /// When the next window would start without credit for bursts.
    next_window: Instant,
}

impl Pacing {
    /// Returns when a small commit may start. `has_queued`: its entries arrived during the
    /// previous commit of its shard.
    pub(crate) fn admit(&mut self, drive: &Estimate, now: Instant, has_queued: bool) -> Instant {
        let service = drive.service();
        // The parts of one request reach their shards at nearly the same time.
        if has_queued || self.in_flight > 0 && now - self.last_began > service / 2 {
            self.overlap_until = now + OVERLAP_MEMORY;
        }
        if service < FAST_SERVICE || now >= self.overlap_until {
            return now;
        }
        if now >= self.window + service / 4 {
            self.window = now + (self.next_window - now).saturating_sub(BURST);
            let period = service + service.min(GAP_MAX);
            self.next_window = self.next_window.max(self.window) + period;
        }
        self.window.max(now)
    }

    pub(crate) fn commit_began(&mut self, now: Instant) {
        self.in_flight += 1;
        self.last_began = now;
    }

    pub(crate) fn commit_ended(&mut self) {
        self.in_flight -= 1;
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
        let mut drive = Estimate::default();
        while now < Instant::default() + SECOND {
            let start = pacing.admit(&drive, now, has_queued);
            counts = (counts.0 + 1, counts.1 + u32::from(start > now));
            pacing.commit_began(start);
            pacing.commit_ended();
            drive.small_commit_ended(service);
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
    fn shards_share_a_window() {
        let (mut pacing, mut now) = (Pacing::default(), Instant::default() + SECOND);
        let mut drive = Estimate::default();
        drive.small_commit_ended(Duration::from_micros(400));
        while pacing.admit(&drive, now, true) == now {
            now = now + drive.service();
        }
        let later = now + Duration::from_micros(10);
        assert_eq!(pacing.admit(&drive, later, true), pacing.admit(&drive, now, true));
    }
}
