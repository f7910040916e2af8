//! Keeps the batches that a producer may have had in flight when the leader changed (KAFKA-9199).
//!
//! Java limits its requests for each connection. If it learns of a new leader before the old one
//! has responded, it sends any number of further batches there, and retries the old ones later.
//!
//! An old sequence alone does not prove a retry. A log may lack a producer's first batches, and a
//! client that forgets a partition, as franz-go's `PurgeTopicsFromClient` does, begins at 0 in the
//! same epoch. So a retry must have the sequences and the checksum of a batch that is in the log.

use std::collections::VecDeque;

use ringlane_batch::{BatchHeader, BatchView, Offset};

use super::{BATCHES_MAX, Producer, SeenBatch};

/// A reassignment raises the leader epoch several times before a request times out.
const HANDOVERS_MAX: usize = 8;

/// The retry comes after `request.timeout.ms`, which is 30 s by default.
const RETENTION_MS: i64 = 15 * 60_000;

/// Offsets advance at least as far as sequences, which therefore cannot wrap within this distance.
const DISTANCE_MAX: i64 = 1 << 30;

/// A batch's CRC, and its attributes, in which the broker may have set the timestamp type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checksum {
    crc: u32,
    attributes: i16,
    /// The CRC of the records alone. It is computed only while sequences may be reused.
    records: Option<u32>,
}

impl Checksum {
    pub(super) fn of(batch: &BatchView<'_>, with_records: bool) -> Self {
        let records = with_records.then(|| crc32c::crc32c(batch.payload()));
        Self { crc: batch.stored_crc(), attributes: batch.attributes(), records }
    }

    /// Returns whether `batch` is known to have other records, whatever its timestamps are.
    pub(super) fn contradicts(self, batch: &BatchView<'_>) -> bool {
        self.records.is_some_and(|crc| crc != crc32c::crc32c(batch.payload()))
    }
}

impl SeenBatch {
    /// Returns whether `batch` has the records of this one. With LogAppendTime the broker has
    /// replaced the largest timestamp and its type. The first timestamp is the client's, and tells
    /// a retry from a later record with the same value.
    fn has_records_of(&self, batch: &BatchView<'_>) -> bool {
        let Some(Checksum { crc, attributes, .. }) = self.checksum else {
            return self.max_timestamp == batch.max_timestamp();
        };
        let mut header = [0; BatchHeader::LEN];
        header.copy_from_slice(&batch.as_bytes()[..BatchHeader::LEN]);
        let mut put = |at: usize, field: &[u8]| header[at..][..field.len()].copy_from_slice(field);
        put(BatchHeader::ATTRIBUTES, &attributes.to_be_bytes());
        put(BatchHeader::MAX_TIMESTAMP, &self.max_timestamp.0.to_be_bytes());
        let of_header = crc32c::crc32c(&header[BatchHeader::ATTRIBUTES..]);
        crc32c::crc32c_append(of_header, batch.payload()) == crc
    }
}

/// A producer's last batches under earlier leaders. They are of its current epoch and of its open
/// transaction, if any, and its sequences have had no break since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HandedOver {
    /// The oldest first.
    batches: VecDeque<SeenBatch>,
    until_ms: i64,
}

impl HandedOver {
    /// Returns the batch of which `batch` is a retry. The caller compares the producer epochs.
    pub(super) fn original_of(&self, batch: &BatchView<'_>) -> Option<&SeenBatch> {
        let seen = self.batches.iter().find(|seen| seen.has_sequences_of(batch))?;
        seen.has_records_of(batch).then_some(seen)
    }
}

impl Producer {
    /// Notes the leader epoch of `batch`, before the batch itself is remembered.
    pub(super) fn observe_leader(&mut self, batch: &BatchView<'_>, now_ms: i64) {
        let is_new_leader = self.leader_epoch != batch.leader_epoch();
        if !is_new_leader && self.handed_over.is_none() {
            return;
        }
        self.leader_epoch = batch.leader_epoch();
        // A producer ends a transaction only with all its responses, or to drop its batches.
        if batch.is_control() || self.batches.is_empty() || !self.is_followed_by(batch) {
            self.handed_over = None;
            return;
        }
        self.handed_over.take_if(|kept| {
            let is_far = |seen: &SeenBatch| {
                batch.last_offset().0.saturating_sub(seen.base_offset().0) >= DISTANCE_MAX
            };
            now_ms >= kept.until_ms || kept.batches.front().is_some_and(is_far)
        });
        let from = match batch.is_transactional() {
            true => self.transaction_start,
            false => Some(Offset::ZERO),
        };
        if let Some(from) = from.filter(|_| is_new_leader) {
            self.hand_over(from, now_ms);
        }
    }

    /// Keeps the last batches from the offset `from` on.
    fn hand_over(&mut self, from: Offset, now_ms: i64) {
        // A producer that had expired on the leader may have begun again at any sequence.
        let follows = |at: &usize| {
            let next = self.batches[at - 1].last_sequence.0.wrapping_add(1) & i32::MAX;
            self.batches[*at].first_sequence().0 == next
        };
        let last_break = (1..self.batches.len()).rfind(|at| !follows(at)).unwrap_or(0);
        let kept = self.handed_over.get_or_insert_default();
        let from = kept.batches.back().map_or(from, |last| last.last_offset.plus(1).max(from));
        for seen in self.batches.range(last_break..).filter(|seen| seen.base_offset() >= from) {
            if kept.batches.len() == HANDOVERS_MAX * BATCHES_MAX {
                kept.batches.pop_front();
            }
            kept.batches.push_back(*seen);
        }
        kept.until_ms = now_ms.saturating_add(RETENTION_MS);
    }
}
