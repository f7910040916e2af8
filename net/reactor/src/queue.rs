//! Whose turn a task waits for, and which share of a shard's time that gets.

use std::cell::Cell;

/// The task queues of a shard, each with a share of its time. A task can
/// [change](Self::adopt) its queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Queue {
    /// Connections and their requests.
    Client,
    /// Writing groups of the journal: little to do, and the device and all clients wait for it.
    Journal,
    /// Both sides of replication, and other requests between brokers.
    Replication,
    /// What nobody waits for: checkpoints, retention, compaction.
    Background,
    /// The Raft controller.
    Controller,
    /// The reads of clients that catch up. Each has work for many turns.
    Bulk,
}

thread_local! {
    static RUNNING: Cell<Queue> = const { Cell::new(Queue::Client) };
}

impl Queue {
    /// With its name and its shares, in the order of [`Self::index`]. While all have work, each
    /// gets its share of the shard's time out of the sum.
    pub(crate) const ALL: [(Self, &str, u32); 6] = [
        (Self::Client, "client", 1000),
        (Self::Journal, "journal", 1000),
        (Self::Replication, "replication", 800),
        (Self::Background, "background", 100),
        (Self::Controller, "controller", 800),
        (Self::Bulk, "bulk", 450),
    ];

    /// Returns that of the running task, and [`Self::Client`] outside a task.
    #[inline]
    pub fn current() -> Self {
        RUNNING.get()
    }

    /// Moves the running task to this queue. A wake during the current poll may still use the old.
    #[inline]
    pub fn adopt(self) {
        RUNNING.set(self);
    }

    /// Returns whether other nodes may wait for a task of this queue.
    #[inline]
    pub fn serves_nodes(self) -> bool {
        matches!(self, Self::Journal | Self::Replication | Self::Controller)
    }

    /// Returns the queue of a task that works for one of this queue. Background tasks have
    /// so little time that others would wait for what their helpers hold.
    #[inline]
    #[must_use]
    pub fn inherited(self) -> Self {
        if self == Self::Background { Self::Client } else { self }
    }

    pub(crate) fn index(self) -> usize {
        self as usize
    }

    /// Polls a task of this queue. Returns the one that it has afterwards, too.
    #[inline]
    pub(crate) fn run<T>(self, poll: impl FnOnce() -> T) -> (T, Self) {
        let outer = RUNNING.replace(self);
        let polled = poll();
        (polled, RUNNING.replace(outer))
    }
}

#[test]
fn bulk_reads_get_a_tenth_while_every_queue_has_work() {
    let shares = Queue::ALL.map(|(_, _, shares)| shares);
    assert!(10 * shares[Queue::Bulk.index()] >= shares.iter().sum());
    assert_eq!(Queue::ALL.map(|(queue, ..)| queue.index()), [0, 1, 2, 3, 4, 5]);
}
