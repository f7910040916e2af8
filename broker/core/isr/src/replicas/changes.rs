//! Explains a change of the ISR, for the leader's log.

use std::time::Duration;

use ringlane_controller::{BrokerId, ClusterImage, Partition};
use ringlane_reactor::Instant;

use super::Replicas;

/// Why a follower has joined or left the ISR.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum IsrCause {
    /// It has joined.
    CaughtUp,
    /// It is no replica any more.
    Reassigned,
    /// The controller has fenced its broker.
    Fenced,
    /// Its broker is in a controlled shutdown.
    Stopping,
    /// Its log cannot take records.
    LogFailed,
    /// It has been behind for `replica.lag.time.max.ms`, and is subscribed.
    Lagging,
    /// It has been behind or silent for as long, and is not subscribed.
    Disconnected,
    /// The controller has removed it, because it has restarted or lacks committed records.
    Removed,
}

impl Replicas {
    /// Returns the followers that `state` adds to the ISR or removes. To be called before
    /// [`Self::update`].
    pub fn changes(
        &self,
        state: &Partition,
        image: &ClusterImage,
        now: Instant,
        lag_max: Duration,
    ) -> Vec<(BrokerId, IsrCause)> {
        let cause = |broker: BrokerId| match self.followers.get(&broker) {
            _ if !state.is_on(broker) => IsrCause::Reassigned,
            _ if !image.is_live(broker) => IsrCause::Fenced,
            _ if !image.is_eligible(broker) => IsrCause::Stopping,
            Some(follower) if follower.has_failed() => IsrCause::LogFailed,
            Some(follower) if !follower.is_keeping_up(now, lag_max) => match follower.stream() {
                Some(_) => IsrCause::Lagging,
                None => IsrCause::Disconnected,
            },
            _ => IsrCause::Removed,
        };
        let joined = state.isr.iter().filter(|broker| !self.isr.contains(broker));
        let left = self.isr.iter().filter(|broker| !state.isr.contains(broker));
        let joined = joined.map(|&broker| (broker, IsrCause::CaughtUp));
        joined.chain(left.map(|&broker| (broker, cause(broker)))).collect()
    }
}
