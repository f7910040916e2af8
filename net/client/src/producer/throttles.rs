//! Throttle times that the producers of one user observe together, also on different threads.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use ringlane_reactor::Instant;

use super::murmur2;
use crate::metadata::NodeId;

const SLOTS: u32 = 1 << 12;
/// A slot has the rest of its hash above so many bits of milliseconds.
const TIME_BITS: u32 = 44;
const NANOS_PER_MS: u64 = 1_000_000;

/// When each broker takes a user's records again. A broker throttles a connection only after its
/// request, so without this each further producer could send one more burst. Clones share the
/// times.
#[derive(Clone, Debug)]
pub struct Throttles(Arc<[AtomicU64]>);

/// One user's part of [`Throttles`]. Times are kept by a hash, which needs no lock. If two users
/// need the same slot, the producers of one fall back on their own throttle times.
pub(super) struct UserThrottles {
    pub(super) all: Throttles,
    pub(super) user_hash: u32,
}

impl Default for Throttles {
    fn default() -> Self {
        Self((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl UserThrottles {
    /// Returns the slot of `node`, and the bits above its time.
    fn slot(&self, node: NodeId) -> (&AtomicU64, u64) {
        let key = u64::from(self.user_hash) << 32 | u64::from(node.cast_unsigned());
        let hash = murmur2(&key.to_le_bytes());
        (&self.all.0[(hash % SLOTS) as usize], u64::from(hash / SLOTS))
    }

    pub(super) fn extend(&self, node: NodeId, until: Instant) {
        let (slot, tag) = self.slot(node);
        if self.until(node) < Some(until) {
            slot.store((tag << TIME_BITS) | (until.as_nanos() / NANOS_PER_MS), Relaxed);
        }
    }

    /// Returns the end of the last throttle time of `node`. It may be over.
    pub(super) fn until(&self, node: NodeId) -> Option<Instant> {
        let (slot, tag) = self.slot(node);
        let stored = slot.load(Relaxed);
        let ms = stored % (1 << TIME_BITS);
        (stored >> TIME_BITS == tag).then(|| Instant::from_nanos(ms * NANOS_PER_MS))
    }
}
