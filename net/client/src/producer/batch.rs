//! A batch on its way: filled, sealed with its producer's identity, sent until it is acknowledged or given up; and what the
//! senders of its records wait for.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{
    BatchBuilder, BatchFields, BatchHeader, BatchView, Codec, Header, ProducerEpoch, ProducerId,
    Record, Sequence, stamp_producer,
};
use ringlane_reactor::{Instant, Notified, Notify};

use crate::error::Error;

/// Where a record was stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acknowledged {
    /// Its partition.
    pub partition: i32,
    /// Its offset; -1 when the broker does not tell: with `acks=0`, or after a retry of what was stored already.
    pub offset: i64,
}

/// The future of a record's acknowledgement. Dropping it changes nothing.
pub struct Delivery {
    outcome: Rc<Outcome>,
    index: i32,
    notified: Option<Notified>,
}

impl Delivery {
    /// The batch that the record is in, and its place there.
    pub(super) fn place(&self) -> (&Rc<Outcome>, i32) {
        (&self.outcome, self.index)
    }
}

/// The end of a batch, once it has one.
pub(super) struct Outcome {
    partition: i32,
    end: RefCell<Option<End>>,
    bell: Notify,
}

#[derive(Clone)]
pub(super) enum End {
    /// Stored with this offset for the first record, or given up.
    Whole(Result<i64, Error>),
    /// The first `at` records went on as one batch, the others as another.
    Split { at: i32, parts: [Rc<Outcome>; 2] },
}

impl Future for Delivery {
    type Output = Result<Acknowledged, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        loop {
            if let Some((outcome, index)) = this.outcome.part_of(this.index) {
                (this.outcome, this.index, this.notified) = (outcome, index, None);
                continue;
            }
            if let Some(End::Whole(end)) = this.outcome.end.borrow().as_ref() {
                let (partition, index) = (this.outcome.partition, i64::from(this.index));
                return Poll::Ready(end.clone().map(|base| Acknowledged {
                    partition,
                    offset: if base < 0 { -1 } else { base + index },
                }));
            }
            let notified = this.notified.get_or_insert_with(|| this.outcome.bell.notified());
            if Pin::new(notified).poll(cx).is_pending() {
                return Poll::Pending;
            }
            this.notified = None;
        }
    }
}

/// Who produces: given by a broker (KIP-98).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Identity {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

impl Identity {
    /// Nobody's.
    pub(super) const NONE: Self = Self { id: ProducerId::NONE, epoch: ProducerEpoch::NONE };

    /// Returns the same id with the next epoch, if there is one. An idempotent producer raises it
    /// by itself (KIP-360), and its first batch then fences those of earlier epochs.
    pub(super) fn bumped(self) -> Option<Self> {
        Some(Self { epoch: ProducerEpoch(self.epoch.0.checked_add(1)?), ..self })
    }
}

/// The identity and first sequence of a batch: once it was sent with them, it keeps them, or it might be stored twice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Stamp {
    pub(super) identity: Identity,
    pub(super) sequence: Sequence,
}

/// A batch's place among those of its partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct BatchNumber {
    /// Counts the batches as they were begun.
    pub(super) batch: u64,
    /// The record of that batch with which this part of it begins: 0 unless it was split.
    pub(super) first_record: i32,
}

/// A batch of one partition.
pub(super) struct Batch {
    pub(super) number: BatchNumber,
    pub(super) created: Instant,
    pub(super) stamp: Option<Stamp>,
    pub(super) last_error: Option<Rc<Error>>,
    /// An attempt with its stamp may have been appended, or may still be: a broker also serves
    /// requests whose connection is closed.
    pub(super) is_in_doubt: bool,
    /// What a byte of its records counts against the size of a batch: 1, or an estimate of what
    /// compression leaves of it.
    pub(super) weight: f32,
    /// What it takes of the producer's buffer at least, if it is allocated whole as in Java. Such
    /// a batch is sized for its first record, which therefore never fills it.
    pub(super) allocated_bytes: Option<usize>,
    content: Content,
    /// It takes no more records, although it is not sealed yet.
    is_closed: bool,
    codec: Codec,
    /// Part of a transaction.
    is_transactional: bool,
    record_count: i32,
    len_bytes: usize,
    outcome: Rc<Outcome>,
}

enum Content {
    /// Being filled.
    Open(BatchBuilder),
    /// As it goes out.
    Sealed(Bytes, Option<Stamp>),
}

