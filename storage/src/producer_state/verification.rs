//! Keeps a late record from beginning a transaction that nobody ends (KIP-890). Before its first
//! record is appended, the coordinator must confirm the transaction. Meanwhile the log keeps a
//! guard. The transaction's marker takes that away, and the append is refused.

use std::collections::BTreeMap;

use ringlane_batch::{ProducerEpoch, ProducerId, Sequence};

use crate::types::TransactionVersion;

/// How many producers of a log may wait at a time. Beyond that the oldest has to ask again.
const PENDING_MAX: usize = 1000;

/// Proves that the coordinator was asked for a transaction after the log had last heard of its
/// producer. Drawn at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(pub(crate) u64);

/// What to do before a transactional batch is appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// Nothing: the log has records of this transaction.
    Ongoing,
    /// Ask the coordinator whether the partition is in the producer's transaction. If it is, append
    /// with this guard ([`crate::Origin::Verified`]).
    Needed(VerificationGuard),
}

/// A transaction that waits for its first append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    pub(crate) guard: VerificationGuard,
    pub(crate) epoch: ProducerEpoch,
    /// The lowest sequence that was to be appended. An unknown producer begins at no higher one.
    pub(crate) lowest_sequence: Sequence,
    pub(crate) version: TransactionVersion,
    pub(crate) since_ms: i64,
}

/// The pending transactions of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Verifications(BTreeMap<ProducerId, Pending>);

impl Verifications {
    /// Adds `wanted`, unless the producer waits already. Returns the guard for its append.
    pub(crate) fn begin(&mut self, id: ProducerId, wanted: Pending) -> VerificationGuard {
        if let Some(known) = self.0.get_mut(&id).filter(|known| known.epoch >= wanted.epoch) {
            if known.epoch == wanted.epoch {
                known.lowest_sequence = known.lowest_sequence.min(wanted.lowest_sequence);
            }
            return known.guard;
        }
        if self.0.len() >= PENDING_MAX {
            let oldest = self.0.iter().min_by_key(|(_, pending)| pending.since_ms);
            let oldest = oldest.map(|(id, _)| *id);
            oldest.and_then(|id| self.0.remove(&id));
        }
        self.0.insert(id, wanted);
        wanted.guard
    }

    /// Returns what a batch of the producer's `epoch` with `guard` was verified for. `None` when the
    /// guard does not count any more.
    pub(crate) fn verified(
        &self,
        id: ProducerId,
        epoch: ProducerEpoch,
        guard: Option<VerificationGuard>,
    ) -> Option<&Pending> {
        let pending = self.0.get(&id)?;
        (Some(pending.guard) == guard && pending.epoch == epoch).then_some(pending)
    }

    /// Notes that a record of the producer's transaction was appended.
    pub(crate) fn appended(&mut self, id: ProducerId) {
        if !self.0.is_empty() {
            self.0.remove(&id);
        }
    }

    /// Notes a marker of the producer with this `epoch`. It outdates the guard, unless it ends the
    /// transaction before: from version 2 on, that one's marker has the epoch of the next.
    pub(crate) fn marked(&mut self, id: ProducerId, epoch: ProducerEpoch) {
        let is_next =
            |next: &Pending| next.version == TransactionVersion::V2 && next.epoch == epoch;
        if self.0.get(&id).is_some_and(|pending| !is_next(pending)) {
            self.0.remove(&id);
        }
    }

    /// Forgets what has waited for `expiration_ms`.
    pub(crate) fn expire(&mut self, now_ms: i64, expiration_ms: i64) {
        self.0.retain(|_, pending| now_ms.saturating_sub(pending.since_ms) < expiration_ms);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(guard: u64, epoch: i16, since_ms: i64) -> Pending {
        Pending {
            guard: VerificationGuard(guard),
            epoch: ProducerEpoch(epoch),
            lowest_sequence: Sequence(5),
            version: TransactionVersion::V1,
            since_ms,
        }
    }

    #[test]
    fn the_oldest_go_by_number_and_by_time() {
        let mut all = Verifications::default();
        for n in 0..PENDING_MAX as i64 + 10 {
            all.begin(ProducerId(n), pending(n as u64, 0, n));
        }
        assert_eq!(all.0.len(), PENDING_MAX);
        assert!(!all.0.contains_key(&ProducerId(9)) && all.0.contains_key(&ProducerId(10)));
        all.expire(1000, 100);
        let first = all.0.keys().next();
        assert_eq!(first, Some(&ProducerId(901)));
    }

    #[test]
    fn a_newer_epoch_gets_a_new_guard() {
        let (mut all, id) = (Verifications::default(), ProducerId(7));
        assert_eq!(all.begin(id, pending(1, 2, 0)), VerificationGuard(1));
        assert_eq!(all.begin(id, pending(2, 2, 0)), VerificationGuard(1), "the same transaction");
        assert_eq!(all.begin(id, pending(3, 3, 0)), VerificationGuard(3));
        let verified = |epoch, guard| {
            all.verified(id, ProducerEpoch(epoch), Some(VerificationGuard(guard))).is_some()
        };
        assert!(verified(3, 3) && !verified(2, 3) && !verified(3, 1));
    }
}
