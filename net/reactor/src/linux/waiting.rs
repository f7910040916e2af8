//! Calls on files that may wait for the device: for threads that may, too.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;
use std::sync::Arc;

use super::file::{OpenFile, c_path, is_any, position, uninterrupted};
use crate::aligned::BLOCK_BYTES;

impl OpenFile {
    /// Opens `path`. Files are made with mode 0666 under the umask, as everywhere.
    pub(crate) fn open(path: &Path, flags: i32) -> io::Result<Self> {
        let path = c_path(path)?;
        let fd = uninterrupted(|| {
            // SAFETY: a path that ends in zero.
            unsafe { libc::open(path.as_ptr(), flags | libc::O_CLOEXEC, 0o666) as isize }
        })?;
        // SAFETY: the kernel just made this descriptor for us.
        Ok(Self { fd: Arc::new(unsafe { OwnedFd::from_raw_fd(fd as i32) }) })
    }

    /// Fills `buffer` from `offset`; answers how much there was, less only at the end of the file.
    pub(crate) fn read_all_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            let (rest, fd) = (&mut buffer[filled..], self.fd.as_raw_fd());
            let at = position(offset.saturating_add(filled as u64))?;
            // SAFETY: the slice is as long as we say.
            let read = || unsafe { libc::pread(fd, rest.as_mut_ptr().cast(), rest.len(), at) };
            match uninterrupted(read)? {
                0 => break,
                read => filled += read,
            }
        }
        Ok(filled)
    }

    /// Reads once from the descriptor's own position.
    pub(crate) fn read_next(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let (fd, len) = (self.fd.as_raw_fd(), buffer.len());
        // SAFETY: the slice is as long as we say.
        uninterrupted(|| unsafe { libc::read(fd, buffer.as_mut_ptr().cast(), len) })
    }

    /// Writes once behind what was written before.
    pub(crate) fn write_next(&self, bytes: &[u8]) -> io::Result<usize> {
        let (fd, len) = (self.fd.as_raw_fd(), bytes.len());
        // SAFETY: the slice is as long as we say.
        uninterrupted(|| unsafe { libc::write(fd, bytes.as_ptr().cast(), len) })
    }

    /// fdatasync(2).
    pub(crate) fn sync_data(&self) -> io::Result<()> {
        // SAFETY: fdatasync(2) has no memory to violate.
        uninterrupted(|| unsafe { libc::fdatasync(self.fd.as_raw_fd()) as isize }).map(drop)
    }

    /// fsync(2).
    pub(crate) fn sync(&self) -> io::Result<()> {
        // SAFETY: fsync(2) has no memory to violate.
        uninterrupted(|| unsafe { libc::fsync(self.fd.as_raw_fd()) as isize }).map(drop)
    }

    /// See [`crate::File::reserve`].
    pub(crate) fn reserve(&self, len: u64) -> io::Result<()> {
        if len == 0 { Ok(()) } else { self.fallocate(libc::FALLOC_FL_KEEP_SIZE, len) }
    }

    /// See [`crate::DirectFile::allocate`]: length and blocks at once, then the cut for a file that was longer.
    pub(crate) fn allocate(&self, len: u64) -> io::Result<()> {
        position(len)?;
        let before = self.len()?;
        if len > 0
            && let Err(error) = self.fallocate(0, len)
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
        // SAFETY: posix_fadvise(2) has no memory to violate.
        unsafe { libc::posix_fadvise(self.fd.as_raw_fd(), offset, len, libc::POSIX_FADV_DONTNEED) };
    }

    /// fallocate(2) from the file's start; a file system that cannot is no error.
    fn fallocate(&self, mode: i32, len: u64) -> io::Result<()> {
        let (fd, len) = (self.fd.as_raw_fd(), position(len)?);
        // SAFETY: fallocate(2) has no memory to violate.
        match uninterrupted(|| unsafe { libc::fallocate(fd, mode, 0, len) as isize }) {
            // EPERM comes from a seccomp profile that does not know the call.
            Err(error) if is_any(&error, &[libc::EOPNOTSUPP, libc::ENOSYS, libc::EPERM]) => Ok(()),
            reserved => reserved.map(drop),
        }
    }

    /// Asks for a write-back. Waits while the device's queue is full.
    pub(crate) fn start_write_back(&self, offset: u64, len: u64) {
        let (Ok(offset), Ok(len)) = (position(offset), position(len)) else { return };
        // SAFETY: sync_file_range(2) has no memory to violate. It is a hint: an error shows at the next sync.
        unsafe {
            libc::sync_file_range(self.fd.as_raw_fd(), offset, len, libc::SYNC_FILE_RANGE_WRITE)
        };
    }

    /// Writes `bytes`, whole blocks, at `offset`; `durable` says whether they are on the device afterwards.
    pub(crate) fn write_blocks(&self, bytes: &[u8], offset: u64, durable: bool) -> io::Result<()> {
        let flags = if durable { libc::RWF_DSYNC } else { 0 };
        let mut done = 0;
        while done < bytes.len() {
            let rest = &bytes[done..];
            let part =
                libc::iovec { iov_base: rest.as_ptr().cast_mut().cast(), iov_len: rest.len() };
            let (fd, at) = (self.fd.as_raw_fd(), position(offset.saturating_add(done as u64))?);
            // SAFETY: the one part is the slice, as long as it is, and is only read.
            let write = || unsafe { libc::pwritev2(fd, &raw const part, 1, at, flags) };
            match uninterrupted(write)? {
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
            let (rest, fd) = (&mut buffer[filled..], self.fd.as_raw_fd());
            let at = position(offset.saturating_add(filled as u64))?;
            // SAFETY: the slice is as long as we say.
            let read = || unsafe { libc::pread(fd, rest.as_mut_ptr().cast(), rest.len(), at) };
            let read = uninterrupted(read)?;
            filled += read;
            // A part of a block is the last one, and the next offset would start none.
            if read == 0 || !filled.is_multiple_of(BLOCK_BYTES) {
                break;
            }
        }
        Ok(filled)
    }
}
