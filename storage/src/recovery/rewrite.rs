//! Writes recovered batches again. After a failed sync the page cache may show them as clean though
//! the disk lacks them. No later sync would write them, so the next checkpoint would cover a hole.

use std::io;

use ringlane_reactor::File;

/// Batches are collected up to this size, to save system calls.
const WRITE_BYTES: usize = 1 << 20;

/// Consecutive batches of a segment that wait to be written. They are the bytes that the scan has
/// verified: a second read could miss the page cache and get the disk's older bytes.
#[derive(Default)]
pub(super) struct Rewrite {
    position: u64,
    bytes: Vec<u8>,
}

impl Rewrite {
    /// Adds the batch at `position` of `file`.
    pub(super) fn add(&mut self, file: &File, batch: &[u8], position: u64) -> io::Result<()> {
        if position != self.position + self.bytes.len() as u64 || self.bytes.len() >= WRITE_BYTES {
            self.flush(file)?;
            self.position = position;
        }
        self.bytes.extend_from_slice(batch);
        Ok(())
    }

    /// Writes the batches that wait.
    pub(super) fn flush(&mut self, file: &File) -> io::Result<()> {
        if !self.bytes.is_empty() {
            file.write_at(&self.bytes, self.position)?;
            self.bytes.clear();
        }
        Ok(())
    }
}
