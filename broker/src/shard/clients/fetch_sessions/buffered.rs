//! Shortens the wait of a fetch while its consumer still processes other partitions.
//!
//! The Java consumer removes a partition from its session while it has unprocessed records of it,
//! or while it is paused. It has one fetch in flight for each node. If the remaining partitions are
//! idle, that fetch waits for `fetch.max.wait.ms`, and the busy partition cannot be fetched until
//! then. So the broker responds early for as long as it expects such a partition to return.

use std::time::Duration;

use ringlane_reactor::Instant;

/// The wait right after a partition was removed.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// The partitions that left a session right after they returned records.
#[derive(Default)]
pub(super) struct BufferedPartitions {
    count: usize,
    last_removal: Option<Instant>,
}

impl BufferedPartitions {
    /// Counts the partitions that a fetch has `added`, and those with records that it `removed`.
    pub(super) fn update(&mut self, added: usize, removed: usize, now: Instant) {
        self.count = self.count.saturating_sub(added) + removed;
        if removed > 0 {
            self.last_removal = Some(now);
        }
    }

    /// Returns how long a fetch may wait, if that is less than `max_wait`: half of the time since
    /// the last removal. The waits grow exponentially, so a partition that never returns, as after
    /// a rebalance, costs at most 18 early responses with the default of 500 ms.
    pub(super) fn next_wait(&mut self, max_wait: Duration, now: Instant) -> Option<Duration> {
        let wait = ((now - self.last_removal?) / 2).max(WAIT_MIN);
        if self.count == 0 || wait >= max_wait {
            *self = Self::default();
            return None;
        }
        Some(wait)
    }
}
