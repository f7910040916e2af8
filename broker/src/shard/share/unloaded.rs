//! What is left of the queues that were unloaded for being idle: enough to report their lag, which
//! matters most when all consumers have died.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;

use ringlane_batch::Offset;
use ringlane_share::state::StateKey;
use ringlane_sorted::SortedMap;

use crate::partition::PartitionKey;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unloaded {
    pub(crate) state_epoch: i32,
    /// The log end at which the lag would be 0.
    pub(crate) settled_end: Offset,
}

impl Unloaded {
    pub(crate) fn lag(self, log: &Range<Offset>) -> i64 {
        (log.end.0 - self.settled_end.max(log.start).0).max(0)
    }
}

#[derive(Default)]
pub(crate) struct UnloadedQueues {
    all: RefCell<SortedMap<PartitionKey, SortedMap<Arc<str>, Unloaded>>>,
    /// Whether a task checks that their states still exist.
    pub(crate) is_watched: Cell<bool>,
}

impl UnloadedQueues {
    pub(crate) fn insert(&self, key: StateKey, unloaded: Unloaded) {
        self.all.borrow_mut().entry(key.partition).or_default().insert(key.group, unloaded);
    }

    pub(crate) fn remove(&self, key: &StateKey) {
        let mut all = self.all.borrow_mut();
        let Some(groups) = all.get_mut(&key.partition) else { return };
        groups.remove(&key.group);
        if groups.is_empty() {
            all.remove(&key.partition);
        }
    }

    pub(super) fn remove_partition(&self, key: PartitionKey) {
        self.all.borrow_mut().remove(&key);
    }

    pub(crate) fn partitions(&self) -> Vec<PartitionKey> {
        self.all.borrow().keys().copied().collect()
    }

    pub(crate) fn of_partition(&self, partition: PartitionKey) -> Vec<(StateKey, Unloaded)> {
        let all = self.all.borrow();
        let groups = all.get(&partition).into_iter().flat_map(|groups| groups.iter());
        groups.map(|(group, it)| (StateKey { group: group.clone(), partition }, *it)).collect()
    }
}
