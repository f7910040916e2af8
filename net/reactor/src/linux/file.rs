//! An open file, and what is done to it inline: small writes, reads of what is in the page cache, lengths and flags.

use std::ffi::CString;
use std::io;
use std::mem::zeroed;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use super::residency::is_resident;
use crate::metadata::{DirEntry, OpenOptions, Unread};
use crate::part::FileRange;

/// An open file that any shard may send from. Clones share the descriptor.
#[derive(Clone)]
pub(crate) struct OpenFile {
    pub(crate) fd: Arc<OwnedFd>,
}

/// A path for the kernel.
pub(crate) fn c_path(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

/// The flags of open(2) that `options` mean.
pub(crate) fn open_flags(options: OpenOptions) -> i32 {
    let OpenOptions { write, create, create_new, truncate } = options;
    let mut flags =
        if write || create || create_new || truncate { libc::O_RDWR } else { libc::O_RDONLY };
    if create || create_new {
        flags |= libc::O_CREAT;
    }
    if create_new {
        flags |= libc::O_EXCL;
    }
    if truncate {
        flags |= libc::O_TRUNC;
    }
    flags
}

/// An offset as the kernel takes it.
pub(crate) fn position(offset: u64) -> io::Result<libc::off_t> {
    libc::off_t::try_from(offset).map_err(|_| io::ErrorKind::InvalidInput.into())
}

/// Repeats a system call that a signal interrupts.
pub(crate) fn uninterrupted(mut call: impl FnMut() -> isize) -> io::Result<usize> {
    loop {
        if let Ok(result) = usize::try_from(call()) {
            return Ok(result);
        }
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
}

/// Whether `error` is one of the kernel's `codes`.
pub(crate) fn is_any(error: &io::Error, codes: &[i32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code))
}

/// Whether `fd` can be read (`POLLIN`) or written (`POLLOUT`) without waiting, or its other end is gone.
pub(crate) fn is_ready(fd: &OwnedFd, events: i16) -> io::Result<bool> {
    let mut poll = libc::pollfd { fd: fd.as_raw_fd(), events, revents: 0 };
    // SAFETY: one descriptor that is open while the call lasts, and it does not wait.
    Ok(uninterrupted(|| unsafe { libc::poll(&raw mut poll, 1, 0) as isize })? == 1)
}

/// Sends `len` bytes of `file` from `offset` without a copy (sendfile(2)), as far as the socket, which
/// does not block, has room. A peer that is gone is an error: there is no MSG_NOSIGNAL here, but SIGPIPE
/// is ignored in every Rust process.
pub(crate) fn send_file(
    file: &OwnedFd,
    socket: &OwnedFd,
    offset: u64,
    len: usize,
) -> io::Result<usize> {
    let (to, from, mut at) = (socket.as_raw_fd(), file.as_raw_fd(), position(offset)?);
    // SAFETY: the offset is a local.
    uninterrupted(|| unsafe { libc::sendfile(to, from, &raw mut at, len) })
}

impl OpenFile {
    /// Gives a descriptor of our own for standard input (0) or output (1).
    pub(crate) fn standard(number: i32) -> io::Result<Self> {
        // SAFETY: fcntl(2) with this command has no memory to violate.
        let fd =
            uninterrupted(|| unsafe { libc::fcntl(number, libc::F_DUPFD_CLOEXEC, 3) as isize })?;
        // SAFETY: the kernel just made this descriptor for us.
        Ok(Self { fd: Arc::new(unsafe { OwnedFd::from_raw_fd(fd as i32) }) })
    }

    pub(crate) fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let (mut bytes, mut offset) = (bytes, offset);
        while !bytes.is_empty() {
            let (fd, at) = (self.fd.as_raw_fd(), position(offset)?);
            // SAFETY: the slice is as long as we say.
            let write = || unsafe { libc::pwrite(fd, bytes.as_ptr().cast(), bytes.len(), at) };
            let written = uninterrupted(write)?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            bytes = &bytes[written..];
            offset += written as u64;
        }
        Ok(())
    }

    /// See [`crate::File::range`].
    pub(crate) fn range(&self, offset: u64, len: usize) -> io::Result<Option<FileRange>> {
        let is_there = len > 0 && is_resident(&self.fd, offset, len as u64)?;
        Ok(is_there.then(|| FileRange::of_kernel(self.fd.clone(), offset, len)))
    }

    pub(crate) fn read_resident(
        &self,
        buffer: &mut [u8],
        offset: u64,
    ) -> io::Result<Option<usize>> {
        let mut filled = 0;
        while filled < buffer.len() {
            let rest = &mut buffer[filled..];
            let part = libc::iovec { iov_base: rest.as_mut_ptr().cast(), iov_len: rest.len() };
            let (fd, at) = (self.fd.as_raw_fd(), position(offset + filled as u64)?);
            // SAFETY: the one part is the slice, as long as it is.
            let read = || unsafe { libc::preadv2(fd, &raw const part, 1, at, libc::RWF_NOWAIT) };
            match uninterrupted(read) {
                Ok(0) => break,
                Ok(read) => filled += read,
                // Not resident, or a file system that cannot tell.
                Err(error) if is_any(&error, &[libc::EAGAIN, libc::EOPNOTSUPP]) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(filled))
    }

    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        let len = position(len)?;
        // SAFETY: ftruncate(2) has no memory to violate.
        uninterrupted(|| unsafe { libc::ftruncate(self.fd.as_raw_fd(), len) as isize }).map(drop)
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.stat()?.st_size as u64)
    }

    pub(crate) fn unread(&self) -> io::Result<Unread> {
        if self.stat()?.st_mode & libc::S_IFMT != libc::S_IFIFO {
            return Ok(Unread::default());
        }
        // First: once the reader is gone, what it left does not change any more.
        let is_abandoned = is_ready(&self.fd, 0)?;
        let (fd, mut bytes): (_, libc::c_int) = (self.fd.as_raw_fd(), 0);
        // SAFETY: FIONREAD writes the one integer.
        uninterrupted(|| unsafe { libc::ioctl(fd, libc::FIONREAD, &raw mut bytes) as isize })?;
        Ok(Unread { bytes: bytes as usize, is_abandoned })
    }

    pub(super) fn stat(&self) -> io::Result<libc::stat> {
        // SAFETY: a stat of zeros is a value of that type, to be overwritten.
        let mut stat: libc::stat = unsafe { zeroed() };
        // SAFETY: the pointer is to a local.
        uninterrupted(|| unsafe { libc::fstat(self.fd.as_raw_fd(), &raw mut stat) as isize })?;
        Ok(stat)
    }

    /// Sets O_DIRECT, or says that the file system has none. Not at open(2), which may have made the file by the time it
    /// refuses the flag.
    pub(crate) fn bypass_page_cache(&self) -> io::Result<bool> {
        let fd = self.fd.as_raw_fd();
        // SAFETY: fcntl(2) with these commands has no memory to violate.
        let flags = uninterrupted(|| unsafe { libc::fcntl(fd, libc::F_GETFL) as isize })? as i32;
        let direct = flags | libc::O_DIRECT;
        // SAFETY: as above.
        match uninterrupted(|| unsafe { libc::fcntl(fd, libc::F_SETFL, direct) as isize }) {
            Ok(_) => Ok(true),
            Err(error) if is_any(&error, &[libc::EINVAL, libc::EOPNOTSUPP]) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Takes the exclusive lock (flock(2)) or fails at once.
    pub(crate) fn try_lock(&self) -> io::Result<()> {
        let (fd, operation) = (self.fd.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB);
        // SAFETY: flock(2) has no memory to violate.
        uninterrupted(|| unsafe { libc::flock(fd, operation) as isize }).map(drop)
    }

    /// ext4, XFS and tmpfs count what is reserved and was never written as a hole. The descriptor's own position, which this
    /// moves, is used by nobody.
    pub(crate) fn written_len(&self) -> io::Result<u64> {
        let fd = self.fd.as_raw_fd();
        // SAFETY: lseek(2) has no memory to violate.
        match uninterrupted(|| unsafe { libc::lseek(fd, 0, libc::SEEK_HOLE) as isize }) {
            Ok(hole) => Ok(hole as u64),
            // Without such a question, or with nothing in the file.
            Err(error) if is_any(&error, &[libc::EINVAL, libc::ENXIO]) => self.len(),
            Err(error) => Err(error),
        }
    }
}

/// Returns the error for a name that exists and cannot be followed. Its kind is not `NotFound`:
/// there is nothing to make.
pub(crate) fn broken_link(path: &Path) -> Option<io::Error> {
    let target = std::fs::read_link(path).ok()?;
    let sentence = format!("it is a link to {}, which is not there", target.display());
    Some(io::Error::new(io::ErrorKind::AlreadyExists, sentence))
}

/// The names in a directory, in order. May wait for the device.
pub(crate) fn read_names(path: &Path) -> io::Result<Vec<DirEntry>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        let kind = entry.file_type()?;
        let len = match kind.is_file().then(|| entry.metadata()).transpose() {
            Ok(metadata) => metadata.map_or(0, |metadata| metadata.len()),
            // Removed since it was read.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        let (is_dir, is_link) = (kind.is_dir(), kind.is_symlink());
        names.push(DirEntry { name, is_dir, is_link, len });
    }
    names.sort();
    Ok(names)
}
