//! The state of each idempotent producer (KIP-98). Its epoch and its last five batches are enough
//! to recognise a retry and refuse a gap, while the leader stays the same. It is rebuilt from the
//! newest snapshot and the batches behind it. Transactions are followed here, too.

pub(crate) mod ages;
mod handover;
pub(crate) mod pages;
mod transactions;
pub(crate) mod verification;

use std::collections::{BTreeMap, VecDeque};

use ringlane_batch::{
    BatchView, EndMarker, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs,
};

use crate::types::{AbortedTransaction, OpenTransaction, TransactionVersion};
use handover::{Checksum, HandedOver};
use pages::Pages;
use transactions::Transactions;
use verification::{Pending, Verification, VerificationGuard};

/// How many batches of a producer are remembered: as many as it may have in flight
/// (`NUM_BATCHES_TO_RETAIN`).
pub(crate) const BATCHES_MAX: usize = 5;

/// One batch of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeenBatch {
    pub(crate) last_sequence: Sequence,
    pub(crate) last_offset: Offset,
    /// Last minus first offset, and sequence.
    pub(crate) offset_delta: i32,
    pub(crate) max_timestamp: TimestampMs,
    /// `None` if it is known only from a snapshot.
    pub(crate) checksum: Option<Checksum>,
}

impl SeenBatch {
    pub(crate) fn base_offset(&self) -> Offset {
        self.last_offset.plus(-i64::from(self.offset_delta))
    }

    fn first_sequence(&self) -> Sequence {
        let first = i64::from(self.last_sequence.0) - i64::from(self.offset_delta);
        // After i32::MAX comes 0, so a batch may straddle the two.
        Sequence((if first < 0 { first + i64::from(i32::MAX) + 1 } else { first }) as i32)
    }

    fn contradicts(&self, batch: &BatchView<'_>) -> bool {
        self.checksum.is_some_and(|checksum| checksum.contradicts(batch))
    }

    fn has_sequences_of(&self, batch: &BatchView<'_>) -> bool {
        self.first_sequence() == batch.base_sequence()
            && self.last_sequence == batch.last_sequence()
    }
}

/// Whether a producer may have dropped batches that the log has, and use their sequences for other
/// records. librdkafka does that when it aborts with a retry pending, and keeps its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SequenceReuse {
    /// Its last transaction with records in this epoch, if any, has committed.
    Impossible,
    /// A transaction was aborted since then, by a marker with this timestamp. It is `NONE` if the
    /// outcome of the last transaction is unknown, as snapshots do not have it.
    PossibleSince(TimestampMs),
    /// This leader has seen two different batches with the same sequences. Any further batch of the
    /// epoch may be a delayed one of the aborted transaction.
    Proven,
}

/// One producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Producer {
    pub(crate) epoch: ProducerEpoch,
    /// The oldest first; all of `epoch`.
    pub(crate) batches: VecDeque<SeenBatch>,
    pub(crate) last_timestamp: TimestampMs,
    /// When it last appended, by this broker's clock: batches may carry any timestamp.
    pub(crate) last_seen_ms: i64,
    /// The epoch of the last transaction coordinator that wrote a marker, -1 for none (KIP-98).
    pub(crate) coordinator_epoch: i32,
    /// Where the open transaction began.
    pub(crate) transaction_start: Option<Offset>,
    pub(crate) sequence_reuse: SequenceReuse,
    /// That of its last batch or marker. `NONE` if that is known only from a snapshot.
    pub(crate) leader_epoch: LeaderEpoch,
    /// `None` unless the leader has changed recently.
    pub(crate) handed_over: Option<Box<HandedOver>>,
}

impl Producer {
    const NEW: Self = Self {
        epoch: ProducerEpoch::NONE,
        batches: VecDeque::new(),
        last_timestamp: TimestampMs::NONE,
        last_seen_ms: 0,
        coordinator_epoch: -1,
        transaction_start: None,
        sequence_reuse: SequenceReuse::Impossible,
        leader_epoch: LeaderEpoch::NONE,
        handed_over: None,
    };

    fn last_sequence(&self) -> Sequence {
        self.batches.back().map_or(Sequence::NONE, |batch| batch.last_sequence)
    }

