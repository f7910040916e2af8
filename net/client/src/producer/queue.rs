//! The batches of one partition, in order: which may go now, and what an answer does to those behind it. Pure: no time but
//! what is passed in, no I/O.
//!
//! Order is kept on retry: once a batch came back unacknowledged nothing is sent until all in flight came back; then they go
//! again in their order. An idempotent producer may have several in flight, since a broker refuses what is out of order;
//! without, one at a time.
//!
//! A batch that is given up leaves a gap in the sequences, and the partition goes on with a new
//! identity. A broker recognizes no duplicate across identities. So a later batch gets the new one
//! only if it cannot be appended with the old one. Otherwise it is given up, too.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{ProducerId, Sequence};
use ringlane_reactor::Instant;
use ringlane_wire::ErrorCode;

use super::batch::{Batch, BatchNumber, Identity, Stamp};
use crate::error::Error;

/// How many of a producer's last batches a broker recognizes as duplicates.
const BATCHES_REMEMBERED: usize = 5;

pub(super) struct PartitionQueue {
    pub(super) topic: Rc<str>,
    pub(super) index: i32,
    next_batch: u64,
    /// In order; the last may still be filled.
    waiting: VecDeque<Batch>,
    /// Numbers of those that were sent and not answered yet.
    in_flight: BTreeSet<BatchNumber>,
    /// Came back to be sent again, in the order in which they came back.
    returned: Vec<Batch>,
    /// One of them came back for a reason that takes time to pass.
    wants_pause: bool,
    /// Nothing is sent before.
    retry_at: Instant,
    retries: u32,
    identity: Option<Identity>,
    /// The leader's last response has acknowledged a batch of this identity. Otherwise it may not
    /// know the producer and take any first sequence, as Kafka does, so that a second batch could
    /// overtake one that comes back.
    is_identity_known: bool,
    /// The leader knows this id from an earlier epoch, and so demands sequence 0 in the next.
    known_id: Option<ProducerId>,
    next_sequence: Sequence,
    /// A batch with a sequence was given up: the broker may wait for that sequence for ever, so what has none yet needs a
    /// new identity.
    has_gap: bool,
    /// The first batch of this identity whose content a broker rejects. No later one fits in.
    first_rejected: Option<BatchNumber>,
    /// The last batches that were acknowledged, as many as a broker remembers.
    acknowledged: BTreeSet<BatchNumber>,
    /// The first batch that came back because of the gap.
    first_after_gap: Option<BatchNumber>,
    /// In doubt after a gap: they can go neither with their stamps nor with new ones.
    abandoned: Vec<Batch>,
    /// Since when the metadata lacks the partition.
    pub(super) missing_since: Option<Instant>,
    /// New batches stay below this: the leader refused one of twice the size.
    batch_bytes_max: usize,
    /// Whether a batch with an invalid record is split until that record is alone.
    pub(super) isolates_invalid_records: bool,
}

/// Whether the first waiting batch can go.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    /// Now.
    Ready,
    /// It waits for more records until then, but joins any request to its leader.
    Lingers(Instant),
    /// Not before this, if nothing happens.
    NotBefore(Instant),
    /// Not before an answer comes (or a record).
    Blocked,
    /// Once the partition has an identity that is not this one.
    NeedsIdentity(Option<Identity>),
}

/// When a batch goes.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) linger: Duration,
    pub(super) batch_bytes: usize,
    pub(super) in_flight_max: usize,
    pub(super) idempotent: bool,
    /// Several batches are in flight without idempotence, although a retry then reorders them.
    pub(super) may_reorder: bool,
    /// No batch lingers.
    pub(super) flushing: bool,
}

/// What became of a batch that was answered.
pub(super) enum BatchOutcome {
    Acknowledged(Batch, i64),
    GivenUp(Batch, Error),
    /// It is in the queue again.
    Again,
    /// It is in the queue again as two batches: its bytes, and theirs.
    Split {
        before: usize,
        after: usize,
    },
}

impl PartitionQueue {
    pub(super) fn new(topic: Rc<str>, index: i32) -> Self {
        Self {
            topic,
            index,
            next_batch: 0,
            waiting: VecDeque::new(),
            in_flight: BTreeSet::new(),
            returned: Vec::new(),
            wants_pause: false,
            retry_at: Instant::default(),
            retries: 0,
            identity: None,
            is_identity_known: false,
            known_id: None,
            next_sequence: Sequence(0),
            has_gap: false,
            first_rejected: None,
            acknowledged: BTreeSet::new(),
            first_after_gap: None,
            abandoned: Vec::new(),
            missing_since: None,
            batch_bytes_max: usize::MAX,
            isolates_invalid_records: false,
        }
    }

    /// How many bytes a new batch may have, of the `wanted` ones.
    pub(super) fn batch_bytes(&self, wanted: usize) -> usize {
        wanted.min(self.batch_bytes_max)
    }

    /// The batch at the end, or a new one that `make` gives its number.
    pub(super) fn last(&mut self) -> Option<&mut Batch> {
        self.waiting.back_mut()
    }

