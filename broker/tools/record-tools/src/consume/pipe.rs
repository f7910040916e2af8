//! Learns when the reader of a pipe has taken what was written to it.

use std::io;
use std::time::Duration;

use ringlane_reactor::{Backoff, File, Reactor};

/// The longest pause between two polls of a pipe that could not be shrunk.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The kernel notifies a writer of room, and not of an empty pipe. So this shrinks the pipe to one
/// page, where both are the same, until it is dropped.
pub(super) struct Pipe {
    file: File,
    original_bytes: usize,
}

impl Pipe {
    /// Returns `None` if `file` is no pipe.
    pub(super) fn new(file: &File) -> Option<Self> {
        let pipe = Self { original_bytes: file.pipe_capacity()?, file: file.clone() };
        pipe.shrink();
        Some(pipe)
    }

    /// Fails while the pipe holds more than a page from an earlier writer, which only costs time.
    fn shrink(&self) {
        let _ = self.file.set_pipe_capacity(1);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.file.unread().is_ok_and(|unread| unread.bytes == 0)
    }

    /// Waits until the pipe is empty. `BrokenPipe` means that its reader has left something in it.
    pub(super) async fn drained(&self, reactor: &Reactor) -> io::Result<()> {
        let mut backoff = Backoff::new(Duration::from_millis(1), PAUSE_MAX);
        loop {
            self.file.writable().await?;
            let unread = self.file.unread()?;
            if unread.bytes == 0 {
                return Ok(());
            }
            if unread.is_abandoned {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            // The reader may have enlarged the pipe.
            self.shrink();
            reactor.sleep(backoff.next_delay()).await;
        }
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        let _ = self.file.set_pipe_capacity(self.original_bytes);
    }
}
