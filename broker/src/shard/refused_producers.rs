//! Producers whose first batch for a partition was recently refused with a retriable error.
//!
//! A log accepts any sequence from a producer that it does not know. If a partition becomes
//! writable between two pipelined batches, the second would be appended and the retry of the first
//! would be out of order for good. So the later batches of these producers are refused as well,
//! until the log has their first.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ringlane_batch::{BatchView, PartitionIndex, ProducerEpoch, ProducerId};
use ringlane_reactor::{Instant, Reactor};

/// Longer than the batches that were pipelined behind the refused one take to arrive.
const LIFETIME: Duration = Duration::from_secs(10);
/// Beyond this, the oldest refusal is forgotten.
const REFUSALS_MAX: usize = 10_000;

/// Without the topic, which the broker may not know yet when it refuses the batch.
type Key = (ProducerId, ProducerEpoch, PartitionIndex);

/// The recent refusals of one shard.
#[derive(Default)]
pub(crate) struct RefusedProducers(RefCell<Refusals>);

#[derive(Default)]
struct Refusals {
    latest: BTreeMap<Key, Instant>,
    in_order: VecDeque<(Instant, Key)>,
}

impl Refusals {
    fn expire(&mut self, now: Instant) {
        while let Some(&(at, key)) = self.in_order.front()
            && (at + LIFETIME <= now || self.in_order.len() > REFUSALS_MAX)
        {
            self.in_order.pop_front();
            if self.latest.get(&key) == Some(&at) {
                self.latest.remove(&key);
            }
        }
    }
}

/// Returns the key of an idempotent batch, and whether it is its producer's first.
fn identify(records: &[u8], index: PartitionIndex) -> Option<(Key, bool)> {
    let batch = BatchView::parse(records).ok().filter(|batch| batch.producer_id().is_some())?;
    Some(((batch.producer_id(), batch.producer_epoch(), index), batch.base_sequence().0 == 0))
}

impl RefusedProducers {
    /// Records that the batch in `records` was refused.
    pub(crate) fn insert(&self, reactor: &Reactor, index: PartitionIndex, records: &[u8]) {
        let Some((key, true)) = identify(records, index) else { return };
        let (mut refusals, now) = (self.0.borrow_mut(), reactor.now());
        refusals.latest.insert(key, now);
        refusals.in_order.push_back((now, key));
        refusals.expire(now);
    }

    /// Returns whether the batch in `records` follows a first batch that was refused.
    pub(crate) fn precede(&self, reactor: &Reactor, index: PartitionIndex, records: &[u8]) -> bool {
        let mut refusals = self.0.borrow_mut();
        if refusals.in_order.is_empty() {
            return false;
        }
        refusals.expire(reactor.now());
        matches!(identify(records, index), Some((key, false)) if refusals.latest.contains_key(&key))
    }
}
