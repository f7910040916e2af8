//! The partition of an internal topic that holds a coordinator's state. It is read as of the
//! election. From then on nothing but the coordinator writes to it, and transactions' markers.

use std::cell::RefCell;
use std::rc::Rc;

use ringlane_batch::{
    BatchBuilder, BatchFields, BatchView, Codec, LeaderEpoch, Offset, PartitionIndex,
    ProducerEpoch, ProducerId, Sequence, TimestampMs, batches,
};
use ringlane_coordinator::group::records::Record;
use ringlane_coordinator::group::{AppendError, Producer};
use ringlane_reactor::Reactor;
use ringlane_sorted::SortedMap;
use ringlane_storage::{Origin, TransactionVersion, Verification, VerificationGuard};
use tracing::warn;

use crate::partition::{Acks, Partition, PartitionKey, Unacknowledged};

/// How much of the partition one read brings while the state is loaded.
const LOAD_BYTES: usize = 1 << 20;

/// See the module.
pub(crate) struct StateLog {
    reactor: Reactor,
    partition: Rc<Partition>,
    /// For the first append of each transaction that the transaction coordinator has confirmed.
    guards: RefCell<SortedMap<(ProducerId, ProducerEpoch), VerificationGuard>>,
}

impl StateLog {
    pub(super) fn new(reactor: &Reactor, partition: Rc<Partition>) -> Self {
        Self { reactor: reactor.clone(), partition, guards: RefCell::default() }
    }

    /// Returns which partition it is.
    pub(crate) fn index(&self) -> PartitionIndex {
        self.partition.key.1
    }

    /// Returns the partition itself.
    pub(crate) fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Returns whether this is the log of that partition.
    pub(crate) fn is_of(&self, key: PartitionKey) -> bool {
        self.partition.key == key
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.partition.leader_epoch()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partition.log.log_end().0 == 0
    }

