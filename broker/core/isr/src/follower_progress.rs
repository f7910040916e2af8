//! What a leader knows of one follower: its subscription, how far it has acknowledged, and whether
//! it belongs in the ISR.

use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_controller::BrokerId;
use ringlane_reactor::Instant;

/// A follower outside the ISR that lags by less than this is close: the high watermark waits for
/// it, for as long at most. Under constant load, a follower that is slower than the ISR would
/// otherwise never reach the high watermark.
pub const JOIN_LAG_MAX: Duration = Duration::from_millis(500);

/// One replication stream of one process of a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Subscriber {
    /// The follower.
    pub broker: BrokerId,
    /// The registration of its process.
    pub broker_epoch: i64,
    /// Unique among the streams of the leader's shard.
    pub stream: u64,
}

/// What a follower has persisted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ack {
    /// It has every record before this offset.
    pub end: Offset,
    /// Its log start. Version 1 of the protocol does not report it.
    pub start: Option<Offset>,
}

impl Ack {
    /// Takes the fields in their order.
    pub fn new(end: Offset, start: Option<Offset>) -> Self {
        Self { end, start }
    }
}

/// A follower's progress in one leader epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct FollowerProgress {
    /// The registration of the process that subscribed last; 0 before any has.
    broker_epoch: i64,
    /// The only stream whose acknowledgements count.
    stream: Option<u64>,
    ack: Ack,
    /// `ack` belongs to the current subscription.
    is_fresh: bool,
    /// Its log is known to continue this leader's, whatever was purged before.
    is_verified: bool,
    /// Tombstones and markers from here on are retained for it.
    purge_limit: Option<Offset>,
    /// An earlier log end of the leader that it has not reached, and when the log ended there.
    behind: Option<(Offset, Instant)>,
    /// How long it took to reach the log end before that one, unless it has caught up since.
    last_lag: Duration,
    silent_since: Option<Instant>,
    /// Its log failed. It stays out of the ISR until it acknowledges this offset.
    must_reach: Option<Offset>,
    /// When it last acknowledged a log end that was younger than [`JOIN_LAG_MAX`].
    close_at: Option<Instant>,
    /// Since when the high watermark waits for it, although it is outside the ISR.
    joining_since: Option<Instant>,
    /// It has acknowledged in this leader epoch, so it has truncated what diverged.
    has_acknowledged: bool,
    /// How much of this leader's log it has claimed to have, in any of its processes.
    shown: Offset,
    /// It is a member under quorum commit, and must stop being one before it copies the log again.
    must_leave: bool,
}

impl FollowerProgress {
    pub(super) const UNKNOWN: Self = Self {
        broker_epoch: 0,
        stream: None,
        ack: Ack { end: Offset::ZERO, start: Some(Offset::ZERO) },
        is_fresh: false,
        is_verified: false,
        purge_limit: None,
        behind: None,
        last_lag: Duration::ZERO,
        silent_since: None,
        must_reach: None,
        close_at: None,
        joining_since: None,
        has_acknowledged: false,
        shown: Offset::ZERO,
        must_leave: false,
    };

    pub(super) fn acknowledged(&self) -> Offset {
        self.ack.end
    }

    pub(super) fn has_acknowledged(&self) -> bool {
        self.has_acknowledged
    }

    pub(super) fn shown(&self) -> Offset {
        self.shown
    }

    pub(super) fn must_leave(&self) -> bool {
        self.must_leave
    }

    pub(super) fn has_failed(&self) -> bool {
        self.must_reach.is_some()
    }

    pub(super) fn broker_epoch(&self) -> i64 {
        self.broker_epoch
    }

    pub(super) fn stream(&self) -> Option<u64> {
        self.stream
    }

    pub(super) fn purge_limit(&self) -> Option<Offset> {
        self.purge_limit
    }

    /// Returns how far the process of `broker_epoch` is known to have copied from this leader.
    pub(super) fn verified_end(&self, broker_epoch: i64) -> Option<Offset> {
        self.purge_limit.filter(|_| self.is_verified && self.broker_epoch == broker_epoch)
    }

    /// Returns whether it has deleted the records before `offset`, or cannot report that.
    pub(super) fn has_deleted_before(&self, offset: Offset) -> bool {
        self.ack.start.is_none_or(|start| start >= offset)
    }

    /// Starts a subscription of a follower that truncates to `retained`, or empties its log.
    pub(super) fn subscribe(&mut self, subscriber: Subscriber, retained: Option<Offset>) {
        if subscriber.broker_epoch != self.broker_epoch {
            *self = Self { broker_epoch: subscriber.broker_epoch, ..Self::UNKNOWN };
        }
        let end = retained.unwrap_or(Offset::ZERO);
        (self.shown, self.must_leave) = (end, false);
        self.stream = Some(subscriber.stream);
        self.ack.end = self.ack.end.min(end);
        (self.is_fresh, self.close_at) = (false, None);
        self.is_verified &= retained.is_some();
        self.purge_limit = Some(end);
    }

