//! Calls on files that may wait for the device: for threads that may, too.

use std::io::{self, IoSlice};
use std::num::NonZero;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{self, Advice, FallocateFlags, Mode, OFlags};
use rustix::io::{ReadWriteFlags, pread, pwrite, pwritev2};

use super::file::{OpenFile, c_path, is_any, position, uninterrupted};
use super::modes::FILE_MODE;
use crate::aligned::BLOCK_BYTES;

impl OpenFile {
    /// Opens `path`. A new file gets [`FILE_MODE`] under the umask.
    pub(crate) fn open(path: &Path, flags: OFlags) -> io::Result<Self> {
        let (path, mode) = (c_path(path)?, Mode::from_raw_mode(FILE_MODE));
        let fd = uninterrupted(|| fs::open(&path, flags | OFlags::CLOEXEC, mode))?;
        Ok(Self { fd: Arc::new(fd) })
    }

    /// Fills `buffer` from `offset`; answers how much there was, less only at the end of the file.
    pub(crate) fn read_all_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            let at = position(offset.saturating_add(filled as u64))?;
            match uninterrupted(|| pread(&self.fd, &mut buffer[filled..], at))? {
                0 => break,
                read => filled += read,
            }
        }
        Ok(filled)
    }

    /// Reads once from the descriptor's own position.
    pub(crate) fn read_next(&self, buffer: &mut [u8]) -> io::Result<usize> {
        uninterrupted(|| rustix::io::read(&self.fd, &mut *buffer))
    }

    /// Writes once behind what was written before.
    pub(crate) fn write_next(&self, bytes: &[u8]) -> io::Result<usize> {
        uninterrupted(|| rustix::io::write(&self.fd, bytes))
    }

    /// fdatasync(2).
    pub(crate) fn sync_data(&self) -> io::Result<()> {
        uninterrupted(|| fs::fdatasync(&self.fd))
    }

    /// fsync(2).
    pub(crate) fn sync(&self) -> io::Result<()> {
        uninterrupted(|| fs::fsync(&self.fd))
    }

    /// See [`crate::File::reserve`].
    pub(crate) fn reserve(&self, from: u64, len: u64) -> io::Result<()> {
        if len <= from { Ok(()) } else { self.fallocate(FallocateFlags::KEEP_SIZE, from, len) }
    }

    /// See [`crate::DirectFile::allocate`]: length and blocks at once, then the cut for a file that was longer.
    pub(crate) fn allocate(&self, from: u64, len: u64) -> io::Result<()> {
        position(len)?;
        let before = self.len()?;
        if len > from
            && let Err(error) = self.fallocate(FallocateFlags::empty(), from, len)
        {
            // What it got before it ran out of space would be missing elsewhere. The first error counts.
            let _ = self.set_len(before);
            return Err(error);
        }
        // Even a truncation to the same length would free the space that is reserved beyond it.
        if self.len()? == len { Ok(()) } else { self.set_len(len) }
    }

    /// See [`crate::File::drop_cached`].
    pub(crate) fn drop_cached(&self, offset: u64, len: u64) {
        let (Ok(offset), Ok(len)) = (position(offset), position(len)) else { return };
        let _ = fs::fadvise(&self.fd, offset, NonZero::new(len), Advice::DontNeed);
    }

    /// fallocate(2) from `from` up to `end`; a file system that cannot is no error.
    fn fallocate(&self, mode: FallocateFlags, from: u64, end: u64) -> io::Result<()> {
        let len = position(end)? - from;
        match uninterrupted(|| fs::fallocate(&self.fd, mode, from, len)) {
            // EPERM comes from a seccomp profile that does not know the call.
            Err(error) if is_any(&error, &[libc::EOPNOTSUPP, libc::ENOSYS, libc::EPERM]) => Ok(()),
            reserved => reserved,
        }
    }

    /// Asks for a write-back. Waits while the device's queue is full.
    pub(crate) fn start_write_back(&self, offset: u64, len: u64) {
        let (Ok(offset), Ok(len)) = (offset.try_into(), len.try_into()) else { return };
        // SAFETY: sync_file_range(2) has no memory to violate. It is a hint: an error shows at the next sync.
        unsafe {
            libc::sync_file_range(self.fd.as_raw_fd(), offset, len, libc::SYNC_FILE_RANGE_WRITE)
        };
    }

    /// Writes `bytes`, whole blocks, at `offset`; `durable` says whether they are on the device afterwards.
    pub(crate) fn write_blocks(&self, bytes: &[u8], offset: u64, durable: bool) -> io::Result<()> {
        let flags = if durable { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() };
        let mut done = 0;
        while done < bytes.len() {
            let rest = [IoSlice::new(&bytes[done..])];
            let at = position(offset.saturating_add(done as u64))?;
            let written = match uninterrupted(|| pwritev2(&self.fd, &rest, at, flags)) {
                // QEMU's user mode, which runs a container of another architecture, lacks the call.
                Err(error) if is_any(&error, &[libc::ENOSYS, libc::EOPNOTSUPP]) => {
                    let written = uninterrupted(|| pwrite(&self.fd, &rest[0], at))?;
                    if durable {
                        self.sync_data()?;
                    }
                    written
                }
                written => written?,
            };
            match written {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => done += written,
            }
        }
        Ok(())
    }

    /// Fills `buffer`, whole blocks, from `offset`; answers how much there was, less only at the end of the file.
    pub(crate) fn read_blocks(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            let at = position(offset.saturating_add(filled as u64))?;
            let read = uninterrupted(|| pread(&self.fd, &mut buffer[filled..], at))?;
            filled += read;
            // A part of a block is the last one, and the next offset would start none.
            if read == 0 || !filled.is_multiple_of(BLOCK_BYTES) {
                break;
            }
        }
        Ok(filled)
    }
}
