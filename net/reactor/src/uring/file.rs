//! Files: small writes and resident reads inline, everything that may wait for the device through the ring.

use std::io;
use std::ops::Deref;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use io_uring::opcode;
use io_uring::squeue::Flags;
use io_uring::types::{Fd, FsyncFlags};
use rustix::fs::OFlags;

use super::Shard;
use crate::Backoff;
use crate::linux::{FILE_MODE, OpenFile, c_path, is_any, open_flags, position};
use crate::metadata::OpenOptions;

/// Reads and writes at most this much in one operation, well below the kernel's 2 GiB.
pub(super) const TRANSFER_BYTES_MAX: usize = 1 << 30;

/// See [`crate::File`].
#[derive(Clone)]
pub(crate) struct File {
    pub(super) shard: Rc<Shard>,
    file: OpenFile,
    /// Whether it has positions to read at; a terminal or a pipe has none.
    pub(crate) seekable: bool,
}

impl Deref for File {
    type Target = OpenFile;

    fn deref(&self) -> &OpenFile {
        &self.file
    }
}

/// Opens `path`. A new file gets [`FILE_MODE`] under the umask.
pub(super) async fn open(shard: &Rc<Shard>, path: &Path, flags: OFlags) -> io::Result<OwnedFd> {
    let path = c_path(path)?;
    let open = opcode::OpenAt::new(Fd(libc::AT_FDCWD), path.as_ptr());
    let open = open.flags((flags | OFlags::CLOEXEC).bits().cast_signed()).mode(FILE_MODE).build();
    // SAFETY: the path is on the heap and belongs to the operation.
    unsafe { shard.start(open, path) }.descriptor().await
}

/// fsync(2), or fdatasync(2) with that flag.
pub(super) async fn sync(shard: &Rc<Shard>, fd: Arc<OwnedFd>, flags: FsyncFlags) -> io::Result<()> {
    let sync = opcode::Fsync::new(Fd(fd.as_raw_fd())).flags(flags).build();
    // SAFETY: the operation holds the descriptor, and there is no memory.
    unsafe { shard.start(sync, fd) }.await.0.map(drop)
}

impl File {
    pub(crate) async fn open(
        shard: &Rc<Shard>,
        path: &Path,
        options: OpenOptions,
    ) -> io::Result<Self> {
        let fd = open(shard, path, open_flags(options)).await?;
        Ok(Self { shard: shard.clone(), file: OpenFile { fd: Arc::new(fd) }, seekable: true })
    }

    pub(crate) fn stdin(shard: &Rc<Shard>) -> io::Result<Self> {
        Self::standard(shard, rustix::stdio::stdin())
    }

    pub(crate) fn stdout(shard: &Rc<Shard>) -> io::Result<Self> {
        Self::standard(shard, rustix::stdio::stdout())
    }

    fn standard(shard: &Rc<Shard>, stream: BorrowedFd<'_>) -> io::Result<Self> {
        Ok(Self { shard: shard.clone(), file: OpenFile::standard(stream)?, seekable: false })
    }

    pub(crate) async fn write_behind(&self, bytes: Arc<Vec<u8>>, offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            let part = &bytes[done..];
            let len = part.len().min(TRANSFER_BYTES_MAX) as u32;
            let write = opcode::Write::new(Fd(self.fd.as_raw_fd()), part.as_ptr(), len);
            // At once to a worker: a file system that cannot say beforehand whether it would wait (ext4) has to be asked in vain.
            let write = write.offset(offset + done as u64).build().flags(Flags::ASYNC);
            // SAFETY: the bytes are on the heap, and nobody changes them while they are shared; they and the descriptor belong
            // to the operation.
            let operation = unsafe { self.shard.start(write, (bytes.clone(), self.fd.clone())) };
            match operation.await.0 {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => done += written as usize,
                Err(error) if is_any(&error, &[libc::EINTR, libc::EAGAIN]) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(crate) async fn write_next(&self, bytes: Rc<Vec<u8>>, from: usize) -> io::Result<usize> {
        loop {
            let part = &bytes[from..];
            let len = part.len().min(TRANSFER_BYTES_MAX) as u32;
            let write = opcode::Write::new(Fd(self.fd.as_raw_fd()), part.as_ptr(), len);
            // The offset -1 is the current position (io_uring_prep_write(3)).
            let write = write.offset(u64::MAX).build();
            // SAFETY: the bytes are on the heap, and nobody changes them while they are shared; they
            // and the descriptor belong to the operation.
            let operation = unsafe { self.shard.start(write, (bytes.clone(), self.fd.clone())) };
            match operation.await.0 {
                Err(error) if error.raw_os_error() == Some(libc::EINTR) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.shard.ready(self.fd.clone(), libc::POLLOUT).await?;
                }
                written => return written.map(|written| written as usize),
            }
        }
    }

    pub(crate) async fn writable(&self) -> io::Result<()> {
        self.shard.ready(self.fd.clone(), libc::POLLOUT).await
    }

    /// The file of a range, on the shard that is to send it.
    pub(crate) fn of_range(shard: &Rc<Shard>, fd: &Arc<OwnedFd>) -> Self {
        Self { shard: shard.clone(), file: OpenFile { fd: fd.clone() }, seekable: true }
    }

    pub(crate) async fn read_at(&self, buffer: Vec<u8>, offset: u64) -> io::Result<Vec<u8>> {
        let mut buffer = buffer;
        if !self.seekable {
            return self.read_next(buffer).await;
        }
        let mut filled = match self.read_resident(&mut buffer, offset) {
            Ok(read) => read.unwrap_or(0),
            // A pipe that was opened by a path.
            Err(error) if error.raw_os_error() == Some(libc::ESPIPE) => {
                return self.read_next(buffer).await;
            }
            Err(error) => return Err(error),
        };
        while filled < buffer.len() {
            let (read, back) = self.read_ring(buffer, filled, offset + filled as u64).await;
            buffer = back;
            match read? {
                0 => break,
                read => filled += read,
            }
        }
        buffer.truncate(filled);
        Ok(buffer)
    }

    /// Appends up to `len` bytes from `offset` to `buffer`, with one read through the ring.
    pub(crate) async fn append_at(
        &self,
        mut buffer: Vec<u8>,
        offset: u64,
        len: usize,
    ) -> io::Result<Vec<u8>> {
        let len = len.min(TRANSFER_BYTES_MAX);
        buffer.reserve_exact(len);
        let target = buffer.spare_capacity_mut().as_mut_ptr().cast();
        let read = opcode::Read::new(Fd(self.fd.as_raw_fd()), target, len as u32);
        let (read, resources) = (read.offset(position(offset)?).build(), (buffer, self.fd.clone()));
        // SAFETY: the buffer is on the heap and has room for `len` more bytes; it and the
        // descriptor belong to the operation.
        let (read, (mut buffer, _)) = unsafe { self.shard.start(read, resources) }.await;
        let filled = buffer.len() + read? as usize;
        // SAFETY: the kernel has written these bytes.
        unsafe { buffer.set_len(filled) };
        Ok(buffer)
    }

    /// Reads what there is next, waiting for it.
    async fn read_next(&self, mut buffer: Vec<u8>) -> io::Result<Vec<u8>> {
        loop {
            // The offset -1 is the current position (io_uring_prep_read(3)).
            let (read, back) = self.read_ring(buffer, 0, u64::MAX).await;
            buffer = back;
            match read {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.shard.ready(self.fd.clone(), libc::POLLIN).await?;
                }
                read => {
                    buffer.truncate(read?);
                    return Ok(buffer);
                }
            }
        }
    }

