//! Checks the records that a producer sends for one partition, before anything is appended. The
//! order and the answers are Kafka's (`ProduceRequest.validateRecords`,
//! `UnifiedLog.analyzeAndValidateRecords`, `LogValidator`), with two exceptions, which are refused
//! by name. Kafka answers UNKNOWN_SERVER_ERROR to some bytes that are plainly the client's fault.
//! And it stores some that no consumer can understand: bytes behind the batch, and offset deltas
//! with gaps.

use std::fmt;
use std::ops::Deref;

use crate::batch::{BatchHeader, BatchView, TimestampType, restamp_timestamp};
use crate::compression::{Codec, Decompressor};
use crate::error::BatchError;
use crate::record::{Record, RecordStream, Records};
use crate::types::{Offset, TimestampMs};
use crate::varint::Cursor;

/// Bytes after the length field that any version of the format has: `RECORD_OVERHEAD_V0` in Kafka.
const LENGTH_MIN: i32 = 14;

/// How many record errors an answer carries. They go into a response that must stay small for every
/// batch.
const RECORD_ERRORS_MAX: usize = 1000;

/// What the topic and the request allow.
#[derive(Clone, Debug)]
pub struct Limits {
    /// `max.message.bytes`: the largest batch, as it came.
    pub max_message_bytes: usize,
    /// The most that a batch's records may decompress to. Kafka has no such bound.
    pub decompressed_bytes_max: usize,
    /// `max.decompressed.message.bytes`: the most bytes that one record of a compressed batch may
    /// have after its size field.
    pub record_bytes_max: usize,
    /// `message.timestamp.type`. Timestamps that the append overwrites are not checked.
    pub timestamp_type: TimestampType,
    /// The wall clock.
    pub now: TimestampMs,
    /// `message.timestamp.before.max.ms`: how far a record's timestamp may lie before `now`
    /// (KIP-937).
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far it may lie after `now` (KIP-937).
    pub timestamp_after_max_ms: i64,
    /// `cleanup.policy` contains `compact`: every record needs a key.
    pub is_compacted: bool,
    /// Whether the version of the request knows zstd: Produce v7 and above (KIP-110).
    pub allows_zstd: bool,
}

impl Limits {
    /// Limits only the size. Records may decompress to 100 MiB, or to `max_message_bytes` if that
    /// is more.
    pub fn new(max_message_bytes: usize) -> Self {
        Self {
            max_message_bytes,
            decompressed_bytes_max: max_message_bytes.max(100 << 20),
            record_bytes_max: usize::MAX,
            timestamp_type: TimestampType::CreateTime,
            now: TimestampMs(0),
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: i64::MAX,
            is_compacted: false,
            allows_zstd: true,
        }
    }
}

/// A record that is the reason why its batch is refused: `record_errors` of Produce v8 (KIP-467).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// The record's index in the batch, from 0.
    pub index: i32,
    /// The fault in the file.
    pub message: String,
}

/// Why records are refused, each the protocol's error of the same name. The client is at fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// CORRUPT_MESSAGE: the bytes were damaged on their way, so sending them again can help.
    CorruptMessage(String),
    /// INVALID_RECORD: the batch or some records are not what a producer may send.
    InvalidRecord {
        /// The reason.
        message: String,
        /// The records at fault, where single ones are; the first thousand.
        record_errors: Vec<RecordError>,
    },
    /// UNSUPPORTED_COMPRESSION_TYPE.
    UnsupportedCompressionType(String),
    /// MESSAGE_TOO_LARGE: Java's producer splits the batch and tries again.
    MessageTooLarge(String),
    /// INVALID_TIMESTAMP.
    InvalidTimestamp {
        /// The reason.
        message: String,
        /// The records at fault; the first thousand.
        record_errors: Vec<RecordError>,
    },
}

impl Rejected {
    /// Returns the reason, in a sentence for the response.
    pub fn message(&self) -> &str {
        match self {
            Self::CorruptMessage(message)
            | Self::InvalidRecord { message, .. }
            | Self::UnsupportedCompressionType(message)
            | Self::MessageTooLarge(message)
            | Self::InvalidTimestamp { message, .. } => message,
        }
    }

    /// Returns the records at fault, where single ones are.
    pub fn record_errors(&self) -> &[RecordError] {
        match self {
            Self::InvalidRecord { record_errors, .. }
            | Self::InvalidTimestamp { record_errors, .. } => record_errors,
            _ => &[],
        }
    }

