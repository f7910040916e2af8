//! Which brokers are alive, as the active controller hears of them. Plain state over `now`.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::Instant;

use crate::image::{BrokerId, ClusterImage};

/// Stores when each broker was last heard of. An unknown broker gets a full session from the first
/// check on. So a new active controller fences no broker at once.
#[derive(Default, Debug)]
pub(crate) struct Sessions(BTreeMap<BrokerId, (i64, Instant)>);

impl Sessions {
    /// Notes that a registered broker lives.
    pub(crate) fn heard_of(&mut self, broker: BrokerId, epoch: i64, now: Instant) {
        self.0.insert(broker, (epoch, now));
    }

    /// Extends all sessions by the time that this controller was stalled and read no heartbeats.
    pub(crate) fn extend(&mut self, stall: Duration, now: Instant) {
        self.0.values_mut().for_each(|(_, heard)| *heard = (*heard + stall).min(now));
    }

    /// Returns the live brokers of `image`, with their registrations, that were not heard of for
    /// `timeout`.
    pub(crate) fn expired(
        &mut self,
        image: &ClusterImage,
        now: Instant,
        timeout: Duration,
    ) -> Vec<(BrokerId, i64)> {
        // A broker sends no heartbeat while it waits to be unfenced, so its session starts then.
        self.0.retain(|&id, (epoch, _)| {
            image.broker(id).is_some_and(|b| b.epoch == *epoch && !b.fenced)
        });
        let mut expired = Vec::new();
        for broker in image.brokers().filter(|broker| !broker.fenced) {
            let (_, heard) = *self.0.entry(broker.id).or_insert((broker.epoch, now));
            if now.saturating_since(heard) >= timeout {
                expired.push((broker.id, broker.epoch));
            }
        }
        expired
    }
}

#[cfg(test)]
mod tests;
