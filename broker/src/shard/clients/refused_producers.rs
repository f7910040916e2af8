//! Producers whose first batch for a partition was recently refused with a retriable error.
//!
//! A log accepts any sequence from a producer that it does not know. If a partition becomes
//! writable between two pipelined batches, the second would be appended and the retry of the first
//! would be out of order for good. So the later batches of these producers are refused as well,
//! until the log has their first.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ringlane_batch::{BatchView, PartitionIndex, ProducerEpoch, ProducerId, TopicId};
use ringlane_reactor::{Instant, Reactor};

use crate::partition::PartitionKey;

/// Longer than the batches that were pipelined behind the refused one take to arrive.
const LIFETIME: Duration = Duration::from_secs(10);
/// Beyond this, the oldest refusal is forgotten.
const REFUSALS_MAX: usize = 10_000;

/// A partition. Its topic is `None` if the broker did not know it yet, which matches every topic.
type Target = (Option<TopicId>, PartitionIndex);
type Key = (ProducerId, ProducerEpoch, Target);

/// The recent refusals of one shard.
#[derive(Default)]
pub(crate) struct RefusedProducers(RefCell<Refusals>);

#[derive(Default)]
struct Refusals {
    latest: BTreeMap<Key, Instant>,
    in_order: VecDeque<(Instant, Key)>,
}

impl Refusals {
    fn contains(&self, key @ (id, epoch, (_, index)): Key) -> bool {
        self.latest.contains_key(&key) || self.latest.contains_key(&(id, epoch, (None, index)))
    }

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
fn identify(records: &[u8], target: Target) -> Option<(Key, bool)> {
    let batch = BatchView::parse(records).ok().filter(|batch| batch.producer_id().is_some())?;
    Some(((batch.producer_id(), batch.producer_epoch(), target), batch.base_sequence().0 == 0))
}

impl RefusedProducers {
    /// Records that the batch in `records` was refused.
    pub(crate) fn insert(&self, reactor: &Reactor, target: Target, records: &[u8]) {
        let Some((key, true)) = identify(records, target) else { return };
        let (mut refusals, now) = (self.0.borrow_mut(), reactor.now());
        refusals.latest.insert(key, now);
        refusals.in_order.push_back((now, key));
        refusals.expire(now);
    }

    /// Returns whether the batch in `records` follows a first batch that was refused.
    pub(crate) fn precede(&self, reactor: &Reactor, key: PartitionKey, records: &[u8]) -> bool {
        let mut refusals = self.0.borrow_mut();
        if refusals.in_order.is_empty() {
            return false;
        }
        refusals.expire(reactor.now());
        let batch = identify(records, (Some(key.0), key.1));
        matches!(batch, Some((key, false)) if refusals.contains(key))
    }
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::sim::{Options, Simulation};

    use super::*;

    #[test]
    fn a_refusal_concerns_other_topics_only_if_its_own_was_unknown() {
        let key = |topic| (ProducerId(1), ProducerEpoch(0), (topic, PartitionIndex(0)));
        let [refused, healthy] = [1, 2].map(|byte| key(Some(TopicId([byte; 16]))));
        let (mut refusals, now) = (Refusals::default(), Simulation::new(Options::seed(0)).now());
        refusals.latest.insert(refused, now);
        assert!(refusals.contains(refused) && !refusals.contains(healthy));
        refusals.latest.insert(key(None), now);
        assert!(refusals.contains(healthy));
    }
}
