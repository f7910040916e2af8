//! The LZ4 frame format, as far as Kafka's Java client reads it. A file is one frame of independent
//! blocks, with an end mark. Other frames are refused here, so no producer can store a batch that
//! consumers cannot read. Format: lz4 `doc/lz4_Frame_format.md`. Reader: Kafka's
//! `Lz4BlockInputStream`.

use lz4::block::{CompressionMode, compress_bound, compress_to_buffer};
use lz4_flex::frame::FrameDecoder;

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
pub(super) const PLAIN_HEADER: [u8; 7] = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
pub(super) const END_MARK: [u8; 4] = [0; 4];
const PLAIN_BLOCK_BYTES: usize = 64 << 10;
/// One byte of a block yields at most this many.
const EXPANSION_MAX: usize = 255;
/// Few blocks yield more. The output is zeroed first, so only those get room for the maximum.
const EXPANSION_USUAL: usize = 16;

const DAMAGED: &str = "damaged lz4 frame";

/// The level that means the fast compressor, as in Kafka. Every other level is the high
/// compressor's.
const LEVEL_FAST: i32 = 9;

/// Compresses with `level` 1 to 17. These are Kafka's levels; those above 12 are the library's last
/// one.
pub(super) fn compress(input: &[u8], level: Option<i32>, output: &mut Vec<u8>) {
    output.extend_from_slice(&PLAIN_HEADER);
    compress_blocks(input, level, output);
    output.extend_from_slice(&END_MARK);
}

/// Appends further blocks to a frame with [`PLAIN_HEADER`].
pub(super) fn compress_blocks(input: &[u8], level: Option<i32>, output: &mut Vec<u8>) {
    // The library's own levels below 3 are no slower than the fast compressor.
    let high = level.filter(|level| *level != LEVEL_FAST).map(|level| level.clamp(3, 12));
    for block in input.chunks(PLAIN_BLOCK_BYTES) {
        let start = output.len() + size_of::<u32>();
        output.resize(start + compress_bound(block.len()).expect("a block is small"), 0);
        let mode = high.map(CompressionMode::HIGHCOMPRESSION);
        let len = compress_to_buffer(block, mode, false, &mut output[start..]);
        let len = len.expect("the output has room for any block");
        let word = if len < block.len() {
            output.truncate(start + len);
            len as u32
        } else {
            output.truncate(start);
            output.extend_from_slice(block);
            block.len() as u32 | STORED
        };
        output[start - size_of::<u32>()..start].copy_from_slice(&word.to_le_bytes());
    }
}

pub(super) fn decompress(
    input: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    check_frame(input, |_, _| true)?;
    match input.strip_prefix(&PLAIN_HEADER) {
        Some(blocks) => decompress_plain(blocks, output, limit_bytes, decode_stored),
        None => super::read_bounded(FrameDecoder::new(input), output, limit_bytes, DAMAGED),
    }
}

/// As [`decompress`], but refuses what liblz4, which consumers use, does not decode. Only for new
/// batches: stored ones must stay readable.
pub(super) fn decompress_portable(
    input: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    let Some(blocks) = input.strip_prefix(&PLAIN_HEADER) else {
        return check_portable(input).and_then(|()| decompress(input, output, limit_bytes));
    };
    let mut follows_empty = false;
    // An empty compressed block is a single token.
    check_frame(input, |block, is_stored| {
        !std::mem::replace(&mut follows_empty, block.len() == usize::from(!is_stored))
    })?;
    decompress_plain(blocks, output, limit_bytes, liblz4)
}

fn liblz4(block: &[u8], into: &mut [u8]) -> Option<usize> {
    let len = lz4::block::decompress_to_buffer(block, Some(into.len() as i32), into).ok()?;
    // Other decoders refuse a match offset of 0, for which liblz4 writes four or more zeros.
    let is_suspect = memchr::memmem::find(&into[..len], &[0; 4]).is_some();
    if is_suspect { decoded_len(block, PLAIN_BLOCK_BYTES) } else { Some(len) }
}

