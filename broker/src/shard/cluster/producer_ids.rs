//! The producer ids that a shard has to give out.

use std::cell::Cell;

use ringlane_batch::ProducerId;

/// What is left of a shard's block.
#[derive(Default)]
pub(crate) struct ProducerIds {
    next: Cell<i64>,
    end: Cell<i64>,
}

impl ProducerIds {
    /// Takes the next one, if any is left.
    pub(crate) fn take(&self) -> Option<ProducerId> {
        let next = self.next.get();
        if next == self.end.get() {
            return None;
        }
        self.next.set(next + 1);
        Some(ProducerId(next))
    }

    /// Begins another block.
    pub(crate) fn refill(&self, first: i64, count: i32) {
        assert!(count > 0, "a block has ids");
        self.next.set(first);
        self.end.set(first + i64::from(count));
    }
}
