//! Files whose writes go past the page cache.

use std::cell::OnceCell;
use std::io;
use std::path::Path;
use std::rc::Rc;

use crate::aligned;
use crate::buffer::DirectBuffer;
use crate::file::{Disk, File};
use crate::metadata::OpenOptions;

impl Disk {
    /// Opens a file whose writes bypass the page cache, or go through it where the file system knows no other way
    /// ([`DirectFile::is_direct`] tells).
    ///
    /// # Errors
    /// As open(2).
    pub async fn open_direct(&self, path: &Path, options: OpenOptions) -> io::Result<DirectFile> {
        let file = self.open(path, options).await?;
        let is_direct = file.bypass_page_cache()?;
        Ok(DirectFile { file, is_direct, needs_sync: Rc::default() })
    }

    /// Opens a file whose writes go through the page cache by way of the ring, which gives them to a kernel worker where
    /// they might wait: to measure what [`File::write_at`], which does not, saves or costs.
    ///
    /// # Errors
    /// As open(2).
    pub async fn open_cached(&self, path: &Path, options: OpenOptions) -> io::Result<DirectFile> {
        let file = self.open(path, options).await?;
        Ok(DirectFile { file, is_direct: false, needs_sync: Rc::default() })
    }
}

/// A file written past the page cache (O_DIRECT). Clones share the descriptor, which closes with the last of them.
///
/// Contract: writes are ordered only by awaiting them, against each other and against whatever else is done to the same
/// range. A write whose future is dropped may still happen, wholly or in part, at any later time, **even after the end of
/// the process**: the kernel does not wait for it when it ends a process, nor does whoever waits for that process. Only
/// [`Self::try_lock`] tells when such writes are over.
/// A crash leaves each sector of a write on its way old or new; nothing beside its range changes.
#[derive(Clone)]
pub struct DirectFile {
    file: File,
    is_direct: bool,
    /// Whether a durable write takes a sync of its own. The first one asks the file system.
    needs_sync: Rc<OnceCell<bool>>,
}

impl DirectFile {
    /// Offsets, lengths and buffers are multiples of this.
    pub const BLOCK_BYTES: usize = aligned::BLOCK_BYTES;

    /// Whether writes bypass the page cache. Where the file system cannot, they go through it; what is promised of their
    /// durability is the same.
    pub fn is_direct(&self) -> bool {
        self.is_direct
    }

    /// Whether writes replace bytes where they lie, in the blocks that [`Self::allocate`] reserved. A file system that copies
    /// on write (btrfs, bcachefs, ZFS) puts them elsewhere; btrfs can exempt a file that is empty, which this asks for.
    ///
    /// # Errors
    /// As fstatfs(2) and ioctl_iflags(2).
    pub fn writes_in_place(&self) -> io::Result<bool> {
        self.file.writes_in_place()
    }

    /// Takes the file's exclusive lock until its last clone is dropped and the last of its writes is over, or says at once
    /// with `WouldBlock` that another opening of the file holds it.
    ///
    /// The lock (flock(2)) is the open file's, not the process's: the kernel lets go of it when nothing refers to that open
    /// file any more, and a request in flight does, also one of a process that was killed. So whoever has this lock knows
    /// that no write made under an earlier one is still on its way. A lock on another file cannot tell: it goes when the
    /// process's descriptors are closed.
    ///
    /// # Errors
    /// As flock(2).
    pub fn try_lock(&self) -> io::Result<()> {
        self.file.try_lock()
    }

    /// Writes `buffer[..len]` at `offset` and answers once it is durable, the length needed to read
    /// it included; gives the buffer back. After an error what the range holds is unknown. Begins
    /// with the first poll, before that returns.
    ///
    /// # Errors
    /// As pwritev2(2), with the buffer.
    ///
    /// # Panics
    /// When `len` or `offset` is not a multiple of [`Self::BLOCK_BYTES`], or the buffer is shorter.
    pub async fn write_durable(
        &self,
        buffer: DirectBuffer,
        len: usize,
        offset: u64,
    ) -> (io::Result<()>, DirectBuffer) {
        let needs_sync = *self.needs_sync.get_or_init(|| self.file.needs_sync_after_write());
        match self.write_blocks(buffer, len, offset, !needs_sync).await {
            (Ok(()), buffer) if needs_sync => (self.file.sync_data().await, buffer),
            written => written,
        }
    }

    /// The same without the durability, which then [`Self::sync_data`] gives: to fill a file with zeros.
    ///
    /// # Errors
    /// As pwritev2(2), with the buffer.
    ///
    /// # Panics
    /// As [`Self::write_durable`].
    pub async fn write(
        &self,
        buffer: DirectBuffer,
        len: usize,
        offset: u64,
    ) -> (io::Result<()>, DirectBuffer) {
        self.write_blocks(buffer, len, offset, false).await
    }

    /// Reads into `buffer[..len]` from `offset`, past the page cache; gives the count, less than `len` only at the end of the
    /// file, and the buffer back.
    ///
    /// # Errors
    /// As preadv2(2), with the buffer.
    ///
    /// # Panics
    /// As [`Self::write_durable`].
    pub async fn read(
        &self,
        buffer: DirectBuffer,
        len: usize,
        offset: u64,
    ) -> (io::Result<usize>, DirectBuffer) {
        Self::check_blocks(&buffer, len, offset);
        self.file.read_direct(buffer, len, offset).await
    }

    fn check_blocks(buffer: &DirectBuffer, len: usize, offset: u64) {
        assert!(len.is_multiple_of(Self::BLOCK_BYTES), "{len} bytes are not whole blocks");
        assert!(offset.is_multiple_of(Self::BLOCK_BYTES as u64), "{offset} starts no block");
        assert!(len <= buffer.len(), "{len} bytes of a buffer of {}", buffer.len());
    }

    async fn write_blocks(
        &self,
        buffer: DirectBuffer,
        len: usize,
        offset: u64,
        durable: bool,
    ) -> (io::Result<()>, DirectBuffer) {
        Self::check_blocks(&buffer, len, offset);
        self.file.write_direct(buffer, len, offset, durable).await
    }

    /// Makes the completed writes of the file, and its length, durable.
    ///
    /// # Errors
    /// As fdatasync(2).
    pub async fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data().await
    }

    /// Gives the file `len` bytes with their blocks reserved: new ones read as zeros, and writes to them do not run out of
    /// space. Where the file system cannot reserve (no fallocate), only the length changes. After an error the length is
    /// what it was.
    ///
    /// # Errors
    /// As fallocate(2) and ftruncate(2), among them `StorageFull`.
    pub async fn allocate(&self, len: u64) -> io::Result<()> {
        self.allocate_from(0, len).await
    }

    /// Does the same for a file that has its blocks before `from`. The file system then need not
    /// visit all of the file's extents.
    ///
    /// # Errors
    /// As [`Self::allocate`].
    pub async fn allocate_from(&self, from: u64, len: u64) -> io::Result<()> {
        self.file.allocate(from, len).await
    }

    /// Up to where, from its start, the file was written, in bytes; what follows may be reserved only ([`Self::allocate`]). Where the
    /// file system does not tell, its length.
    ///
    /// # Errors
    /// As lseek(2) with SEEK_HOLE.
    pub fn written_len(&self) -> io::Result<u64> {
        self.file.written_len()
    }

    /// The length in bytes.
    ///
    /// # Errors
    /// As fstat(2).
    #[expect(clippy::len_without_is_empty, reason = "a length that may fail has no is_empty")]
    pub fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}