    fn invalid(message: impl Into<String>) -> Self {
        Self::InvalidRecord { message: message.into(), record_errors: Vec::new() }
    }
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}

impl std::error::Error for Rejected {}

/// A batch that may be appended. Its header can be trusted. The CRC is right, and the count and the
/// last offset delta are those of its records. It is no control batch, and a producer id comes with
/// a sequence.
#[derive(Clone, Copy, Debug)]
pub struct ValidBatch<'a> {
    view: BatchView<'a>,
    max_timestamp: TimestampMs,
}

impl ValidBatch<'_> {
    /// Returns the largest timestamp of the records, or -1. This is usually the header's, but no
    /// producer has to set that right.
    pub fn max_record_timestamp(&self) -> TimestampMs {
        self.max_timestamp
    }

    /// Returns what must be put right in the batch before it is stamped and appended.
    pub fn correction(&self) -> Correction {
        let is_right = self.view.max_timestamp() == self.max_timestamp
            && self.view.timestamp_type() == TimestampType::CreateTime;
        Correction { max_timestamp: (!is_right).then_some(self.max_timestamp) }
    }
}

/// What a producer may set wrong in a batch that is accepted, as in Kafka: the timestamp type, and
/// the largest timestamp, on which the time index and the search by time rely.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Correction {
    max_timestamp: Option<TimestampMs>,
}

impl Correction {
    /// Puts the batch right.
    ///
    /// # Panics
    /// When `batch` is not exactly one batch.
    pub fn apply(self, batch: &mut [u8]) {
        if let Some(max_timestamp) = self.max_timestamp {
            restamp_timestamp(batch, TimestampType::CreateTime, max_timestamp);
        }
    }
}

impl<'a> Deref for ValidBatch<'a> {
    type Target = BatchView<'a>;

    fn deref(&self) -> &BatchView<'a> {
        &self.view
    }
}

/// Does the same as [`validate_with`], with its own memory for decompressing.
///
/// # Errors
/// As [`validate_with`].
pub fn validate<'a>(records: &'a [u8], limits: &Limits) -> Result<ValidBatch<'a>, Rejected> {
    validate_with(records, limits, &mut Decompressor::new())
}

/// Checks the records that a producer sent for one partition. They must be exactly one batch, whole
/// and right to the last record. Uncompressed records are walked once, in place, without
/// allocating.
///
/// # Errors
/// The [`Rejected`] that Kafka's answer names.
pub fn validate_with<'a>(
    records: &'a [u8],
    limits: &Limits,
    decompressor: &mut Decompressor,
) -> Result<ValidBatch<'a>, Rejected> {
    validate_each(records, limits, decompressor, |_| {})
}

/// Validates `records` without holding more of them than one record of `held_bytes_max`. `None` if
/// they have a larger one that is within the limits.
///
/// # Errors
/// As [`validate_with`]. Of several faults, this one finds the earliest.
pub fn validate_as_stream(
    records: &[u8],
    limits: &Limits,
    held_bytes_max: usize,
) -> Result<Option<Correction>, Rejected> {
    let view = only_batch(records)?;
    check_batch(&view, limits).and_then(|()| codec_of(&view, limits))?;
    check_header(&view).and_then(|()| check_timestamp_type(&view, limits))?;
    let stream = RecordStream::as_created(&view, limits.decompressed_bytes_max);
    let (mut stream, mut check) = (stream.map_err(undecodable)?, RecordCheck::default());
    while let Some(piece) = stream.next_piece().map_err(undecodable)? {
        check_record_sizes(piece.payload(), limits.record_bytes_max)?;
        check.take(piece, limits, |_| {})?;
        check_record_size(stream.next_record_bytes(), limits.record_bytes_max)?;
        if stream.next_record_bytes() > limits.decompressed_bytes_max {
            return Err(undecodable(BatchError::TooLargeDecompressed(
                limits.decompressed_bytes_max,
            )));
        } else if stream.next_record_bytes() > held_bytes_max {
            return Ok(None);
        }
    }
    Ok(Some(ValidBatch { view, max_timestamp: check.finish()? }.correction()))
}

