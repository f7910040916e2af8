//! Receiving on one socket: a multishot receive that fills the stream's queue of unread chunks, ends at the stream's bound
//! and starts again once the queue is drained.
//!
//! Bounds: a stream holds at most `unread_bytes_max`, plus what the kernel delivers before it sees the cancellation. A
//! stream that is not read gives its buffers back as soon as they run low, by copying what it holds; so streams that
//! nobody reads do not stop those that someone does. A reader that waits for the CPU keeps a buffer,
//! though, so a crowd of clients can hold all. A node's stream is then read without one.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::ops::{Deref, DerefMut};
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

use io_uring::types::Fd;
use io_uring::{cqueue, opcode};
use slotmap::DefaultKey;

use super::Shard;
use super::buffers::{Buffers, GROUP};
use super::ring::{Multishot, Ring, Slot};
use crate::Queue;
use crate::linux::socket;
use crate::sync::yield_now;

/// After a read into the caller's buffer, so many ordinary reads do without the multishot receive,
/// which would copy the next large frame into the ring's buffers.
const INLINE_READS: u8 = 4;
/// The most that such a read returns.
const INLINE_READ_BYTES: usize = 4096;

/// See [`crate::Chunk`].
pub(crate) struct Chunk(Bytes);

enum Bytes {
    Buffer { buffers: Rc<Buffers>, id: u16, len: usize },
    Copied(Vec<u8>),
}

impl Deref for Chunk {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            // SAFETY: this chunk is the buffer's only holder until it is dropped.
            Bytes::Buffer { buffers, id, len } => unsafe { buffers.bytes(*id, *len).as_ref() },
            Bytes::Copied(bytes) => bytes,
        }
    }
}

impl DerefMut for Chunk {
    fn deref_mut(&mut self) -> &mut [u8] {
        match &mut self.0 {
            // SAFETY: this chunk is the buffer's only holder, and is borrowed exclusively.
            Bytes::Buffer { buffers, id, len } => unsafe { buffers.bytes(*id, *len).as_mut() },
            Bytes::Copied(bytes) => bytes,
        }
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        if let Bytes::Buffer { buffers, id, .. } = &self.0 {
            buffers.give_back(*id);
        }
    }
}

/// The receiving half of a stream.
pub(super) struct Receiving {
    fd: Rc<OwnedFd>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    unread: VecDeque<Chunk>,
    unread_bytes: usize,
    end: Option<End>,
    /// The receive under way.
    armed: Option<DefaultKey>,
    cancelling: bool,
    /// Found no buffer, and is started again when one is back.
    starved: bool,
    /// Its reader does not wait for a buffer.
    serves_nodes: bool,
    /// The socket goes to another shard, so no receive may start here.
    is_detached: bool,
    /// While above zero, no multishot receive starts: see [`INLINE_READS`].
    inline_reads: u8,
    /// See [`crate::Stream::set_read_ahead`].
    is_read_ahead_off: bool,
    /// The last inline read emptied the socket.
    was_drained: bool,
    reader: Option<Waker>,
}

impl State {
    /// Whether a reader would wait, with no receive under way.
    fn needs_receive(&self) -> bool {
        let may_arm = !self.is_detached && !self.reads_inline();
        self.armed.is_none() && self.end.is_none() && self.unread.is_empty() && may_arm
    }

    fn reads_inline(&self) -> bool {
        self.inline_reads > 0 || self.is_read_ahead_off
    }
}

#[derive(Clone, Copy)]
enum End {
    Closed,
    Failed(i32),
}

impl Receiving {
    pub(super) fn new(fd: Rc<OwnedFd>) -> Rc<Self> {
        Rc::new(Self { fd, state: RefCell::default() })
    }

    /// See [`crate::Stream::read`].
    pub(super) async fn read(self: &Rc<Self>, shard: &Rc<Shard>) -> io::Result<Chunk> {
        let is_inline = self.state.borrow().reads_inline();
        if is_inline && self.stop_multishot(shard).await {
            let mut bytes = Vec::with_capacity(INLINE_READ_BYTES);
            Box::pin(self.receive_inline(shard, &mut bytes, INLINE_READ_BYTES)).await?;
            let mut state = self.state.borrow_mut();
            state.inline_reads = state.inline_reads.saturating_sub(1);
            return Ok(Chunk(Bytes::Copied(bytes)));
        }
        if let Some(chunk) = poll_fn(|cx| self.poll_read(shard, cx)).await? {
            return Ok(chunk);
        }
        let mut bytes = Vec::with_capacity(shard.config.receive_chunk_bytes.max(1));
        let max = bytes.capacity();
        Box::pin(self.receive_inline(shard, &mut bytes, max)).await?;
        Ok(Chunk(Bytes::Copied(bytes)))
    }

    /// See [`crate::Stream::set_read_ahead`].
    pub(super) fn set_read_ahead(&self, shard: &Shard, is_on: bool) {
        let mut state = self.state.borrow_mut();
        state.is_read_ahead_off = !is_on;
        // A reader that waits for a chunk needs its receive.
        if !is_on && state.reader.is_none() {
            self.disarm(shard, &mut state);
        }
    }

