//! Reads the partitions of one shard for a consumer, within a limit of bytes. Knows nothing of
//! requests, sessions or waiting.

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_controller::BrokerId;
use ringlane_remote::ConsumerId;
use ringlane_storage::{NoSpan, ReadError};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::fetch::AbortedTransaction;

use crate::apis::{errors, topics};
use crate::partition::{Allowed, Batches, Partition, PartitionKey, Read, ReadPoint, Watch};
use crate::shard::Shard;

/// Lets other tasks run after this many bytes in memory.
const TURN_BYTES: usize = 256 * 1024;

/// After so many bytes were copied from files, the batches of further partitions stay in their file
/// from [`WIDE_SPAN_BYTES_MIN`] on. Many small partitions would add up to a large response.
const COPIED_BYTES_MAX: usize = 256 * 1024;
const WIDE_SPAN_BYTES_MIN: usize = 4096;

/// What a consumer asks of one partition.
pub(super) struct PartitionRead {
    /// Its place among the results of its fetch.
    pub(super) index: usize,
    pub(super) key: PartitionKey,
    pub(super) current_leader_epoch: i32,
    pub(super) last_fetched_epoch: i32,
    pub(super) offset: Offset,
    pub(super) max_bytes: usize,
    /// Reports the changes after this read.
    pub(super) watch: Watch,
}

/// What applies to all partitions of a read.
#[derive(Clone)]
pub(super) struct ReadOptions {
    pub(super) bytes_max: usize,
    /// How many of these bytes may be in memory.
    pub(super) memory_bytes_max: usize,
    /// Whether the first batch is returned whatever its size (KIP-74).
    pub(super) may_exceed: bool,
    /// Whether a follower may answer, too (KIP-392).
    pub(super) from_any_replica: bool,
    /// Records of open and aborted transactions are left out.
    pub(super) read_committed: bool,
    /// Batches of at least this many bytes stay in their file. `None` if none may.
    pub(super) span_bytes_min: Option<usize>,
    /// The brokers in the consumer's rack. It is redirected to one that has its offset.
    pub(super) near: Vec<BrokerId>,
    pub(super) consumer: ConsumerId,
}

/// The result of reading one partition.
pub(super) struct ReadResult {
    /// The state that was read. `None` after an error.
    pub(super) seen: Option<ReadPoint>,
    pub(super) error_code: ErrorCode,
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    pub(super) log_start_offset: i64,
    pub(super) diverging: Option<(i32, i64)>,
    /// The broker from which the consumer is to read instead (KIP-392).
    pub(super) nearest: Option<BrokerId>,
    /// The transactions among the batches that were aborted, for a `read_committed` consumer.
    pub(super) aborted: Option<Vec<AbortedTransaction>>,
    pub(super) batches: Batches,
    /// Whether more is visible, which only another read gives, such as of a later segment.
    pub(super) has_more: bool,
    /// Why the batches were copied from their file, if they were.
    pub(super) no_span: Option<NoSpan>,
    /// Whether the offset is remote. Without batches, they are being downloaded.
    pub(super) is_remote: bool,
    /// Whether the batches came from a disk, and not from memory or the page cache.
    pub(super) is_from_disk: bool,
    /// Whether they came from a file or the remote store, and not from the cache of the tail.
    pub(super) is_from_file: bool,
    /// The limit that left readable records behind.
    pub(super) cut_by: Option<Limit>,
}

/// What bounds the bytes of one partition's read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    /// Its own `max_bytes`.
    Partition,
    /// What is left of [`ReadOptions::bytes_max`].
    Budget,
}

impl From<ErrorCode> for ReadResult {
    fn from(error_code: ErrorCode) -> Self {
        Self {
            seen: None,
            error_code,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging: None,
            nearest: None,
            aborted: None,
            batches: Batches::default(),
            has_more: false,
            no_span: None,
            is_remote: false,
            is_from_disk: false,
            is_from_file: false,
            cut_by: None,
        }
    }
}

impl ReadResult {
    /// Returns the result of a read at `point` that found no records.
    pub(super) fn empty(point: ReadPoint, read_committed: bool) -> Self {
        Self {
            seen: Some(point),
            high_watermark: point.high_watermark.0,
            last_stable_offset: point.last_stable.0,
            log_start_offset: point.log_start.0,
            aborted: read_committed.then(Vec::new),
            ..ErrorCode::NONE.into()
        }
    }

    /// Returns the high watermark and the log start.
    pub(super) fn offsets(&self) -> (i64, i64) {
        (self.high_watermark, self.log_start_offset)
    }

    /// Returns whether the response must be sent at once, however few bytes it has.
    pub(super) fn is_urgent(&self) -> bool {
        self.is_error_or_redirect() || self.has_more
    }

    /// Returns whether the consumer cannot continue at this offset on this broker.
    pub(super) fn is_error_or_redirect(&self) -> bool {
        self.error_code != ErrorCode::NONE || self.diverging.is_some() || self.nearest.is_some()
    }
}