    /// Returns whether a batch with these sequences follows the last one.
    fn is_followed_by(&self, batch: &BatchView<'_>) -> bool {
        let (first, last) = (batch.base_sequence(), self.last_sequence());
        if first == Sequence::NONE {
            // The group coordinator's offsets have none.
            true
        } else if batch.producer_epoch() > self.epoch {
            // KIP-98: a new epoch starts its sequences from 0.
            first == Sequence(0)
        } else {
            // Without a batch of this epoch only the first is expected; its predecessor is NONE,
            // -1.
            i64::from(first.0) == i64::from(last.0) + 1 || (last.0 == i32::MAX && first.0 == 0)
        }
    }

    /// Returns whether `batch` may hold new records under sequences that the log has already. No
    /// true retry needs a success once its transaction has been aborted.
    fn has_reused_sequence(&self, batch: &BatchView<'_>) -> bool {
        let aborted_at = match self.sequence_reuse {
            SequenceReuse::Impossible => return false,
            SequenceReuse::PossibleSince(aborted_at) => aborted_at,
            SequenceReuse::Proven => {
                return batch.is_transactional() && batch.producer_epoch() == self.epoch;
            }
        };
        let (first, last) = (batch.base_sequence(), self.last_sequence());
        let goes_back = first != Sequence::NONE && last != Sequence::NONE && !first.is_after(last);
        if !batch.is_transactional() || batch.producer_epoch() != self.epoch || !goes_back {
            return false;
        }
        let is_original = |seen: SeenBatch| {
            // A delayed batch of the aborted transaction can land in the next one. Other
            // timestamps alone prove nothing, because some clients renew them in a retry.
            let was_delayed =
                seen.max_timestamp < aborted_at && seen.max_timestamp != batch.max_timestamp();
            !was_delayed && !seen.contradicts(batch)
        };
        !self.open_duplicate(batch).is_some_and(is_original)
    }

    /// Returns the batch of the open transaction that has the sequences of `batch`.
    fn open_duplicate(&self, batch: &BatchView<'_>) -> Option<SeenBatch> {
        let start = self.transaction_start?;
        find_duplicate(self, batch).filter(|seen| start <= seen.last_offset)
    }

    /// Notes the marker in `batch`, before the transaction that it ends is forgotten.
    fn observe_marker(&mut self, batch: &BatchView<'_>, has_bumped_epoch: bool) {
        // Compaction empties a marker when nothing is left of its transaction.
        let marker = EndMarker::decode(batch).ok();
        if let Some(marker) = marker {
            self.coordinator_epoch = marker.coordinator_epoch;
        }
        if self.sequence_reuse == SequenceReuse::Proven {
            return;
        }
        if !marker.is_some_and(|marker| marker.committed) && !has_bumped_epoch {
            self.sequence_reuse = SequenceReuse::PossibleSince(batch.max_timestamp());
        } else if self.transaction_start.is_some() {
            self.sequence_reuse = SequenceReuse::Impossible;
        }
    }
}

/// What a batch of the leader's own means to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It is the next one, or its producer is unknown or not idempotent.
    Next,
    /// The log has it already.
    Duplicate(SeenBatch),
    /// It leaves a gap or comes from the past. This is the last sequence of its epoch.
    OutOfOrder(Sequence),
    /// The producer was fenced. This is its newest epoch.
    Fenced(ProducerEpoch),
    /// The marker is of a coordinator with an older epoch than the last one.
    FencedCoordinator { found: i32, current: i32 },
    /// It is transactional. No transaction is open, and the coordinator has not confirmed one.
    NotInTransaction,
    /// It is not transactional, and its producer has a transaction open.
    InTransaction,
}

/// The producers of one log, and their transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProducerState {
    /// Boxed, as a node of the tree has space for eleven, and most logs have one producer or none.
    pub(crate) producers: BTreeMap<ProducerId, Box<Producer>>,
    /// `None` in a log without any.
    transactions: Option<Box<Transactions>>,
    /// `None` in a log with few producers.
    pages: Option<Box<Pages>>,
}

impl ProducerState {
    /// Returns the state of a log with these producers.
    pub(crate) fn of(producers: BTreeMap<ProducerId, Box<Producer>>) -> Self {
        let mut state = Self { producers, transactions: None, pages: None };
        for (id, producer) in &state.producers {
            if let Some(first) = producer.transaction_start {
                state.transactions.get_or_insert_default().begin(first, *id);
            }
        }
        state
    }

    /// Returns the state of a log that knows only these transactions.
    pub(crate) fn with_open(open: &[(ProducerId, OpenTransaction)]) -> Self {
        let producers = open.iter().map(|(id, open)| {
            let (epoch, transaction_start) = (open.producer_epoch, Some(open.first_offset));
            (*id, Box::new(Producer { epoch, transaction_start, ..Producer::NEW }))
        });
        Self::of(producers.collect())
    }

