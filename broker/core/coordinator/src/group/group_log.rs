//! The records of one consumer, share or streams group: those that are committed, and the writes
//! that wait. An event changes the group at once, and its response waits here for its records.
//!
//! A group has at most one append in flight, so no write reaches the log after an earlier one has
//! failed. After a failure the group is rebuilt from its committed records, as after an election.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::Instant;

use super::classic::OnPersisted;
use super::effects::Response;
use super::error::{AppendError, GroupError};
use super::records::{Encoded, FieldTooLong, Record, RecordKey};

/// A group whose records exceed this takes no further members or subscriptions.
pub(super) const GROUP_BYTES_MAX: usize = 64 << 20;

/// Upper bounds of what a batch adds to each record, and of its header.
const RECORD_OVERHEAD_BYTES: usize = 21;
const BATCH_OVERHEAD_BYTES: usize = 61;

/// A rollback pauses the group for 1 ms per this many records, so that rebuilding a large group
/// again and again cannot occupy its shard.
const RECORDS_PER_PAUSE_MS: usize = 50;

/// The latest value of each key.
pub(crate) type Stored = BTreeMap<RecordKey, Bytes>;

/// Records that take effect together. `None` is a tombstone.
pub(crate) type Changes = Vec<(RecordKey, Option<Encoded>)>;

#[derive(Debug)]
struct Write {
    changes: Changes,
    bytes: usize,
    responses: Vec<Response>,
}

/// Empty for a classic group, except while it changes its type.
#[derive(Debug, Default)]
pub(super) struct GroupLog {
    committed: Stored,
    /// The size of the committed and the queued records.
    bytes: usize,
    queue: VecDeque<Write>,
    /// How many writes at the front of the queue the current append carries.
    in_flight_count: usize,
    paused_until: Option<Instant>,
    /// Records of a classic group that wait until its downgrade is committed.
    pub(super) deferred: Vec<(Record, OnPersisted)>,
}

fn size(key: &RecordKey, value: Option<&Bytes>) -> usize {
    RECORD_OVERHEAD_BYTES + key.len_bytes() + value.map_or(0, Bytes::len)
}

fn total_size(changes: &Changes) -> usize {
    changes.iter().map(|(key, value)| size(key, value.iter().flatten().next())).sum()
}

pub(super) fn fits_one_batch(changes: &Changes, group_id: &str, batch_bytes_max: usize) -> bool {
    BATCH_OVERHEAD_BYTES + total_size(changes) + changes.len() * group_id.len() <= batch_bytes_max
}

impl GroupLog {
    pub(super) fn new(committed: Stored) -> Self {
        let bytes = committed.iter().map(|(key, value)| size(key, Some(value))).sum();
        Self { committed, bytes, ..Self::default() }
    }

    pub(super) fn committed(&self) -> &Stored {
        &self.committed
    }

    /// Returns the size of its records.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes > GROUP_BYTES_MAX
    }

    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }

    /// Returns every key that may have a value once the queue is committed.
    pub(super) fn keys(&self) -> BTreeSet<RecordKey> {
        let queued = self.queue.iter().flat_map(|write| &write.changes).map(|(key, _)| key);
        self.committed.keys().chain(queued).cloned().collect()
    }

    /// Returns tombstones for all keys. As in Kafka, the members' come before the group's.
    pub(super) fn tombstones(&self) -> Changes {
        self.keys().into_iter().rev().map(|key| (key, None)).collect()
    }

    pub(super) fn push(&mut self, changes: Changes) {
        assert!(!changes.is_empty(), "a write has records");
        let bytes = total_size(&changes);
        self.bytes += bytes;
        self.queue.push_back(Write { changes, bytes, responses: Vec::new() });
    }

    /// Holds a response until all queued writes are committed. Returns it if there are none.
    pub(super) fn hold(&mut self, response: Response) -> Option<Response> {
        let Some(last) = self.queue.back_mut() else { return Some(response) };
        last.responses.push(response);
        None
    }

    /// Starts an append with as many writes as fit a batch, unless one is in flight.
    pub(super) fn next_append(
        &mut self,
        group_id: &str,
        batch_bytes_max: usize,
    ) -> Option<Result<Vec<Record>, FieldTooLong>> {
        if self.in_flight_count > 0 || self.is_idle() {
            return None;
        }
        let mut bytes = BATCH_OVERHEAD_BYTES;
        let fitting = self.queue.iter().take_while(|write| {
            bytes += write.bytes + write.changes.len() * group_id.len();
            bytes <= batch_bytes_max
        });
        self.in_flight_count = fitting.count().max(1);
        let changes = self.queue.iter().take(self.in_flight_count).flat_map(|it| &it.changes);
        let records = changes.map(|(key, value)| {
            Ok(Record { key: key.encode(group_id)?, value: value.clone().transpose()? })
        });
        Some(records.collect())
    }

    /// The append is committed. Returns the responses that waited for it.
    pub(super) fn commit(&mut self) -> Vec<Response> {
        assert!(self.in_flight_count > 0, "only an append in flight is committed");
        let mut responses = Vec::new();
        for write in self.queue.drain(..std::mem::take(&mut self.in_flight_count)) {
            self.bytes -= write.bytes;
            for (key, value) in write.changes {
                self.bytes -= self.committed.remove(&key).map_or(0, |old| size(&key, Some(&old)));
                if let Some(Ok(value)) = value {
                    self.bytes += size(&key, Some(&value));
                    self.committed.insert(key, value);
                }
            }
            responses.extend(write.responses);
        }
        responses
    }

    /// Drops all writes, and returns their responses as errors.
    pub(super) fn fail(&mut self, error: AppendError, now: Instant) -> Vec<Response> {
        let pause_ms = self.committed.len() / RECORDS_PER_PAUSE_MS;
        self.paused_until = Some(now + Duration::from_millis(pause_ms as u64));
        self.in_flight_count = 0;
        self.deferred.clear();
        let mut responses = Vec::new();
        for write in self.queue.drain(..) {
            self.bytes -= write.bytes;
            for response in write.responses {
                // Clients treat the error for oversized records as fatal. Only their author gets
                // it.
                let retries = error == AppendError::TooLarge && !responses.is_empty();
                let error = if retries {
                    GroupError::CoordinatorNotAvailable
                } else {
                    error.for_metadata()
                };
                responses.push(response.into_error(error));
            }
        }
        responses
    }
}