/// What the limits of a topic depend on, of a batch that is valid in every other respect. So one
/// thread can decompress a batch, and another that knows the topic can admit it.
#[derive(Clone, Copy, Debug)]
pub struct Inspection {
    len: usize,
    codec: Codec,
    decompressed_bytes_max: usize,
    has_all_keys: bool,
    /// The lowest and the highest, of the records that have one.
    timestamps: Option<[TimestampMs; 2]>,
    correction: Correction,
}

/// Validates `records` as far as that needs no topic. `None` if only [`validate_with`] can judge
/// them: they are invalid or unusual, or decompress to more than `decompressed_bytes_max`.
pub fn inspect(
    records: &[u8],
    decompressed_bytes_max: usize,
    decompressor: &mut Decompressor,
) -> Option<Inspection> {
    // This type accepts every timestamp, and no batch that claims the type for itself.
    let (timestamp_type, len) = (TimestampType::LogAppendTime, records.len());
    let limits = Limits { decompressed_bytes_max, timestamp_type, ..Limits::new(len) };
    let (mut has_all_keys, mut timestamps) = (true, None);
    let note = |record: &Record<'_>| {
        has_all_keys &= record.key.is_some();
        if record.timestamp != TimestampMs::NONE {
            let [lowest, highest] = timestamps.unwrap_or([record.timestamp; 2]);
            timestamps = Some([lowest.min(record.timestamp), highest.max(record.timestamp)]);
        }
    };
    let batch = validate_each(records, &limits, decompressor, note).ok()?;
    let (codec, correction) = (batch.codec().ok()?, batch.correction());
    Some(Inspection { len, codec, decompressed_bytes_max, has_all_keys, timestamps, correction })
}

impl Inspection {
    /// Returns the batch's correction if it is valid within `limits`. Otherwise [`validate_with`]
    /// must judge it, and name the records at fault.
    pub fn admit(&self, limits: &Limits) -> Option<Correction> {
        let is_valid = self.len <= limits.max_message_bytes
            && self.decompressed_bytes_max <= limits.decompressed_bytes_max
            && (self.codec != Codec::Zstd || limits.allows_zstd)
            && (self.has_all_keys || !limits.is_compacted)
            && self.timestamps.iter().flatten().all(|it| timestamp_is_in_range(*it, limits));
        is_valid.then_some(self.correction)
    }
}

/// Like [`validate_with`], and shows each record to `visit`.
fn validate_each<'a>(
    records: &'a [u8],
    limits: &Limits,
    decompressor: &mut Decompressor,
    visit: impl FnMut(&Record<'_>),
) -> Result<ValidBatch<'a>, Rejected> {
    let batch = only_batch(records)?;
    check_batch(&batch, limits)?;
    let codec = codec_of(&batch, limits)?;
    check_header(&batch)?;
    let max_timestamp = decompressor
        .decompress_portable(codec, batch.payload(), limits.decompressed_bytes_max)
        .map_err(undecodable)
        .and_then(|payload| {
            if codec != Codec::None && payload.len() > limits.record_bytes_max {
                check_record_sizes(payload, limits.record_bytes_max)?;
            }
            check_records(&batch, payload, limits, visit)
        });
    decompressor.clear();
    Ok(ValidBatch { view: batch, max_timestamp: max_timestamp? })
}

/// Returns the one batch of version 2 that the records of a produce since v3 must be.
fn only_batch(records: &[u8]) -> Result<BatchView<'_>, Rejected> {
    let none = || Rejected::invalid("a partition's records must contain one whole record batch");
    let length = records.get(BatchHeader::LENGTH..).and_then(<[u8]>::first_chunk);
    let length = i32::from_be_bytes(*length.ok_or_else(none)?);
    if length < LENGTH_MIN {
        return Err(Rejected::CorruptMessage(format!(
            "Record size {length} is less than the minimum record overhead ({LENGTH_MIN})"
        )));
    }
    let magic = *records.get(BatchHeader::MAGIC).ok_or_else(none)? as i8;
    if !(0..=BatchHeader::MAGIC_V2).contains(&magic) {
        return Err(Rejected::CorruptMessage(format!("Invalid magic found in record: {magic}")));
    }
    if records.len() - BatchHeader::LOG_OVERHEAD < length as usize {
        return Err(none());
    }
    if magic != BatchHeader::MAGIC_V2 {
        return Err(Rejected::invalid(
            "Produce requests are only allowed to contain record batches with magic version 2",
        ));
    }
    let batch = BatchView::parse(records).map_err(|_| {
        let len = length as usize + BatchHeader::LOG_OVERHEAD;
        Rejected::CorruptMessage(format!(
            "Record batch is corrupt (the size {len} is smaller than the minimum allowed overhead {})",
            BatchHeader::LEN
        ))
    })?;
    if batch.len() < records.len() {
        return Err(Rejected::invalid(
            "Produce requests are only allowed to contain exactly one record batch per partition",
        ));
    }
    Ok(batch)
}