    /// See [`crate::Stream::read_into`].
    pub(super) async fn read_into(
        &self,
        shard: &Rc<Shard>,
        buffer: &mut Vec<u8>,
        max: usize,
    ) -> io::Result<Option<usize>> {
        self.state.borrow_mut().inline_reads = INLINE_READS;
        if !self.stop_multishot(shard).await {
            return Ok(None);
        }
        // A fast sender would otherwise keep the shard to itself.
        yield_now().await;
        self.receive_inline(shard, buffer, max).await.map(Some)
    }

    /// Returns true once the next bytes are in the socket, and false if a chunk or the end comes
    /// first.
    async fn stop_multishot(&self, shard: &Shard) -> bool {
        poll_fn(|cx| {
            let mut state = self.state.borrow_mut();
            self.disarm(shard, &mut state);
            state.starved = false;
            if !state.unread.is_empty() || state.end.is_some() || state.is_detached {
                return Poll::Ready(false);
            }
            if state.armed.is_none() {
                return Poll::Ready(true);
            }
            state.reader = Some(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// The kernel writes to `buffer` only during a system call, so this may be cancelled.
    async fn receive_inline(
        &self,
        shard: &Rc<Shard>,
        buffer: &mut Vec<u8>,
        max: usize,
    ) -> io::Result<usize> {
        let mut is_drained = self.state.borrow().was_drained;
        loop {
            if is_drained {
                let poll = opcode::PollAdd::new(Fd(self.fd.as_raw_fd()), libc::POLLIN as u32);
                // SAFETY: the operation holds the descriptor, and there is no memory.
                unsafe { shard.start(poll.build(), self.fd.clone()) }.await.0?;
            }
            let mut state = self.state.borrow_mut();
            if let Some(End::Failed(code)) = state.end {
                return Err(io::Error::from_raw_os_error(code));
            }
            match socket::receive_into(&self.fd, buffer, max) {
                Ok(len) => {
                    state.was_drained = len < max;
                    return Ok(len);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => is_drained = true,
                Err(error) => {
                    state.end = Some(End::Failed(error.raw_os_error().unwrap_or(libc::EIO)));
                    return Err(error);
                }
            }
        }
    }

    /// Ready with `None` if the caller has to read without one of the ring's buffers.
    fn poll_read(
        self: &Rc<Self>,
        shard: &Rc<Shard>,
        cx: &Context<'_>,
    ) -> Poll<io::Result<Option<Chunk>>> {
        let mut state = self.state.borrow_mut();
        // A starved stream stays with whoever has undertaken to restart it.
        if !state.starved {
            state.serves_nodes = Queue::current().serves_nodes();
        }
        let chunk = state.unread.pop_front();
        if let Some(chunk) = &chunk {
            assert!(state.unread_bytes >= chunk.len(), "every unread chunk was counted");
            state.unread_bytes -= chunk.len();
        }
        // Receive on with half the bound drained, but not before someone asked for bytes at all.
        let drained = state.unread_bytes <= shard.config.unread_bytes_max / 2;
        let may_arm = !state.starved && !state.is_detached && !state.reads_inline();
        if state.end.is_none() && state.armed.is_none() && drained && may_arm {
            self.arm(shard, &mut state);
        }
        match (chunk, state.end) {
            (Some(chunk), _) => Poll::Ready(Ok(Some(chunk))),
            (None, Some(End::Closed)) => Poll::Ready(Ok(Some(Chunk(Bytes::Copied(Vec::new()))))),
            (None, Some(End::Failed(code))) => Poll::Ready(Err(io::Error::from_raw_os_error(code))),
            (None, None) if state.starved && state.serves_nodes => {
                state.starved = false;
                Poll::Ready(Ok(None))
            }
            (None, None) => {
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn arm(self: &Rc<Self>, shard: &Rc<Shard>, state: &mut State) {
        let receive = opcode::RecvMulti::new(Fd(self.fd.as_raw_fd()), GROUP).build();
        let slot = Slot::Multishot(self.clone());
        // SAFETY: the kernel writes to the ring's own buffers only; the slot holds us, and we hold the descriptor.
        state.armed = Some(unsafe { shard.ring.start(receive, slot) });
        state.cancelling = false;
    }

    /// Fails the reader, now and later, and forgets what was not read.
    pub(super) fn abort(&self, shard: &Shard) {
        let (unread, reader) = {
            let mut state = self.state.borrow_mut();
            state.end = Some(End::Failed(libc::ECONNABORTED));
            state.unread_bytes = 0;
            self.disarm(shard, &mut state);
            (std::mem::take(&mut state.unread), state.reader.take())
        };
        drop(unread);
        reader.into_iter().for_each(Waker::wake);
    }

    /// Ends the receive, and returns what nobody has read. Until its last completion, the kernel
    /// may still take bytes from the socket.
    pub(super) async fn detach(&self, shard: &Shard) -> io::Result<Vec<u8>> {
        poll_fn(|cx| {
            let mut state = self.state.borrow_mut();
            state.is_detached = true;
            if state.armed.is_some() {
                self.disarm(shard, &mut state);
                state.reader = Some(cx.waker().clone());
                return Poll::Pending;
            }
            // The next shard's receive reports the end of the stream again, but not an error.
            let end = state.end.replace(End::Failed(libc::ECONNABORTED));
            let mut unread = Vec::with_capacity(std::mem::take(&mut state.unread_bytes));
            state.unread.drain(..).for_each(|chunk| unread.extend_from_slice(&chunk));
            Poll::Ready(match end {
                Some(End::Failed(code)) => Err(io::Error::from_raw_os_error(code)),
                Some(End::Closed) | None => Ok(unread),
            })
        })
        .await
    }

    pub(super) fn is_detached(&self) -> bool {
        self.state.borrow().is_detached
    }

    /// Queues the bytes that another shard has received, before the first read.
    pub(super) fn put_back(&self, unread: Vec<u8>) {
        if !unread.is_empty() {
            Self::push(&mut self.state.borrow_mut(), Chunk(Bytes::Copied(unread)), false);
        }
    }

    /// Stops receiving: the stream is gone.
    pub(super) fn stop(&self, shard: &Shard) {
        let mut state = self.state.borrow_mut();
        state.reader = None;
        self.disarm(shard, &mut state);
    }

    fn disarm(&self, shard: &Shard, state: &mut State) {
        if let Some(key) = state.armed
            && !std::mem::replace(&mut state.cancelling, true)
        {
            shard.ring.cancel(key);
        }
    }

    /// Queues a chunk. One that nobody waits for is copied where buffers are low, so that it does not keep one.
    fn push(state: &mut State, chunk: Chunk, buffers_low: bool) {
        state.unread_bytes += chunk.len();
        let waits = state.reader.is_none() || !state.unread.is_empty();
        if !waits || !buffers_low {
            return state.unread.push_back(chunk);
        }
        // Small pieces are gathered: a peer that sends single bytes must not cost an allocation for each.
        if let Some(Chunk(Bytes::Copied(last))) = state.unread.back_mut()
            && last.len() + chunk.len() <= last.capacity().max(1024)
        {
            return last.extend_from_slice(&chunk);
        }
        state.unread.push_back(Chunk(Bytes::Copied(chunk.to_vec())));
    }
}

impl Multishot for Receiving {
    fn completed(self: Rc<Self>, shard: &Rc<Shard>, result: i32, flags: u32) {
        let buffers = &shard.ring.buffers;
        let chunk = cqueue::buffer_select(flags).map(|id| {
            buffers.taken();
            let len = usize::try_from(result).unwrap_or(0);
            Chunk(Bytes::Buffer { buffers: buffers.clone(), id, len })
        });
        let mut state = self.state.borrow_mut();
        if !cqueue::more(flags) {
            state.armed = None;
        }
        let aborted = matches!(state.end, Some(End::Failed(_)));
        match result {
            _ if aborted => {}
            1.. => Self::push(&mut state, chunk.expect("bytes come in a buffer"), buffers.is_low()),
            0 => state.end = Some(End::Closed),
            // Our own cancellation, or no buffer was free.
            _ if [libc::ECANCELED, libc::ENOBUFS].contains(&-result) => {}
            _ => state.end = Some(End::Failed(-result)),
        }
        let full = state.unread_bytes >= shard.config.unread_bytes_max;
        if full && state.end.is_none() {
            self.disarm(shard, &mut state);
        }
        if state.needs_receive() {
            // Whoever waits must not wait for a receive that has ended.
            match result {
                _ if result == -libc::ENOBUFS => {
                    state.starved = true;
                    if state.serves_nodes {
                        state.reader.iter().for_each(Waker::wake_by_ref);
                    } else {
                        shard.ring.starved.borrow_mut().push(Rc::downgrade(&self));
                    }
                }
                _ if shard.ring.is_ending() => {}
                _ if state.reader.is_some() => self.arm(shard, &mut state),
                _ => {}
            }
            return;
        }
        let reader = state.reader.take();
        drop(state);
        reader.into_iter().for_each(Waker::wake);
    }
}

impl Ring {
    /// Starts the receives that had found no buffer, the oldest first, if there are buffers now. A
    /// shard that `is_busy` starts one for each buffer, since the others would only fail again.
    pub(super) fn rearm_starved(&self, shard: &Rc<Shard>, is_busy: bool) {
        if self.buffers.free() == 0 || self.starved.borrow().is_empty() || self.is_ending() {
            return;
        }
        let mut waiting = self.starved.borrow_mut();
        let count = if is_busy { waiting.len().min(self.buffers.free()) } else { waiting.len() };
        let starved = Vec::from_iter(waiting.drain(..count));
        drop(waiting);
        for receiving in starved.iter().filter_map(Weak::upgrade) {
            let mut state = receiving.state.borrow_mut();
            // It has become a node's since, whose reader may be reading by itself.
            if state.serves_nodes {
                continue;
            }
            state.starved = false;
            if state.needs_receive() {
                receiving.arm(shard, &mut state);
            }
        }
    }
}