    /// Returns the same producers without their open transactions.
    pub(crate) fn without_transactions(mut self) -> Self {
        self.producers.values_mut().for_each(|producer| producer.transaction_start = None);
        Self::of(self.producers)
    }

    /// Judges a batch from a client (`ProducerAppendInfo`). `guard` is that of a transaction that
    /// the coordinator has confirmed. Changes nothing.
    pub(crate) fn judge(&self, batch: &BatchView<'_>, guard: Option<VerificationGuard>) -> Verdict {
        let producer = self.producers.get(&batch.producer_id()).map(Box::as_ref);
        if let Some(producer) = producer {
            assert!(batch.producer_id().is_some(), "only a producer with an id is remembered");
            if producer.has_reused_sequence(batch) {
                return Verdict::OutOfOrder(producer.last_sequence());
            }
            if let Some(seen) = find_duplicate(producer, batch) {
                return Verdict::Duplicate(seen);
            }
            if batch.producer_epoch() < producer.epoch {
                return Verdict::Fenced(producer.epoch);
            }
        }
        if batch.is_transactional()
            && let Some(refusal) = self.refuse_to_begin(producer, batch, guard)
        {
            return refusal;
        }
        let Some(producer) = producer else { return Verdict::Next };
        if !producer.is_followed_by(batch) {
            let is_new_epoch = batch.producer_epoch() > producer.epoch;
            let last = if is_new_epoch { Sequence::NONE } else { producer.last_sequence() };
            return Verdict::OutOfOrder(last);
        }
        match producer.transaction_start.is_some() && !batch.is_transactional() {
            true => Verdict::InTransaction,
            false => Verdict::Next,
        }
    }

    /// Returns whether `batch` is out of order because it goes back into an aborted transaction.
    fn has_reused_sequence(&self, batch: &BatchView<'_>) -> bool {
        let producer = self.producers.get(&batch.producer_id());
        producer.is_some_and(|producer| producer.has_reused_sequence(batch))
    }

    /// Like [`Self::has_reused_sequence`], for a batch that is being refused. If the open
    /// transaction has other records under its sequences, the rest of the epoch is refused too.
    pub(crate) fn refuse_reused_sequence(&mut self, batch: &BatchView<'_>) -> bool {
        let is_reused = self.has_reused_sequence(batch);
        if let Some(producer) = self.producers.get_mut(&batch.producer_id()).filter(|_| is_reused)
            && producer.open_duplicate(batch).is_some_and(|seen| seen.contradicts(batch))
        {
            producer.sequence_reuse = SequenceReuse::Proven;
        }
        is_reused
    }

    /// Returns why the transactional `batch` of `producer` must not begin a transaction. `None` if
    /// it may, or if one is open.
    fn refuse_to_begin(
        &self,
        producer: Option<&Producer>,
        batch: &BatchView<'_>,
        guard: Option<VerificationGuard>,
    ) -> Option<Verdict> {
        let (id, epoch) = (batch.producer_id(), batch.producer_epoch());
        let is_open =
            |producer: &Producer| producer.epoch == epoch && producer.transaction_start.is_some();
        if producer.is_some_and(is_open) {
            return None;
        }
        let transactions = self.transactions.as_ref();
        let pending = transactions.and_then(|all| all.verifications.verified(id, epoch, guard));
        let Some(pending) = pending else { return Some(Verdict::NotInTransaction) };
        // The batches before it are on their way. An unknown producer could begin anywhere, and
        // they would never fit in. For a known one, the log's last sequence decides: the lowest
        // one may be that of a late copy from an earlier transaction.
        let least = match pending.version {
            TransactionVersion::V2 => Sequence(0),
            _ => pending.lowest_sequence,
        };
        let overtakes = producer.is_none() && batch.base_sequence() > least;
        overtakes.then_some(Verdict::OutOfOrder(Sequence::NONE))
    }

    /// Judges a `marker` that a coordinator sends in `batch` (`ProducerAppendInfo`).
    pub(crate) fn judge_marker(
        &self,
        batch: &BatchView<'_>,
        marker: EndMarker,
        version: TransactionVersion,
    ) -> Verdict {
        let Some(producer) = self.producers.get(&batch.producer_id()) else { return Verdict::Next };
        let epoch = batch.producer_epoch();
        // KIP-1228: the transaction with the marker's own epoch is the next one. A late copy of the
        // marker must not end it. The largest epoch has no next one.
        let is_of_the_next = version == TransactionVersion::V2
            && epoch == producer.epoch
            && epoch < ProducerEpoch(i16::MAX)
            && producer.transaction_start.is_some();
        if epoch < producer.epoch || is_of_the_next {
            return Verdict::Fenced(producer.epoch);
        }
        let (found, current) = (marker.coordinator_epoch, producer.coordinator_epoch);
        if found < current { Verdict::FencedCoordinator { found, current } } else { Verdict::Next }
    }

