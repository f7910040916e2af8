//! Zstandard (KIP-110, RFC 8878). A whole payload is decompressed straight into an output that has
//! room for all of the frames' blocks. So the data decides how much memory is used. The window and
//! content sizes that a frame claims then allocate nothing.

use std::cell::Cell;

use zstd::zstd_safe::{
    CCtx, DCtx, compress_bound, find_frame_compressed_size, get_error_name, get_frame_content_size,
};

use crate::error::BatchError;

const MAGIC: [u8; 4] = 0xfd2f_b528u32.to_le_bytes();

/// The most that a block may decompress to.
const BLOCK_BYTES_MAX: usize = 128 << 10;

/// The output has at most this many times the input at first: blocks may be almost empty.
const EXPANSION_MAX: usize = 256;

const WINDOW_LOG_MAX: u32 = 31;

/// A larger context, of a high level or a large batch, is not kept.
const CONTEXT_BYTES_MAX: usize = 1 << 20;

thread_local! {
    /// Making one takes a seventh of the time of a small batch.
    static CONTEXT: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
}

/// Compresses with `level` -131072 (fast) to 22 (small).
pub(super) fn compress(input: &[u8], level: Option<i32>, output: &mut Vec<u8>) {
    let level = level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL).clamp(-131_072, 22);
    let mut context = CONTEXT.take().unwrap_or_default();
    let mut compressed = Vec::with_capacity(compress_bound(input.len()));
    context.compress(&mut compressed, input, level).expect("the output has room for any input");
    output.extend_from_slice(&compressed);
    CONTEXT.set(Some(context).filter(|context| context.sizeof() <= CONTEXT_BYTES_MAX));
}

pub(super) fn decompress(
    context: &mut DCtx<'static>,
    input: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    let plausible = input.len().saturating_mul(EXPANSION_MAX).max(8 * BLOCK_BYTES_MAX);
    let mut capacity = estimate(input).min(plausible).min(limit_bytes);
    loop {
        assert!(output.is_empty(), "an attempt that failed leaves nothing behind");
        output.reserve_exact(capacity);
        match context.decompress(output, input) {
            Ok(_) if output.len() <= limit_bytes => return Ok(()),
            Ok(_) => return Err(BatchError::TooLargeDecompressed(limit_bytes)),
            Err(code) if !is_output_too_small(code) => {
                return Err(BatchError::Compression("damaged zstd frame"));
            }
            Err(_) if capacity >= limit_bytes => {
                return Err(BatchError::TooLargeDecompressed(limit_bytes));
            }
            Err(_) => {}
        }
        output.clear();
        // A frame may claim 0 bytes, which doubling would never raise.
        let doubled = output.capacity().max(capacity).saturating_mul(2);
        capacity = doubled.max(BLOCK_BYTES_MAX).min(limit_bytes);
    }
}

/// Returns a stream of what `input` decompresses to. It takes [`largest_window`] bytes.
pub(super) fn decoder(input: &[u8]) -> Result<zstd::Decoder<'static, &[u8]>, BatchError> {
    let unusable = |_| BatchError::Compression("cannot create a zstd decoder");
    let mut decoder = zstd::Decoder::with_buffer(input).map_err(unusable)?;
    // As much as a payload that is decompressed at once may claim.
    decoder.window_log_max(WINDOW_LOG_MAX).map_err(unusable)?;
    Ok(decoder)
}

/// Returns an upper bound of what well-formed frames decompress to.
pub(super) fn estimate(input: &[u8]) -> usize {
    frames(input).map(frame_estimate).fold(0, usize::saturating_add)
}

/// Returns the most that a stream has to remember of one frame (RFC 8878, 3.1.1.1.2). What follows
/// the well-formed frames may claim anything.
pub(super) fn largest_window(input: &[u8]) -> usize {
    if frames(input).map(<[u8]>::len).sum::<usize>() < input.len() {
        return usize::MAX;
    }
    let window = |frame: &[u8]| match frame.get(MAGIC.len()..) {
        Some([descriptor, window, ..]) if descriptor >> 5 & 1 == 0 => {
            (128 + 16 * usize::from(window & 7)) << (3 + (window >> 3))
        }
        _ => usize::MAX,
    };
    frames(input).map(|frame| window(frame).min(frame_estimate(frame))).max().unwrap_or(0)
}

fn frames(mut input: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let len = find_frame_compressed_size(input).ok().filter(|len| *len > 0)?;
        input.split_off(..len)
    })
}

fn frame_estimate(frame: &[u8]) -> usize {
    let claimed = get_frame_content_size(frame).ok().flatten().unwrap_or(u64::MAX);
    claimed.min(blocks_bound(frame).unwrap_or(0)) as usize
}

/// Adds up what the blocks of `frame` can hold (RFC 8878, 3.1.1). `None` for a skippable frame.
fn blocks_bound(frame: &[u8]) -> Option<u64> {
    const RAW: u32 = 0;
    const RUN_LENGTH: u32 = 1;
    let (descriptor, rest) = frame.strip_prefix(&MAGIC)?.split_first()?;
    let single_segment = usize::from(descriptor >> 5 & 1);
    let dictionary_id = [0, 1, 2, 4][usize::from(descriptor & 3)];
    let content_size = [single_segment, 2, 4, 8][usize::from(descriptor >> 6)];
    let window = 1 - single_segment;
    let (mut blocks, mut total) = (rest.get(window + dictionary_id + content_size..)?, 0);
    loop {
        let (&[low, middle, high], rest) = blocks.split_first_chunk()?;
        let header = u32::from_le_bytes([low, middle, high, 0]);
        let (is_last, size) = (header & 1 == 1, (header >> 3) as usize);
        let (stored, decoded) = match header >> 1 & 3 {
            RAW => (size, size),
            RUN_LENGTH => (1, size),
            _ => (size, BLOCK_BYTES_MAX),
        };
        total += decoded as u64;
        if is_last {
            return Some(total);
        }
        blocks = rest.get(stored..)?;
    }
}

fn is_output_too_small(code: usize) -> bool {
    // ZSTD_error_dstSize_tooSmall. It is part of zstd's stable interface, but the binding exposes
    // only its name.
    get_error_name(code) == "Destination buffer is too small"
}
