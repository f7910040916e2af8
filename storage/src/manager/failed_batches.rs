//! Keeps an idempotent producer's batches in order after one of them found no space.
//!
//! The batches that were in flight after it get the same retriable error until it is retried.
//! OUT_OF_ORDER_SEQUENCE_NUMBER would make clients bump their epoch and write duplicates. And if
//! the failed batch was the producer's first, a smaller successor would overtake it for good.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlane_batch::{BatchView, LeaderEpoch, ProducerEpoch, ProducerId, Sequence};

use crate::types::LogKey;

/// How long a failed batch holds its successors back. Clients retry much sooner.
const RETRY_MS_MAX: u64 = 30_000;
/// How many failed batches a shard remembers in one log directory.
const BATCHES_MAX: usize = 10_000;

struct FailedBatch {
    epochs: (LeaderEpoch, ProducerEpoch),
    sequence: Sequence,
    failed_ms: i64,
}

/// The batch of each producer and log that must be retried first.
#[derive(Default)]
pub(crate) struct FailedBatches(RefCell<BTreeMap<(LogKey, ProducerId), FailedBatch>>);

impl FailedBatches {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Remembers that the leader of `epoch` could not append `batch`.
    pub(crate) fn insert(&self, key: LogKey, batch: &BatchView, epoch: LeaderEpoch, now_ms: i64) {
        let sequence = batch.base_sequence();
        if !batch.producer_id().is_some() || sequence == Sequence::NONE {
            return;
        }
        let mut all = self.0.borrow_mut();
        if all.len() >= BATCHES_MAX {
            all.pop_first();
        }
        let epochs = (epoch, batch.producer_epoch());
        all.insert((key, batch.producer_id()), FailedBatch { epochs, sequence, failed_ms: now_ms });
    }

    /// Returns whether `batch` comes after a failed one. Forgets that one if `batch` is its retry.
    pub(crate) fn holds_back(
        &self,
        key: LogKey,
        batch: &BatchView,
        epoch: LeaderEpoch,
        now_ms: i64,
    ) -> bool {
        let (mut all, key) = (self.0.borrow_mut(), (key, batch.producer_id()));
        let Some(failed) = all.get(&key) else { return false };
        let is_current = failed.epochs == (epoch, batch.producer_epoch())
            && now_ms.abs_diff(failed.failed_ms) <= RETRY_MS_MAX;
        // Sequences wrap from `i32::MAX` to 0.
        let ahead = batch.base_sequence().0.wrapping_sub(failed.sequence.0) & i32::MAX;
        if !is_current || ahead == 0 || batch.is_control() {
            all.remove(&key);
            return false;
        }
        ahead < i32::MAX / 2
    }
}