/// Earlier releases have accepted blocks that liblz4 refuses.
pub(super) fn decode_stored(block: &[u8], into: &mut [u8]) -> Option<usize> {
    liblz4(block, into).or_else(|| lz4_flex::block::decompress_into(block, into).ok())
}

/// Decompresses straight into `output`. `FrameDecoder` would copy both its input and its output.
fn decompress_plain(
    mut blocks: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
    decode: impl Fn(&[u8], &mut [u8]) -> Option<usize>,
) -> Result<(), BatchError> {
    while output.len() <= limit_bytes {
        if !decompress_block(&mut blocks, output, &decode)? {
            return Ok(());
        }
    }
    Err(BatchError::TooLargeDecompressed(limit_bytes))
}

/// Takes the first of the `blocks` behind [`PLAIN_HEADER`]. Returns whether more may follow.
pub(super) fn decompress_block(
    blocks: &mut &[u8],
    output: &mut Vec<u8>,
    decode: impl Fn(&[u8], &mut [u8]) -> Option<usize>,
) -> Result<bool, BatchError> {
    let damaged = || BatchError::Compression(DAMAGED);
    let (word, rest) = blocks.split_first_chunk().ok_or_else(damaged)?;
    let word = u32::from_le_bytes(*word);
    if word == 0 {
        return Ok(false);
    }
    let (len, start) = ((word & !STORED) as usize, output.len());
    let block = rest.get(..len).filter(|_| len <= PLAIN_BLOCK_BYTES).ok_or_else(damaged)?;
    *blocks = &rest[len..];
    if word & STORED == 0 {
        let mut decode_into = |room: usize| {
            output.truncate(start);
            output.resize(start + room, 0);
            decode(block, &mut output[start..])
        };
        // Less room only makes a decoder stricter.
        let [usual, most] =
            [EXPANSION_USUAL, EXPANSION_MAX].map(|it| PLAIN_BLOCK_BYTES.min(len * it));
        let written = decode_into(usual).or_else(|| (usual < most).then(|| decode_into(most))?);
        output.truncate(start + written.ok_or_else(damaged)?);
    } else {
        output.extend_from_slice(block);
    }
    // As `FrameDecoder` does, it ends at an empty block. Validation refuses blocks after one.
    Ok(output.len() > start)
}

/// Walks the frame's skeleton: supported flags, every block whole, an end mark, nothing behind it.
/// The decoder alone accepts a frame that ends between two blocks.
/// `is_valid` gets each block, and whether it is stored uncompressed.
pub(super) fn check_frame(
    input: &[u8],
    mut is_valid: impl FnMut(&[u8], bool) -> bool,
) -> Result<(), BatchError> {
    let damaged = BatchError::Compression(DAMAGED);
    if !input.starts_with(&MAGIC) {
        return Err(BatchError::Compression("not an lz4 frame"));
    }
    let flags = *input.get(MAGIC.len()).ok_or(damaged.clone())?;
    if flags & FLAG_INDEPENDENT_BLOCKS == 0 || flags & FLAG_DICTIONARY != 0 {
        return Err(BatchError::Compression(
            "lz4 frames with dependent blocks or a dictionary are \
            not supported",
        ));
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
        let block = input[at..].get(..(len & !STORED) as usize);
        let block = block.filter(|block| is_valid(block, len & STORED != 0));
        at += block.ok_or(damaged.clone())?.len() + checksum_len(FLAG_BLOCK_CHECKSUM);
    }
    let frame_len = at + checksum_len(FLAG_CONTENT_CHECKSUM);
    if frame_len == input.len() { Ok(()) } else { Err(damaged) }
}

/// Returns an upper bound of what the blocks decompress to, up to the first damaged one.
pub(super) fn estimate(input: &[u8]) -> usize {
    let (most, mut total) = (block_bytes_max(input), 0);
    let _ = check_frame(input, |block, is_stored| {
        total += if is_stored { block.len() } else { most.min(block.len() * EXPANSION_MAX) };
        true
    });
    total
}

