//! Keeps an idempotent producer's batches in order where its log cannot.
//!
//! A log that has forgotten a producer must accept any sequence from it. So a batch could overtake
//! an earlier one that was refused, or that is still on its way to the last leader. But a client
//! always retries its oldest batch first. A batch that may have such a predecessor is therefore
//! refused, and the first batch with which the producer goes back has none.
//!
//! A log that knows the producer detects the gap itself. But on OUT_OF_ORDER_SEQUENCE_NUMBER
//! librdkafka bumps its epoch and resends the unacknowledged batches of all partitions, which
//! duplicates those that were appended. So a gap is reported only once it is known to be real.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use ringlane_batch::{BatchView, LeaderEpoch, ProducerEpoch, ProducerId, Sequence};
use ringlane_reactor::Instant;
use ringlane_sorted::SortedMap;

use crate::partition::PartitionKey;

/// A client gives up a request after 30 or 60 s by default, and then begins with its oldest batch.
/// No batch is sent so much later than a predecessor that still has no response.
const PIPELINE_MAX: Duration = Duration::from_secs(15 * 60);
/// Beyond this many producers, every batch on the shard may have a predecessor.
const REFUSALS_MAX: usize = 10_000;
/// A full table keeps a refusal for so long, so that its retry finds it.
const RETRY_MAX: Duration = Duration::from_secs(10);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the producer of a batch may still send an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Predecessor {
    /// The batch is the first of a retry.
    None,
    /// Nothing of its producer was refused, and the partition has not moved lately.
    Unseen,
    Possible,
}

/// The last batches of a producer that were refused.
struct RejectedBatch {
    /// While leadership is elsewhere, batches are refused before they reach this table.
    epochs: (LeaderEpoch, ProducerEpoch),
    /// Where the producer last went back to.
    oldest: Sequence,
    last: Sequence,
    at: Instant,
}

/// The producers of one shard whose last batch for a partition was refused.
#[derive(Default)]
pub(crate) struct RefusedProducers {
    refusals: RefCell<SortedMap<(PartitionKey, ProducerId), RejectedBatch>>,
    /// Until then, batches may follow others of which the table knows nothing.
    incomplete_until: Cell<Instant>,
    next_sweep: Cell<Instant>,
}

impl RefusedProducers {
    /// Records that `batch` was refused in the leader epoch `epoch`.
    pub(crate) fn insert(
        &self,
        (partition, epoch): (PartitionKey, LeaderEpoch),
        batch: &BatchView<'_>,
        now: Instant,
    ) {
        self.sweep(now);
        let (mut refusals, key) = (self.refusals.borrow_mut(), (partition, batch.producer_id()));
        if refusals.len() >= REFUSALS_MAX && !refusals.contains_key(&key) {
            return self.note_incomplete(now);
        }
        let (epochs, sequence) = ((epoch, batch.producer_epoch()), batch.base_sequence());
        let earlier =
            refusals.get(&key).filter(|it| it.epochs == epochs && sequence.is_after(it.last));
        let oldest = earlier.map_or(sequence, |it| it.oldest);
        refusals.insert(key, RejectedBatch { epochs, oldest, last: sequence, at: now });
    }

    /// Forgets the producer of `batch`, which is in the log, unless only later ones were refused.
    pub(crate) fn remove(&self, partition: PartitionKey, batch: &BatchView<'_>, now: Instant) {
        let key = (partition, batch.producer_id());
        let is_later = |it: &RejectedBatch| {
            it.epochs.1 == batch.producer_epoch() && it.oldest.is_after(batch.last_sequence())
        };
        if !self.refusals.borrow().get(&key).is_some_and(is_later) {
            self.refusals.borrow_mut().remove(&key);
        }
        self.sweep(now);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.refusals.borrow().is_empty()
    }

    /// Records that batches are in flight which this shard has not seen, because it has just taken
    /// a partition over from another broker or shard.
    pub(crate) fn note_incomplete(&self, now: Instant) {
        self.incomplete_until.set(now + PIPELINE_MAX);
    }

