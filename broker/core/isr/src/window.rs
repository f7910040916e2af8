//! Flow control by delay: how many bytes may be sent and not acknowledged.
//!
//! A window grows to what would be acknowledged within its target delay. It shrinks only when its
//! own bytes keep a longer queue. `docs/internals/replication.md` describes the design.

use std::time::Duration;

use ringlane_reactor::Instant;

/// The windows that fill their link empty it whenever the wall clock reaches a multiple of this.
/// Otherwise each would take the queue of the others for the length of the link.
const DRAIN_INTERVAL: Duration = Duration::from_secs(20);

/// A window that stays late for so long, and two round trips, tests whether it is the cause.
const LASTING_TIME: Duration = Duration::from_secs(1);

/// The bounds of a [`Window`], in bytes, and the queueing delay that it accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WindowLimits {
    min: usize,
    initial: usize,
    max: usize,
    queue: Duration,
    base_max: Duration,
    yields: bool,
}

impl WindowLimits {
    /// For the frames of a replication stream, until the follower has received them. An ordinary
    /// link drops packets long before its queue is that long, so TCP alone sets the rate there.
    pub const STREAM: Self = Self::new([32 << 10, 64 << 10, 64 << 20], 500, 1_000);

    /// For the history that all streams of a broker send to one follower.
    pub const HISTORY: Self =
        Self { yields: true, ..Self::new([32 << 10, 64 << 10, 256 << 20], 50, 1_000) };

    /// For the produces of a connection, until their responses. Their timeouts run meanwhile.
    pub const PRODUCES: Self = Self::new([16 << 10, 128 << 10, 16 << 20], 500, 400);

    const fn new([min, initial, max]: [usize; 3], queue_ms: u64, base_max_ms: u64) -> Self {
        let (queue, base_max) =
            (Duration::from_millis(queue_ms), Duration::from_millis(base_max_ms));
        Self { min, initial, max, queue, base_max, yields: false }
    }
}

/// Bytes that were sent together.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sent {
    end: u64,
    in_flight: usize,
    at: Instant,
}

impl Sent {
    /// Returns how long ago they were sent.
    pub fn delay(&self, now: Instant) -> Duration {
        now.saturating_since(self.at)
    }

    /// Returns how many bytes were in flight with these.
    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// Returns how many bytes the window had counted with these.
    pub fn end(&self) -> u64 {
        self.end
    }
}

/// See the module.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Window {
    limits: &'static WindowLimits,
    size: usize,
    sent: u64,
    acknowledged: u64,
    /// The delay without a queue of its own. It rises once between two drains.
    base: Duration,
    has_risen: bool,
    has_queue: bool,
    /// The first of the late acknowledgements since the last timely one, and its delay.
    first_late: Option<(Instant, Duration)>,
    late_at: Option<Instant>,
    drains_at: Option<Instant>,
    /// It has its smallest size until a few bytes that were sent after this are acknowledged.
    drains_until: Option<Instant>,
    /// When it last had an acknowledgement, or too little in flight to expect one.
    progressed_at: Instant,
    is_stalled: bool,
}

impl Window {
    /// Returns a window that knows nothing of its link yet.
    pub fn new(limits: &'static WindowLimits, now: Instant) -> Self {
        Self {
            limits,
            size: limits.initial,
            sent: 0,
            acknowledged: 0,
            base: limits.base_max,
            has_risen: false,
            has_queue: false,
            first_late: None,
            late_at: None,
            drains_at: None,
            drains_until: None,
            progressed_at: now,
            is_stalled: false,
        }
    }

    /// Lets a new window drain together with all windows of the cluster. Others never drain.
    #[must_use]
    pub fn aligned_to(self, wall_clock_ms: i64) -> Self {
        let passed = wall_clock_ms.rem_euclid(DRAIN_INTERVAL.as_millis() as i64).unsigned_abs();
        let left = DRAIN_INTERVAL - Duration::from_millis(passed);
        Self { drains_at: Some(self.progressed_at + left), ..self }
    }

    /// Returns how many bytes may be in flight.
    pub fn size(&self) -> usize {
        if self.is_stalled || self.drains_until.is_some() { self.limits.min } else { self.size }
    }

    /// Returns how many more bytes may be sent.
    pub fn room(&self) -> usize {
        self.size().saturating_sub(self.in_flight())
    }

    /// Returns how many bytes were sent and not acknowledged.
    pub fn in_flight(&self) -> usize {
        (self.sent - self.acknowledged) as usize
    }

    /// Returns the delay without a queue.
    pub fn base(&self) -> Duration {
        self.base
    }

    /// Takes a delay that another sender has seen on the same link.
    pub fn lower_base(&mut self, delay: Duration) {
        self.base = self.base.min(delay);
    }

    /// Takes a size that another sender has reached on the same link, unless it knows better.
    pub fn raise_size(&mut self, size: usize) {
        if self.late_at.is_none() && !self.has_queue {
            self.size = size.clamp(self.size, self.limits.max);
        }
    }

