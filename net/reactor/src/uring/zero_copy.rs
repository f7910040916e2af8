//! Large sends from memory that the network device reads in place (`IORING_OP_SENDMSG_ZC`).
//!
//! Such a send completes twice: when the socket has taken the bytes, and when the kernel no longer
//! refers to them. The second completion says whether the kernel copied them after all, as it does
//! on loopback and for some devices. The connection then returns to ordinary sends.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;
use std::task::{Poll, Waker};

use bytes::Bytes;
use io_uring::types::Fd;
use io_uring::{cqueue, opcode};
use slotmap::DefaultKey;

use super::Shard;
use super::op::outcome;
use super::ring::{Multishot, Slot};
use crate::linux::is_any;
use crate::linux::message::Message;

/// Below these sizes, pinning the pages costs more than a copy.
const SEND_BYTES_MIN: usize = 64 << 10;
const MEAN_PART_BYTES_MIN: usize = 4096;
/// A send ends with the part that reaches this size. A stalled peer keeps the parts of the last
/// sends alive, and no limit on responses counts them.
const HELD_BYTES: usize = 1 << 20;
/// So a shard's sends together keep at most this many times its receive buffers, which follow the
/// memory of the process. Further sends copy.
const HELD_FACTOR: usize = 4;
/// `IORING_SEND_ZC_REPORT_USAGE` and `IORING_NOTIF_USAGE_ZC_COPIED` of Linux 6.2.
const REPORT_USAGE: u16 = 1 << 3;
const WAS_COPIED: u32 = 1 << 31;
/// The kernel lacks the operation, or the process may not lock more memory. Nothing was sent.
const REFUSED: &[i32] = &[libc::EINVAL, libc::EOPNOTSUPP, libc::ENOMEM, libc::ENOBUFS];

/// The zero-copy sends of one connection.
#[derive(Default)]
pub(super) struct ZeroCopy {
    is_off: Rc<Cell<bool>>,
    /// See [`crate::Stream::set_copying`].
    pub(super) is_paused: Cell<bool>,
}

/// One send. Its slot of the ring holds it until the last completion.
struct Sending {
    _memory: (Vec<Bytes>, Box<Message>),
    /// Its part of the shard's count of such memory.
    counted: (usize, Rc<Cell<usize>>),
    /// Released with the first completion, so that the socket can be closed.
    fd: Cell<Option<Rc<OwnedFd>>>,
    result: Cell<Option<i32>>,
    waker: Cell<Option<Waker>>,
    is_off: Rc<Cell<bool>>,
}

/// Cancels a send whose future is dropped before its result.
struct Cancel<'a>(&'a Shard, DefaultKey, &'a Sending);

impl ZeroCopy {
    pub(super) fn suits(&self, shard: &Shard, parts: &[Bytes]) -> bool {
        let least = SEND_BYTES_MIN.max(parts.len() * MEAN_PART_BYTES_MIN);
        !self.is_off.get()
            && !self.is_paused.get()
            && parts.iter().map(Bytes::len).sum::<usize>() >= least
            && shard.ring.zero_copy_bytes.get() < HELD_FACTOR * shard.config.receive_buffer_bytes
    }

    /// Sends a beginning of `parts`, which are in reverse order. `None` if an ordinary send must.
    pub(super) async fn send(
        &self,
        shard: &Shard,
        fd: &Rc<OwnedFd>,
        parts: &[Bytes],
        flags: i32,
    ) -> Option<io::Result<usize>> {
        let mut bytes = 0;
        let last = parts.iter().rposition(|part| {
            bytes += part.len();
            bytes >= HELD_BYTES
        });
        let parts = &parts[last.unwrap_or(0)..];
        let message = Message::new(parts);
        let send = opcode::SendMsgZc::new(Fd(fd.as_raw_fd()), &raw const message.header);
        let send = send.ioprio(REPORT_USAGE).flags(flags as u32).build();
        shard.ring.zero_copy_bytes.update(|all| all + bytes);
        let sending = Rc::new(Sending {
            counted: (bytes, shard.ring.zero_copy_bytes.clone()),
            _memory: (parts.to_vec(), message),
            fd: Cell::new(Some(fd.clone())),
            result: Cell::default(),
            waker: Cell::default(),
            is_off: self.is_off.clone(),
        });
        // SAFETY: the slot holds the boxed header and the bytes, which never change, until the last
        // completion, and the descriptor until the first.
        let key = unsafe { shard.ring.start(send, Slot::Multishot(sending.clone())) };
        let _cancel = Cancel(shard, key, &sending);
        let result = poll_fn(|cx| {
            sending.waker.set(Some(cx.waker().clone()));
            sending.result.get().map_or(Poll::Pending, Poll::Ready)
        });
        match outcome(result.await) {
            Err(error) if is_any(&error, REFUSED) => {
                self.is_off.set(true);
                None
            }
            sent => Some(sent.map(|len| len as usize)),
        }
    }
}

impl Multishot for Sending {
    fn completed(self: Rc<Self>, shard: &Rc<Shard>, result: i32, flags: u32) {
        let unreleased = &shard.ring.unreleased_sends;
        if cqueue::notif(flags) {
            unreleased.set(unreleased.get() - 1);
            return self.is_off.set(self.is_off.get() || result as u32 & WAS_COPIED != 0);
        }
        unreleased.set(unreleased.get() + usize::from(cqueue::more(flags)));
        drop(self.fd.take());
        self.result.set(Some(result));
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.counted.1.update(|all| all - self.counted.0);
    }
}

impl Drop for Cancel<'_> {
    fn drop(&mut self) {
        if self.2.result.get().is_none() {
            self.0.ring.cancel(self.1);
        }
    }
}
