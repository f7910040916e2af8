//! Builds the dead letters of records that a share group has given up (KIP-1191).

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use ringlane_batch::{
    BatchBuilder, BatchError, BatchFields, BatchView, Codec, Header, Offset, PartitionIndex,
    Record, TimestampMs,
};

use crate::DECOMPRESSED_BYTES_MAX;

/// The header that says why a dead letter lacks the copy of its record.
pub(crate) const NOT_COPIED_HEADER: &str = "__dlq.errors.not.copied";
const HEADER_PREFIX: &[u8] = b"__dlq.errors.";

/// Why a record was given up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// A member rejected it.
    Rejected,
    /// Its last delivery failed.
    DeliveryLimit,
    /// Retention is about to delete it.
    Expired,
}

impl Reason {
    /// Returns the value of `__dlq.errors.message`. Applications compare it, so it is Kafka's.
    fn message(self) -> &'static str {
        match self {
            Self::Rejected => "Offset rejected by client.",
            Self::DeliveryLimit => "Offset delivery count exceeded the threshold.",
            Self::Expired => "Offset expired by retention.",
        }
    }
}

/// Records that need a dead letter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GivenUp {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// How often each was delivered.
    pub delivery_count: i16,
    /// Why they were given up.
    pub reason: Reason,
}

/// What all dead letters of a batch have in common.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a> {
    /// The share group.
    pub group: &'a str,
    /// The topic of the records.
    pub topic: &'a str,
    /// Their partition.
    pub partition: PartitionIndex,
    /// Whether dead letters carry the key and the value.
    pub copies_record: bool,
    /// Whether they carry the record's headers.
    pub copies_headers: bool,
    /// The size limit of the dead-letter topic.
    pub bytes_max: usize,
    /// The timestamp of the dead letters.
    pub now: TimestampMs,
}

/// One batch of dead letters, for as many of the given ranges as fit.
pub struct DeadLetters<'a> {
    envelope: Envelope<'a>,
    pending: VecDeque<GivenUp>,
    included: Vec<Range<Offset>>,
    builder: BatchBuilder,
}

impl<'a> DeadLetters<'a> {
    /// Starts a batch for `ranges`, which are in order.
    pub fn new(envelope: Envelope<'a>, ranges: VecDeque<GivenUp>) -> Self {
        let builder = BatchBuilder::new(Codec::None);
        let mut this = Self { envelope, pending: ranges, included: Vec::new(), builder };
        while !envelope.copies_record && !envelope.copies_headers && !this.pending.is_empty() {
            this.add(None, None);
        }
        this
    }

    /// Returns the offset to read from the log, or `None` if the batch is complete.
    pub fn next_offset(&self) -> Option<Offset> {
        self.pending.front().map(|range| range.offsets.start)
    }

    /// Adds the dead letters up to the end of `batch`, the next one of the log.
    pub fn copy_from(&mut self, batch: &BatchView<'_>) {
        self.add_deleted(batch.base_offset());
        if self.next_offset().is_some_and(|next| next < batch.next_offset()) {
            // Mirrors copy batches without decoding them, and clients reject what is malformed.
            let reason = if self.copy_records(batch).is_ok() { "deleted" } else { "malformed" };
            self.add_without_copy(batch.next_offset(), reason);
        }
    }

    fn copy_records(&mut self, batch: &BatchView<'_>) -> Result<(), BatchError> {
        for record in batch.records(DECOMPRESSED_BYTES_MAX)?.iter() {
            let record = record?;
            self.add_deleted(record.offset.min(batch.next_offset()));
            if self.next_offset() == Some(record.offset) {
                self.add(Some(&record), None);
            }
        }
        Ok(())
    }

    /// Adds the dead letters before `end`, whose records the log no longer has.
    pub fn add_deleted(&mut self, end: Offset) {
        self.add_without_copy(end, "deleted");
    }

    /// Adds the dead letters before `end`, with `reason` in `NOT_COPIED_HEADER`.
    pub fn add_without_copy(&mut self, end: Offset, reason: &str) {
        while self.next_offset().is_some_and(|next| next < end) {
            self.add(None, Some(reason));
        }
    }

    /// Returns the batch and the offsets that it stands for, unless it is empty.
    pub fn finish(self) -> Option<(Bytes, Vec<Range<Offset>>)> {
        let Self { builder, included, .. } = self;
        (!included.is_empty()).then(|| (builder.finish(&BatchFields::default()), included))
    }

    /// Adds the next dead letter, or completes the batch if it has no room for that.
    fn add(&mut self, record: Option<&Record<'_>>, not_copied: Option<&str>) {
        let (envelope, context) = (self.envelope, self.context());
        let context = context.iter().map(|(key, value)| (*key, value.as_str()));
        let context = context.chain(not_copied.map(|reason| (NOT_COPIED_HEADER, reason)));
        let context =
            context.map(|(key, text)| Header { key: key.as_bytes(), value: Some(text.as_bytes()) });
        let own = record.filter(|_| envelope.copies_headers).map(|record| record.headers.clone());
        let own = own.into_iter().flatten().filter(|it| !it.key.starts_with(HEADER_PREFIX));
        let headers: Vec<_> = own.chain(context).collect();
        let copied = record.filter(|_| envelope.copies_record);
        let (key, value) = copied.map_or((None, None), |record| (record.key, record.value));
        let is_over = self.builder.len_with(key, value, &headers) > envelope.bytes_max;
        if is_over && !self.included.is_empty() {
            return self.pending.clear();
        }
        if is_over && record.is_some() {
            // Its producer may have needed compression to fit the same limit.
            let mut alone = BatchBuilder::new(Codec::Zstd);
            alone.append(envelope.now, key, value, &headers);
            if alone.clone().finish(&BatchFields::default()).len() > envelope.bytes_max {
                return self.add(None, Some("too large"));
            }
            self.builder = alone;
        } else {
            self.builder.append(envelope.now, key, value, &headers);
        }
        self.advance();
    }

    fn context(&self) -> [(&'static str, String); 6] {
        let (envelope, next) = (&self.envelope, &self.pending[0]);
        [
            ("__dlq.errors.topic", envelope.topic.to_owned()),
            ("__dlq.errors.partition", envelope.partition.to_string()),
            ("__dlq.errors.offset", next.offsets.start.to_string()),
            ("__dlq.errors.group", envelope.group.to_owned()),
            ("__dlq.errors.delivery.count", next.delivery_count.to_string()),
            ("__dlq.errors.message", next.reason.message().to_owned()),
        ]
    }

    fn advance(&mut self) {
        let left = &mut self.pending[0].offsets;
        let added = left.start..left.start.plus(1);
        left.start = added.end;
        if left.is_empty() {
            self.pending.pop_front();
        }
        match self.included.last_mut().filter(|last| last.end == added.start) {
            Some(last) => last.end = added.end,
            None => self.included.push(added),
        }
    }
}

#[cfg(test)]
mod tests;
