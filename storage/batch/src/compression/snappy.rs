//! Snappy as Kafka's clients write it. The Java client uses snappy-java's framing: a 16-byte
//! header, then blocks with a big-endian i32 length each. Some other clients write a single raw
//! block, which is also read. Framing: `SnappyOutputStream` of xerial/snappy-java. Block format:
//! google/snappy `format_description.txt`.

use snap::raw::{Decoder, Encoder, decompress_len, max_compress_len};

use crate::error::BatchError;

/// Magic, then version 1 and lowest compatible version 1, big-endian.
const HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const MAGIC_LEN: usize = 8;

/// Uncompressed bytes in one block: snappy-java's default.
const BLOCK_BYTES: usize = 32 * 1024;

/// The most that a snappy block can expand: 64 bytes for a copy element of 3 bytes, rounded up. A
/// block that claims more is damaged.
const EXPANSION_MAX: usize = 22;

const DAMAGED: BatchError = BatchError::Compression("damaged snappy block");

pub(super) fn compress(input: &[u8], output: &mut Vec<u8>) {
    let mut encoder = Encoder::new();
    output.extend_from_slice(HEADER);
    for block in input.chunks(BLOCK_BYTES) {
        let start = output.len();
        output.resize(start + 4 + max_compress_len(block.len()), 0);
        let len = encoder.compress(block, &mut output[start + 4..]);
        let len = len.expect("the output has room for any block");
        output[start..start + 4].copy_from_slice(&(len as u32).to_be_bytes());
        output.truncate(start + 4 + len);
    }
}

pub(super) fn decompress(
    input: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    for_each_block(input, |block| decompress_block(block, output, limit_bytes))
}

/// Returns the size that the blocks claim, up to the first damaged one.
pub(super) fn estimate(input: &[u8]) -> usize {
    let mut total = 0usize;
    let _ = for_each_block(input, |block| {
        total = total.saturating_add(decompress_len(block).map_err(|_| DAMAGED)?);
        Ok(())
    });
    total
}

fn for_each_block(
    input: &[u8],
    mut visit: impl FnMut(&[u8]) -> Result<(), BatchError>,
) -> Result<(), BatchError> {
    if !input.starts_with(&HEADER[..MAGIC_LEN]) {
        return visit(input);
    }
    let mut rest = input.get(HEADER.len()..).ok_or(DAMAGED)?;
    while let Some((len, tail)) = rest.split_first_chunk::<4>() {
        let len = u32::from_be_bytes(*len) as usize;
        let (block, next) = tail.split_at_checked(len).ok_or(DAMAGED)?;
        visit(block)?;
        rest = next;
    }
    if rest.is_empty() { Ok(()) } else { Err(DAMAGED) }
}

fn decompress_block(
    block: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    let claimed = decompress_len(block).map_err(|_| DAMAGED)?;
    if claimed > block.len().saturating_mul(EXPANSION_MAX) {
        return Err(DAMAGED);
    }
    let start = output.len();
    if claimed > limit_bytes - start {
        return Err(BatchError::TooLargeDecompressed(limit_bytes));
    }
    output.resize(start + claimed, 0);
    let len = Decoder::new().decompress(block, &mut output[start..]).map_err(|_| DAMAGED)?;
    assert_eq!(len, claimed, "the decoder fills what the block claims or fails");
    Ok(())
}
