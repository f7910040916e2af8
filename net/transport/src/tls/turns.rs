//! Limits how many handshakes of one listener wait for a worker thread, so that a crowd of clients
//! delays neither other listeners nor this node's own connections. The oldest connection goes
//! first: under overload some handshakes finish, instead of all timing out half done.

use std::cell::Cell;

use ringlane_reactor::{Permit, Queue, Semaphore};

/// Enough to keep a worker busy while the shard does something else.
const AT_ONCE: u32 = 8;

pub(super) struct Turns {
    next_ticket: Cell<u64>,
    /// For clients, and for what may be a node. A client keeps its turn while it waits for the CPU.
    workers: [Semaphore; 2],
}

pub(super) type Turn<'a> = Permit<&'a Semaphore>;

impl Default for Turns {
    fn default() -> Self {
        Self { next_ticket: Cell::new(0), workers: [(); 2].map(|()| Semaphore::new(AT_ONCE)) }
    }
}

impl Turns {
    /// Returns a connection's rank for all steps of its handshake.
    pub(super) fn ticket(&self) -> u64 {
        self.next_ticket.replace(self.next_ticket.get() + 1)
    }

    pub(super) async fn wait(&self, ticket: u64) -> Turn<'_> {
        self.workers[usize::from(Queue::current().serves_nodes())].acquire_ranked(ticket).await
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn the_oldest_waiting_connection_gets_the_next_turn() {
        let (turns, mut cx) = (Turns::default(), Context::from_waker(Waker::noop()));
        let start = |_| Box::pin(turns.wait(turns.ticket())).as_mut().poll(&mut cx);
        let mut running: Vec<_> = (0..AT_ONCE).map(start).collect();
        assert!(running.iter().all(Poll::is_ready));
        let [mut old, mut new] = [(); 2].map(|()| Box::pin(turns.wait(turns.ticket())));
        assert!(new.as_mut().poll(&mut cx).is_pending() && old.as_mut().poll(&mut cx).is_pending());
        ringlane_reactor::Queue::Replication.adopt();
        assert!(Box::pin(turns.wait(turns.ticket())).as_mut().poll(&mut cx).is_ready(), "a node");
        Queue::Client.adopt();
        running.pop();
        assert!(new.as_mut().poll(&mut cx).is_pending() && old.as_mut().poll(&mut cx).is_ready());
    }
}
