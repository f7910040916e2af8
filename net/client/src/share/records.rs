//! The records that a share fetch has locked in one partition.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{BatchError, Record, batches};
use ringlane_reactor::Instant;
use ringlane_wire::Uuid;

use crate::error::Error;
use crate::metadata::NodeId;

const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// A topic id and a partition.
pub(super) type Place = (Uuid, i32);

/// Where records came from. Their locks end with that session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) node: NodeId,
    pub(super) session: u64,
    pub(super) place: Place,
}

/// Locked records of one partition.
#[derive(Clone, Debug)]
pub struct ShareRecords {
    /// The topic.
    pub topic: Rc<str>,
    /// The partition.
    pub partition: i32,
    /// The locked offsets in order, with their delivery counts. Not every offset has a record.
    pub acquired: Vec<(Range<i64>, i16)>,
    /// When the fetch was sent. The locks began after that.
    pub requested_at: Instant,
    /// How long the locks last.
    pub lock_duration: Duration,
    pub(super) batches: Bytes,
    pub(super) origin: Origin,
}

impl ShareRecords {
    /// Calls `use_record` with each locked record and its delivery count, in order.
    ///
    /// # Errors
    /// `Data` when a batch is damaged.
    pub fn for_each(&self, mut use_record: impl FnMut(&Record<'_>, i16)) -> Result<(), Error> {
        let damaged =
            |reason| Error::Data { place: format!("{}-{}", self.topic, self.partition), reason };
        let malformed = |error: BatchError| damaged(error.to_string());
        let mut acquired = self.acquired.iter().peekable();
        // A response may end in a part of a batch (KIP-74).
        let is_whole = |batch: &Result<_, _>| !matches!(batch, Err(BatchError::Truncated { .. }));
        for batch in batches(&self.batches).take_while(is_whole) {
            let batch = batch.map_err(malformed)?;
            if !batch.crc_is_valid() {
                return Err(damaged(format!("wrong CRC at offset {}", batch.base_offset())));
            }
            let records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(malformed)?;
            for record in records.iter().filter(|_| !batch.is_control()) {
                let record = record.map_err(malformed)?;
                while acquired.next_if(|(range, _)| range.end <= record.offset.0).is_some() {}
                let Some((range, delivery_count)) = acquired.peek() else { return Ok(()) };
                if range.contains(&record.offset.0) {
                    use_record(&record, *delivery_count);
                }
            }
        }
        Ok(())
    }
}