    /// Reads all batches. Then waits until the replicas in sync have all of them: what a later
    /// election could take back is not told.
    pub(super) async fn read(
        &self,
        mut apply: impl FnMut(&BatchView<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        let log = &self.partition.log;
        let (mut at, end) = (log.log_start().offset(), log.log_end().offset());
        while at < end {
            let fetched =
                log.read(at, LOAD_BYTES, end, true).await.map_err(|error| error.to_string())?;
            let before = at;
            for batch in fetched.batches.iter().flat_map(|bytes| batches(bytes)) {
                let batch = batch.map_err(|error| error.to_string())?;
                at = batch.next_offset();
                apply(&batch)?;
            }
            if at == before {
                break;
            }
            self.reactor.yield_if_due().await;
        }
        loop {
            let changed = self.partition.changed();
            let is_undecided = self.partition.has_others()
                && (self.partition.high_watermark().offset() < end
                    || self.partition.is_unconfirmed())
                && !self.partition.is_gone();
            if !is_undecided {
                return Ok(());
            }
            changed.await;
        }
    }

    /// Returns what the transaction coordinator must confirm before `producer` may write here. `None`
    /// when its transaction has records here already.
    pub(crate) fn begin_verification(
        &self,
        producer: Producer,
        version: TransactionVersion,
    ) -> Option<VerificationGuard> {
        let log = &self.partition.log;
        match log.begin_verification(producer.id, producer.epoch, Sequence::NONE, version) {
            Verification::Ongoing => None,
            Verification::Needed(guard) => Some(guard),
        }
    }

    /// Keeps the guard of a transaction that was confirmed, for its first append.
    pub(crate) fn confirm(&self, producer: Producer, guard: VerificationGuard) {
        self.guards.borrow_mut().insert((producer.id, producer.epoch), guard);
    }

    /// Forgets the guard, if nothing was appended with it.
    pub(crate) fn forget(&self, producer: Producer) {
        self.guards.borrow_mut().remove(&(producer.id, producer.epoch));
    }

    /// Appends `records` and returns the offset of the last one. Below min ISR nothing is appended.
    pub(super) async fn append(
        &self,
        records: &[Record],
        producer: Option<Producer>,
        now: TimestampMs,
    ) -> Result<Offset, AppendError> {
        if self.partition.leads() && !self.partition.has_enough_in_sync() {
            return Err(AppendError::Unavailable);
        }
        let config = self.partition.config();
        let bytes_max = config.max_message_bytes.min(config.segment_bytes) as usize;
        let batches = encode(records, producer, now, bytes_max).map_err(|bytes| {
            warn!(
                topic = %self.partition.topic,
                partition = self.index().0,
                "a coordinator's batch of {bytes} bytes exceeds the limit of {bytes_max}: \
                 raise the topic's max.message.bytes or segment.bytes"
            );
            AppendError::TooLarge
        })?;
        let mut last = Offset::ZERO;
        for batch in batches {
            last = self.append_batch(batch, producer, now.0).await?;
        }
        Ok(last)
    }

    async fn append_batch(
        &self,
        mut batch: Vec<u8>,
        producer: Option<Producer>,
        now_ms: i64,
    ) -> Result<Offset, AppendError> {
        let guard = producer
            .and_then(|producer| self.guards.borrow_mut().remove(&(producer.id, producer.epoch)));
        let origin = guard.map_or(Origin::Client, Origin::Verified);
        match self.partition.append(&mut batch, origin, now_ms).await {
            Ok(appended) => Ok(appended.last_offset),
            Err(ringlane_storage::AppendError::LargerThanSegment { .. }) => {
                Err(AppendError::TooLarge)
            }
            Err(
                ringlane_storage::AppendError::InvalidProducerEpoch { .. }
                | ringlane_storage::AppendError::NotInTransaction(_),
            ) => Err(AppendError::InvalidProducerEpoch),
            Err(ringlane_storage::AppendError::StorageFull) => Err(AppendError::Unavailable),
            Err(error) => {
                let topic = &self.partition.topic;
                warn!(
                    partition = self.index().0,
                    "the coordinator cannot write its state to {topic}: {error}"
                );
                Err(AppendError::NotLeader)
            }
        }
    }

    /// Waits until the record at `last`, which was appended in `epoch`, is on all replicas in sync.
    pub(super) async fn stored(
        &self,
        last: Offset,
        epoch: LeaderEpoch,
    ) -> Result<Offset, AppendError> {
        let stored = self.partition.acknowledged(last.plus(1), epoch, Acks::All).await;
        stored.map(|()| last).map_err(|reason| match reason {
            Unacknowledged::NotEnoughReplicas => AppendError::Unavailable,
            _ => AppendError::NotLeader,
        })
    }
}

/// Encodes the records of one append. Values must take effect together and share one batch.
/// Tombstones are independent and are split into batches of `bytes_max`. A single one may exceed
/// that, or its key could never be deleted after the limit was lowered.
///
/// # Errors
/// The size of a batch of values that exceeds `bytes_max`.
fn encode(
    records: &[Record],
    producer: Option<Producer>,
    now: TimestampMs,
    bytes_max: usize,
) -> Result<Vec<Vec<u8>>, usize> {
    let fields = BatchFields {
        producer: producer.map(|producer| (producer.id, producer.epoch, Sequence::NONE)),
        is_transactional: producer.is_some(),
        ..BatchFields::default()
    };
    let are_tombstones = records.iter().all(|record| record.value.is_none());
    let mut batches = Vec::new();
    let mut builder = BatchBuilder::new(Codec::None);
    for record in records {
        let (key, value) = (Some(&record.key[..]), record.value.as_deref());
        let may_split = are_tombstones && builder.record_count() > 0;
        if may_split && builder.len_with(key, value, &[]) > bytes_max {
            batches.push(builder.finish(&fields).to_vec());
            builder = BatchBuilder::new(Codec::None);
        }
        builder.append(now, key, value, &[]);
    }
    if !are_tombstones && builder.len_bytes() > bytes_max {
        return Err(builder.len_bytes());
    }
    batches.push(builder.finish(&fields).to_vec());
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record_counts(value: Option<Vec<u8>>, bytes_max: usize) -> Result<Vec<i32>, usize> {
        let record = Record { key: vec![0u8; 1000].into(), value: value.map(Into::into) };
        let batches = encode(&vec![record; 5], None, TimestampMs(0), bytes_max)?;
        let count = |bytes: &Vec<u8>| BatchView::parse(bytes).expect("a batch").record_count();
        Ok(batches.iter().map(count).collect())
    }

    #[test]
    fn tombstones_are_split_to_fit_and_values_stay_atomic() {
        assert_eq!(record_counts(None, 2500), Ok(vec![2, 2, 1]));
        assert_eq!(record_counts(None, 100), Ok(vec![1; 5]));
        assert_eq!(record_counts(Some(vec![1]), 6000), Ok(vec![5]));
        assert!(record_counts(Some(vec![1]), 2500).is_err());
    }
}
