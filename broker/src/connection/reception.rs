//! Counts the bytes of a connection's requests as they arrive, and decides when it may be read.
//!
//! While the requests' pool has room, only what has arrived counts, so a false length reserves
//! nothing. Otherwise the connection queues twice: there for its next step, and in the reserve for
//! the whole request. The first grant wins. So incomplete requests that fill the first pool finish
//! through the reserve. Slow clients queue only in a reserve of their own.
//!
//! The grant of a prompt client lapses if its bytes do not come. A crowd that has stalled, or whose
//! slowness is not known yet, would otherwise hold up the queues for long.

use std::pin::Pin;
use std::time::Duration;

use ringlane_reactor::{Either, Instant, race};

use super::{Connection, order};
use crate::shard::memory::{MemoryReservation, Pool, SMALL_BYTES};

/// A request with the largest batch by default needs one step. The steps of a larger one double.
const STEP_BYTES_MIN: usize = 1280 << 10;

/// A grant lasts for so long, and one second more for each MiB that arrives.
const GRANT_TIME: Duration = Duration::from_millis(200);
const TIME_PER_MIB: Duration = Duration::from_secs(1);
/// A grant from the reserve also lapses after such a silence, because few fit there at once.
const RESERVE_SILENCE: Duration = Duration::from_millis(25);

/// A request is unusual above this size, and above twice the longest one of its connection.
const USUAL_BYTES: usize = 64 << 10;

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
    lapses_at: Option<Instant>,
    /// The first request has lost a grant from the reserve, and counts as slow.
    has_lapsed: bool,
    longest_bytes: usize,
}

impl<'a> Reception<'a> {
    pub(super) fn new(connection: &'a Connection, bytes: usize) -> Self {
        let counted = connection.account.take(Pool::Requests, bytes);
        let (spare_bytes, granted_bytes, reserved, lapses_at, has_lapsed) = Default::default();
        Self {
            connection,
            bytes,
            spare_bytes,
            granted_bytes,
            reserved,
            counted,
            lapses_at,
            has_lapsed,
            longest_bytes: 0,
        }
    }

    /// Counts `bytes` that came from the socket, and the `spare_bytes` of the buffer after them.
    pub(super) fn receive(&mut self, bytes: usize, spare_bytes: usize) {
        self.connection.activity.receive(bytes, self.connection.shard.reactor.coarse_now());
        self.granted_bytes = self.granted_bytes.saturating_sub(bytes);
        self.lapses_at = self.lapses_at.map(|at| at + TIME_PER_MIB * bytes as u32 / (1 << 20));
        (self.bytes, self.spare_bytes) = (self.bytes + bytes, spare_bytes);
        self.count();
    }

    fn count(&self) {
        let all = self.bytes + self.spare_bytes.max(self.granted_bytes);
        self.counted.set(all.saturating_sub(self.reserved.as_ref().map_or(0, |it| it.bytes())));
    }

    /// Returns the memory of the first request, which has `bytes`.
    pub(super) fn take(&mut self, bytes: usize) -> MemoryReservation {
        (self.bytes, self.lapses_at, self.has_lapsed) = (self.bytes - bytes, None, false);
        self.longest_bytes = self.longest_bytes.max(bytes);
        self.reserved.take().unwrap_or_else(|| self.counted.split_off(bytes))
    }

    fn is_slow(&self) -> bool {
        self.has_lapsed || self.connection.activity.is_slow()
    }

    /// Nothing shows yet that the client can send such a request promptly. So these leave a quarter
    /// of the pool to the clients that have done so.
    fn is_unusual(&self, missing_bytes: usize) -> bool {
        self.bytes + missing_bytes > USUAL_BYTES.max(2 * self.longest_bytes)
    }

    /// Awaits `read`, and gives up a grant whose time runs out meanwhile.
    pub(super) async fn read<T>(&mut self, mut read: Pin<&mut impl Future<Output = T>>) -> T {
        while let Some(at) = self.lapses_at {
            let reactor = &self.connection.shard.reactor;
            let silence = if self.reserved.is_some() { RESERVE_SILENCE } else { GRANT_TIME };
            let lapse = Box::pin(reactor.sleep_until(at.min(reactor.now() + silence)));
            match race(read.as_mut(), lapse).await {
                Either::First(result) => return result,
                Either::Second(()) => self.lapse(),
            }
        }
        read.await
    }

    fn lapse(&mut self) {
        let Connection { shard, account, .. } = self.connection;
        let (memory, mut whole) = (&shard.clients.memory, self.reserved.take());
        (self.granted_bytes, self.lapses_at) = (0, None);
        if let Some(bytes) = whole.as_ref().map(MemoryReservation::bytes) {
            if memory.share(Pool::SlowReserve).has_room() {
                self.reserved = Some(account.take(Pool::SlowReserve, bytes));
            } else if memory.share(Pool::Requests).can_take_back(self.bytes + self.spare_bytes) {
                self.has_lapsed = true;
            } else {
                (self.reserved, self.lapses_at) =
                    (whole.take(), Some(shard.reactor.now() + GRANT_TIME));
            }
        }
        self.count();
    }

    /// Waits until the connection may be read. Its incomplete request lacks `missing_bytes`.
    ///
    /// Returns whether there was room. Otherwise only what is needed may be read and allocated, or
    /// the memory would grow with the number of connections.
    pub(super) async fn admit(&mut self, missing_bytes: usize) -> bool {
        let Connection { shard, activity, .. } = self.connection;
        let memory = &shard.clients.memory;
        let (requests, is_unusual) = (memory.share(Pool::Requests), self.is_unusual(missing_bytes));
        let has_room = !self.is_slow()
            && if is_unusual { requests.has_ample_room(1) } else { requests.has_room() };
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
        let memory = &shard.clients.memory;
        let step = |bytes| account.acquire(Pool::Requests, bytes);
        let whole = |pool| account.acquire(pool, self.bytes + missing_bytes);
        let grant = if missing_bytes == 0 {
            if memory.is_full_of_left() {
                race(step(SMALL_BYTES), memory.left_drained.notified()).await;
            }
            return;
        } else if self.is_slow() {
            race(account.acquire_if_ample(&shard.reactor, missing_bytes), whole(Pool::SlowReserve))
                .await
        } else if self.is_unusual(missing_bytes) && !memory.is_half_full() {
            // No produces are about to make room, so its steps would take the last quarter.
            Either::Second(whole(Pool::Reserve).await)
        } else {
            race(step(missing_bytes.min(self.bytes.max(STEP_BYTES_MIN))), whole(Pool::Reserve))
                .await
        };
        self.lapses_at = (!self.is_slow()).then(|| shard.reactor.now() + GRANT_TIME);
        let has_ample_room = memory.share(Pool::Requests).has_ample_room(missing_bytes);
        let _counted_from_now = match grant {
            // The next slow client then has its turn at once.
            Either::Second(turn) if has_ample_room => {
                self.granted_bytes = missing_bytes;
                Some(turn)
            }
            Either::Second(whole) => self.reserved.replace(whole),
            Either::First(step) => {
                self.granted_bytes = step.bytes();
                Some(step)
            }
        };
        self.count();
    }
}
