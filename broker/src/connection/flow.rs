//! Slows a producer to the speed at which its produces are acknowledged.
//!
//! Kafka reads a connection's next request after it has responded to the last. Here produces
//! overlap, but only within a window: the timeout of a produce runs from when it is read, and its
//! memory is held until its response. What does not fit stays in the client's socket.

use ringlane_isr::Sent;
use ringlane_reactor::Instant;

use super::{Connection, order};
use crate::shard::memory::SMALL_BYTES;

impl Connection {
    /// Counts a produce that begins, unless a node sends it. A node sends the requests of many
    /// clients on one connection.
    pub(super) fn count_produce(&self, frame: &[u8], now: Instant) -> Option<Sent> {
        let is_from_node = *self.is_from_node.get_or_init(|| order::is_from_node(frame));
        let mut window = self.window.borrow_mut();
        window.expire(now);
        (!is_from_node).then(|| window.send(frame.len(), now))
    }

    /// Notes that a produce has its result.
    pub(super) fn end_produce(&self, sent: Sent, now: Instant) {
        let mut window = self.window.borrow_mut();
        window.acknowledge(sent.end());
        window.measure(sent, now);
    }

    /// Returns whether the connection must not be read now. While memory is short it has one
    /// produce at a time, so that those which wait for a follower leave room for other topics.
    pub(super) fn is_held_back(&self) -> bool {
        let window = self.window.borrow();
        // One that holds little is read on, so that the broker notices when its client leaves.
        window.in_flight() >= SMALL_BYTES
            && (window.room() == 0 || self.shard.clients.memory.is_half_full())
    }

    /// Waits until that has ended. A wait for the window to grow says nothing of the link or the
    /// disk, and is not counted.
    pub(super) async fn hold_back(&self) {
        let (shard, began) = (&self.shard, self.shard.reactor.coarse_now());
        let lacks_memory = shard.clients.memory.is_half_full();
        self.activity.stop_receiving();
        while self.is_held_back() {
            self.popped.notified().await;
        }
        if lacks_memory || !self.window.borrow().may_grow() {
            shard.metrics.held_back.borrow_mut().add(shard.reactor.coarse_now() - began);
        }
    }
}
