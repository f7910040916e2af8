//! Decides whether a client is slow: the broker has waited long for the bytes of one request. Its
//! requests then hold their memory for long, which must not make prompt clients wait.

use std::time::Duration;

use ringlane_reactor::Instant;

const SLOW_FROM: Duration = Duration::from_secs(1);

/// A smaller request arrives at once over any link, and so says nothing of it.
const TELLING_BYTES: usize = 64 << 10;

/// How one client's requests arrive. The broker's own waiting never counts.
#[derive(Clone, Copy, Default)]
pub(super) struct Pace {
    /// Since when the broker reads the rest of a frame.
    reads_since: Option<Instant>,
    /// For the current frame.
    waited: Duration,
    was_slow: bool,
}

impl Pace {
    pub(super) fn is_slow(&self) -> bool {
        self.was_slow || self.waited >= SLOW_FROM
    }

    pub(super) fn begin_read(&mut self, now: Instant) {
        self.reads_since = Some(now);
    }

    pub(super) fn end_read(&mut self, now: Instant) {
        if let Some(since) = self.reads_since.take() {
            self.waited += now.saturating_since(since);
        }
    }

    pub(super) fn end_frame(&mut self, bytes: usize) {
        let waited = std::mem::take(&mut self.waited);
        if bytes >= TELLING_BYTES {
            self.was_slow = waited >= SLOW_FROM;
        }
    }
}

#[test]
fn a_client_stays_slow_until_a_large_request_arrives_promptly() {
    let (mut pace, mut now) = (Pace::default(), Instant::default());
    let seen = [(1 << 20, 999), (1 << 20, 1000), (100, 0), (1 << 20, 5)].map(|(bytes, ms)| {
        now = now + Duration::from_secs(60);
        pace.begin_read(now);
        pace.end_read(now + Duration::from_millis(ms));
        pace.end_frame(bytes);
        pace.is_slow()
    });
    assert_eq!(seen, [false, true, true, false]);
}