    pub(super) fn push(&mut self, make: impl FnOnce(BatchNumber) -> Batch) -> &mut Batch {
        self.waiting.push_back(make(BatchNumber { batch: self.next_batch, first_record: 0 }));
        self.next_batch += 1;
        self.waiting.back_mut().expect("it was just put there")
    }

    /// Nothing waits: neither to be sent nor to be sent again.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.returned.is_empty()
    }

    pub(super) fn readiness(&self, pace: &Pace, now: Instant) -> Readiness {
        let limit = if self.is_identity_known || pace.may_reorder { pace.in_flight_max } else { 1 };
        let Some(first) = self.waiting.front() else { return Readiness::Blocked };
        // Later batches may be acknowledged before the oldest, whose retry must still be
        // recognized.
        let oldest = self.in_flight.first();
        let later = oldest.map_or(0, |oldest| self.acknowledged.range(oldest..).count());
        if !self.returned.is_empty()
            || self.in_flight.len() >= limit
            || self.in_flight.len() + later >= BATCHES_REMEMBERED
        {
            return Readiness::Blocked;
        }
        if now < self.retry_at {
            return Readiness::NotBefore(self.retry_at);
        }
        let is_full = self.waiting.len() > 1 || first.is_full(pace.batch_bytes);
        let lingers_until = first.created + pace.linger;
        if !is_full && !pace.flushing && self.retries == 0 && now < lingers_until {
            return Readiness::Lingers(lingers_until);
        }
        if !pace.idempotent || first.stamp.is_some() {
            return Readiness::Ready;
        }
        match self.identity {
            Some(_) if !self.has_gap => Readiness::Ready,
            // What is in flight may still be refused, and then has to go first.
            _ if !self.in_flight.is_empty() => Readiness::Blocked,
            old => Readiness::NeedsIdentity(old),
        }
    }

    /// Whoever produces from now on, from sequence 0.
    pub(super) fn identify(&mut self, identity: Identity) {
        assert!(self.in_flight.is_empty(), "no batch of the old identity is on its way");
        assert_ne!(self.identity, Some(identity), "a gap needs a new identity");
        self.identity = Some(identity);
        self.is_identity_known = self.known_id.take() == Some(identity.id);
        self.next_sequence = Sequence(0);
        self.has_gap = false;
        self.first_rejected = None;
    }

    pub(super) fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// Nothing is sent under the identity that it has any more. With `trusts_leader`, a later epoch
    /// of the same id begins with several batches in flight.
    pub(super) fn forget_identity(&mut self, trusts_leader: bool) {
        assert!(self.is_empty() && self.in_flight.is_empty(), "nothing is on its way");
        if let Some(identity) = self.identity.take() {
            self.known_id = (trusts_leader && self.is_identity_known).then_some(identity.id);
        }
        self.is_identity_known = false;
        self.has_gap = false;
        self.first_rejected = None;
    }

    /// Whether a broker may wait for a sequence that will never come.
    pub(super) fn has_gap(&self) -> bool {
        self.has_gap
    }

    /// Takes the first batch to be sent; it is ready.
    pub(super) fn take(&mut self, idempotent: bool) -> Batch {
        assert!(self.returned.is_empty(), "what came back goes first");
        let mut batch = self.waiting.pop_front().expect("a ready queue has a batch");
        if idempotent && batch.stamp.is_none() {
            let identity = self.identity.expect("a ready queue has an identity");
            batch.stamp = Some(Stamp { identity, sequence: self.next_sequence });
            self.next_sequence = self.next_sequence.plus(batch.record_count());
        }
        self.in_flight.insert(batch.number);
        batch
    }

    /// How many bytes the first batch is expected to have on the wire.
    pub(super) fn first_len_bytes(&self) -> usize {
        self.waiting.front().map_or(0, Batch::estimated_bytes)
    }

    /// How many batches wait to be sent.
    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// The answer for a batch that was taken. `pause` gives the time before the retry with the number it is given.
    pub(super) fn answered(
        &mut self,
        mut batch: Batch,
        answer: Result<i64, Error>,
        now: Instant,
        pause: impl FnOnce(u32) -> Duration,
    ) -> BatchOutcome {
        let was_in_flight = self.in_flight.remove(&batch.number);
        assert!(was_in_flight, "only what is in flight is answered");
        self.is_identity_known = answer.is_ok() && batch.stamp.is_some();
        let answered = match answer {
            Ok(offset) => {
                self.retries = 0;
                self.missing_since = None;
                self.acknowledged.insert(batch.number);
                if self.acknowledged.len() > BATCHES_REMEMBERED {
                    self.acknowledged.pop_first();
                }
                BatchOutcome::Acknowledged(batch, offset)
            }
            Err(error) if self.splits_after(&error) && batch.record_count() > 1 => {
                let before = batch.held_bytes();
                if is_too_large(&error) {
                    self.batch_bytes_max = self.batch_bytes_max.min(batch.len_bytes() / 2);
                }
                batch.last_error = Some(Rc::new(error));
                let parts = batch.split();
                let after = parts.iter().map(Batch::held_bytes).sum();
                self.returned.extend(parts);
                BatchOutcome::Split { before, after }
            }
            Err(error) if self.retries_after(&error, batch.number) => {
                batch.is_in_doubt |= leaves_doubt(&error);
                self.wants_pause |= error.is_retriable();
                batch.last_error = Some(Rc::new(error));
                self.returned.push(batch);
                BatchOutcome::Again
            }
            Err(error) => {
                self.has_gap |= batch.stamp.is_some();
                if is_about_content(&error) && batch.stamp.is_some() {
                    self.first_rejected = Some(earliest(self.first_rejected, batch.number));
                }
                BatchOutcome::GivenUp(batch, error)
            }
        };
        if self.in_flight.is_empty() && !self.returned.is_empty() {
            self.put_back();
            if std::mem::take(&mut self.wants_pause) {
                self.retry_at = now + pause(self.retries);
                self.retries += 1;
            }
        }
        answered
    }

    fn splits_after(&self, error: &Error) -> bool {
        is_too_large(error) || self.isolates_invalid_records && is_about_content(error)
    }

    /// Returns whether the batch with `number` goes back into the queue, and notes if it has met
    /// the gap.
    fn retries_after(&mut self, error: &Error, number: BatchNumber) -> bool {
        if error.code() != Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER) {
            return error.is_retriable();
        }
        // An earlier one came back, or may still. This one goes again after it.
        let returned = self.returned.iter().map(|returned| &returned.number);
        if self.in_flight.iter().chain(returned).any(|other| *other < number) {
            return true;
        }
        if self.has_gap {
            self.first_after_gap = Some(earliest(self.first_after_gap, number));
        }
        self.has_gap
    }

    /// What came back goes first again, in order. After the gap no stamp fits.
    fn put_back(&mut self) {
        let mut returned = std::mem::take(&mut self.returned);
        returned.sort_by_key(|batch| batch.number);
        for batch in returned.into_iter().rev() {
            let next = self.waiting.front();
            assert!(next.is_none_or(|n| batch.number < n.number), "the order of batches is kept");
            self.waiting.push_front(batch);
        }
        let Some(first_after_gap) = self.first_after_gap.take() else { return };
        for mut batch in std::mem::take(&mut self.waiting) {
            if batch.number >= first_after_gap && batch.stamp.take().is_some() {
                let never_fits = self.first_rejected.is_some_and(|first| first < batch.number);
                // With a new identity it would be stored after a later one.
                let is_overtaken = self.acknowledged.last() > Some(&batch.number);
                if batch.is_in_doubt && !never_fits || is_overtaken {
                    self.abandoned.push(batch);
                    continue;
                }
                batch.is_in_doubt = false;
            }
            self.waiting.push_back(batch);
        }
    }

    /// Takes out the batches that [`Self::answered`] has given up besides its own.
    pub(super) fn take_abandoned(&mut self) -> Vec<Batch> {
        std::mem::take(&mut self.abandoned)
    }

    /// Takes out the waiting batches made before `limit`: they are given up.
    pub(super) fn expire(&mut self, limit: Instant) -> Vec<Batch> {
        let mut expired = Vec::new();
        while self.waiting.front().is_some_and(|batch| batch.created <= limit) {
            let batch = self.waiting.pop_front().expect("there is one");
            self.has_gap |= batch.stamp.is_some();
            expired.push(batch);
        }
        expired
    }

    /// The batch that goes next.
    pub(super) fn first_mut(&mut self) -> Option<&mut Batch> {
        self.waiting.front_mut()
    }

    /// When the oldest waiting batch was made.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.waiting.front().map(|batch| batch.created)
    }
}

/// Fewer records at once may fit: above `max.message.bytes`, or above `segment.bytes`.
fn is_too_large(error: &Error) -> bool {
    let codes = [ErrorCode::MESSAGE_TOO_LARGE, ErrorCode::RECORD_LIST_TOO_LARGE];
    error.code().is_some_and(|code| codes.contains(&code))
}

/// Returns whether a broker would reject any other copy of the batch as well.
fn is_about_content(error: &Error) -> bool {
    let codes = [ErrorCode::INVALID_RECORD, ErrorCode::INVALID_TIMESTAMP];
    is_too_large(error) || error.code().is_some_and(|code| codes.contains(&code))
}

/// Returns whether a batch that is retried after `error` may be appended all the same.
fn leaves_doubt(error: &Error) -> bool {
    let before_append = [
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode::NOT_ENOUGH_REPLICAS,
        // If it was appended, it is gone with its topic.
        ErrorCode::UNKNOWN_TOPIC_ID,
    ];
    error.code().is_none_or(|code| !before_append.contains(&code))
}

fn earliest(known: Option<BatchNumber>, number: BatchNumber) -> BatchNumber {
    known.map_or(number, |known| known.min(number))
}
