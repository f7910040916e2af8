//! Validates and recompresses batches. What might keep the shard busy for long runs on a compute
//! thread. The producer's later batches wait behind it.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use ringlane_batch::{
    BatchError, BatchHeader, BatchView, Codec, Compression, Correction, Decompressor, Inspection,
    Limits, inspect, recompress, validate_as_stream, validate_with,
};
use ringlane_reactor::ShardId;
use ringlane_wire::ErrorCode;

use super::result::ProduceResult;
use crate::apis::offload;
use crate::shard::Shard;

/// Up to this size, a batch is recompressed inline with a fast codec.
const RECOMPRESSED_INLINE_MAX: usize = 16 << 10;
/// Compressed batches are expected to grow at least this much.
const EXPANSION_MIN: usize = 2;
/// A stream has memory for a record of this size, and begins again with more for a larger one.
const RECORD_BYTES_FIRST: usize = 1 << 20;

/// Returns how many bytes the codec decompresses in a few milliseconds.
fn decompressed_inline_max(codec: Codec) -> usize {
    match codec {
        Codec::None => usize::MAX,
        Codec::Gzip => 1 << 20,
        _ => 4 << 20,
    }
}

pub(super) fn recompresses_inline(from: Codec, len: usize, to: Codec) -> bool {
    from == Codec::None
        && len <= RECOMPRESSED_INLINE_MAX
        && matches!(to, Codec::Lz4 | Codec::Snappy)
}

/// Validates `records` on a compute thread.
pub(super) async fn validate_beside(
    shard: &Shard,
    records: &[u8],
    limits: &Limits,
) -> Result<Correction, ProduceResult> {
    let (stream_bytes, mut most) =
        (codec_of(records).stream_bytes(payload_of(records)), RECORD_BYTES_FIRST);
    loop {
        let (own_limits, memory) = (limits.clone(), stream_bytes.saturating_add(2 * most));
        let stream = move |records: &[u8]| Ok(validate_as_stream(records, &own_limits, most)?);
        match compute(shard, records, memory, stream).await? {
            Some(correction) => return Ok(correction),
            None => most *= 4,
        }
    }
}

fn payload_of(records: &[u8]) -> &[u8] {
    records.get(BatchHeader::LEN..).unwrap_or_default()
}

/// Returns the codec of a batch, or none if it is malformed.
pub(super) fn codec_of(records: &[u8]) -> Codec {
    BatchView::parse(records).and_then(|view| view.codec()).unwrap_or(Codec::None)
}

fn decompresses_inline(codec: Codec, records: &[u8]) -> bool {
    let most = decompressed_inline_max(codec);
    records.len() <= most / EXPANSION_MIN
        && codec.estimate_decompressed(payload_of(records)) <= most
}

/// Decompresses and checks a batch on the connection's shard, if its `owner` is busier.
pub(super) fn inspect_for(
    shard: &Rc<Shard>,
    owner: ShardId,
    records: &[u8],
) -> Option<Box<Inspection>> {
    let codec = codec_of(records);
    if codec == Codec::None
        || !offload::is_busier(shard, owner)?
        || !decompresses_inline(codec, records)
    {
        return None;
    }
    let decompressor = &mut shard.clients.decompressor.borrow_mut();
    inspect(records, decompressed_inline_max(codec), decompressor).map(Box::new)
}

/// Validates a batch on this shard, unless its `inspection` suffices. `None` if the batch may be
/// too large for that.
pub(super) fn validate_inline(
    shard: &Shard,
    (records, inspection): (&[u8], Option<&Inspection>),
    limits: &Limits,
    codec: Codec,
) -> Option<Result<Correction, ProduceResult>> {
    let inline_max = decompressed_inline_max(codec);
    // An inspection does not know the sizes of single records, only that of all together.
    let inspection = inspection.filter(|_| inline_max <= limits.record_bytes_max);
    if let Some(correction) = inspection.and_then(|it| it.admit(limits)) {
        return Some(Ok(correction));
    }
    if records.len() <= limits.max_message_bytes && !decompresses_inline(codec, records) {
        return None;
    }
    let decompressed_bytes_max = limits.decompressed_bytes_max.min(inline_max);
    let limits = Limits { decompressed_bytes_max, ..limits.clone() };
    let decompressor = &mut shard.clients.decompressor.borrow_mut();
    match validate_with(records, &limits, decompressor) {
        Ok(batch) => Some(Ok(batch.correction())),
        Err(_) if codec != Codec::None && records.len() <= limits.max_message_bytes => None,
        Err(rejected) => Some(Err(rejected.into())),
    }
}

