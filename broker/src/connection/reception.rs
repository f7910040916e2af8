//! Counts the bytes of a connection's requests as they arrive, and decides when it may be read.
//!
//! While the requests' pool has room, only what has arrived counts, so a false length reserves
//! nothing. Otherwise the connection queues twice: there for its next step, and in the reserve for
//! the whole request. The first grant wins. So incomplete requests that fill the first pool finish
//! through the reserve, and slow clients that fill the reserve hold up no prompt one.

use ringlane_reactor::{Either, race};

use super::{Connection, order};
use crate::shard::memory::{MemoryReservation, Pool, SMALL_BYTES};

/// A request with the largest batch by default needs one step. The steps of a larger one double.
const STEP_BYTES_MIN: usize = 1280 << 10;

/// The memory of the requests that have not begun.
pub(super) struct Reception<'a> {
    connection: &'a Connection,
    /// What has arrived of them.
    pub(super) bytes: usize,
    /// The unfilled part of an incomplete request's buffer.
    spare_bytes: usize,
    /// What was granted to that request, and has not arrived.
    granted_bytes: usize,
    /// All of the first request, if it has a grant from the reserve.
    reserved: Option<MemoryReservation>,
    /// Everything else.
    counted: MemoryReservation,
}

impl<'a> Reception<'a> {
    pub(super) fn new(connection: &'a Connection, bytes: usize) -> Self {
        let counted = connection.account.take(Pool::Requests, bytes);
        Self { connection, bytes, spare_bytes: 0, granted_bytes: 0, reserved: None, counted }
    }

    /// Counts `bytes` that came from the socket, and the `spare_bytes` of the buffer after them.
    pub(super) fn receive(&mut self, bytes: usize, spare_bytes: usize) {
        self.connection.activity.receive(bytes, self.connection.shard.reactor.coarse_now());
        self.granted_bytes = self.granted_bytes.saturating_sub(bytes);
        (self.bytes, self.spare_bytes) = (self.bytes + bytes, spare_bytes);
        self.count();
    }

    fn count(&self) {
        let all = self.bytes + self.spare_bytes.max(self.granted_bytes);
        self.counted.set(all.saturating_sub(self.reserved.as_ref().map_or(0, |it| it.bytes())));
    }

    /// Returns the memory of the first request, which has `bytes`.
    pub(super) fn take(&mut self, bytes: usize) -> MemoryReservation {
        self.bytes -= bytes;
        self.reserved.take().unwrap_or_else(|| self.counted.split_off(bytes))
    }

    /// Waits until the connection may be read. Its incomplete request lacks `missing_bytes`.
    ///
    /// Returns whether there was room. Otherwise only what is needed may be read and allocated, or
    /// the memory would grow with the number of connections.
    pub(super) async fn admit(&mut self, missing_bytes: usize) -> bool {
        let Connection { shard, activity, .. } = self.connection;
        let memory = &shard.clients.memory;
        let has_room = !activity.is_slow() && memory.share(Pool::Requests).has_room();
        let may_read = has_room
            || self.bytes < SMALL_BYTES && !memory.is_full_of_left()
            || self.reserved.is_some()
            || self.granted_bytes > 0
            // The produces that fill the memory may wait for this request.
            || self.bytes < STEP_BYTES_MIN && self.connection.serves_node();
        if !may_read {
            Box::pin(self.wait(missing_bytes)).await;
        }
        if missing_bytes > 0 {
            activity.start_receiving(shard.reactor.coarse_now());
        }
        has_room
    }

    async fn wait(&mut self, missing_bytes: usize) {
        let Connection { shard, stream, account, activity, .. } = self.connection;
        activity.stop_receiving();
        stream.set_read_ahead(false);
        // A request must not wait for another client, or out a quota, with a grant.
        order::wait_until_unblocked(self.connection).await;
        let step_bytes = missing_bytes.min(self.bytes.max(STEP_BYTES_MIN));
        let whole = account.acquire(Pool::Reserve, self.bytes + missing_bytes);
        let grant = match missing_bytes {
            0 => Either::First(account.acquire(Pool::Requests, SMALL_BYTES).await),
            _ if activity.is_slow() => Either::Second(whole.await),
            _ => race(account.acquire(Pool::Requests, step_bytes), whole).await,
        };
        let has_ample_room =
            shard.clients.memory.share(Pool::Requests).has_ample_room(missing_bytes);
        let _counted_from_now = match grant {
            // The next slow client then has its turn at once.
            Either::Second(turn) if has_ample_room => {
                self.granted_bytes = missing_bytes;
                Some(turn)
            }
            Either::Second(whole) => self.reserved.replace(whole),
            Either::First(step) => {
                self.granted_bytes = step.bytes().min(missing_bytes);
                Some(step)
            }
        };
        self.count();
    }
}
