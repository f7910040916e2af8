//! What the shards have seen of one device: the time of a commit, the rate of appends and the
//! bandwidth. Pacing, the background budget and the route all read this one estimate.

use std::time::Duration;

use crate::clock::Instant;

/// A device that commits faster is *fast*. It has no cache to flush, and no network or hypervisor
/// in front of it: a virtual disk can get down to 66 µs.
pub(crate) const FAST_SERVICE: Duration = Duration::from_micros(60);
/// No commit is that slow on an idle device. If all have been so far, they have all queued.
const IDLE_SERVICE_MAX: Duration = Duration::from_millis(5);
/// A queue takes this much longer than a delay. A busy shard alone can be a millisecond or two
/// late for a completion.
pub(crate) const QUEUED_MIN: Duration = Duration::from_millis(3);
/// The time of a commit begins as the shortest of so many, since one may have met a pause.
const FIRST_SAMPLES: u32 = 3;
/// Until there are so many, all of them may have met a drive that was busy with other work.
const SETTLED_SAMPLES: u32 = 64;
/// The usual time of a commit is at most so many times that of any commit.
const SERVICE_FACTOR_MAX: u32 = 4;
/// A group of the journal has this size only if appends have piled up behind the last one.
const PILED_UP_BYTES: usize = 1 << 20;
/// So many commits in a row change the verdict on a device's speed.
pub(crate) const EVIDENCE_MAX: u32 = 16;
/// How often the rate of appends is updated.
const APPEND_INTERVAL: Duration = Duration::from_millis(50);

/// Rates are in bytes a second.
#[derive(Default)]
pub(crate) struct Estimate {
    service: Duration,
    /// How many small commits `service` rests on, up to [`SETTLED_SAMPLES`].
    samples: u32,
    /// The shortest of the commits that were too large for `service`.
    shortest_large: Option<Duration>,
    /// Rises with commits that show a slow device, and falls with others. `None` before the first.
    slow_evidence: Option<u32>,
    append_rate: u64,
    /// The start of the current [`APPEND_INTERVAL`], and the bytes appended since.
    appended: (Instant, u64),
    bandwidth: f64,
    /// `bandwidth` includes a measurement of the idle device.
    is_measured: bool,
    had_standing_queue: bool,
}

/// Says from which duration on a write or a sync has waited in a queue.
#[derive(Clone, Copy)]
pub(crate) struct QueueLimit {
    usual: Duration,
    is_settled: bool,
}

impl QueueLimit {
    /// `commit_bytes` is 0 for anything but a commit.
    pub(crate) fn of(self, commit_bytes: usize) -> Duration {
        match commit_bytes >= PILED_UP_BYTES && !self.is_settled {
            true => QUEUED_MIN + delayed_after(Duration::ZERO),
            false => self.usual,
        }
    }
}

impl Estimate {
    /// Returns the time of a small commit on the undisturbed device. Zero before the first one.
    pub(crate) fn service(&self) -> Duration {
        self.service
    }

    /// The steps make `service` settle at the 20th percentile, which no pause can move far.
    pub(crate) fn small_commit_ended(&mut self, took: Duration) {
        self.service = match self.service {
            Duration::ZERO => took.min(IDLE_SERVICE_MAX),
            service if self.samples < FIRST_SAMPLES => service.min(took),
            service if took < service => lowered(service, took),
            service => service + service / 64,
        };
        self.samples = (self.samples + 1).min(SETTLED_SAMPLES);
    }

    /// A small commit would have taken no longer, and a high load may never have another one.
    pub(crate) fn large_commit_ended(&mut self, took: Duration) {
        if took < self.service {
            self.service = lowered(self.service, took);
        }
        self.shortest_large = Some(self.shortest_large.unwrap_or(took).min(took));
    }

    /// Returns from which duration on other I/O has delayed a small commit.
    pub(crate) fn delayed_after(&self) -> Duration {
        delayed_after(self.service)
    }

    pub(crate) fn queue_limit(&self) -> QueueLimit {
        QueueLimit { usual: self.queued_after(), is_settled: self.samples == SETTLED_SAMPLES }
    }

    fn queued_after(&self) -> Duration {
        let service = if self.service.is_zero() { IDLE_SERVICE_MAX } else { self.service };
        // A broker that starts under a high load may never have a small commit. One would have
        // taken no longer than the shortest large one.
        let bound = self.shortest_large.filter(|_| self.samples < FIRST_SAMPLES);
        QUEUED_MIN + delayed_after(service.min(bound.unwrap_or(service)).min(IDLE_SERVICE_MAX))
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

    pub(crate) fn append_rate(&self) -> u64 {
        self.append_rate
    }

    /// Counts appended bytes. A call with 0 lets the rate fall.
    pub(crate) fn appended(&mut self, now: Instant, bytes: u64) {
        let (began, earlier_bytes) = self.appended;
        if now - began >= APPEND_INTERVAL {
            let rate = (earlier_bytes as f64 / (now - began).as_secs_f64()) as u64;
            // After a pause, the earlier rate says nothing.
            let earlier = if now - began < 4 * APPEND_INTERVAL { self.append_rate } else { rate };
            (self.append_rate, self.appended) = (earlier.midpoint(rate), (now, 0));
        }
        self.appended.1 += bytes;
    }

    /// Returns the most that the device has written. It may be capable of more.
    pub(crate) fn bandwidth(&self) -> f64 {
        self.bandwidth
    }

    /// Returns the bandwidth, once that may be the device's limit.
    pub(crate) fn limit(&self) -> Option<f64> {
        (self.is_measured || self.had_standing_queue).then_some(self.bandwidth)
    }

    pub(crate) fn is_measured(&self) -> bool {
        self.is_measured
    }

    /// Takes a measurement of the device's bandwidth.
    pub(crate) fn assume(&mut self, bytes_per_second: f64) {
        self.is_measured = true;
        self.raise(bytes_per_second);
    }

    /// Takes a rate of writes that the device has shown, and may exceed.
    pub(crate) fn raise(&mut self, bytes_per_second: f64) {
        self.bandwidth = self.bandwidth.max(bytes_per_second);
    }

    pub(crate) fn queue_stood(&mut self) {
        self.had_standing_queue = true;
    }
}

fn lowered(service: Duration, took: Duration) -> Duration {
    (service - service / 16).min(SERVICE_FACTOR_MAX * took.max(FAST_SERVICE))
}

fn delayed_after(service: Duration) -> Duration {
    (4 * service).max(service + Duration::from_micros(500))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_shard_changes_no_verdict_on_its_device() {
        let (us, mut drive) = (Duration::from_micros, Estimate::default());
        drive.weigh(us(400), us(350));
        assert!(!drive.is_fast(), "no commit has been fast");
        for (device_us, is_fast) in [(400, false), (20, true), (150, false)] {
            (0..EVIDENCE_MAX).for_each(|_| drive.weigh(us(device_us), us(5)));
            for commit in 0..1000 {
                assert_eq!(drive.is_fast(), is_fast, "{device_us} µs, commit {commit}");
                drive.weigh(us(if commit % 10 == 0 { 5000 } else { 500 }), us(490));
            }
        }
    }

    #[test]
    fn a_pause_of_the_device_hardly_changes_the_time_of_a_commit() {
        let mut drive = Estimate::default();
        drive.small_commit_ended(Duration::from_secs(1));
        (1..FIRST_SAMPLES).for_each(|_| drive.small_commit_ended(Duration::from_micros(640)));
        drive.small_commit_ended(Duration::from_secs(1));
        assert_eq!(drive.service(), Duration::from_micros(650));
    }
}
