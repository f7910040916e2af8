//! The settings of a share partition, and the waits that follow from them.

use std::time::Duration;

use ringlane_batch::Record;
use ringlane_reactor::Instant;

/// The header that delays a record by so many milliseconds after its timestamp.
pub(crate) const DELAY_HEADER: &str = "ringlane-delay-ms";
/// The header that delays a record until this time, in milliseconds since the Unix epoch.
pub(crate) const DELIVER_AT_HEADER: &str = "ringlane-deliver-at";

/// Keeps deadlines within the range of the clock.
const WAIT_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The settings of a share partition. The default is Kafka's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Policy {
    /// How long a member has to acknowledge a record.
    pub lock_duration: Duration,
    /// A record is given up after this many deliveries.
    pub delivery_limit: i16,
    /// Limits the records that are locked.
    pub locks_max: i64,
    /// Whether locks can be renewed (KIP-1222).
    pub allows_renewal: bool,
    /// Whether a record that is given up needs a dead letter.
    pub has_dead_letters: bool,
    /// Whether the first failed delivery causes no wait. Often its member has only left.
    pub is_first_retry_immediate: bool,
    /// The first wait after a failed delivery. It doubles with each further one.
    pub backoff: Duration,
    /// The longest wait between two deliveries.
    pub backoff_max: Duration,
    /// The longest wait that a header can cause. With zero, records are not decoded.
    pub delay_max: Duration,
    /// No new record is read while this many ranges wait or are due.
    pub waiting_ranges_max: usize,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            lock_duration: Duration::from_secs(30),
            delivery_limit: 5,
            locks_max: 2000,
            allows_renewal: true,
            has_dead_letters: false,
            is_first_retry_immediate: false,
            backoff: Duration::ZERO,
            backoff_max: Duration::from_secs(300),
            delay_max: Duration::ZERO,
            waiting_ranges_max: 10_000,
        }
    }
}

impl Policy {
    /// Returns the wait after `delivery_count` failed deliveries.
    pub(super) fn backoff_after(&self, delivery_count: i16) -> Duration {
        match delivery_count.clamp(1, 31) - i16::from(self.is_first_retry_immediate) {
            0 => Duration::ZERO,
            waits => self.backoff.saturating_mul(1 << (waits - 1)).min(self.backoff_max),
        }
    }

    /// Returns how much longer the headers of `record` delay it. Malformed ones are ignored.
    pub(super) fn delay_of(&self, record: &Record<'_>, wall_clock_ms: i64) -> Duration {
        let times = record.headers.clone().filter_map(|header| {
            let origin = match header.key {
                key if key == DELAY_HEADER.as_bytes() => record.timestamp.0,
                key if key == DELIVER_AT_HEADER.as_bytes() => 0,
                _ => return None,
            };
            let text = std::str::from_utf8(header.value?).ok()?;
            Some(origin.saturating_add(text.trim().parse().ok()?))
        });
        let left_ms = times.max().map_or(0, |due_ms| due_ms.saturating_sub(wall_clock_ms));
        Duration::from_millis(left_ms.max(0) as u64).min(self.delay_max)
    }

    /// Returns how many of `len` records that have failed together are delivered together again,
    /// if that is limited. One record that crashes its consumer must not take its neighbours to
    /// the delivery limit, so late attempts halve the range, and the last has a single record.
    pub(super) fn isolated_len(&self, delivery_count: i16, len: i64) -> Option<i64> {
        if self.is_last_attempt(delivery_count) {
            return Some(1);
        }
        (delivery_count >= ((self.delivery_limit + 1) / 2).max(2)).then_some((len / 2).max(1))
    }

    /// Returns whether a record that has failed `delivery_count` times has one delivery left.
    pub(super) fn is_last_attempt(&self, delivery_count: i16) -> bool {
        delivery_count >= (self.delivery_limit - 1).max(1)
    }
}

/// Returns when a wait ends. It is rounded up by at most a 64th of the wait, so that neighbours
/// with the same delay share a range.
pub(super) fn end_of_wait(now: Instant, wait: Duration) -> Instant {
    let wait_nanos = wait.min(WAIT_MAX).as_nanos() as u64;
    // About a second, or more where a steady stream would need over 8,192 ranges.
    let step = (wait_nanos / 64).clamp(1, 1 << 30).max(wait_nanos / 4096);
    Instant::from_nanos((now.as_nanos() + wait_nanos).next_multiple_of(1 << step.ilog2()))
}