impl Batch {
    pub(super) fn new(
        number: BatchNumber,
        partition: i32,
        (codec, is_transactional): (Codec, bool),
        now: Instant,
    ) -> Self {
        let builder = BatchBuilder::new(codec);
        Self {
            number,
            created: now,
            stamp: None,
            last_error: None,
            is_in_doubt: false,
            weight: 1.0,
            allocated_bytes: None,
            is_closed: false,
            codec,
            is_transactional,
            record_count: 0,
            len_bytes: builder.len_bytes(),
            content: Content::Open(builder),
            outcome: Rc::new(Outcome::new(partition)),
        }
    }

    /// Whether a record that takes `record_bytes` fits. The first one always does.
    pub(super) fn has_room_for(&self, record_bytes: usize, bytes_max: usize) -> bool {
        self.record_count == 0
            || !self.is_full(bytes_max) && self.estimated_bytes() + record_bytes <= bytes_max
    }

    /// Whether it has no reason to linger.
    pub(super) fn is_full(&self, bytes_max: usize) -> bool {
        let is_sized_for_it = self.allocated_bytes.is_some() && self.record_count == 1;
        self.is_closed || self.estimated_bytes() >= bytes_max && !is_sized_for_it
    }

    /// What it takes of the producer's buffer.
    pub(super) fn held_bytes(&self) -> usize {
        self.len_bytes.max(self.allocated_bytes.unwrap_or(0))
    }

    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// The bytes that it is expected to have on the wire.
    pub(super) fn estimated_bytes(&self) -> usize {
        match self.weight {
            1.0 => self.len_bytes,
            weight => {
                BatchHeader::LEN + ((self.len_bytes - BatchHeader::LEN) as f32 * weight) as usize
            }
        }
    }

    /// Adds a record unless the batch is sealed or, with records in it, would exceed `bytes_max`.
    pub(super) fn append(
        &mut self,
        record: &super::ProducerRecord<'_>,
        timestamp: ringlane_batch::TimestampMs,
        bytes_max: usize,
    ) -> Option<Delivery> {
        let Content::Open(builder) = &self.content else { return None };
        let len = builder.len_with(record.key, record.value, record.headers);
        if !self.has_room_for(len - self.len_bytes, bytes_max) {
            return None;
        }
        let Content::Open(builder) = &mut self.content else { return None };
        builder.append(timestamp, record.key, record.value, record.headers);
        let index = self.record_count;
        self.record_count += 1;
        self.len_bytes = builder.len_bytes();
        Some(Delivery { outcome: self.outcome.clone(), index, notified: None })
    }

    /// Makes a new batch the one in `bytes`, which has one record and no producer.
    pub(super) fn fill(&mut self, bytes: Bytes) -> Delivery {
        assert_eq!(self.record_count, 0, "only a new batch is filled");
        (self.record_count, self.len_bytes) = (1, bytes.len());
        (self.weight, self.is_closed) = (1.0, true);
        self.content = Content::Sealed(bytes, None);
        Delivery { outcome: self.outcome.clone(), index: 0, notified: None }
    }

    pub(super) fn record_count(&self) -> i32 {
        self.record_count
    }

    /// Bytes before compression.
    pub(super) fn len_bytes(&self) -> usize {
        self.len_bytes
    }

    /// The bytes to send, with the stamp that the batch has now.
    pub(super) fn seal(&mut self) -> Bytes {
        let stamp = self.stamp;
        let fields = fields(stamp, self.is_transactional);
        let placeholder = Content::Sealed(Bytes::new(), None);
        let bytes = match std::mem::replace(&mut self.content, placeholder) {
            Content::Open(builder) => builder.finish(&fields),
            Content::Sealed(bytes, sealed_as) if sealed_as == stamp => bytes,
            Content::Sealed(bytes, _) => restamp(&bytes, &fields),
        };
        (self.content, self.is_closed) = (Content::Sealed(bytes.clone(), stamp), true);
        bytes
    }

