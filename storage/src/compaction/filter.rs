//! Decides which records of one batch stay (Kafka's `RecordFilter` in `Cleaner.cleanInto`).
//! Offsets, timestamps, codec, producer fields and the last offset of a batch never change. A batch
//! without remaining records may have to stay as a bare header.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ringlane_batch::{
    BatchBuilder, BatchError, BatchFields, BatchView, Codec, Offset, ProducerId, Record,
    TimestampMs, TimestampType,
};

use super::large_batches::Expander;
use super::offset_map::{Digest, OffsetMap, PREFETCHED_KEYS};
use crate::log::aborted_check::Aborted;
use crate::producer_state::LastBatch;
use crate::types::AbortedTransaction;

/// What stays of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Retained {
    /// All of it, as it is.
    Whole,
    /// This, in its place.
    Changed(Bytes),
    Nothing,
}

/// One pass over segments that follow each other, from the log's start.
pub(crate) struct Filter<'a> {
    pub(crate) map: &'a OffsetMap,
    /// Where the dirty part of this round begins.
    pub(crate) first_dirty: Offset,
    pub(crate) now_ms: i64,
    /// The steps of the clock, which make no delete horizon pass.
    pub(crate) held_back_ms: i64,
    pub(crate) delete_retention_ms: i64,
    pub(crate) producers: BTreeMap<ProducerId, LastBatch>,
    /// Where the new segment ends. The batch before it stays, if only as a header. So a segment
    /// still ends where the next begins, which recovery and truncation rely on.
    pub(crate) segment_end: Offset,
    /// Producers with batches since their last transaction marker.
    pub(crate) in_transaction: BTreeSet<ProducerId>,
    /// The aborted transactions of the segments that are read.
    pub(crate) aborted: Aborted,
    /// Those that the new segment's index gets. Readers of the old segments may still ask for them,
    /// so they go a round later than their records.
    pub(crate) indexed: Vec<AbortedTransaction>,
    /// Tombstones and markers from here on stay, because a follower does not have them yet.
    pub(crate) purge_limit: Offset,
    /// The offset after the last tombstone or marker that was purged.
    pub(crate) purged_end: Offset,
    /// The latest delete horizon of a tombstone that stays.
    pub(crate) latest_horizon: Option<TimestampMs>,
}

/// Which records of a batch stay.
struct Survey {
    /// Whether each record stays.
    records: Vec<bool>,
    /// Whether a tombstone is among those.
    tombstones: bool,
    /// Whether a tombstone is among the others.
    drops_tombstone: bool,
}

/// What is known of a record before the map is asked.
#[derive(Clone, Copy)]
enum Fate {
    /// The map does not reach it, or it is a marker.
    Stays,
    Goes,
    /// It is the last of its key.
    IsLast,
    /// That depends on the last offset of this key.
    Depends(Digest, Offset),
}