/// Checks what can be checked without trusting the batch's header.
fn check_batch(batch: &BatchView<'_>, limits: &Limits) -> Result<(), Rejected> {
    if batch.base_offset() != Offset::ZERO {
        return Err(Rejected::invalid(format!(
            "The baseOffset of the record batch should be 0, but it is {}",
            batch.base_offset()
        )));
    }
    if batch.len() > limits.max_message_bytes {
        return Err(Rejected::MessageTooLarge(format!(
            "The record batch size is {} bytes which exceeds the maximum configured value of {}.",
            batch.len(),
            limits.max_message_bytes
        )));
    }
    if !batch.crc_is_valid() {
        let stored = batch.stored_crc();
        return Err(Rejected::CorruptMessage(format!("Record is corrupt (stored crc = {stored})")));
    }
    Ok(())
}

fn codec_of(batch: &BatchView<'_>, limits: &Limits) -> Result<Codec, Rejected> {
    match batch.codec() {
        Err(unknown) => Err(Rejected::UnsupportedCompressionType(unknown.to_string())),
        Ok(Codec::Zstd) if !limits.allows_zstd => Err(Rejected::UnsupportedCompressionType(
            "Produce requests before version 7 are not allowed to use ZStandard compression".into(),
        )),
        Ok(codec) => Ok(codec),
    }
}

/// Checks the header as `LogValidator.validateBatch` does for batches of clients.
fn check_header(batch: &BatchView<'_>) -> Result<(), Rejected> {
    let (delta, count) = (batch.last_offset_delta(), batch.record_count());
    let reason = if delta < 0 {
        format!("Batch has an invalid offset range: [0, {delta}]")
    } else if count <= 0 {
        format!("Invalid reported count for record batch: {count}")
    } else if delta != count - 1 {
        format!("Inconsistent batch offset range [0, {delta}] and count of records {count}")
    } else if batch.is_control() {
        "Clients are not allowed to write control records".into()
    } else if batch.producer_id().is_some() && batch.base_sequence().0 < 0 {
        let (sequence, id) = (batch.base_sequence(), batch.producer_id());
        format!("Invalid sequence number {sequence} in record batch with producerId {id}")
    } else {
        return Ok(());
    };
    Err(Rejected::invalid(reason))
}

/// Stops at a malformed size, which [`check_records`] reports.
#[cold]
fn check_record_sizes(payload: &[u8], bytes_max: usize) -> Result<(), Rejected> {
    let mut rest = Cursor::new(payload);
    while let Ok(record) = rest.length().and_then(|size| rest.take(size)) {
        check_record_size(record.len(), bytes_max)?;
    }
    Ok(())
}

fn check_record_size(bytes: usize, bytes_max: usize) -> Result<(), Rejected> {
    if bytes <= bytes_max {
        return Ok(());
    }
    Err(Rejected::invalid(format!(
        "Invalid record size: {bytes} bytes after decompression, and \
         max.decompressed.message.bytes is {bytes_max}."
    )))
}