    /// Ends its subscription. It cannot join the ISR before it has acknowledged in a new one.
    pub(super) fn unsubscribe(&mut self) {
        (self.stream, self.is_fresh, self.close_at) = (None, false, None);
    }

    /// Ends its subscription, and stops counting on its log.
    pub(super) fn expel(&mut self) {
        self.unsubscribe();
        (self.ack.end, self.must_leave) = (Offset::ZERO, true);
    }

    /// Notes that it is in neither the ISR nor the ELR, and that no proposal may add it.
    pub(super) fn note_removal(&mut self) {
        self.must_leave = false;
    }

    /// Notes that its log cannot take records while the leader's ends at `log_end`.
    pub(super) fn fail(&mut self, log_end: Offset) {
        self.unsubscribe();
        self.must_reach = Some(log_end);
    }

    /// Stops retaining tombstones for it, unless it is subscribed. It copies the log again if it
    /// misses one.
    pub(super) fn release_purge_limit(&mut self) {
        if self.stream.is_none() {
            (self.purge_limit, self.is_verified) = (None, false);
        }
    }

    pub(super) fn acknowledge(&mut self, ack: Ack, log_end: Offset, now: Instant) {
        self.ack = Ack { end: ack.end.min(log_end), ..ack };
        (self.is_fresh, self.is_verified, self.has_acknowledged) = (true, true, true);
        self.shown = self.shown.max(self.ack.end);
        self.purge_limit = Some(self.ack.end);
        self.must_reach.take_if(|offset| ack.end >= *offset);
        if let Some((_, since)) = self.behind.filter(|(end, _)| ack.end >= *end) {
            self.close_at = is_recent(since, now).then_some(now);
        }
        self.measure(log_end, now);
    }

    /// Starts or stops the clocks of its lag.
    pub(super) fn measure(&mut self, log_end: Offset, now: Instant) {
        self.silent_since = self.silent_since.or(Some(now)).filter(|_| !self.is_fresh);
        if self.ack.end >= log_end {
            (self.behind, self.last_lag) = (None, Duration::ZERO);
        } else if self.behind.is_none_or(|(end, _)| self.ack.end >= end) {
            let reached = self.behind.replace((log_end, now));
            self.last_lag = reached.map_or(Duration::ZERO, |(_, at)| now.saturating_since(at));
        }
    }

    /// Returns for how long it has been behind or silent, by the clocks that are running.
    fn time_behind(&self, now: Instant) -> Duration {
        let clocks = self.behind.map(|(_, since)| since).into_iter().chain(self.silent_since);
        clocks.map(|since| now.saturating_since(since)).max().unwrap_or_default()
    }

    /// Returns about how long a record takes to reach it. A clock that has just been restarted
    /// says nothing yet, so the last measurement counts, too.
    pub(super) fn lag(&self, now: Instant) -> Duration {
        self.time_behind(now).max(self.last_lag)
    }

    /// Returns whether it may stay in the ISR.
    pub(super) fn is_keeping_up(&self, now: Instant, lag_max: Duration) -> bool {
        let is_behind = self.behind.is_some() || self.silent_since.is_some();
        self.must_reach.is_none() && !(is_behind && self.time_behind(now) >= lag_max)
    }

    /// Returns what it has acknowledged in its current subscription.
    pub(super) fn position(&self) -> Option<Offset> {
        self.is_fresh.then_some(self.ack.end)
    }

    /// Returns whether it has acknowledged `end` in its current subscription.
    pub(super) fn has_reached(&self, end: Offset) -> bool {
        self.is_fresh && self.ack.end >= end
    }

    /// Returns whether it lags by less than [`JOIN_LAG_MAX`].
    pub(super) fn is_close(&self, now: Instant) -> bool {
        self.close_at.is_some_and(|at| is_recent(at, now))
    }

    /// Returns whether the high watermark waits for it to get ready for the ISR.
    pub(super) fn is_joining(&self) -> bool {
        self.joining_since.is_some()
    }

    /// Starts or ends that wait. `is_candidate`: it only lacks the newest records to join.
    pub(super) fn update_joining(&mut self, is_candidate: bool, now: Instant) {
        if self.joining_since.is_some_and(|since| !is_recent(since, now)) {
            self.close_at = None;
        }
        let is_joining = is_candidate && self.is_close(now);
        self.joining_since = self.joining_since.or(Some(now)).filter(|_| is_joining);
    }
}

fn is_recent(since: Instant, now: Instant) -> bool {
    now.saturating_since(since) < JOIN_LAG_MAX
}

#[cfg(test)]
mod tests;
