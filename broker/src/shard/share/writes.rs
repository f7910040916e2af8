//! Tracks the writes of a queue's state. One is in flight at a time, and the next one carries all
//! changes since. A write that succeeds also proves that the queue was not fenced when it began.

use ringlane_reactor::Instant;

/// The number of a write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(crate) struct Ticket(u64);

#[derive(Default)]
pub(crate) struct Writes {
    wanted: Ticket,
    begun: Ticket,
    finished: Ticket,
    begun_at: Option<Instant>,
    /// When the last successful write began.
    confirmed_at: Option<Instant>,
    /// The write in flight has failed, and is being retried.
    pub(crate) is_stalled: bool,
}

impl Writes {
    /// Asks for a write that has not begun yet.
    pub(super) fn request(&mut self) -> Ticket {
        self.wanted = Ticket(self.begun.0 + 1);
        self.wanted
    }

    /// Returns a write that began or will begin at `time` or later.
    pub(super) fn request_since(&mut self, time: Instant) -> Ticket {
        if self.is_confirmed_since(time) {
            self.finished
        } else if self.begun_at >= Some(time) {
            self.begun
        } else {
            self.request()
        }
    }

    /// Returns the write after which all changes so far are stored.
    pub(crate) fn latest(&self) -> Ticket {
        self.wanted.max(self.begun)
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.wanted > self.begun
    }

    pub(crate) fn begin(&mut self, now: Instant) {
        assert_eq!(self.begun, self.finished, "one write is in flight at a time");
        (self.begun.0, self.begun_at) = (self.begun.0 + 1, Some(now));
    }

    pub(crate) fn finish(&mut self) {
        (self.finished, self.confirmed_at, self.is_stalled) = (self.begun, self.begun_at, false);
    }

    pub(crate) fn has_finished(&self, ticket: Ticket) -> bool {
        self.finished >= ticket
    }

    pub(super) fn is_confirmed_since(&self, time: Instant) -> bool {
        self.confirmed_at >= Some(time)
    }
}
