//! Reads a span piece by piece, on the shard that sends it, as its socket takes it.
//!
//! Cached bytes that are not known to be unchecked (`pages.rs`) are returned as ranges of the file,
//! once their headers are checked (`header_check.rs`). All others are returned only once their
//! whole batch is checked, because kafka-go gives its application records as they arrive. A batch
//! that is larger than a piece is therefore read twice.

use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use ringlane_batch::{BatchHeader, Offset};
use ringlane_reactor::{File, FileRange, Reactor, ReadBudget};

use super::batch_check::{BatchCheck, Expected};
use super::header_check::HeaderCheck;
use super::pages::{CachedRead, SegmentPages};

/// A batch of this size is a piece of its own, since the beginning of a batch that ends a piece is
/// read again.
const LARGE_BATCH_BYTES: usize = 64 << 10;

/// Trusted pages take no memory, so a piece of them may be this many times as large.
const CACHED_FACTOR: usize = 4;

/// How often a reader waits for a write to a cached file, before it copies the piece.
const LOCK_WAITS_MAX: usize = 3;

/// How much [`SpanReader::into_checked`] reads at once.
const CHECKED_BYTES: u64 = 256 << 10;

/// Whole batches in a segment's file, which have not been read yet. It holds none of their bytes,
/// can go to another shard, and returns the same batches whatever becomes of the log.
pub struct SpanReader {
    /// Keeps the file open.
    range: FileRange,
    expected: Expected,
    pages: Arc<SegmentPages>,
    /// Reads from the drive before this position draw on the budget.
    history: Option<(ReadBudget, u64)>,
    is_cold: bool,
    /// No byte before this position is sent unread, because another program may have read damaged
    /// bytes into the page cache.
    trusted_from: u64,
    /// The position of the next byte to be sent.
    position: u64,
    /// The end of the last range of trusted pages. A socket that has not taken all of it is full,
    /// and a larger range would only cost a longer look at the page cache.
    offered_end: u64,
    /// Between two pieces, it is at the end of a batch.
    check: BatchCheck,
    /// The check as it was at the beginning of a batch, not after `position`.
    previous_check: BatchCheck,
    headers: HeaderCheck,
    /// The positions of the last batch whose header was read.
    known_batch: Range<u64>,
}

/// The next bytes of a span.
#[derive(Debug)]
pub enum SpanPiece {
    /// They are in the page cache now. Send them before waiting for anything.
    Cached(FileRange),
    /// They were read.
    Copied(Bytes),
}

impl SpanReader {
    pub(crate) fn new(
        range: FileRange,
        expected: Expected,
        pages: Arc<SegmentPages>,
        history: Option<(ReadBudget, u64)>,
    ) -> Self {
        let (position, check) = (expected.first.position, BatchCheck::new(&expected));
        let (is_cold, previous_check) =
            (pages.has_unchecked(position..expected.end), check.clone());
        let known_batch = position..position + expected.first.len;
        Self {
            headers: HeaderCheck::new(&expected),
            range,
            expected,
            pages,
            history,
            is_cold,
            trusted_from: position,
            position,
            offered_end: position,
            check,
            previous_check,
            known_batch,
        }
    }

    /// Returns how many bytes are left.
    pub fn len(&self) -> usize {
        (self.expected.end - self.position) as usize
    }

    /// Returns whether all bytes have been sent.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the offset after the last batch, for the next read.
    pub fn next_offset(&self) -> Offset {
        self.expected.next_offset
    }

    /// Returns whether the drive reads these batches for this reader, now or as readahead.
    pub fn is_cold(&self) -> bool {
        self.is_cold
    }

    /// Checks cached batches too, for a receiver that does not.
    pub fn distrust_cache(&mut self) {
        self.trusted_from = self.expected.end;
    }

    /// Checks the first batch even if it is cached, for a receiver that may have found it damaged.
    pub fn distrust_first_batch(&mut self) {
        self.trusted_from = self.expected.first.position + self.expected.first.len;
    }

    /// Returns how large the next piece has to be for its first batch to be read only once, if that
    /// batch is known to be large.
    pub fn next_batch_bytes(&self) -> Option<usize> {
        let len = (self.known_batch.end - self.known_batch.start) as usize;
        // The next header tells the size of the piece after this one.
        (self.known_batch.start == self.position && len >= LARGE_BATCH_BYTES)
            .then_some(len + BatchHeader::LEN)
    }

    /// Notes that `len` bytes of the last piece have been sent.
    ///
    /// # Panics
    /// If fewer are left.
    pub fn advance(&mut self, len: usize) {
        assert!(len <= self.len(), "no more is sent than a span has");
        self.position += len as u64;
    }

    /// Returns the next bytes, and reads at most `bytes_max` for that. They are only
    /// [`SpanPiece::Cached`] with `zero_copy`, and may then be four times as many.
    ///
    /// # Errors
    /// The disk's, and `InvalidData` for damage. The log then returns no more spans of these bytes,
    /// so that [`crate::Log::read`] finds out more.
    ///
    /// # Panics
    /// If no bytes are left, or `bytes_max` is 0.
    pub async fn peek(
        &mut self,
        reactor: &Reactor,
        bytes_max: usize,
        zero_copy: bool,
    ) -> io::Result<SpanPiece> {
        assert!(!self.is_empty() && bytes_max > 0, "a piece has bytes");
        let file = reactor.disk().file_of(&self.range)?;
        let piece = self.next_piece(reactor, &file, bytes_max, zero_copy).await;
        piece.map_err(|error| self.failed(&error))
    }

