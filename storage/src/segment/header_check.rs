//! Checks only the headers of cached batches, for a client that checks their CRCs itself.
//!
//! The CRC leaves out the base offset, and a consumer skips records if that is wrong. Even bytes
//! that were checked before may be damaged: the kernel may have dropped their pages, and another
//! program may have read them from the drive again.

use std::io;

use ringlane_batch::{BatchHeader, Offset};
use ringlane_reactor::File;

use super::batch_check::{BatchCheck, Expected};
use super::reader::damaged;

/// Copying a batch below this size costs less than a system call for its header.
const SMALL_BATCH_BYTES: u64 = 4 << 10;
/// How much is read at once among small batches.
const WINDOW_BYTES: u64 = 32 << 10;

/// How far the headers of a span have been checked.
pub(super) struct HeaderCheck {
    /// Where the first batch with an unchecked header begins.
    position: u64,
    next_offset: Offset,
    /// The size of the last batch, from which it guesses that of the next.
    batch_bytes: u64,
}

impl HeaderCheck {
    pub(super) fn new(expected: &Expected) -> Self {
        let first = expected.first;
        Self { position: first.position, next_offset: first.base, batch_bytes: first.len }
    }

    /// Passes over the batches that `check` has found intact.
    pub(super) fn skip(&mut self, check: &BatchCheck) {
        if self.position < check.intact_end {
            (self.position, self.next_offset) = (check.intact_end, check.intact_offset);
        }
    }

    /// Checks the batches that begin before `end`. Returns false if it would have to wait.
    pub(super) fn reach(&mut self, end: u64, file: &File, expected: &Expected) -> io::Result<bool> {
        const HEADER_BYTES: u64 = BatchHeader::LEN as u64;
        while self.position < end {
            let start = self.position;
            if expected.end - start < HEADER_BYTES {
                return Err(damaged(start, "ends within a batch header"));
            }
            let wanted = match self.batch_bytes < SMALL_BATCH_BYTES {
                true => WINDOW_BYTES.min(end - start).max(HEADER_BYTES),
                false => HEADER_BYTES,
            };
            let bytes = file.read_cached(start, wanted as usize)?;
            let header_at = |position: u64| bytes.get((position - start) as usize..)?.first_chunk();
            while let Some(header) = header_at(self.position) {
                let batch = expected.check_header(header, self.position, &mut self.next_offset)?;
                (self.position, self.batch_bytes) = (batch.position + batch.len, batch.len);
            }
            if self.position == start {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
