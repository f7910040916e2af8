//! The shard's receive buffers: made when first needed, used again, and waited for where all are taken.

use std::cell::{Cell, RefCell};
use std::io;
use std::ops::{Deref, DerefMut};
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use super::Shard;
use crate::ShardConfig;
use crate::linux::socket;

/// See the module.
pub(super) struct Buffers {
    buffer_bytes: usize,
    /// How many more may be made.
    unmade: Cell<usize>,
    free: RefCell<Vec<Box<[u8]>>>,
    waiting: RefCell<Vec<Waker>>,
}

impl Buffers {
    pub(super) fn new(config: &ShardConfig) -> Self {
        let buffer_bytes = config.receive_chunk_bytes.max(1);
        let count = (config.receive_buffer_bytes / buffer_bytes).max(2);
        let (free, waiting) = (RefCell::default(), RefCell::default());
        Self { buffer_bytes, unmade: Cell::new(count), free, waiting }
    }

    fn take(&self) -> Option<Box<[u8]>> {
        if let Some(buffer) = self.free.borrow_mut().pop() {
            return Some(buffer);
        }
        let unmade = self.unmade.get().checked_sub(1)?;
        self.unmade.set(unmade);
        Some(vec![0; self.buffer_bytes].into())
    }
}

/// See [`crate::Chunk`].
pub(crate) struct Chunk {
    shard: Rc<Shard>,
    buffer: Box<[u8]>,
    len: usize,
}

impl Chunk {
    /// An empty one as soon as there is a buffer for it.
    pub(super) fn poll_empty(shard: &Rc<Shard>, cx: &Context<'_>) -> Poll<Self> {
        match shard.buffers.take() {
            Some(buffer) => Poll::Ready(Self { shard: shard.clone(), buffer, len: 0 }),
            None => {
                shard.buffers.waiting.borrow_mut().push(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Receives what there is, at most a buffer full; answers whether nothing was left then.
    pub(super) fn receive(&mut self, socket: &OwnedFd) -> io::Result<bool> {
        self.len = socket::receive(socket, &mut self.buffer)?;
        Ok(self.len > 0 && self.len < self.buffer.len())
    }
}

impl Deref for Chunk {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.buffer[..self.len]
    }
}

impl DerefMut for Chunk {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.buffer[..self.len]
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        let buffers = &self.shard.buffers;
        buffers.free.borrow_mut().push(std::mem::take(&mut self.buffer));
        let waiting = std::mem::take(&mut *buffers.waiting.borrow_mut());
        waiting.into_iter().for_each(Waker::wake);
    }
}
