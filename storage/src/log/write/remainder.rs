//! Journals the *remainder* of a sync: the bytes behind the segment's last whole block.
//!
//! Only whole blocks can be written directly. Through the page cache, the last block would cost a
//! write of its own, and another when it is full. So the remainder stays in the direct writer's
//! queue until its block is full, and the journal protects it meanwhile. That entry is written
//! while the blocks are written and synced, so an acknowledgement waits for one flush, not two.

use std::rc::Rc;

use ringlane_batch::Offset;

use super::stats::TRACE;
use crate::journal::{DurabilityListener, EntryHead, EntryKind, Journal, remainder_payload};
use crate::segment::Segment;
use crate::types::LogKey;

/// A remainder that the journal has taken.
#[derive(Clone, Copy)]
pub(super) struct Remainder {
    pub(super) entry: u64,
    pub(super) len: u64,
}

/// A remainder before the journal has it.
pub(super) struct RemainderEntry {
    head: EntryHead,
    bytes: Vec<u8>,
}

impl RemainderEntry {
    /// Returns the entry for the `active` segment of a log that ends at `end`, if it needs one.
    pub(super) fn of(active: &Segment, (topic_id, partition): LogKey, end: Offset) -> Option<Self> {
        // A full disk has the write repeated again and again, which would fill the journal.
        if active.direct_queue().has_failed() {
            return None;
        }
        let (position, bytes) = active.remainder()?;
        let head = EntryHead {
            kind: EntryKind::Batch,
            topic_id,
            partition,
            log_sequence: 0,
            base_offset: end.plus(-1),
            segment_base: active.base,
            position: u32::try_from(position).expect("a segment rolls below 2 GiB"),
        };
        Some(Self { head, bytes })
    }

    /// Adds it to the journal, under the number that `next_entry` gives. `None` if the journal has
    /// no space at once. The sync must then write the whole queue.
    pub(super) fn add_to(
        self,
        journal: &Journal,
        listener: &Rc<dyn DurabilityListener>,
        next_entry: impl FnOnce() -> u64,
    ) -> Option<Remainder> {
        let payload = remainder_payload(&self.bytes);
        let reservation = journal.try_reserve(payload.len())?;
        let head = EntryHead { log_sequence: next_entry(), ..self.head };
        let added = journal.add(reservation, &head, &payload, listener);
        added.expect("the journal was open when it gave the reservation");
        tracing::trace!(target: TRACE, step = "remainder", position = head.position);
        Some(Remainder { entry: head.log_sequence, len: self.bytes.len() as u64 })
    }
}
