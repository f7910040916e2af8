//! The high watermarks that the last run checkpointed (`crate::logs::high_watermarks`).

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlane_batch::{Offset, PartitionIndex};

/// High watermarks by topic and partition.
pub(crate) type HighWatermarks = BTreeMap<(String, PartitionIndex), Offset>;

/// The high watermarks with which partitions are opened.
#[derive(Default)]
pub(crate) struct SavedHighWatermarks(RefCell<HighWatermarks>);

impl SavedHighWatermarks {
    /// Stores the contents of the checkpoint.
    pub(crate) fn restore(&self, marks: &HighWatermarks) {
        self.0.borrow_mut().clone_from(marks);
    }

    /// Returns a partition's checkpointed high watermark, or zero.
    pub(crate) fn of(&self, topic: &str, partition: PartitionIndex) -> Offset {
        let marks = self.0.borrow();
        marks.get(&(topic.to_owned(), partition)).copied().unwrap_or(Offset::ZERO)
    }
}