    /// One read through the ring into `buffer[from..]`.
    async fn read_ring(
        &self,
        mut buffer: Vec<u8>,
        from: usize,
        offset: u64,
    ) -> (io::Result<usize>, Vec<u8>) {
        let target = &mut buffer[from..];
        let len = target.len().min(TRANSFER_BYTES_MAX) as u32;
        let read = opcode::Read::new(Fd(self.fd.as_raw_fd()), target.as_mut_ptr(), len);
        let resources = (buffer, self.fd.clone());
        // SAFETY: the buffer is on the heap; it and the descriptor belong to the operation.
        let operation = unsafe { self.shard.start(read.offset(offset).build(), resources) };
        let (read, (buffer, _)) = operation.await;
        (read.map(|read| read as usize), buffer)
    }

    pub(crate) async fn sync_data(&self) -> io::Result<()> {
        sync(&self.shard, self.fd.clone(), FsyncFlags::DATASYNC).await
    }

    pub(crate) async fn reserve(&self, from: u64, len: u64) -> io::Result<()> {
        if len <= from {
            return Ok(());
        }
        let reserve = opcode::Fallocate::new(Fd(self.fd.as_raw_fd()), len - from).offset(from);
        let reserve = reserve.mode(libc::FALLOC_FL_KEEP_SIZE).build();
        // SAFETY: the operation holds the descriptor, and there is no memory.
        match unsafe { self.shard.start(reserve, self.fd.clone()) }.await.0 {
            Err(error) if is_any(&error, &[libc::EOPNOTSUPP, libc::ENOSYS]) => Ok(()),
            reserved => reserved.map(drop),
        }
    }
}

impl Shard {
    /// Ready when `fd` can be read (`POLLIN`) or written (`POLLOUT`), or has failed.
    ///
    /// Up to Linux 7.3, the ring's poll also ends at once on a socket whose peer has ended its
    /// side (`IO_POLL_UNMASK` in io_uring/poll.c). Only a pause then keeps it from spinning.
    pub(super) async fn ready(
        self: &Rc<Self>,
        fd: impl AsRawFd + Clone + Unpin + 'static,
        event: i16,
    ) -> io::Result<()> {
        let mut pauses = Backoff::new(Duration::from_millis(1), Duration::from_millis(100));
        loop {
            let poll = opcode::PollAdd::new(Fd(fd.as_raw_fd()), event as u32).build();
            // SAFETY: the operation holds the descriptor, and there is no memory.
            let events = unsafe { self.start(poll, fd.clone()) }.await.0?;
            if events as i16 != libc::POLLRDHUP {
                return Ok(());
            }
            self.sleep_until(self.now() + pauses.next_delay()).await;
        }
    }
}

/// See [`crate::FileLock`]. The lock goes with its descriptor, which the process's end closes too.
pub(crate) struct FileLock(#[expect(dead_code, reason = "held for its drop")] OpenFile);

impl FileLock {
    pub(crate) async fn take(shard: &Rc<Shard>, path: &Path) -> io::Result<Self> {
        let fd = open(shard, path, open_flags(OpenOptions::CREATE)).await?;
        let file = OpenFile { fd: Arc::new(fd) };
        file.try_lock()?;
        Ok(Self(file))
    }
}
