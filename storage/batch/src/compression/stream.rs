//! Decompresses and compresses a payload piece by piece, so that it is never in memory as a whole.

use std::io::{Read, Write};

use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use lz4_flex::frame::FrameDecoder;

use super::{Codec, lz4, snappy, zstd};
use crate::error::BatchError;

/// How much one step decompresses, unless a snappy block is larger.
const PIECE_BYTES: u64 = 64 << 10;

/// The windows and tables of gzip, and the tables of the other codecs.
const STATE_BYTES: usize = 512 << 10;

/// What zstd's encoder takes at its default level.
const ZSTD_ENCODER_BYTES: usize = 4 << 20;

const WRITES_SUCCEED: &str = "writing to memory does not fail";

impl Codec {
    /// Returns about how much memory the codec itself takes for a stream from `payload`, and for
    /// another one that compresses it again.
    pub fn stream_bytes(self, payload: &[u8]) -> usize {
        STATE_BYTES.saturating_add(match self {
            Self::None | Self::Gzip => 0,
            Self::Snappy => snappy::largest_block(payload),
            Self::Lz4 => 3 * lz4::block_bytes_max(payload),
            Self::Zstd => zstd::largest_window(payload).saturating_add(ZSTD_ENCODER_BYTES),
        })
    }
}

pub(crate) enum Decoder<'a> {
    Reader(Box<dyn Read + 'a>),
    Snappy(snappy::Blocks<'a>),
    /// The remaining blocks of a frame with the usual header.
    Lz4(&'a [u8]),
}

impl<'a> Decoder<'a> {
    /// With `is_new`, it refuses what some consumers could not read.
    pub(crate) fn new(codec: Codec, input: &'a [u8], is_new: bool) -> Result<Self, BatchError> {
        Ok(Self::Reader(match codec {
            Codec::None => Box::new(input),
            Codec::Gzip => Box::new(MultiGzDecoder::new(input)),
            Codec::Snappy => return Ok(Self::Snappy(snappy::Blocks::of(input))),
            Codec::Lz4 => {
                if is_new {
                    lz4::check_portable(input)
                } else {
                    lz4::check_frame(input, |_, _| true)
                }?;
                match input.strip_prefix(&lz4::PLAIN_HEADER) {
                    Some(blocks) => return Ok(Self::Lz4(blocks)),
                    None => Box::new(FrameDecoder::new(input)),
                }
            }
            Codec::Zstd => Box::new(zstd::decoder(input)?),
        }))
    }

    /// Appends the next piece to `output`. Returns whether more may follow.
    pub(crate) fn read(&mut self, output: &mut Vec<u8>) -> Result<bool, BatchError> {
        match self {
            Self::Reader(reader) => {
                let len = reader.take(PIECE_BYTES).read_to_end(output);
                let len = len.map_err(|_| BatchError::Compression("damaged compressed records"))?;
                Ok(len as u64 == PIECE_BYTES)
            }
            Self::Snappy(blocks) => match blocks.next() {
                Some(block) => snappy::decompress_block(block?, output, usize::MAX).map(|()| true),
                None => Ok(false),
            },
            Self::Lz4(blocks) => lz4::decompress_block(blocks, output, lz4::decode_stored),
        }
    }
}

/// Appends to a buffer, at each codec's default level.
pub(crate) enum Encoder {
    None(Vec<u8>),
    Gzip(GzEncoder<Vec<u8>>),
    Snappy(Vec<u8>),
    Lz4(Vec<u8>),
    Zstd(::zstd::Encoder<'static, Vec<u8>>),
}

impl Encoder {
    pub(crate) fn new(codec: Codec, mut output: Vec<u8>) -> Self {
        match codec {
            Codec::None => Self::None(output),
            Codec::Gzip => Self::Gzip(GzEncoder::new(output, flate2::Compression::default())),
            Codec::Snappy => {
                snappy::compress(&[], &mut output);
                Self::Snappy(output)
            }
            Codec::Lz4 => {
                output.extend_from_slice(&lz4::PLAIN_HEADER);
                Self::Lz4(output)
            }
            Codec::Zstd => {
                let encoder = ::zstd::Encoder::new(output, ::zstd::DEFAULT_COMPRESSION_LEVEL);
                Self::Zstd(encoder.expect("there is memory for the compressor"))
            }
        }
    }

    pub(crate) fn write(&mut self, input: &[u8]) {
        let writer: &mut dyn Write = match self {
            Self::None(output) => output,
            Self::Gzip(encoder) => encoder,
            Self::Snappy(output) => return snappy::compress_blocks(input, output),
            Self::Lz4(output) => return lz4::compress_blocks(input, None, output),
            Self::Zstd(encoder) => encoder,
        };
        writer.write_all(input).expect(WRITES_SUCCEED);
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        match self {
            Self::None(output) | Self::Snappy(output) => output,
            Self::Gzip(encoder) => encoder.finish().expect(WRITES_SUCCEED),
            Self::Lz4(mut output) => {
                output.extend_from_slice(&lz4::END_MARK);
                output
            }
            Self::Zstd(encoder) => encoder.finish().expect(WRITES_SUCCEED),
        }
    }
}