/// Reads partitions of this shard in order. Adds the result of each to `results`.
pub(super) async fn read_partitions(
    shard: &Shard,
    reads: &[PartitionRead],
    options: &ReadOptions,
    results: &mut Vec<ReadResult>,
) {
    let (mut read_bytes, mut memory_bytes, mut copied_bytes, mut turn_bytes) = (0, 0, 0, 0);
    for wanted in reads {
        if turn_bytes >= TURN_BYTES {
            turn_bytes = 0;
            shard.reactor.yield_now().await;
        }
        shard.metrics.partitions_read.increment();
        let allowed = Allowed {
            bytes_max: wanted.max_bytes.min(options.bytes_max.saturating_sub(read_bytes)),
            at_least_one: options.may_exceed && read_bytes == 0,
            span_bytes_min: match options.span_bytes_min {
                Some(least) if copied_bytes >= COPIED_BYTES_MAX => least.min(WIDE_SPAN_BYTES_MIN),
                least => least.unwrap_or(usize::MAX),
            },
            memory_bytes_max: options.memory_bytes_max.saturating_sub(memory_bytes),
        };
        let find = if options.from_any_replica { topics::held_by } else { topics::led_by };
        let epoch = wanted.current_leader_epoch;
        let result = match wanted.watch.with_handle(wanted.key, |it| find(shard, it, epoch)) {
            Ok(partition) => match read_now(&partition, wanted, options, allowed) {
                Ok(result) => result,
                Err(point) => {
                    // Boxed, so that a read of the tail does not carry its state.
                    let later = async {
                        let result = read_later(&partition, point, wanted, allowed).await;
                        shard.reactor.yield_if_due().await;
                        result
                    };
                    Box::pin(later).await
                }
            },
            Err(error_code) => error_code.into(),
        };
        let held_bytes = result.batches.memory_bytes();
        turn_bytes += held_bytes;
        memory_bytes += held_bytes;
        copied_bytes += result.no_span.map_or(0, |_| held_bytes);
        read_bytes += result.batches.len();
        results.push(result);
    }
}

/// Returns the result, or the point at which [`read_later`] is to read from a file or the store.
fn read_now(
    partition: &Partition,
    wanted: &PartitionRead,
    options: &ReadOptions,
    allowed: Allowed,
) -> Result<ReadResult, ReadPoint> {
    let mut point = ReadPoint::new(partition, wanted.offset, options.read_committed);
    point.consumer = options.consumer;
    if let nearest @ Some(_) = partition.nearest(&options.near, wanted.offset) {
        return Ok(ReadResult { nearest, ..ReadResult::empty(point, false) });
    }
    let last_epoch = LeaderEpoch(wanted.last_fetched_epoch);
    if let Some((epoch, end)) = partition.diverging_epoch(last_epoch, wanted.offset) {
        let diverging = Some((epoch.0, end.0));
        return Ok(ReadResult { diverging, ..ReadResult::empty(point, false) });
    }
    if let Err(error_code) = check_offset(partition, &point, wanted.offset) {
        return Ok(error_code.into());
    }
    partition.watch(&wanted.watch, point);
    let read = partition.read_now(&point, allowed).ok_or(point)?;
    Ok(result_of(partition, point, wanted, allowed, read))
}

fn result_of(
    partition: &Partition,
    point: ReadPoint,
    wanted: &PartitionRead,
    allowed: Allowed,
    (read, aborted): (Read, Vec<ringlane_storage::AbortedTransaction>),
) -> ReadResult {
    if read.next_offset >= point.readable_end() {
        partition.cache_next_batch();
    }
    let aborted = aborted.into_iter().map(|aborted| AbortedTransaction {
        producer_id: aborted.producer_id.0,
        first_offset: aborted.first_offset.0,
    });
    ReadResult {
        aborted: point.read_committed.then(|| aborted.collect()),
        cut_by: cut_by(&read, &point, wanted, allowed),
        is_remote: partition.is_remote(wanted.offset),
        has_more: read.has_more,
        no_span: read.no_span,
        batches: read.batches,
        ..ReadResult::empty(point, false)
    }
}

fn cut_by(
    read: &Read,
    point: &ReadPoint,
    wanted: &PartitionRead,
    allowed: Allowed,
) -> Option<Limit> {
    let is_cut = wanted.offset < read.next_offset && read.next_offset < point.readable_end();
    let bytes_max = match read.batches {
        Batches::Memory(_) => allowed.bytes_in_memory(),
        Batches::File(_) => allowed.bytes_max,
    };
    is_cut.then_some(if bytes_max < wanted.max_bytes { Limit::Budget } else { Limit::Partition })
}

async fn read_later(
    partition: &Partition,
    point: ReadPoint,
    wanted: &PartitionRead,
    allowed: Allowed,
) -> ReadResult {
    let disk_bytes = partition.disk_read_bytes();
    match partition.read_at(&point, allowed).await {
        Ok(read) => ReadResult {
            is_from_disk: match &read.0.batches {
                Batches::File(span) => span.is_cold(),
                batches => partition.claim_disk_reads(disk_bytes, batches.len()),
            },
            is_from_file: true,
            ..result_of(partition, point, wanted, allowed, read)
        },
        Err(error) => error_code_of(partition, &error).into(),
    }
}

fn check_offset(partition: &Partition, point: &ReadPoint, offset: Offset) -> Result<(), ErrorCode> {
    // The log may be a snapshot, which lacks later records and has those that were deleted since.
    if partition.is_unconfirmed() {
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    // The leader has more than this follower, so the consumer must fetch there.
    let is_ahead = offset > point.log_end && !partition.leads();
    // An earlier leader may have had a higher high watermark. An empty response would look like
    // the end of the log.
    if is_ahead || offset >= point.high_watermark && point.is_undecided {
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    // A follower may learn of an eviction before it learns of the upload.
    if partition.is_remote(offset) && !partition.leads() {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    if offset > point.log_end || offset < point.log_start {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    Ok(())
}

/// Logs a failed read, and returns its error code.
pub(crate) fn error_code_of(partition: &Partition, error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OffsetOutOfRange { .. } => return ErrorCode::OFFSET_OUT_OF_RANGE,
        // The log has reported it once, and consumers retry without end.
        ReadError::Damaged(_) => {}
        _ => {
            let (topic, partition) = (&partition.topic, partition.key.1.0);
            tracing::error!(%topic, partition, "cannot read: {error}");
        }
    }
    errors::of_read(error)
}