    /// Returns when an acknowledgement last showed that this sender fills the link.
    pub fn late_at(&self) -> Option<Instant> {
        self.late_at
    }

    /// Returns for how long all acknowledgements have been late. A queue of its own soon ends.
    pub fn late_for(&self, now: Instant) -> Duration {
        self.first_late.map_or(Duration::ZERO, |(since, _)| now.saturating_since(since))
    }

    /// Returns whether it is below its largest size, and the last acknowledged bytes met less than
    /// half of the accepted queue. A wait for such a window says nothing of the link.
    pub fn may_grow(&self) -> bool {
        !self.has_queue && self.size < self.limits.max
    }

    fn target(&self) -> Duration {
        self.base + self.base / 4 + self.limits.queue
    }

    fn has_shrunk(&self, now: Instant) -> bool {
        self.late_at.is_some_and(|at| now < at + DRAIN_INTERVAL)
    }

    /// Returns the delay that a window which yields goes back to, if it fills its link. Were its
    /// queue always near the target, the window of another leader would take it for a longer route.
    fn yielded_delay(&self, now: Instant) -> Option<Duration> {
        (self.limits.yields && self.has_shrunk(now)).then(|| self.base + self.limits.queue / 2)
    }

    /// Closes the window until the next acknowledgement, if that is overdue.
    pub fn expire(&mut self, now: Instant) {
        self.is_stalled = self.in_flight() >= self.limits.initial
            && now.saturating_since(self.progressed_at) > self.target() * 2;
    }

    /// Counts `bytes` as sent. They may exceed the room.
    pub fn send(&mut self, bytes: usize, now: Instant) -> Sent {
        if self.in_flight() < self.limits.min {
            let has_paused = now > self.progressed_at + self.target();
            (self.progressed_at, self.first_late) = (now, self.first_late.filter(|_| !has_paused));
        }
        self.sent += bytes as u64;
        Sent { end: self.sent, in_flight: self.in_flight(), at: now }
    }

    /// Counts the first `end` bytes as acknowledged.
    pub fn acknowledge(&mut self, end: u64) {
        self.acknowledged = end.clamp(self.acknowledged, self.sent);
    }

    /// Adapts the size to the delay of `sent`, which has just been acknowledged.
    pub fn measure(&mut self, sent: Sent, now: Instant) {
        let (WindowLimits { min, max, queue, .. }, delay) = (*self.limits, sent.delay(now));
        self.lower_base(delay);
        self.has_queue = delay > self.base + queue / 2;
        (self.progressed_at, self.is_stalled) = (now, false);
        self.drains_until.take_if(|until| sent.in_flight <= 2 * min && sent.at >= *until);
        self.drain_if_due(now);
        if delay <= self.target() {
            let (aim, step) =
                self.yielded_delay(now).map_or((self.target(), 1.0), |it| (it, 1.125));
            let gain = aim.div_duration_f64(delay);
            // On a long link the target is little more than the base.
            let least = if delay <= self.base + self.base / 8 { 2.0 } else { step };
            let fitting = (sent.in_flight as f64 * gain.clamp(least, 4.0)) as usize;
            // The constant part lets windows that share a link become equal.
            self.size = (fitting + min / 4).clamp(self.size, max);
            self.first_late = None;
        } else if sent.in_flight >= min / 2 {
            self.shrink(sent, now);
        }
    }

    /// Handles a late acknowledgement.
    fn shrink(&mut self, sent: Sent, now: Instant) {
        let (WindowLimits { min, queue, base_max, .. }, delay) = (*self.limits, sent.delay(now));
        let (since, first_delay) = *self.first_late.get_or_insert((now, delay));
        // After a peer's pause they come all at once. Those of a sender with little to send do not
        // come later and later. Neither shows that this sender fills the link.
        let is_own = sent.in_flight >= self.size / 2 || delay >= first_delay + queue / 2;
        if now < since + queue || !is_own {
            return;
        }
        self.late_at = Some(now);
        // Less than fits, so that a queue of its own soon ends the lateness.
        let aim = self.yielded_delay(now).unwrap_or(self.target() * 7 / 8);
        let fitting = sent.in_flight as f64 * aim.div_duration_f64(delay);
        self.size = (fitting as usize).clamp(min, self.size);
        if now >= since + LASTING_TIME + self.base * 2 && !self.has_risen {
            self.size = min;
            // So few bytes do not explain the delay: the route is longer, or others keep a queue.
            if sent.in_flight <= 2 * min && self.drains_until.is_none() {
                (self.base, self.has_risen) = (delay.min(base_max), true);
                // It has not filled this link, and begins anew.
                (self.size, self.late_at) = (self.limits.initial, None);
            }
        }
    }

    fn drain_if_due(&mut self, now: Instant) {
        while let Some(due) = self.drains_at.filter(|due| now >= *due) {
            let is_in_doubt = self.has_risen || self.has_shrunk(now) && self.has_queue;
            self.drains_until = is_in_doubt.then(|| due + self.target());
            (self.drains_at, self.has_risen) = (Some(due + DRAIN_INTERVAL), false);
        }
    }
}

#[cfg(test)]
mod tests;
