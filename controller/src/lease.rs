//! How long a node relies on the active controller's last sign of life. Plain state over `now`.
//!
//! A short lease replaces a dead host quickly. In a quorum that is short of CPU it would replace a
//! controller that is only slow, and each election adds to the load. So the lease is longer while
//! heartbeats come late, as the brokers' sessions are. Raft's safety does not depend on it.

use std::time::Duration;

use ringlane_reactor::Instant;

/// The active controller's heartbeats to the other nodes.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
pub(crate) const LEASE: Duration = Duration::from_secs(2);
pub(crate) const OVERLOADED_LEASE: Duration = Duration::from_secs(9);

/// From this silence on, a heartbeat is late.
pub(crate) const LATE: Duration = Duration::from_secs(1);
/// How long a sign of overload counts.
const MEMORY: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Lease {
    /// The Raft id of the last leader that sent this node a request.
    leader: Option<u64>,
    heard: Instant,
    /// For how long this node has been stalled since then, or since the last acknowledgement.
    stalled: Duration,
    /// On the leader: when the last request was sent that a majority has acknowledged.
    acknowledged: Option<Instant>,
    /// When this follower's next timer is due. After a stall, a request may come before it fires.
    timer: Option<Instant>,
    last_late: Option<Instant>,
    overloaded_until: Instant,
    /// Until when the long lease of the previous leader carries over.
    carried_until: Instant,
}

impl Lease {
    /// A node that starts gives the leader a whole lease to reach it.
    pub(crate) fn new(now: Instant) -> Self {
        Self { heard: now, ..Self::default() }
    }

    /// Returns the length of a lease that begins `at`.
    pub(crate) fn length(&self, at: Instant) -> Duration {
        if at < self.overloaded_until.max(self.carried_until) { OVERLOADED_LEASE } else { LEASE }
    }

    /// Returns from when on this follower votes for another leader.
    pub(crate) fn expires(&self) -> Instant {
        self.end(self.heard)
    }

    /// Returns the end of a lease that began `at`. This node's own stalls do not count.
    pub(crate) fn end(&self, at: Instant) -> Instant {
        at + (self.length(at) + self.stalled).min(OVERLOADED_LEASE)
    }

    /// Returns the last leader, and when it was heard.
    pub(crate) fn last_heard(&self) -> Option<(u64, Instant)> {
        Some((self.leader?, self.heard))
    }

    /// Notes a request of `leader`. One without a majority pauses on purpose.
    pub(crate) fn heard_from(&mut self, leader: u64, has_majority: bool, now: Instant) {
        self.woke(self.timer.unwrap_or(now), now);
        if self.leader.replace(leader) == Some(leader)
            && has_majority
            && is_late(self.heard + self.stalled, now)
            && self.last_late.replace(now).is_some_and(|last| now < last + MEMORY)
        {
            self.overloaded_until = now + MEMORY;
        }
        (self.heard, self.stalled, self.acknowledged) = (now, Duration::ZERO, None);
    }

    /// Notes that this follower sleeps until `due`.
    pub(crate) fn sleeps(&mut self, due: Instant) {
        self.timer = Some(due);
    }

    /// Notes that a timer of this node which was `due` has fired.
    pub(crate) fn woke(&mut self, due: Instant, now: Instant) {
        self.timer = None;
        self.stalled += now.saturating_since(due.max(self.heard));
    }

    /// Notes that the lease has expired. Under overload, the next leader's begins as long.
    pub(crate) fn expired(&mut self, now: Instant) {
        if self.heard < self.overloaded_until && now < self.expires() + MEMORY {
            self.carried_until = now + MEMORY;
        }
    }

    /// Notes on the leader that a majority has acknowledged the request `sent` then. A late
    /// majority is not the problem of one follower, so once suffices.
    pub(crate) fn acknowledged(&mut self, sent: Instant, now: Instant) {
        let before = self.acknowledged.replace(sent);
        if before != Some(sent) {
            self.stalled = Duration::ZERO;
            if before.is_some_and(|before| is_late(before, now)) {
                self.overloaded_until = now + MEMORY;
            }
        }
    }
}

/// A longer silence was an outage, which no longer lease would have bridged.
fn is_late(last: Instant, now: Instant) -> bool {
    (LATE..OVERLOADED_LEASE).contains(&now.saturating_since(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::from_nanos(ms * 1_000_000)
    }

    #[test]
    fn two_late_heartbeats_lengthen_the_lease_until_they_are_punctual_again() {
        let mut lease = Lease::new(at(0));
        for (heard, expires) in [(500, 2500), (2000, 4000), (3500, 12_500)] {
            lease.heard_from(1, true, at(heard));
            assert_eq!(lease.expires(), at(expires));
        }
        (8..=27).for_each(|beat| lease.heard_from(1, true, at(beat * 500)));
        assert_eq!(lease.expires(), at(15_500));
    }

    #[test]
    fn a_pause_of_this_node_is_neither_the_leaders_silence_nor_overload() {
        for heartbeat_is_first in [false, true] {
            let mut lease = Lease::new(at(0));
            lease.heard_from(1, true, at(0));
            if heartbeat_is_first {
                lease.heard_from(1, true, at(5000));
            }
            lease.woke(at(0), at(5000));
            assert_eq!(lease.expires(), at(7000));
        }
    }

    #[test]
    fn repeated_pauses_of_this_node_do_not_lengthen_the_lease() {
        let mut lease = Lease::new(at(0));
        for heard in [0, 1500, 3000, 4500] {
            lease.heard_from(1, true, at(heard));
            lease.sleeps(at(heard + 100));
            assert_eq!(lease.expires(), at(heard + 2000));
        }
    }

    #[test]
    fn a_long_lease_carries_over_to_one_successor_only() {
        let mut lease = Lease::new(at(0));
        [0, 1500, 3000].into_iter().for_each(|ms| lease.heard_from(1, true, at(ms)));
        for (successor, ms, length) in [(2, 13_000, OVERLOADED_LEASE), (3, 23_000, LEASE)] {
            lease.expired(lease.expires());
            lease.heard_from(successor, true, at(ms));
            assert_eq!(lease.length(at(ms)), length);
        }
    }

    #[test]
    fn a_late_majority_lengthens_the_leaders_lease_and_a_missing_one_does_not() {
        let mut lease = Lease::new(at(0));
        for (sent, now, length) in [(0, 10, LEASE), (0, 1500, LEASE), (500, 1600, OVERLOADED_LEASE)]
        {
            lease.acknowledged(at(sent), at(now));
            assert_eq!(lease.length(at(now)), length);
        }
    }
}
