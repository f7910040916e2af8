//! The throttle of the balancer's moves. It follows from the image, so it lasts exactly as long as
//! a move, whoever leads the partition or runs the balancer.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_controller::{BrokerId, ClusterImage, PartitionId};

use crate::state::State;

/// Unused rate is saved up for this long. Longer bursts would show in the producers' latency.
const BURST: Duration = Duration::from_millis(20);
/// By then the rate may have changed, or producers may have earned the copy more credit.
const PAUSE_MAX: Duration = Duration::from_millis(50);
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// What was produced while a follower was away for longer is copied at the throttled rate.
const ABSENCE: Duration = Duration::from_secs(1);
const CREDIT_BYTES_MAX: f64 = 64.0 * 1024.0 * 1024.0;

/// Returns the copies that `leader` sends, each with its follower and the number of copies that it
/// shares the throttle with at the busier end. Which cores own them does not matter.
pub fn shares(image: &ClusterImage, leader: BrokerId) -> Vec<(PartitionId, BrokerId, u64)> {
    let (mut sent, mut received) = (Vec::new(), BTreeMap::<BrokerId, u64>::new());
    for started in State::of(image).moves {
        let current = started.in_progress(image).filter(|current| current.leader.is_some());
        let Some(current) = current else { continue };
        for &follower in current.adding.iter().filter(|broker| !current.isr.contains(broker)) {
            *received.entry(follower).or_default() += 1;
            sent.extend((current.leader == Some(leader)).then_some((started.id(), follower)));
        }
    }
    let sending = sent.iter().filter(|(_, follower)| image.is_live(*follower)).count() as u64;
    sent.into_iter().map(|(id, to)| (id, to, sending.max(received[&to]))).collect()
}

/// Paces one copy. The rate applies to its backlog: what producers append meanwhile is sent on top,
/// so the copy catches up however busy the partition is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    bytes_per_second: f64,
    /// Negative while bytes are owed.
    credit: f64,
    /// The time and the count of appended bytes at the last refill.
    refilled: Option<(Duration, u64)>,
}

impl Pace {
    /// Sets the rate; 0 stops the copy.
    pub fn set_rate(&mut self, bytes_per_second: u64) {
        self.bytes_per_second = bytes_per_second as f64;
    }

    /// Returns how long to wait before more is sent. `appended` counts the partition's bytes.
    pub fn pause(&mut self, now: Duration, appended: u64) -> Option<Duration> {
        let (then, before) = self.refilled.replace((now, appended)).unwrap_or((now, appended));
        let (rate, elapsed) = (self.bytes_per_second, now.saturating_sub(then));
        if rate == 0.0 {
            return Some(PAUSE_MAX);
        }
        let earned = (self.credit + rate * elapsed.as_secs_f64()).min(rate * BURST.as_secs_f64());
        let live = if elapsed < ABSENCE { appended.saturating_sub(before) } else { 0 };
        self.credit = (self.credit.max(earned) + live as f64).min(CREDIT_BYTES_MAX);
        (self.credit < 0.0)
            .then(|| Duration::from_secs_f64(-self.credit / rate).clamp(PAUSE_MIN, PAUSE_MAX))
    }

    /// Counts bytes that were sent.
    pub fn take(&mut self, bytes: usize) {
        self.credit -= bytes as f64;
    }
}
