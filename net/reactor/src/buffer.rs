//! The buffers of direct reads and writes.

use std::ops::{Deref, DerefMut};

use crate::aligned::AlignedBytes;
use crate::side::Side;
use crate::uring;

/// Aligned memory for direct writes, from [`crate::Reactor::direct_buffer`]. Its length is a
/// multiple of [`crate::DirectFile::BLOCK_BYTES`]; it stays on its shard. Dropping it gives its
/// place in the ring's table to another.
pub struct DirectBuffer(pub(crate) uring::Buffer);

impl DirectBuffer {
    pub(crate) fn new(side: &Side, len: usize) -> Self {
        match side {
            Side::Uring(shard) => Self(uring::Buffer::register(shard, AlignedBytes::new(len))),
            Side::Epoll(_) | Side::Sim(_) => Self::unregistered(len),
        }
    }

    /// One that no ring knows: for reads, which are few and large.
    pub fn unregistered(len: usize) -> Self {
        Self(AlignedBytes::new(len).into())
    }

    /// An unregistered one in huge pages, if `len` is a multiple of 2 MiB and the host has them.
    /// The device then gets a large write in one piece instead of one for each page.
    pub fn contiguous(len: usize) -> Self {
        Self(AlignedBytes::contiguous(len).into())
    }

    /// Whether writes from it spare the kernel the mapping of its pages. That depends on the host
    /// (RLIMIT_MEMLOCK) and on the number of other buffers; everything works without.
    pub fn is_registered(&self) -> bool {
        self.0.is_registered()
    }
}

impl Deref for DirectBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl DerefMut for DirectBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}