    /// Notes a batch that is in the log since `now_ms`. Its producer was allowed to write it. A
    /// control batch must have its record.
    pub(crate) fn observe(&mut self, batch: &BatchView<'_>, now_ms: i64) {
        if !batch.producer_id().is_some() {
            return;
        }
        let id = batch.producer_id();
        self.drop_page_of(id);
        let producer = self.producers.entry(id).or_insert_with(|| Box::new(Producer::NEW));
        let has_bumped_epoch =
            ![ProducerEpoch::NONE, batch.producer_epoch()].contains(&producer.epoch);
        if producer.epoch != batch.producer_epoch() {
            producer.batches.clear();
            producer.sequence_reuse = SequenceReuse::Impossible;
            producer.epoch = batch.producer_epoch();
        }
        producer.observe_leader(batch, now_ms);
        producer.last_timestamp = batch.max_timestamp();
        producer.last_seen_ms = now_ms;
        if batch.is_control() {
            producer.observe_marker(batch, has_bumped_epoch);
            let first = producer.transaction_start.take();
            if let Some(transactions) = &mut self.transactions {
                transactions.verifications.marked(id, batch.producer_epoch());
                if let Some(first) = first {
                    transactions.end(first, id, batch.last_offset());
                }
            }
            return;
        }
        if batch.is_transactional() {
            let transactions = self.transactions.get_or_insert_default();
            transactions.verifications.appended(id);
            if producer.transaction_start.is_none() {
                producer.transaction_start = Some(batch.base_offset());
                transactions.begin(batch.base_offset(), id);
            }
        }
        // Each marker of KIP-890 has a new epoch, so those producers never pay for the second CRC.
        let may_reuse = match producer.sequence_reuse {
            SequenceReuse::PossibleSince(aborted_at) => aborted_at != TimestampMs::NONE,
            SequenceReuse::Impossible | SequenceReuse::Proven => false,
        };
        if producer.batches.len() == BATCHES_MAX {
            producer.batches.pop_front();
        }
        // One by one to the bound, which is not a power of two.
        if producer.batches.len() == producer.batches.capacity() {
            producer.batches.reserve_exact(1);
        }
        producer.batches.push_back(SeenBatch {
            last_sequence: batch.last_sequence(),
            last_offset: batch.last_offset(),
            offset_delta: batch.last_offset_delta(),
            max_timestamp: batch.max_timestamp(),
            checksum: Some(Checksum::of(batch, may_reuse)),
        });
        assert!(producer.batches.len() <= BATCHES_MAX, "a producer's memory is bounded");
    }

    /// Returns the transaction that `batch` aborts, if it does. Its last record gets `last_offset`.
    pub(crate) fn aborted_by(
        &self,
        batch: &BatchView<'_>,
        last_offset: Offset,
    ) -> Option<AbortedTransaction> {
        if !batch.is_control() {
            return None;
        }
        let producer_id = batch.producer_id();
        let first_offset = self.producers.get(&producer_id)?.transaction_start?;
        let marker = EndMarker::decode(batch).ok().filter(|marker| !marker.committed);
        let others = self.transactions.as_ref()?.first_open_besides(first_offset, producer_id);
        let last_stable_offset = others.unwrap_or(last_offset.plus(1));
        marker.map(|_| AbortedTransaction {
            producer_id,
            first_offset,
            last_offset,
            last_stable_offset,
        })
    }

    /// Returns the open transaction of a producer.
    pub(crate) fn transaction_of(&self, id: ProducerId) -> Option<OpenTransaction> {
        let producer = self.producers.get(&id)?;
        let first_offset = producer.transaction_start?;
        Some(OpenTransaction { producer_epoch: producer.epoch, first_offset })
    }

    /// Returns the earliest of the last timestamps of the producers with an open transaction.
    pub(crate) fn idlest_transaction(&self) -> Option<TimestampMs> {
        let open = self.transactions.as_ref()?.open_producers();
        open.filter_map(|id| Some(self.producers.get(&id)?.last_timestamp)).min()
    }

