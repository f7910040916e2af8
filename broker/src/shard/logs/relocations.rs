//! The moves of a shard's logs to other log directories: one runs, the others wait (KIP-113).

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use ringlane_reactor::Notify;
use ringlane_storage::Relocation;

use crate::partition::PartitionKey;

/// A log that is to live in another directory.
#[derive(Clone)]
pub(crate) struct Move {
    pub(crate) key: PartitionKey,
    /// The place of that directory in `log.dirs`.
    pub(crate) to: usize,
    pub(crate) relocation: Rc<Relocation>,
}

/// See the module.
#[derive(Default)]
pub(crate) struct Relocations {
    /// In order of the requests. The first one runs.
    moves: RefCell<VecDeque<Move>>,
    added: Notify,
}

impl Relocations {
    /// Returns where the log is to live, if it is to move.
    pub(crate) fn target_of(&self, key: PartitionKey) -> Option<usize> {
        self.all().into_iter().find(|one| one.key == key).map(|one| one.to)
    }

    /// Returns the moves that were not cancelled.
    pub(crate) fn all(&self) -> Vec<Move> {
        let moves = self.moves.borrow();
        moves.iter().filter(|one| !one.relocation.is_cancelled()).cloned().collect()
    }

    pub(crate) fn add(&self, one: Move) {
        self.moves.borrow_mut().push_back(one);
        self.added.notify_all();
    }

    /// Ends the moves of a log, whether they have begun or not. Returns whether there were any.
    pub(crate) fn cancel(&self, key: PartitionKey) -> bool {
        let moves = self.moves.borrow();
        let mut own = moves.iter().filter(|one| one.key == key).peekable();
        let any = own.peek().is_some();
        own.for_each(|one| one.relocation.cancel());
        any
    }

    /// Waits for the next move. It stays the first until [`Relocations::end_first`].
    pub(crate) async fn first(&self) -> Move {
        loop {
            let added = self.added.notified();
            if let Some(first) = self.moves.borrow().front() {
                return first.clone();
            }
            added.await;
        }
    }

    pub(crate) fn end_first(&self) {
        self.moves.borrow_mut().pop_front();
    }
}
