//! Partitions that wait until they are in a transaction, by its transactional id.

use std::cell::RefCell;

use ringlane_batch::PartitionIndex;
use ringlane_coordinator::group::Producer;
use ringlane_reactor::OneshotSender;
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;

/// One of them, and who waits for it.
pub(crate) struct WaitingJoin {
    pub(crate) producer: Producer,
    pub(crate) topic: String,
    pub(crate) index: PartitionIndex,
    pub(crate) answer: OneshotSender<Result<(), ErrorCode>>,
}

/// A transactional id is in here as long as a task takes care of it.
#[derive(Default)]
pub(crate) struct Joins(RefCell<SortedMap<String, Vec<WaitingJoin>>>);

impl Joins {
    /// Has a partition wait. Returns whether nobody takes care of the transactional id yet.
    pub(crate) fn push(&self, id: &str, join: WaitingJoin) -> bool {
        let mut all = self.0.borrow_mut();
        if let Some(waiting) = all.get_mut(id) {
            waiting.push(join);
            return false;
        }
        all.insert(id.to_owned(), vec![join]);
        true
    }

    /// Takes those that can be added together: all of the producer that came first. If nothing
    /// waits, the caller no longer takes care of the transactional id.
    pub(crate) fn take(&self, id: &str) -> Option<(Producer, Vec<WaitingJoin>)> {
        let mut all = self.0.borrow_mut();
        let waiting = all.get_mut(id)?;
        let Some(producer) = waiting.first().map(|join| join.producer) else {
            all.remove(id);
            return None;
        };
        let (together, rest) =
            std::mem::take(waiting).into_iter().partition(|join| join.producer == producer);
        *waiting = rest;
        Some((producer, together))
    }
}

#[cfg(test)]
mod tests {
    use ringlane_batch::{ProducerEpoch, ProducerId};
    use ringlane_reactor::oneshot;

    use super::*;

    #[test]
    fn partitions_of_one_producer_go_together() {
        let joins = Joins::default();
        let push = |epoch, index| {
            let producer = Producer { id: ProducerId(1), epoch: ProducerEpoch(epoch) };
            let (topic, index) = ("orders".to_owned(), PartitionIndex(index));
            joins.push("a", WaitingJoin { producer, topic, index, answer: oneshot().0 })
        };
        let take = || {
            let taken = joins.take("a")?;
            Some((taken.0.epoch.0, taken.1.iter().map(|join| join.index.0).collect::<Vec<_>>()))
        };
        assert!(push(0, 0), "nobody takes care of it");
        assert_eq!(take(), Some((0, vec![0])));
        assert!(!push(0, 1) && !push(1, 2) && !push(0, 3));
        assert_eq!(take(), Some((0, vec![1, 3])));
        assert_eq!(take(), Some((1, vec![2])));
        assert_eq!(take(), None);
        assert!(push(1, 4), "nobody does any more");
    }
}
