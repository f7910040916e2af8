//! Keeps the age of each producer when its state is copied or rebuilt, so that it expires once.
//!
//! A producer's age counts from its last append, by the broker's clock. Its last timestamp usually
//! tells that time, so only the exceptions are stored or sent.

use std::collections::BTreeMap;

use ringlane_batch::{BatchView, LeaderEpoch, Offset, ProducerId, TimestampMs};

use super::{Producer, ProducerState};

/// An ordinary batch is appended within this time after its timestamp.
const LATENCY_MS: i64 = 1000;
/// Bounds a message to a follower at 64 KiB.
const EXCEPTIONS_MAX: usize = 4096;

/// What a replica needs to date the batches that it copies. Without it, each batch counts as a sign
/// of life at the time of the copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerAges {
    /// It describes the batches up to this leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// It describes the batches before this offset.
    pub end: Offset,
    /// Milliseconds since the last append of the producers that are younger than their timestamps.
    pub exceptions: BTreeMap<ProducerId, i64>,
    /// The steps of the copying broker's clock, which make no producer expire.
    pub(crate) held_back_ms: i64,
}

impl ProducerAges {
    /// Returns ages without exceptions.
    pub fn by_timestamps(leader_epoch: LeaderEpoch, end: Offset) -> Self {
        Self { leader_epoch, end, exceptions: BTreeMap::new(), held_back_ms: 0 }
    }

    pub(crate) fn covers(&self, batch: &BatchView<'_>) -> bool {
        batch.base_offset() < self.end && batch.leader_epoch() <= self.leader_epoch
    }

    fn last_seen_ms(&self, id: ProducerId, producer: &Producer, now_ms: i64) -> i64 {
        let stated = self.exceptions.get(&id).map(|age_ms| now_ms.saturating_sub(*age_ms));
        stated.unwrap_or(append_time(producer.last_timestamp)).min(now_ms)
    }
}

/// Returns the latest time at which an ordinary batch with this timestamp was appended.
pub(crate) fn append_time(timestamp: TimestampMs) -> i64 {
    timestamp.0.saturating_add(LATENCY_MS)
}

impl Producer {
    /// Returns whether its last timestamp tells when it last appended.
    pub(crate) fn is_dated_by_timestamp(&self) -> bool {
        self.last_seen_ms.abs_diff(self.last_timestamp.0) <= LATENCY_MS as u64
    }

    pub(super) fn is_expired(&self, now_ms: i64, expiration_ms: i64) -> bool {
        self.transaction_start.is_none()
            && now_ms.saturating_sub(self.last_seen_ms) >= expiration_ms
    }
}

impl ProducerState {
    /// Adds the exceptions to `ages`. If there are too many, `ages` ends before the others.
    pub(crate) fn add_ages(&self, ages: &mut ProducerAges, now_ms: i64, expiration_ms: i64) {
        let mut exceptions = Vec::new();
        for (id, producer) in &self.producers {
            // A copy would forget a batch that looks expired, which may still be retried.
            let mut timestamps = producer.batches.iter().map(|batch| batch.max_timestamp.0);
            if !producer.is_dated_by_timestamp()
                || timestamps.any(|ms| now_ms.saturating_sub(ms) >= expiration_ms)
            {
                let first = producer.batches.front().map_or(ages.end, |it| it.base_offset());
                exceptions.push((first, *id, now_ms.saturating_sub(producer.last_seen_ms)));
            }
        }
        if exceptions.len() > EXCEPTIONS_MAX {
            ages.end = exceptions.select_nth_unstable(EXCEPTIONS_MAX).1.0;
            exceptions.truncate(EXCEPTIONS_MAX);
        }
        ages.exceptions.extend(exceptions.into_iter().map(|(_, id, age_ms)| (id, age_ms)));
    }

    /// Dates a producer that was just copied, and forgets it if it has expired. Returns whether
    /// it has.
    pub(crate) fn date(
        &mut self,
        id: ProducerId,
        ages: &ProducerAges,
        now_ms: i64,
        expiration_ms: i64,
    ) -> bool {
        self.drop_page_of(id);
        let Some(producer) = self.producers.get_mut(&id) else { return false };
        if producer.batches.back().is_some_and(|last| last.base_offset() >= ages.end) {
            return false;
        }
        producer.last_seen_ms = ages.last_seen_ms(id, producer, now_ms);
        producer.is_expired(now_ms.saturating_sub(ages.held_back_ms), expiration_ms)
            && self.producers.remove(&id).is_some()
    }

    /// Takes the ages from the state `before` a truncation. Producers that it lacks had expired,
    /// unless their timestamps say otherwise.
    pub(crate) fn keep_ages(&mut self, before: &Self) {
        self.pages = None;
        for (id, producer) in &mut self.producers {
            producer.last_seen_ms = match before.producers.get(id) {
                Some(known) => known.last_seen_ms,
                None => producer.last_seen_ms.min(append_time(producer.last_timestamp)),
            };
        }
    }
}
