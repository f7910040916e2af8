//! The LZ4 frame format, as far as Kafka's Java client reads it. A file is one frame of independent
//! blocks, with an end mark. Other frames are refused here, so no producer can store a batch that
//! consumers cannot read. Format: lz4 `doc/lz4_Frame_format.md`. Reader: Kafka's
//! `Lz4BlockInputStream`.

use std::io::Write;

use lz4::liblz4::BlockChecksum;
use lz4::{ContentChecksum, EncoderBuilder};
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use crate::error::BatchError;

const MAGIC: [u8; 4] = 0x184d_2204u32.to_le_bytes();
const FLAG_DICTIONARY: u8 = 0x01;
const FLAG_CONTENT_CHECKSUM: u8 = 0x04;
const FLAG_CONTENT_SIZE: u8 = 0x08;
const FLAG_BLOCK_CHECKSUM: u8 = 0x10;
const FLAG_INDEPENDENT_BLOCKS: u8 = 0x20;
/// The high bit of a block's length says that the block is stored as it is.
const STORED: u32 = 0x8000_0000;

/// The header that Java and librdkafka write: independent blocks of 64 KiB, without checksums or a
/// content size. The last byte is the header's own checksum.
const PLAIN_HEADER: [u8; 7] = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
const PLAIN_BLOCK_BYTES: usize = 64 << 10;
/// One byte of a block yields at most this many.
const EXPANSION_MAX: usize = 255;

const DAMAGED: &str = "damaged lz4 frame";

/// The level that means the fast compressor, as in Kafka. Every other level is the high
/// compressor's.
const LEVEL_FAST: i32 = 9;

/// Compresses with `level` 1 to 17. These are Kafka's levels; those above 12 are the library's last
/// one.
pub(super) fn compress(input: &[u8], level: Option<i32>, output: &mut Vec<u8>) {
    match level {
        None | Some(LEVEL_FAST) => compress_fast(input, output),
        Some(level) => compress_high(input, level, output),
    }
}

fn compress_high(input: &[u8], level: i32, output: &mut Vec<u8>) {
    // The frame's own levels below 3 mean the fast compressor, but the caller asks for the high
    // one.
    let level = level.clamp(3, 12) as u32;
    let encoder = EncoderBuilder::new()
        .level(level)
        .block_mode(lz4::BlockMode::Independent)
        .block_size(lz4::BlockSize::Max64KB)
        .block_checksum(BlockChecksum::NoBlockChecksum)
        .checksum(ContentChecksum::NoChecksum)
        .build(&mut *output);
    let mut encoder = encoder.expect("there is memory for the compressor");
    encoder.write_all(input).expect("writing to memory does not fail");
    let (_, finished) = encoder.finish();
    finished.expect("writing to memory does not fail");
}

fn compress_fast(input: &[u8], output: &mut Vec<u8>) {
    let info = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
    let mut encoder = FrameEncoder::with_frame_info(info, output);
    encoder.write_all(input).expect("writing to memory does not fail");
    encoder.finish().expect("writing to memory does not fail");
}

pub(super) fn decompress(
    input: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    check_frame(input)?;
    match input.strip_prefix(&PLAIN_HEADER) {
        Some(blocks) => decompress_plain(blocks, output, limit_bytes),
        None => super::read_bounded(FrameDecoder::new(input), output, limit_bytes, DAMAGED),
    }
}

/// Decompresses straight into `output`. `FrameDecoder` would copy both its input and its output.
fn decompress_plain(
    mut blocks: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    let damaged = || BatchError::Compression(DAMAGED);
    while output.len() <= limit_bytes {
        let (word, rest) = blocks.split_first_chunk().ok_or_else(damaged)?;
        let word = u32::from_le_bytes(*word);
        if word == 0 {
            return Ok(());
        }
        let (len, start) = ((word & !STORED) as usize, output.len());
        let block = rest.get(..len).filter(|_| len <= PLAIN_BLOCK_BYTES).ok_or_else(damaged)?;
        blocks = &rest[len..];
        if word & STORED == 0 {
            output.resize(start + PLAIN_BLOCK_BYTES.min(len * EXPANSION_MAX), 0);
            let written = lz4_flex::block::decompress_into(block, &mut output[start..]);
            output.truncate(start + written.map_err(|_| damaged())?);
        } else {
            output.extend_from_slice(block);
        }
        if output.len() == start {
            // Decoders take an empty block for the end of the data.
            return Ok(());
        }
    }
    Err(BatchError::TooLargeDecompressed(limit_bytes))
}

/// Walks the frame's skeleton: supported flags, every block whole, an end mark, nothing behind it.
/// The decoder alone accepts a frame that ends between two blocks.
fn check_frame(input: &[u8]) -> Result<(), BatchError> {
    let damaged = BatchError::Compression(DAMAGED);
    if !input.starts_with(&MAGIC) {
        return Err(BatchError::Compression("not an lz4 frame"));
    }
    let flags = *input.get(MAGIC.len()).ok_or(damaged.clone())?;
    if flags & FLAG_INDEPENDENT_BLOCKS == 0 || flags & FLAG_DICTIONARY != 0 {
        return Err(BatchError::Compression("lz4 frame with dependent blocks or a dictionary"));
    }
    let checksum_len = |flag| if flags & flag == 0 { 0 } else { 4 };
    // Magic, flags, block size, content size if any, header checksum.
    let mut at = MAGIC.len() + 3 + if flags & FLAG_CONTENT_SIZE == 0 { 0 } else { 8 };
    loop {
        let word = input.get(at..).and_then(<[u8]>::first_chunk::<4>).ok_or(damaged.clone())?;
        let len = u32::from_le_bytes(*word);
        at += 4;
        if len == 0 {
            break;
        }
        at += (len & !STORED) as usize + checksum_len(FLAG_BLOCK_CHECKSUM);
    }
    let frame_len = at + checksum_len(FLAG_CONTENT_CHECKSUM);
    if frame_len == input.len() { Ok(()) } else { Err(damaged) }
}
