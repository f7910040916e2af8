//! What the writer of standard output can learn about its reader.

use std::io;

use rustix::event::PollFlags;
use rustix::fs::{FileType, fstat};
use rustix::pipe::{fcntl_getpipe_size, fcntl_setpipe_size};

use super::{File, FileSide};
use crate::linux::{OpenFile, is_ready};

impl File {
    /// Returns how many bytes fit into the pipe, or `None` if this is no pipe.
    pub fn pipe_capacity(&self) -> Option<usize> {
        fcntl_getpipe_size(&self.real()?.fd).ok()
    }

    /// Resizes the pipe. The kernel rounds up to whole pages, and a pipe of one page is
    /// [writable](Self::writable) only while it is empty.
    ///
    /// # Errors
    /// As F_SETPIPE_SZ of fcntl(2), for example if the content would not fit.
    pub fn set_pipe_capacity(&self, bytes: usize) -> io::Result<()> {
        let file = self.real().ok_or(io::ErrorKind::Unsupported)?;
        fcntl_setpipe_size(&file.fd, bytes)?;
        Ok(())
    }

    /// Waits until the pipe has room, or no reader.
    ///
    /// # Errors
    /// As poll(2).
    pub async fn writable(&self) -> io::Result<()> {
        match &self.0 {
            FileSide::Uring(file) => file.writable().await,
            FileSide::Epoll(file) => file.writable().await,
            FileSide::Sim(_) => Ok(()),
        }
    }

    /// Returns whether this is a pipe or a socket whose other end is closed.
    ///
    /// # Errors
    /// As fstat(2) and poll(2).
    pub fn is_abandoned(&self) -> io::Result<bool> {
        let Some(file) = self.real() else { return Ok(false) };
        match FileType::from_raw_mode(fstat(&file.fd)?.st_mode) {
            FileType::Fifo | FileType::Socket => is_ready(&file.fd, PollFlags::empty()),
            _ => Ok(false),
        }
    }

    fn real(&self) -> Option<&OpenFile> {
        match &self.0 {
            FileSide::Uring(file) => Some(file),
            FileSide::Epoll(file) => Some(file),
            FileSide::Sim(_) => None,
        }
    }
}