    /// Returns whether `batch` may have a predecessor. `follows_refusal` says that its connection
    /// has had a batch refused before it reached a partition's shard.
    pub(crate) fn predecessor(
        &self,
        (partition, epoch): (PartitionKey, LeaderEpoch),
        batch: &BatchView<'_>,
        follows_refusal: bool,
        now: Instant,
    ) -> Predecessor {
        // A copy from a connection that the producer has given up can come between two batches of
        // the retry, and make the second look like going back. So only the oldest one counts.
        let is_retry = |it: &RejectedBatch| {
            it.epochs == (epoch, batch.producer_epoch())
                && !batch.base_sequence().is_after(it.oldest)
        };
        match self.refusals.borrow().get(&(partition, batch.producer_id())) {
            Some(last) if is_retry(last) => Predecessor::None,
            None if !follows_refusal && now >= self.incomplete_until.get() => Predecessor::Unseen,
            _ => Predecessor::Possible,
        }
    }

    fn sweep(&self, now: Instant) {
        if now < self.next_sweep.get() {
            return;
        }
        self.next_sweep.set(now + SWEEP_INTERVAL);
        let mut refusals = self.refusals.borrow_mut();
        refusals.retain(|_, refusal| now < refusal.at + PIPELINE_MAX);
        if refusals.len() >= REFUSALS_MAX {
            refusals.retain(|_, refusal| now < refusal.at + RETRY_MAX);
            self.note_incomplete(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlane_batch::{BatchBuilder, BatchFields, Codec, PartitionIndex, TimestampMs, TopicId};

    use super::*;

    const TARGET: (PartitionKey, LeaderEpoch) =
        ((TopicId([1; 16]), PartitionIndex(0)), LeaderEpoch(0));

    fn batch(id: i64, sequence: i32) -> bytes::Bytes {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(TimestampMs(1), None, None, &[]);
        let producer = Some((ProducerId(id), ProducerEpoch(0), Sequence(sequence)));
        builder.finish(&BatchFields { producer, ..Default::default() })
    }

    fn refuse(table: &RefusedProducers, (producer, sequence): (i64, i32), now: Instant) {
        table.insert(TARGET, &BatchView::parse(&batch(producer, sequence)).unwrap(), now);
    }

    fn ask(table: &RefusedProducers, (id, sequence): (i64, i32), now: Instant) -> Predecessor {
        table.predecessor(TARGET, &BatchView::parse(&batch(id, sequence)).unwrap(), false, now)
    }

    #[test]
    fn only_a_batch_that_goes_back_has_no_predecessor() {
        let (table, now) = (RefusedProducers::default(), Instant::default());
        assert_eq!(ask(&table, (1, 7), now), Predecessor::Unseen);
        refuse(&table, (1, i32::MAX), now);
        assert_eq!(ask(&table, (1, 1), now), Predecessor::Possible);
        refuse(&table, (1, 1), now);
        assert_eq!(ask(&table, (1, i32::MAX), now), Predecessor::None);
        assert_eq!(ask(&table, (1, 1), now), Predecessor::Possible);
        refuse(&table, (1, 1), now);
        assert_eq!(ask(&table, (1, 1), now), Predecessor::None, "it has given up the oldest");
        let (later_epoch, retry) = ((TARGET.0, LeaderEpoch(2)), batch(1, 1));
        let found = table.predecessor(later_epoch, &BatchView::parse(&retry).unwrap(), false, now);
        assert_eq!(found, Predecessor::Possible);
    }

    #[test]
    fn a_full_table_lets_nobody_overtake_and_everybody_go_on() {
        let (table, start) = (RefusedProducers::default(), Instant::default());
        let last = REFUSALS_MAX as i64;
        (0..=last).for_each(|producer| refuse(&table, (producer, 5), start));
        assert_eq!(ask(&table, (last, 6), start), Predecessor::Possible);
        let later = start + RETRY_MAX;
        refuse(&table, (last, 5), later);
        assert_eq!(ask(&table, (last, 5), later), Predecessor::None);
        assert_eq!(ask(&table, (0, 6), later), Predecessor::Possible);
    }
}
