//! Bounds the memory that a process allocates for frames whose bytes have not arrived yet.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The budget of all connections together. Without it, frames only cost more copies.
pub(crate) const BYTES_MAX: usize = 32 << 20;

static AVAILABLE_BYTES: AtomicUsize = AtomicUsize::new(BYTES_MAX);

/// A part of the budget, which is returned on drop.
#[derive(Debug)]
pub(crate) struct Preallocation(usize);

impl Preallocation {
    /// Takes `bytes` from the budget, if it has that many.
    pub(crate) fn take(bytes: usize) -> Option<Self> {
        let taken = AVAILABLE_BYTES.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(bytes));
        taken.ok().map(|_| Self(bytes))
    }
}

impl Drop for Preallocation {
    fn drop(&mut self) {
        AVAILABLE_BYTES.fetch_add(self.0, Relaxed);
    }
}
