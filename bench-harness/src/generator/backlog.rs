//! Bounds the backlog of a closed loop, so that its rate is one that the consumers sustain too.
//!
//! The bound is on the records that were sent and not read yet. It includes the producers' buffers,
//! so a producer waits only if the consumers are behind. A bound on the acknowledged records alone
//! would oscillate, because a full buffer keeps draining after its producer has stopped.

use std::cell::Cell;
use std::time::Duration;

use ringlane_reactor::Notify;

use super::completion::Totals;
use crate::scenario::Scenario;

/// The consumers may be behind by what they read in this time. It is several periods of the
/// shards' progress reports, by which the counts are out of date.
const LAG_MAX: Duration = Duration::from_millis(500);

/// Decides for all shards how much more they may send. Pure.
pub(super) struct BacklogBound {
    buffered_records: u64,
    readers: u64,
    lag_max: Duration,
    producing_shards: u64,
}

impl BacklogBound {
    /// `producers` are spread over `shards`.
    pub(super) fn new(scenario: &Scenario, producers: u32, shards: usize) -> Self {
        let (shortest, longest) = scenario.record_size.range();
        let per_buffer = scenario.buffer.0.div_ceil(shortest.midpoint(longest));
        Self {
            buffered_records: per_buffer.saturating_mul(producers.into()),
            readers: scenario.streams_of_readers().into(),
            // The records of an open transaction cannot be read yet.
            lag_max: LAG_MAX + scenario.transaction_duration.0,
            producing_shards: u64::from(producers).min(shards as u64),
        }
    }

    /// Returns how many more records one shard may send, `elapsed` after the first record.
    pub(super) fn credit(&self, totals: Totals, elapsed: Duration) -> u64 {
        let read = totals.read / self.readers;
        let lag = read as f64 * self.lag_max.div_duration_f64(elapsed.max(LAG_MAX / 5));
        let unread = totals.sent.saturating_sub(read + totals.unacknowledged);
        let bound = self.buffered_records.saturating_add(lag as u64);
        bound.saturating_sub(unread).div_ceil(self.producing_shards)
    }
}

/// How many records one shard may have sent. There is no limit until one is set.
#[derive(Default)]
pub(super) struct SendLimit {
    records: Cell<Option<u64>>,
    changed: Notify,
}

impl SendLimit {
    pub(super) fn set(&self, records: u64) {
        self.records.set(Some(records));
        self.changed.notify_all();
    }

    pub(super) fn is_reached(&self, sent: u64) -> bool {
        self.records.get().is_some_and(|limit| sent >= limit)
    }

    /// Waits for the next [`Self::set`], which follows each progress report of the shard.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }
}

#[test]
fn producers_wait_only_when_their_buffers_and_the_lag_are_used_up() {
    let text = "rate = 'max'\nrecord-size = 1000\nbuffer = 1000000\nreaders = 2";
    let scenario = crate::settings::Settings::read(text).and_then(Scenario::new).expect("valid");
    let bound = BacklogBound::new(&scenario, 3, 2);
    // Each reader has had 10,000 records/s.
    let credit = |sent| {
        bound.credit(Totals { sent, read: 200_000, ..Totals::default() }, Duration::from_secs(10))
    };
    assert_eq!([100_000, 103_000, 108_000, 200_000].map(credit), [4_000, 2_500, 0, 0]);
}