    /// Makes two batches of one that a broker refused as too large, as Kafka's producer does.
    ///
    /// The broker has stored nothing of it, so the parts share its stamp.
    ///
    /// # Panics
    /// When it has fewer than two records, or was never sealed.
    pub(super) fn split(self) -> [Self; 2] {
        assert!(self.record_count > 1, "a record stays whole");
        let Content::Sealed(bytes, _) = &self.content else {
            panic!("only what was sent is split")
        };
        let mut builders = [BatchBuilder::new(self.codec), BatchBuilder::new(self.codec)];
        let mut first_count = 0;
        for_each_record(bytes, |index, record| {
            let is_first = index == 0
                || index + 1 < self.record_count && builders[0].len_bytes() < self.len_bytes / 2;
            first_count += i32::from(is_first);
            append_record(&mut builders[usize::from(!is_first)], record);
        });
        let outcomes = [(); 2].map(|()| Rc::new(Outcome::new(self.outcome.partition)));
        let mut part = |at: usize, first_record: i32, record_count: i32| {
            let builder = std::mem::replace(&mut builders[at], BatchBuilder::new(self.codec));
            let moved =
                |stamp: Stamp| Stamp { sequence: stamp.sequence.plus(first_record), ..stamp };
            let mut part = Self {
                number: BatchNumber {
                    first_record: self.number.first_record + first_record,
                    ..self.number
                },
                created: self.created,
                stamp: self.stamp.map(moved),
                last_error: self.last_error.clone(),
                is_in_doubt: self.is_in_doubt,
                weight: self.weight,
                allocated_bytes: None,
                is_closed: true,
                len_bytes: builder.len_bytes(),
                content: Content::Open(builder),
                codec: self.codec,
                is_transactional: self.is_transactional,
                record_count,
                outcome: outcomes[at].clone(),
            };
            // Its sequences are taken: no record may be added.
            part.seal();
            part
        };
        let parts =
            [part(0, 0, first_count), part(1, first_count, self.record_count - first_count)];
        self.outcome.end(End::Split { at: first_count, parts: outcomes });
        parts
    }

    /// Returns the error for giving it up at `now`, when it may have been stored.
    pub(super) fn not_delivered(&self, now: Instant) -> Error {
        let within = Duration::from_millis((now - self.created).as_millis() as u64);
        Error::NotDelivered { within, last: self.last_error.clone() }
    }

    /// Tells everyone who waits how it ended: the offset of the first record, or why it is given up.
    pub(super) fn end(self, end: Result<i64, Error>) {
        self.outcome.end(End::Whole(end));
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        let error = Error::Invalid("the producer was closed before the record was sent".into());
        self.outcome.end(End::Whole(Err(error)));
    }
}

impl Outcome {
    fn new(partition: i32) -> Self {
        Self { partition, end: RefCell::default(), bell: Notify::new() }
    }

    /// The first end counts.
    fn end(&self, end: End) {
        self.end.borrow_mut().get_or_insert(end);
        self.bell.notify_all();
    }

    /// How the batch ended, if it has.
    pub(super) fn ended(&self) -> Option<End> {
        self.end.borrow().clone()
    }

    /// Where the record `index` went on, and as which record there, if the batch was split.
    fn part_of(&self, index: i32) -> Option<(Rc<Self>, i32)> {
        match self.end.borrow().as_ref()? {
            End::Split { at, parts: [first, _] } if index < *at => Some((first.clone(), index)),
            End::Split { at, parts: [_, rest] } => Some((rest.clone(), index - at)),
            End::Whole(_) => None,
        }
    }
}

fn fields(stamp: Option<Stamp>, is_transactional: bool) -> BatchFields {
    let producer = stamp.map(|stamp| (stamp.identity.id, stamp.identity.epoch, stamp.sequence));
    BatchFields { producer, is_transactional, ..Default::default() }
}

/// The same records under another identity: after a batch before it was given up, or if it was
/// compressed before it had one.
fn restamp(bytes: &[u8], fields: &BatchFields) -> Bytes {
    let mut bytes = bytes.to_vec();
    stamp_producer(&mut bytes, fields.producer);
    bytes.into()
}

/// Hands out the records of a batch of this producer's own, with their index.
fn for_each_record(bytes: &[u8], mut use_record: impl FnMut(i32, Record<'_>)) {
    let ours = "a batch of this producer's own";
    let view = BatchView::parse(bytes).expect(ours);
    let records = view.records(usize::MAX).expect(ours);
    for (index, record) in (0..).zip(records.iter()) {
        use_record(index, record.expect(ours));
    }
}

fn append_record(builder: &mut BatchBuilder, record: Record<'_>) {
    let headers: Vec<Header<'_>> = record.headers.clone().collect();
    builder.append(record.timestamp, record.key, record.value, &headers);
}