    /// Reads and checks all its batches, also cached ones, and returns them as a range of their
    /// file. For a reader that stores what it gets.
    ///
    /// # Errors
    /// As [`Self::peek`].
    pub async fn into_checked(mut self, reactor: &Reactor) -> io::Result<FileRange> {
        let file = reactor.disk().file_of(&self.range)?;
        while self.check.position < self.expected.end {
            let len = CHECKED_BYTES.min(self.expected.end - self.check.position) as usize;
            self.read_checked(reactor, &file, len).await.map_err(|error| self.failed(&error))?;
            reactor.yield_if_due().await;
        }
        // The reader closes the file off the shard, when the last part of the range is gone.
        Ok(self.range.clone().keeping(Arc::new(self)))
    }

    fn failed(&self, error: &io::Error) -> io::Error {
        self.pages.note_failed(self.expected.first.position..self.expected.end);
        let file = self.pages.path.display();
        io::Error::new(error.kind(), format!("cannot read {file}: {error}"))
    }

    async fn next_piece(
        &mut self,
        reactor: &Reactor,
        file: &File,
        bytes_max: usize,
        zero_copy: bool,
    ) -> io::Result<SpanPiece> {
        let (at, len) = (self.position, self.len().min(bytes_max));
        if at < self.check.position {
            let len = len.min((self.check.position - at) as usize);
            if zero_copy && let Some(range) = file.range(at, len)? {
                return Ok(SpanPiece::Cached(range));
            }
            let cached = self.pages.read_cached(file, at, len)?;
            if cached.bytes.len() == len {
                return Ok(SpanPiece::Copied(cached.bytes.into()));
            }
            // The drive may return other bytes than those that were checked.
            self.check = self.previous_check.clone();
        } else if zero_copy && at >= self.trusted_from {
            let factor = if at < self.offered_end { 1 } else { CACHED_FACTOR };
            let len = self.len().min(bytes_max.saturating_mul(factor));
            if let Some(range) = self.trusted_range(file, len).await? {
                self.offered_end = at + len as u64;
                return Ok(SpanPiece::Cached(range));
            }
        }
        let end = if zero_copy && at < self.trusted_from { self.trusted_from } else { u64::MAX };
        let bytes =
            self.read_intact(reactor, file, (end - at).min(bytes_max as u64) as usize).await?;
        let range = if zero_copy { file.range(at, bytes.len())? } else { None };
        Ok(range.map_or(SpanPiece::Copied(bytes), SpanPiece::Cached))
    }

    /// Returns the next `len` bytes if they are cached, and only their headers need a check.
    async fn trusted_range(&mut self, file: &File, len: usize) -> io::Result<Option<FileRange>> {
        let at = self.position;
        self.headers.skip(&self.check);
        // The look at the page cache can start readahead, and another reader can meanwhile.
        let is_trusted = || !self.pages.has_unchecked(at..at + len as u64);
        for _ in 0..LOCK_WAITS_MAX {
            if !is_trusted() {
                break;
            }
            if let Some(range) = file.range(at, len)?
                && self.headers.reach(at + len as u64, file, &self.expected)?
            {
                return Ok(is_trusted().then_some(range));
            }
            if file.try_has_pages(at, len) != Some(true) {
                break;
            }
            // On XFS a write holds the file's lock, for which sendfile(2) would block the shard.
            file.read_at(vec![0], at + len as u64 - 1).await?;
        }
        Ok(None)
    }

    /// Checks on until the batch of the next byte is whole. Returns the next bytes as they were
    /// checked.
    async fn read_intact(
        &mut self,
        reactor: &Reactor,
        file: &File,
        bytes_max: usize,
    ) -> io::Result<Bytes> {
        let (at, end) = (self.position, self.expected.end);
        let len = |check: &BatchCheck, end: u64| bytes_max.min((end - check.position) as usize);
        while self.check.position < at {
            self.read_checked(reactor, file, len(&self.check, at)).await?;
            reactor.yield_if_due().await;
        }
        self.previous_check = self.check.rewound();
        let end = self.next_batch_bytes().map_or(end, |bytes| end.min(at + bytes as u64));
        let mut bytes = self.read_checked(reactor, file, len(&self.check, end)).await?;
        while self.check.intact_end <= at {
            reactor.yield_if_due().await;
            // A batch that has changed since its header was read may end later.
            let end = if self.check.position < end { end } else { self.expected.end };
            self.read_checked(reactor, file, len(&self.check, end)).await?;
        }
        self.known_batch = self.check.current().unwrap_or_default();
        self.check = self.check.rewound();
        bytes.truncate((self.check.position - at) as usize);
        Ok(bytes)
    }

    /// Reads the next `len` bytes of the check, and gives them to it.
    async fn read_checked(
        &mut self,
        reactor: &Reactor,
        file: &File,
        len: usize,
    ) -> io::Result<Bytes> {
        let at = self.check.position;
        let CachedRead { mut bytes, drive_bytes } = self.pages.read_cached(file, at, len)?;
        let drive_bytes = drive_bytes + self.pages.take_unadmitted();
        if let Some((budget, end)) = &self.history
            && at < *end
            && drive_bytes > 0
        {
            budget.admit(reactor, drive_bytes).await;
        }
        if bytes.len() < len {
            bytes = file.read_uncached(bytes, at, len).await?;
        }
        if bytes.len() < len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let before = self.check.intact_end;
        self.check.take(&bytes, &self.expected)?;
        self.pages.note_checked(reactor, before..self.check.intact_end);
        Ok(bytes.into())
    }
}

impl Drop for SpanReader {
    /// The segment may have been deleted since. Closing it then frees all its blocks.
    fn drop(&mut self) {
        self.range.close_elsewhere();
    }
}

impl fmt::Debug for SpanReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes of {} from {} on", self.len(), self.pages.path.display(), self.position)
    }
}
