//! Tells a slow exchange from a stalled one by the bytes that its connection moves.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Instant, Stream as Socket};
use ringlane_transport::http1::Traffic;

/// Less than this within the timeout is no progress, so a trickle cannot hold a request forever.
pub(crate) const PROGRESS_BYTES_MIN: u64 = 1 << 10;

/// Measures one connection.
#[derive(Clone)]
pub(crate) struct Meter {
    pub(crate) socket: Socket,
    pub(crate) traffic: Rc<Traffic>,
}

impl Meter {
    pub(crate) fn sample(&self) -> Sample {
        // A send buffer holds megabytes, so a completed write says little about a slow link.
        let unacknowledged = self.socket.unacknowledged_bytes().unwrap_or(0) as u64;
        let Traffic { sent, received, .. } = &*self.traffic;
        Sample { sent: sent.get(), unacknowledged, received: received.get() }
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Sample {
    sent: u64,
    unacknowledged: u64,
    received: u64,
}

/// Decides when an exchange on one connection has stalled.
pub(crate) struct Watchdog {
    began: Instant,
    first: Sample,
    body_bytes: u64,
    checked: Instant,
    /// The latest sample that showed progress, and its time.
    progress: (Instant, Sample),
    /// How long the request has been flowing.
    sending: Duration,
}

impl Watchdog {
    pub(crate) fn new(now: Instant, first: Sample, body_bytes: usize) -> Self {
        let (body_bytes, sending) = (body_bytes as u64, Duration::ZERO);
        Self { began: now, first, body_bytes, checked: now, progress: (now, first), sending }
    }

    /// Takes the next sample. Returns whether the exchange may go on.
    pub(crate) fn check(&mut self, now: Instant, sample: Sample, timeout: Duration) -> bool {
        let (_, before) = self.progress;
        let sent =
            sample.sent - before.sent + sample.unacknowledged.abs_diff(before.unacknowledged);
        if sent + sample.received - before.received >= PROGRESS_BYTES_MIN {
            self.progress = (now, sample);
        }
        if sent >= PROGRESS_BYTES_MIN {
            self.sending = self.checked - self.began;
        }
        self.checked = now;
        // The peer's buffers or a proxy may hold much of a slow body, and drain at the same rate.
        let is_delivered =
            sample.sent - self.first.sent >= self.body_bytes && sample.unacknowledged == 0;
        let awaits_response = is_delivered && sample.received == self.first.received;
        let grace = if awaits_response { self.sending } else { Duration::ZERO };
        now - self.progress.0 < timeout.saturating_add(grace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second in which a request of 1 MB stalls, with a timeout of 10 s.
    fn stalls_at(sample: impl Fn(u64) -> (u64, u64, u64)) -> Option<u64> {
        let start = Instant::from_nanos(0);
        let mut watchdog = Watchdog::new(start, Sample::default(), 1_000_000);
        (1..1000).find(|second| {
            let (sent, unacknowledged, received) = sample(*second);
            let sample = Sample { sent, unacknowledged, received };
            !watchdog.check(start + Duration::from_secs(*second), sample, Duration::from_secs(10))
        })
    }

    #[test]
    fn a_draining_send_buffer_is_progress_and_a_trickle_is_not() {
        let draining = |second: u64| 1_000_000_u64.saturating_sub(second * 10_000);
        assert_eq!(stalls_at(|_| (1_000_000, 0, 0)), Some(11));
        assert_eq!(stalls_at(|at| (1_000_000, draining(at.min(50)), 0)), Some(60));
        assert_eq!(stalls_at(|at| (1_000_000, draining(at), 0)), Some(100 + 10 + 99));
        assert_eq!(stalls_at(|at| (1_000_000, 0, at * 200)), None);
        assert_eq!(stalls_at(|at| (1_000_000, 0, at)), Some(11));
    }
}
