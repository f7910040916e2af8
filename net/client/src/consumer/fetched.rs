//! What a fetch brought of one partition: whole batches, in a shared slice of the response.

use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use ringlane_batch::{BatchError, BatchView, Record, batches};
use ringlane_reactor::Instant;
use ringlane_wire::Uuid;

use super::aborted::{AbortedTransactions, Walk};
use crate::error::Error;

/// Batches of one partition, in order, at least one.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// The topic.
    pub topic: Rc<str>,
    /// The partition.
    pub partition: i32,
    /// Where the log ended for consumers when this was read: for a reader of committed records at the last stable offset.
    pub high_watermark: i64,
    /// When the leader was asked for it. A leader without records keeps the request until it has some, or until
    /// [`ConsumerConfig::max_wait`](super::ConsumerConfig::max_wait) is over.
    pub asked_at: Instant,
    /// When its answer was here: all partitions of an answer have the same times.
    pub answered_at: Instant,
    topic_id: Uuid,
    batches: Bytes,
    from: i64,
    next_offset: i64,
    aborted: AbortedTransactions,
    decompressed_bytes_max: usize,
}

/// How a fetch's bytes are checked.
pub(super) struct Checks {
    pub(super) check_crcs: bool,
    pub(super) decompressed_bytes_max: usize,
}

impl Fetched {
    /// Takes the whole batches of `records`, which were asked for from offset `from` on. `None` when there are none.
    ///
    /// # Errors
    /// `Data` when no intact batch precedes a damaged one. CRCs count only with `check_crcs`.
    pub(super) fn new(
        (topic, topic_id): (&Rc<str>, Uuid),
        partition: i32,
        high_watermark: i64,
        (records, from, aborted): (Bytes, i64, AbortedTransactions),
        Checks { check_crcs, decompressed_bytes_max }: Checks,
    ) -> Result<Option<Self>, Error> {
        // The next offset and the length of the intact batches, with and without the last one.
        let (mut intact, mut before_last) = ((from, 0), (from, 0));
        let (mut last_offset, mut damage) = (None, None);
        for batch in batches(&records) {
            let batch = match batch {
                Ok(batch) => batch,
                // A fetch is cut at its byte limit, not at a batch's end (KIP-74).
                Err(BatchError::Truncated { .. }) if intact.1 > 0 => break,
                Err(error) => {
                    damage = Some(error.to_string());
                    break;
                }
            };
            let at = batch.base_offset();
            if check_crcs && !batch.crc_is_valid() {
                damage = Some(format!("the batch at offset {at} has a wrong CRC"));
                break;
            }
            // The CRC does not cover the offset, and either of the two batches may have the wrong one.
            if let Some(last) = last_offset.replace(batch.last_offset()).filter(|last| at <= *last)
            {
                (intact, damage) =
                    (before_last, Some(format!("offset {at} follows offset {last}")));
                break;
            }
            let end = batch.last_offset().0.saturating_add(1);
            (before_last, intact) = (intact, (intact.0.max(end), intact.1 + batch.len()));
        }
        let (next_offset, whole_bytes) = intact;
        // The records before the damage come first. The next fetch meets it again.
        if let Some(damage) = damage.filter(|_| next_offset == from) {
            return Err(damaged(topic, partition, &damage));
        }
        if next_offset == from {
            return Ok(None);
        }
        let batches = records.slice(..whole_bytes);
        let topic = topic.clone();
        Ok(Some(Self {
            topic,
            partition,
            high_watermark,
            asked_at: Instant::default(),
            answered_at: Instant::default(),
            topic_id,
            batches,
            from,
            next_offset,
            aborted,
            decompressed_bytes_max,
        }))
    }

    /// The same, asked for at the start of `span` and here at its end.
    pub(super) fn within(self, span: Range<Instant>) -> Self {
        assert!(span.start <= span.end, "an answer follows its request");
        Self { asked_at: span.start, answered_at: span.end, ..self }
    }

    /// Returns the id of the topic (KIP-516). Offsets mean nothing under another one.
    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    /// The batches as they are stored. The first may begin before the offset that was asked for.
    pub fn batches(&self) -> &Bytes {
        &self.batches
    }

    /// The offset that was asked for: records before it are passed over.
    pub fn from_offset(&self) -> i64 {
        self.from
    }

    /// Behind the last of these batches: where the next piece starts.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Returns the batches for the reader: no control batches, and for a reader of committed
    /// records no aborted ones. The first may begin before [`Self::from_offset`].
    pub fn readable(&self) -> impl Iterator<Item = BatchView<'_>> {
        let mut walk = Walk::new(&self.aborted);
        let checked = batches(&self.batches).map(|batch| batch.expect("`new` has parsed it"));
        checked.filter(move |batch| walk.is_for_reader(batch) && batch.last_offset().0 >= self.from)
    }

    /// Hands each record to `use_record`, in order, until that gives false. Control batches are passed over, and for a
    /// reader of committed records what was aborted.
    ///
    /// # Errors
    /// `Data` when a batch or record does not decode.
    pub fn for_each_while(
        &self,
        mut use_record: impl FnMut(&Record<'_>) -> bool,
    ) -> Result<(), Error> {
        let damaged = |error: BatchError| damaged(&self.topic, self.partition, &error);
        for batch in self.readable() {
            let records = batch.records(self.decompressed_bytes_max).map_err(damaged)?;
            for record in records.iter() {
                let record = record.map_err(damaged)?;
                if record.offset.0 >= self.from && !use_record(&record) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Hands each record to `use_record`, in order. Control batches are passed over.
    ///
    /// # Errors
    /// `Data` when a batch or record does not decode.
    pub fn for_each(&self, mut use_record: impl FnMut(&Record<'_>)) -> Result<(), Error> {
        self.for_each_while(|record| {
            use_record(record);
            true
        })
    }
}

fn damaged(topic: &str, partition: i32, reason: &impl ToString) -> Error {
    Error::Data { place: format!("{topic}-{partition}"), reason: reason.to_string() }
}

#[test]
fn the_intact_batches_before_damage_come_first() {
    use ringlane_batch::{BatchBuilder, BatchFields, Codec, Offset, TimestampMs};
    let batch = |offset| {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(TimestampMs(1), None, Some(b"v"), &[]);
        builder.finish(&BatchFields { base_offset: Offset(offset), ..Default::default() }).to_vec()
    };
    let next_offset = |all: &[Vec<u8>], from| {
        let records = (all.concat().into(), from, super::aborted::in_order(None));
        let checks = Checks { check_crcs: true, decompressed_bytes_max: 100 };
        let fetched = Fetched::new((&"t".into(), Uuid::ZERO), 0, 9, records, checks);
        fetched.ok().flatten().map(|fetched| fetched.next_offset)
    };
    let mut wrong_crc = batch(1);
    wrong_crc[30] ^= 1;
    for damaged in [wrong_crc, batch(7)] {
        let all = [batch(0), damaged, batch(2)];
        assert_eq!([next_offset(&all, 0), next_offset(&all[1..], 1)], [Some(1), None]);
    }
}