/// Walks the records, and returns the largest of their timestamps.
fn check_records(
    batch: &BatchView<'_>,
    payload: &[u8],
    limits: &Limits,
    visit: impl FnMut(&Record<'_>),
) -> Result<TimestampMs, Rejected> {
    check_timestamp_type(batch, limits)?;
    let mut check = RecordCheck::default();
    check.take(batch.records_as_created(payload), limits, visit)?;
    check.finish()
}

fn check_timestamp_type(batch: &BatchView<'_>, limits: &Limits) -> Result<(), Rejected> {
    // Kafka clears the flag on a CreateTime topic, if the batch has a timestamp.
    if batch.timestamp_type() == TimestampType::LogAppendTime
        && (limits.timestamp_type == TimestampType::LogAppendTime
            || batch.max_timestamp() == TimestampMs::NONE)
    {
        return Err(Rejected::InvalidTimestamp {
            message: "Producer should not set timestamp type to LogAppendTime.".into(),
            record_errors: Vec::new(),
        });
    }
    Ok(())
}

/// What the records of a batch have shown so far.
struct RecordCheck {
    count: i32,
    faults: Faults,
    max_timestamp: TimestampMs,
}

impl Default for RecordCheck {
    fn default() -> Self {
        Self { count: 0, faults: Faults::default(), max_timestamp: TimestampMs::NONE }
    }
}

impl RecordCheck {
    #[inline(always)]
    fn take(
        &mut self,
        records: Records<'_>,
        limits: &Limits,
        mut visit: impl FnMut(&Record<'_>),
    ) -> Result<(), Rejected> {
        let (mut index, mut max_timestamp) = (self.count, self.max_timestamp);
        for record in records {
            let record = record.map_err(undecodable)?;
            if record.offset != Offset(i64::from(index)) {
                return Err(Rejected::invalid(format!(
                    "record {index} has the offset delta {}: deltas must count from 0",
                    record.offset
                )));
            }
            if limits.is_compacted && record.key.is_none() {
                let message = || "Compacted topic cannot accept message without key".into();
                self.faults.add(index, false, message);
            } else if !timestamp_is_in_range(record.timestamp, limits) {
                self.faults.add(index, true, || timestamp_message(&record, limits));
            }
            visit(&record);
            (index, max_timestamp) = (index + 1, max_timestamp.max(record.timestamp));
        }
        (self.count, self.max_timestamp) = (index, max_timestamp);
        Ok(())
    }

    /// Returns the largest timestamp.
    fn finish(self) -> Result<TimestampMs, Rejected> {
        self.faults.into_result().map(|()| self.max_timestamp)
    }
}

fn timestamp_is_in_range(timestamp: TimestampMs, limits: &Limits) -> bool {
    if limits.timestamp_type == TimestampType::LogAppendTime || timestamp == TimestampMs::NONE {
        return true;
    }
    let age_ms = limits.now.0.saturating_sub(timestamp.0);
    age_ms <= limits.timestamp_before_max_ms
        && age_ms.saturating_neg() <= limits.timestamp_after_max_ms
}

fn timestamp_message(record: &Record<'_>, limits: &Limits) -> String {
    format!(
        "Timestamp {} of message with offset {} is out of range. The timestamp should be within [{}, {}]",
        record.timestamp,
        record.offset,
        limits.now.0.saturating_sub(limits.timestamp_before_max_ms),
        limits.now.0.saturating_add(limits.timestamp_after_max_ms),
    )
}

fn undecodable(error: BatchError) -> Rejected {
    match error {
        BatchError::TooLargeDecompressed(_) => Rejected::MessageTooLarge(error.to_string()),
        other => Rejected::invalid(other.to_string()),
    }
}

/// The faulty records so far. All of them are counted, and the first thousand remembered.
#[derive(Default)]
struct Faults {
    errors: Vec<RecordError>,
    count: usize,
    any_timestamp: bool,
}

impl Faults {
    fn add(&mut self, index: i32, is_timestamp: bool, message: impl FnOnce() -> String) {
        self.count += 1;
        self.any_timestamp |= is_timestamp;
        if self.errors.len() < RECORD_ERRORS_MAX {
            self.errors.push(RecordError { index, message: message() });
        }
    }

    /// Returns the error of the batch, as `LogValidator.processRecordErrors` does. One bad
    /// timestamp decides it.
    fn into_result(self) -> Result<(), Rejected> {
        assert!(self.errors.len() <= self.count, "every remembered fault was counted");
        if self.count == 0 {
            return Ok(());
        }
        let record_errors = self.errors;
        if self.any_timestamp {
            let message = "One or more records have been rejected due to invalid timestamp".into();
            return Err(Rejected::InvalidTimestamp { message, record_errors });
        }
        let shown: Vec<String> = record_errors.iter().take(3).map(ToString::to_string).collect();
        let message = format!(
            "One or more records have been rejected due to {} record errors in total, and only \
             showing the first three errors at most: [{}]",
            self.count,
            shown.join(", ")
        );
        Err(Rejected::InvalidRecord { message, record_errors })
    }
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RecordError(batchIndex={}, message='{}')", self.index, self.message)
    }
}

#[cfg(test)]
mod tests;