/// Returns the batch with its records compressed as the topic wants them (`LogValidator`).
pub(super) async fn recompressed(
    shard: &Shard,
    batch: &[u8],
    wanted: Compression,
    limits: &Limits,
) -> Result<BytesMut, ProduceResult> {
    let codec = BatchView::parse(batch).and_then(|view| view.codec()).map_err(invalid)?;
    let work = move |batch: &[u8], limits: &Limits| compress(batch, wanted, limits);
    let bytes = match recompresses_inline(codec, batch.len(), wanted.codec) {
        true => work(batch, limits)?,
        false => compute_whole(shard, batch, limits, work).await?,
    };
    if bytes.len() > limits.max_message_bytes {
        let text = format!(
            "The record batch is {} bytes after recompression to the topic's compression.type, the \
             maximum configured value is {}.",
            bytes.len(),
            limits.max_message_bytes
        );
        return Err(ProduceResult::error(ErrorCode::MESSAGE_TOO_LARGE, Some(text)));
    }
    Ok(bytes.into())
}

/// Runs `work`, which decompresses all of `records`, with the memory that they claim to need. If
/// it fails with MESSAGE_TOO_LARGE, that claim was wrong, and it runs again with all that `limits`
/// allow.
async fn compute_whole<T: Send + 'static>(
    shard: &Shard,
    records: &[u8],
    limits: &Limits,
    work: impl Fn(&[u8], &Limits) -> Result<T, ProduceResult> + Copy + Send + 'static,
) -> Result<T, ProduceResult> {
    let within = |decompressed_bytes_max: usize| {
        let limits = Limits { decompressed_bytes_max, ..limits.clone() };
        // A buffer that grows is copied.
        let memory = decompressed_bytes_max.saturating_mul(2);
        compute(shard, records, memory, move |records| work(records, &limits))
    };
    let claimed = codec_of(records).estimate_decompressed(payload_of(records));
    if claimed < limits.decompressed_bytes_max {
        match within(claimed).await {
            Err(error) if error.error_code == ErrorCode::MESSAGE_TOO_LARGE => {}
            result => return result,
        }
    }
    within(limits.decompressed_bytes_max).await
}

/// Runs `work` on a compute thread, once there is memory for a copy of `records` and `bytes` more.
async fn compute<T: Send + 'static>(
    shard: &Shard,
    records: &[u8],
    bytes: usize,
    work: impl FnOnce(&[u8]) -> Result<T, ProduceResult> + Send + 'static,
) -> Result<T, ProduceResult> {
    let (pool, capacity) = (&shard.clients.decompression[0], shard.clients.decompression_bytes);
    let wanted = bytes.saturating_add(records.len()) as u64;
    let loan = pool.claim_whole(wanted, capacity).granted().await;
    let records = Bytes::copy_from_slice(records);
    let work = move || {
        let _loan = loan;
        work(&records)
    };
    shard.reactor.compute(work).await.map_err(|error| {
        let message = format!("The broker cannot start a thread for the batch: {error}.");
        ProduceResult::error(ErrorCode::NOT_ENOUGH_REPLICAS, Some(message))
    })?
}

fn invalid(error: BatchError) -> ProduceResult {
    let error_code = match error {
        BatchError::TooLargeDecompressed(_) => ErrorCode::MESSAGE_TOO_LARGE,
        _ => ErrorCode::INVALID_RECORD,
    };
    ProduceResult::error(error_code, Some(error.to_string()))
}

fn compress(batch: &[u8], wanted: Compression, limits: &Limits) -> Result<Bytes, ProduceResult> {
    let view = BatchView::parse(batch).map_err(invalid)?;
    let decompressed_max = limits.decompressed_bytes_max;
    recompress(&view, wanted, &mut Decompressor::new(), decompressed_max).map_err(invalid)
}
