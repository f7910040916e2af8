//! Compresses as gzip, RFC 1952. Reads one or several members, as Java's `GZIPInputStream` does.

use std::io::Write;

use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;

use crate::error::BatchError;

/// The room that the decoder wants beyond the last byte.
const SLACK_BYTES: usize = 512;

/// Compresses with `level` 1 (fast) to 9 (small).
pub(super) fn compress(input: &[u8], level: Option<i32>, output: &mut Vec<u8>) {
    let level =
        level.map_or(Compression::default(), |level| Compression::new(level.clamp(1, 9) as u32));
    let mut encoder = GzEncoder::new(output, level);
    let written = encoder.write_all(input).and_then(|()| encoder.finish().map(|_| ()));
    written.expect("writing to memory does not fail");
}

/// Returns ISIZE, the size that the last member claims. Clients write only one.
pub(super) fn estimate(input: &[u8]) -> usize {
    input.last_chunk().map_or(0, |size| u32::from_le_bytes(*size) as usize)
}

pub(super) fn decompress(
    input: &[u8],
    output: &mut Vec<u8>,
    limit_bytes: usize,
) -> Result<(), BatchError> {
    // Small steps of the output would keep the decoder out of its fast loop.
    output.reserve(
        estimate(input).min(limit_bytes).min(super::KEPT_BYTES - SLACK_BYTES) + SLACK_BYTES,
    );
    super::read_bounded(MultiGzDecoder::new(input), output, limit_bytes, "damaged gzip stream")
}
