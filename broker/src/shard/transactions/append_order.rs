//! Lets the batches of one producer pass to one partition after the other, in the order in which they
//! came. The first of a transaction waits for the transaction coordinator, and no later one may
//! overtake it.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use ringlane_batch::ProducerId;
use ringlane_reactor::{OneshotSender, oneshot};

use crate::partition::PartitionKey;

/// A producer, and the partition that it writes to.
type Lane = (PartitionKey, ProducerId);

/// One FIFO lock for each producer and partition.
#[derive(Default)]
pub(crate) struct AppendOrder {
    /// The lanes in use, and those that wait in each.
    lanes: RefCell<BTreeMap<Lane, VecDeque<OneshotSender<()>>>>,
}

/// The right to append. It passes on when this is dropped.
pub(crate) struct Turn<'a> {
    turns: &'a AppendOrder,
    lane: Lane,
}

impl AppendOrder {
    /// Waits until all that came before in the lane have had their turn. Ready at the first poll if
    /// there is nobody.
    pub(crate) async fn take(&self, partition: PartitionKey, producer: ProducerId) -> Turn<'_> {
        let lane = (partition, producer);
        let before = {
            let mut lanes = self.lanes.borrow_mut();
            match lanes.get_mut(&lane) {
                Some(waiting) => {
                    let (sender, receiver) = oneshot();
                    waiting.push_back(sender);
                    Some(receiver)
                }
                None => {
                    lanes.insert(lane, VecDeque::new());
                    None
                }
            }
        };
        if let Some(before) = before {
            before.await;
        }
        Turn { turns: self, lane }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        loop {
            let next = {
                let mut lanes = self.turns.lanes.borrow_mut();
                let next = lanes.get_mut(&self.lane).and_then(VecDeque::pop_front);
                if next.is_none() {
                    lanes.remove(&self.lane);
                }
                next
            };
            match next {
                Some(next) => {
                    // One that has gone meanwhile takes no turn.
                    if next.send(()).is_ok() {
                        return;
                    }
                }
                None => return,
            }
        }
    }
}
