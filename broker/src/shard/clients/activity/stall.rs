//! Decides whether a client has stalled: the broker waits for it, and it makes no progress.
//!
//! The broker's own waiting never counts. A client can stall only while its socket is being read or
//! written. Time is counted in checks, so that a pause of this process is not blamed on it either.

use std::time::Duration;

/// How often connections are checked while memory is short.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A client has stalled after this many intervals without progress.
const INTERVALS_MAX: u8 = 4;

/// The same for the request of a slow client. Its link has longer gaps, and it holds up only other
/// slow clients.
const SLOW_INTERVALS_MAX: u8 = 20;

/// Fewer bytes of a request are no progress, or a trickle could hold memory for ever.
const RECEIVED_BYTES_MIN: usize = 8 << 10;

/// What the broker waits for one client to do.
#[derive(Clone, Copy, Default)]
pub(super) struct Stall {
    /// The broker reads the rest of a frame.
    is_receiving: bool,
    /// The broker writes a response.
    pub(super) is_sending: bool,
    checks: u8,
    /// Since the last progress.
    received_bytes: usize,
    /// The socket's send queue at the last check.
    unsent_bytes: usize,
}

impl Stall {
    pub(super) fn waits_for_client(&self) -> bool {
        self.is_receiving || self.is_sending
    }

    pub(super) fn has_stalled(&self, is_slow: bool) -> bool {
        self.checks > if is_slow && !self.is_sending { SLOW_INTERVALS_MAX } else { INTERVALS_MAX }
    }

    pub(super) fn set_receiving(&mut self, is_receiving: bool) {
        self.is_receiving = is_receiving;
        if !self.waits_for_client() {
            self.progress();
        }
    }

    pub(super) fn set_sending(&mut self, is_sending: bool) {
        self.is_sending = is_sending;
        self.progress();
    }

    pub(super) fn receive(&mut self, bytes: usize) {
        self.received_bytes += bytes;
        if self.received_bytes >= RECEIVED_BYTES_MIN {
            self.progress();
        }
    }

    /// Counts one interval. A write returns only after megabytes, so a slow reader's progress shows
    /// in `unsent_bytes`, the socket's send queue.
    pub(super) fn check(&mut self, unsent_bytes: usize) {
        if std::mem::replace(&mut self.unsent_bytes, unsent_bytes) != unsent_bytes {
            self.progress();
        }
        self.checks = self.checks.saturating_add(self.waits_for_client().into());
    }

    fn progress(&mut self) {
        (self.checks, self.received_bytes) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the client stalls within ten seconds, with `step` before each check.
    fn stalls(mut step: impl FnMut(&mut Stall, usize) -> usize) -> bool {
        let mut stall = Stall::default();
        (0..40).any(|index| {
            let unsent_bytes = step(&mut stall, index);
            stall.check(unsent_bytes);
            stall.has_stalled(false)
        })
    }

    #[test]
    fn a_client_that_is_not_read_does_not_stall() {
        assert!(!stalls(|stall, index| {
            stall.set_receiving(index % 10 < 3);
            0
        }));
    }

    #[test]
    fn a_slow_sender_does_not_stall_but_a_trickle_does() {
        for (bytes, expected) in [(4 << 10, false), (100, true), (0, true)] {
            let has_stalled = stalls(|stall, _| {
                stall.set_receiving(true);
                stall.receive(bytes);
                0
            });
            assert_eq!(has_stalled, expected, "{bytes} bytes an interval");
        }
    }

    #[test]
    fn the_request_of_a_slow_client_may_pause_for_five_seconds() {
        let mut stall = Stall::default();
        stall.set_receiving(true);
        let checks = (1..40).find(|_| {
            stall.check(0);
            stall.has_stalled(true)
        });
        assert_eq!(checks, Some(21));
    }

    #[test]
    fn a_reader_stalls_only_if_its_send_queue_stands_still() {
        for (read_bytes, expected) in [(1000, false), (0, true)] {
            let has_stalled = stalls(|stall, index| {
                if index == 0 {
                    stall.set_sending(true);
                }
                (1 << 20) - index * read_bytes
            });
            assert_eq!(has_stalled, expected, "{read_bytes} bytes an interval");
        }
    }
}
