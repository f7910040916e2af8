//! Sends a few bytes without waking their writer. The completion sends what a short send has left,
//! and keeps an error for the next write.

use std::cell::{Cell, RefCell};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use bytes::{Buf, Bytes};
use io_uring::opcode;
use io_uring::types::Fd;
use slotmap::DefaultKey;

use super::Shard;
use super::ring::{Multishot, Slot};
use crate::Notify;

/// A wake-up costs little beside a larger send, whose writer should notice a full socket.
pub(super) const BYTES_MAX: usize = 16 << 10;

/// See [`crate::Stream::write_behind`].
pub(super) struct WriteBehind {
    fd: Rc<OwnedFd>,
    /// Changed only while no send is in flight.
    unsent: RefCell<Bytes>,
    in_flight: Cell<Option<DefaultKey>>,
    errno: Cell<Option<i32>>,
    ended: Notify,
}

impl WriteBehind {
    pub(super) fn new(fd: Rc<OwnedFd>) -> Rc<Self> {
        let (unsent, in_flight, errno) = Default::default();
        Rc::new(Self { fd, unsent, in_flight, errno, ended: Notify::new() })
    }

    /// Waits until the socket has taken the last bytes.
    pub(super) async fn flush(&self) -> io::Result<()> {
        while self.in_flight.get().is_some() {
            self.ended.notified().await;
        }
        self.errno.get().map_or(Ok(()), |errno| Err(io::Error::from_raw_os_error(errno)))
    }

    /// Begins to send `bytes`. To be called directly after [`Self::flush`].
    pub(super) fn start(self: Rc<Self>, shard: &Shard, bytes: Bytes) {
        assert!(self.in_flight.get().is_none(), "the kernel may still read the last bytes");
        let send = opcode::Send::new(Fd(self.fd.as_raw_fd()), bytes.as_ptr(), bytes.len() as u32);
        let send = send.flags(libc::MSG_NOSIGNAL | libc::MSG_WAITALL).build();
        self.unsent.replace(bytes);
        // SAFETY: the slot owns `self`, and so the descriptor and the bytes, which are on the heap.
        // They are not replaced before the completion, as asserted above.
        let key = unsafe { shard.ring.start(send, Slot::Multishot(self.clone())) };
        self.in_flight.set(Some(key));
    }

    /// Ends a send that waits for a peer that does not read, so that the socket closes.
    pub(super) fn cancel(&self, shard: &Shard) {
        if let Some(key) = self.in_flight.get() {
            self.errno.set(Some(libc::ECANCELED));
            shard.ring.cancel(key);
        }
    }
}

impl Multishot for WriteBehind {
    fn completed(self: Rc<Self>, shard: &Rc<Shard>, result: i32, _: u32) {
        self.in_flight.set(None);
        let mut unsent = self.unsent.take();
        match usize::try_from(result) {
            Err(_) => self.errno.set(Some(-result)),
            Ok(sent) if sent == unsent.len() || self.errno.get().is_some() => {}
            Ok(_) if shard.ring.is_ending() => self.errno.set(Some(libc::ECANCELED)),
            Ok(sent) => {
                unsent.advance(sent);
                return self.start(shard, unsent);
            }
        }
        self.ended.notify_all();
    }
}