    /// Returns whether there is state for a producer.
    pub(crate) fn contains(&self, id: ProducerId) -> bool {
        self.producers.contains_key(&id)
    }

    /// Begins the verification of `wanted`, unless the log has records of that transaction.
    pub(crate) fn begin_verification(&mut self, id: ProducerId, wanted: Pending) -> Verification {
        let open = self.transaction_of(id);
        if open.is_some_and(|open| open.producer_epoch == wanted.epoch) {
            return Verification::Ongoing;
        }
        let transactions = self.transactions.get_or_insert_default();
        Verification::Needed(transactions.verifications.begin(id, wanted))
    }

    /// Returns where the earliest open transaction begins.
    pub(crate) fn first_open_transaction(&self) -> Option<Offset> {
        self.transactions.as_ref()?.first_open()
    }

    /// Returns where the earliest transaction begins that is open, or whose marker is not below
    /// `high_watermark` yet.
    pub(crate) fn first_unstable(&self, high_watermark: Offset) -> Option<Offset> {
        self.transactions.as_ref()?.first_unstable(high_watermark)
    }

    /// Forgets the transactions whose marker is below `high_watermark`.
    pub(crate) fn forget_stable_transactions(&mut self, high_watermark: Offset) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_stable(high_watermark);
        }
    }

    /// Forgets which transactions ended a moment ago, as a restart does.
    pub(crate) fn forget_ended_transactions(&mut self) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_ended();
        }
    }

    /// Forgets producers that have been silent for `expiration_ms` and have no transaction open
    /// (KIP-854), and verifications that have waited as long. Returns the highest forgotten id.
    pub(crate) fn expire(&mut self, now_ms: i64, expiration_ms: i64) -> Option<ProducerId> {
        if let Some(transactions) = &mut self.transactions {
            transactions.verifications.expire(now_ms, expiration_ms);
        }
        self.transactions.take_if(|transactions| transactions.is_empty());
        self.remove_expired(now_ms, expiration_ms)
    }

    /// Returns the epoch of each producer and where its last batch ends. `None` when only a marker
    /// is left of it.
    pub(crate) fn last_batches(
        &self,
    ) -> impl Iterator<Item = (ProducerId, ProducerEpoch, Option<Offset>)> {
        self.producers.iter().map(|(id, producer)| {
            let last = producer.batches.back().map(|batch| batch.last_offset);
            (*id, producer.epoch, last)
        })
    }

    /// Returns what an operator may see of each producer.
    pub(crate) fn inspect(&self) -> impl Iterator<Item = ProducerEntry> {
        self.producers.iter().map(|(&producer_id, producer)| ProducerEntry {
            producer_id,
            producer_epoch: producer.epoch,
            last_sequence: producer.last_sequence(),
            last_offset: producer.batches.back().map_or(Offset(-1), |batch| batch.last_offset),
            last_timestamp: producer.last_timestamp,
            batch_count: producer.batches.len(),
            coordinator_epoch: producer.coordinator_epoch,
            transaction_start: producer.transaction_start,
        })
    }

    /// Returns how many producers are remembered.
    pub(crate) fn len(&self) -> usize {
        self.producers.len()
    }
}

fn find_duplicate(producer: &Producer, batch: &BatchView<'_>) -> Option<SeenBatch> {
    if batch.producer_epoch() != producer.epoch {
        return None;
    }
    let recent = producer.batches.iter().find(|seen| seen.has_sequences_of(batch));
    recent.or_else(|| producer.handed_over.as_ref()?.original_of(batch)).copied()
}

/// An idempotent producer, as the log and its snapshots remember it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerEntry {
    /// The producer's id.
    pub producer_id: ProducerId,
    /// Its newest epoch.
    pub producer_epoch: ProducerEpoch,
    /// The sequence of its last record, `NONE` without one.
    pub last_sequence: Sequence,
    /// Where that is; -1 without one.
    pub last_offset: Offset,
    /// The largest timestamp of its last batch.
    pub last_timestamp: TimestampMs,
    /// How many of its batches are remembered: at most five.
    pub batch_count: usize,
    /// The epoch of the last transaction coordinator that wrote a marker; -1 without one.
    pub coordinator_epoch: i32,
    /// Where its open transaction began.
    pub transaction_start: Option<Offset>,
}

/// The last batch of a producer. The one with its last sequence must stay in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastBatch {
    pub(crate) epoch: ProducerEpoch,
    /// Where its last data batch ends; `None` when only a marker is left of it.
    pub(crate) offset: Option<Offset>,
}

#[cfg(test)]
mod handover_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod transaction_tests;