pub(super) fn block_bytes_max(frame: &[u8]) -> usize {
    256 << (2 * frame.get(MAGIC.len() + 1).map_or(0, |descriptor| descriptor >> 4 & 7))
}

/// Refuses frames that `lz4_flex` decodes but liblz4 does not.
pub(super) fn check_portable(input: &[u8]) -> Result<(), BatchError> {
    let mut follows_empty = false;
    check_frame(input, |block, is_stored| {
        let len =
            if is_stored { Some(block.len()) } else { decoded_len(block, block_bytes_max(input)) };
        len.is_some_and(|len| !std::mem::replace(&mut follows_empty, len == 0))
    })
}

/// Returns the decoded length of a block if it ends as lz4's `doc/lz4_Block_format.md` demands:
/// five literals follow the last match, which starts 12 bytes or more before a full block ends.
fn decoded_len(mut block: &[u8], block_bytes_max: usize) -> Option<usize> {
    let (mut len, mut last_match) = (0, None);
    loop {
        let token = *block.split_off_first()?;
        let literals = read_length(token >> 4, &mut block)?;
        len += literals;
        if literals == block.len() {
            let is_valid =
                last_match.is_none_or(|start| literals >= 5 && start + 12 <= block_bytes_max);
            return is_valid.then_some(len);
        }
        // Skips the literals and the offset of the match, which has at least four bytes.
        (_, block) = block.get(literals..)?.split_first_chunk().filter(|(it, _)| **it != [0; 2])?;
        last_match = Some(len);
        len += 4 + read_length(token & 15, &mut block)?;
    }
}

/// Completes a length that begins in one half of a token.
fn read_length(nibble: u8, block: &mut &[u8]) -> Option<usize> {
    let (mut len, mut continues) = (usize::from(nibble), nibble == 15);
    while continues {
        let byte = *block.split_off_first()?;
        (len, continues) = (len + usize::from(byte), byte == u8::MAX);
    }
    Some(len)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_portable(blocks: &[&[u8]]) -> bool {
        let mut frame = PLAIN_HEADER.to_vec();
        for block in blocks {
            frame.extend((block.len() as u32).to_le_bytes().iter().chain(*block));
        }
        frame.extend([0; 4]);
        let is_portable = check_portable(&frame).is_ok();
        assert_eq!(decompress_portable(&frame, &mut Vec::new(), 1 << 20).is_ok(), is_portable);
        is_portable
    }

    #[test]
    fn a_late_match_and_a_block_after_an_empty_one_are_refused() {
        let (valid, empty) = (b"\x18a\x01\0\x50bcdef", b"\0");
        assert!(is_portable(&[valid, valid, empty]));
        assert!(!is_portable(&[b"\x18a\x01\0\x10b"]));
        assert!(!is_portable(&[valid, empty, valid]));
        assert!(!is_portable(&[b"\x18a\0\0\x50bcdef"]), "an offset of 0");
        assert!(is_portable(&[b"\x18\0\x01\0\x50bcdef"]), "a run of zeros");
    }

    #[test]
    fn the_frames_of_both_compressors_are_portable() {
        let text: Vec<u8> =
            (0..40_000).flat_map(|n: u32| (n / 3).to_string().into_bytes()).collect();
        for len in (1..60).chain(65_520..65_560).chain([text.len()]) {
            for level in [None, Some(3)] {
                let mut frame = Vec::new();
                compress(&text[text.len() - len..], level, &mut frame);
                assert!(check_portable(&frame).is_ok(), "{len} bytes, level {level:?}");
                let mut output = Vec::new();
                assert_eq!(decompress_portable(&frame, &mut output, len), Ok(()));
                assert!(output == text[text.len() - len..], "{len} bytes, level {level:?}");
            }
        }
    }
}