impl Filter<'_> {
    /// Decides on `batch`. Its checksum is right.
    ///
    /// # Errors
    /// The fault in its records.
    pub(crate) async fn apply(
        &mut self,
        batch: &BatchView<'_>,
        expander: &mut Expander,
    ) -> Result<Retained, BatchError> {
        assert!(batch.next_offset() <= self.segment_end, "the batch belongs to the new segment");
        let marks_nothing = self.pass_transaction(batch);
        let horizon = self.horizon(batch);
        let must_stay = self.must_stay(batch);
        // KIP-534: a marker goes once its transaction's records are gone and its horizon has
        // passed.
        let may_purge = batch.next_offset() <= self.purge_limit;
        let expiry_ms = self.now_ms.saturating_sub(self.held_back_ms);
        let is_expired = may_purge && horizon.is_some_and(|horizon| horizon.0 <= expiry_ms);
        if batch.record_count() == 0 {
            return Ok(if must_stay { Retained::Whole } else { Retained::Nothing });
        }
        if marks_nothing && is_expired {
            self.purged_end = batch.next_offset();
            return Ok(header_only(batch, must_stay));
        }
        let mut offsets = (batch.base_offset().0..=batch.last_offset().0).map(Offset);
        let is_replaced = offsets.all(|offset| self.map.is_replaced(offset) == Some(true));
        if is_replaced || !batch.is_control() && self.aborted.transaction_of(batch).is_some() {
            return Ok(header_only(batch, must_stay));
        }
        let stays = self.survey(batch, expander, is_expired).await?;
        if is_expired && stays.drops_tombstone {
            self.purged_end = batch.next_offset();
        }
        if !stays.records.contains(&true) {
            return Ok(header_only(batch, must_stay));
        }
        let starts_to_wait = (stays.tombstones || marks_nothing) && self.may_set_horizon(batch);
        let new_horizon = (horizon.is_none() && starts_to_wait)
            .then(|| TimestampMs(self.now_ms.saturating_add(self.delete_retention_ms)));
        if stays.tombstones {
            self.latest_horizon = self.latest_horizon.max(new_horizon.or(horizon));
        }
        if new_horizon.is_none() && !stays.records.contains(&false) {
            return Ok(Retained::Whole);
        }
        let rebuilt = rebuild(batch, expander, &stays.records, new_horizon.or(horizon));
        rebuilt.await.map(Retained::Changed)
    }

    /// Follows the transactions (KIP-98). Returns true for a marker without batches before it: it
    /// marks nothing any more.
    fn pass_transaction(&mut self, batch: &BatchView<'_>) -> bool {
        if batch.is_control() {
            let marks_something = self.in_transaction.remove(&batch.producer_id());
            if marks_something {
                self.indexed.extend(self.aborted.transaction_of(batch));
            }
            return !marks_something;
        }
        if batch.is_transactional() {
            self.in_transaction.insert(batch.producer_id());
        }
        false
    }

    /// Returns the delete horizon of `batch` (KIP-534), if an earlier round set it. In the dirty
    /// part it would be the producer's own.
    fn horizon(&self, batch: &BatchView<'_>) -> Option<TimestampMs> {
        batch.delete_horizon().filter(|_| batch.last_offset() < self.first_dirty)
    }

    /// Returns whether the time of the batch's tombstones may start. It starts when all older
    /// records of their keys go with this round. So a consumer that saw such a record has the full
    /// `delete.retention.ms` to see the tombstone. Kafka starts it earlier, when the map was full
    /// before this batch.
    fn may_set_horizon(&self, batch: &BatchView<'_>) -> bool {
        self.map.latest().is_some_and(|latest| batch.last_offset() <= latest)
    }

    /// Returns whether the batch stays even without records. It has its producer's last sequence,
    /// or ends the segment.
    fn must_stay(&self, batch: &BatchView<'_>) -> bool {
        let last = self.producers.get(&batch.producer_id());
        let ends_producer = last.is_some_and(|last| match last.offset {
            Some(offset) => batch.last_offset() == offset,
            None => batch.is_control() && batch.producer_epoch() == last.epoch,
        });
        ends_producer || batch.next_offset() == self.segment_end
    }

    /// Which records of `batch` stay.
    async fn survey(
        &self,
        batch: &BatchView<'_>,
        expander: &mut Expander,
        is_expired: bool,
    ) -> Result<Survey, BatchError> {
        let mut survey = Survey { records: Vec::new(), tombstones: false, drops_tombstone: false };
        let mut fates = Vec::with_capacity(PREFETCHED_KEYS);
        let note = |record: &Record<'_>| {
            let fate = if batch.is_control() { Fate::Stays } else { self.fate(record) };
            fates.push((fate, record.value.is_none()));
            if fates.len() == PREFETCHED_KEYS {
                self.decide(&mut fates, is_expired, &mut survey);
            }
            true
        };
        expander.for_each(batch, note).await?;
        self.decide(&mut fates, is_expired, &mut survey);
        Ok(survey)
    }

    fn fate(&self, record: &Record<'_>) -> Fate {
        if self.map.latest().is_none_or(|latest| record.offset > latest) {
            return Fate::Stays;
        }
        match (record.key, self.map.is_replaced(record.offset)) {
            // Without a key it was appended before the topic was compacted.
            (None, _) | (_, Some(true)) => Fate::Goes,
            (Some(_), Some(false)) => Fate::IsLast,
            (Some(key), None) => Fate::Depends(self.map.digest(key), record.offset),
        }
    }

    /// Moves the records of `fates` into the `survey`. Each says whether it is a tombstone.
    fn decide(&self, fates: &mut Vec<(Fate, bool)>, is_expired: bool, survey: &mut Survey) {
        self.map.prefetch(fates.iter().filter_map(|(fate, _)| match fate {
            Fate::Depends(digest, _) => Some(*digest),
            _ => None,
        }));
        for (fate, is_tombstone) in fates.drain(..) {
            let stays = match fate {
                Fate::Stays => true,
                Fate::Goes => false,
                Fate::Depends(key, offset) if self.map.get(key) > Some(offset) => false,
                Fate::IsLast | Fate::Depends(..) => !(is_tombstone && is_expired),
            };
            survey.drops_tombstone |= !stays && is_tombstone;
            survey.tombstones |= stays && is_tombstone;
            survey.records.push(stays);
        }
    }
}

/// `batch` with those of its records that stay.
async fn rebuild(
    batch: &BatchView<'_>,
    expander: &mut Expander,
    stays: &[bool],
    horizon: Option<TimestampMs>,
) -> Result<Bytes, BatchError> {
    let mut rebuilt = BatchBuilder::new(batch.codec()?);
    if let Some(horizon) = horizon {
        rebuilt = rebuilt.with_delete_horizon(horizon);
    }
    let mut stays = stays.iter();
    let add = |rebuilt: &mut BatchBuilder, record: Record<'_>| {
        if stays.next() == Some(&true) {
            let delta = record.offset.distance_from(batch.base_offset());
            let delta = i32::try_from(delta).expect("a delta was read as an i32");
            let headers: Vec<_> = record.headers.collect();
            rebuilt.append_at(delta, record.timestamp, record.key, record.value, &headers);
        }
    };
    expander.rebuild(batch, rebuilt, &fields(batch), add).await
}

/// Returns `batch` without its records, or nothing.
fn header_only(batch: &BatchView<'_>, must_stay: bool) -> Retained {
    if !must_stay {
        return Retained::Nothing;
    }
    let fields = BatchFields { max_timestamp: Some(batch.max_timestamp()), ..fields(batch) };
    Retained::Changed(BatchBuilder::new(Codec::None).finish(&fields))
}

/// Returns the header fields of `batch`, for its remaining records.
fn fields(batch: &BatchView<'_>) -> BatchFields {
    let producer = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
    let stamped = batch.timestamp_type() == TimestampType::LogAppendTime;
    BatchFields {
        base_offset: batch.base_offset(),
        leader_epoch: batch.leader_epoch(),
        producer: batch.producer_id().is_some().then_some(producer),
        is_transactional: batch.is_transactional(),
        is_control: batch.is_control(),
        log_append_time: stamped.then(|| batch.max_timestamp()),
        last_offset_delta: Some(batch.last_offset_delta()),
        max_timestamp: None,
    }
}

#[cfg(test)]
mod tests;
