//! Counts memory against a total that several logs share.

use std::cell::Cell;
use std::rc::Rc;

/// Memory that counts until this is dropped.
pub(crate) struct Counted {
    total: Rc<Cell<u64>>,
    bytes: u64,
}

impl Counted {
    pub(crate) fn new(total: &Rc<Cell<u64>>, bytes: u64) -> Self {
        total.set(total.get() + bytes);
        Self { total: total.clone(), bytes }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.bytes);
    }
}
