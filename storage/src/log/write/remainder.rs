//! Journals the *remainder* of a sync: the bytes behind the segment's last whole block.
//!
//! Only whole blocks can be written directly. Through the page cache, the last block would cost a
//! write of its own, and another when it is full. So the remainder stays in the direct writer's
//! queue until its block is full, and the journal protects it meanwhile. That entry is written
//! while the blocks are written and synced, so an acknowledgement waits for one flush, not two.

use std::rc::Rc;

use super::stats::TRACE;
use crate::checkpoint::log_part::mark_dirty;
use crate::journal::{DurabilityListener, EntryHead, EntryKind, remainder_payload};
use crate::log::Log;
use crate::manager::LogManager;

/// A remainder that the journal has taken.
#[derive(Clone, Copy)]
pub(super) struct Remainder {
    pub(super) entry: u64,
    pub(super) len: u64,
}

/// Adds the remainder of the log's queue to the journal. `None` if there is none, or if the journal
/// has no space at once. The sync must then write the whole queue.
pub(super) fn journal_remainder(log: &Log, manager: &LogManager) -> Option<Remainder> {
    let journal = manager.0.journal.get()?;
    // A full disk has the write repeated again and again, which would fill the journal.
    if log.0.state.borrow().active().direct_queue().has_failed() {
        return None;
    }
    let (position, bytes) = log.0.state.borrow().active().remainder()?;
    let payload = remainder_payload(&bytes);
    let reservation = journal.try_reserve(payload.len())?;
    let head = {
        let mut state = log.0.state.borrow_mut();
        let (end, (topic_id, partition)) = (state.offsets().end.offset(), state.key);
        EntryHead {
            kind: EntryKind::Batch,
            topic_id,
            partition,
            log_sequence: state.durability.add_remainder_entry(end),
            base_offset: end.plus(-1),
            segment_base: state.active().base,
            position: u32::try_from(position).expect("a segment rolls below 2 GiB"),
        }
    };
    let listener: Rc<dyn DurabilityListener> = log.0.clone();
    let added = journal.add(reservation, &head, &payload, &listener);
    added.expect("the journal was open when it gave the reservation");
    // The log's record must cover the entry before a round frees its group.
    mark_dirty(log);
    tracing::trace!(target: TRACE, step = "remainder", position);
    Some(Remainder { entry: head.log_sequence, len: bytes.len() as u64 })
}
