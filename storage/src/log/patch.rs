//! Overwrites a damaged range of a segment with the same batches from another copy of the log.
//!
//! Only damaged bytes are written, so a crash or a bad source never costs a readable record.
//! Positions, indexes and producer state stay valid because the batches fill the range exactly.

use ringlane_batch::{Offset, batches};
use ringlane_reactor::OpenOptions;

use super::Log;
use super::state::LogState;
use crate::error::StorageError;
use crate::kafka_files::names::FileKind;
use crate::types::DamagedRange;

/// One pass over the batches that replace a damaged range.
///
/// Make one pass with [`Patch::check`] before another with [`Patch::write`]: a copy that was
/// compacted differently has valid batches, too, and only their total length shows it.
pub struct Patch {
    log: Log,
    range: DamagedRange,
    position: u64,
    next_offset: Offset,
}

impl Patch {
    /// Starts a pass over `range`, one of the [`Log::damaged_ranges`] of `log`.
    pub fn new(log: &Log, range: &DamagedRange) -> Self {
        let (position, next_offset) = (range.positions.start, range.offsets.start);
        Self { log: log.clone(), range: range.clone(), position, next_offset }
    }

    /// Returns the offset from which batches are needed; `None` once the range is filled, and the
    /// source is known to have no other batch for it.
    pub fn next_offset(&self) -> Option<Offset> {
        let DamagedRange { positions, offsets, .. } = &self.range;
        // Batches that compaction removed here may be as long as those that replaced them.
        let is_complete = self.position == positions.end && self.next_offset >= offsets.end;
        (!is_complete).then_some(self.next_offset)
    }

    /// Advances over the batches in `records` that belong in the range, and returns their length.
    /// `None` if that makes no progress, or if they do not fit. The pass has failed then.
    pub fn check(&mut self, records: &[u8]) -> Option<usize> {
        let DamagedRange { positions, offsets, .. } = &self.range;
        let (mut len, from) = (0, self.next_offset);
        for batch in batches(records).map_while(Result::ok) {
            if batch.base_offset() >= offsets.end {
                self.next_offset = offsets.end;
                break;
            }
            // Two copies have the same batch wherever offset and leader epoch agree (KIP-101).
            let fits = batch.base_offset() >= self.next_offset
                && batch.next_offset() <= offsets.end
                && self.position + batch.len() as u64 <= positions.end
                && batch.leader_epoch() == self.log.epoch_at(batch.last_offset());
            if !fits || !batch.crc_is_valid() {
                return None;
            }
            len += batch.len();
            self.position += batch.len() as u64;
            self.next_offset = batch.next_offset();
        }
        let is_short = self.next_offset >= offsets.end && self.position < positions.end;
        (self.next_offset > from && !is_short).then_some(len)
    }

    /// Checks the batches in `records` and writes them durably. After the last of them the range is
    /// served again. Returns false if they do not fit, or if the log no longer has the range.
    ///
    /// # Errors
    /// The disk's. The range stays damaged.
    pub async fn write(&mut self, records: &[u8]) -> Result<bool, StorageError> {
        let (log, position) = (self.log.clone(), self.position);
        let Some(len) = self.check(records) else { return Ok(false) };
        let _files_guard = log.0.files_mutex.acquire().await;
        let path = {
            let state = log.0.state.borrow();
            let Some(index) = self.segment(&state) else { return Ok(false) };
            FileKind::Segment.path(&state.dir, state.segments[index].base)
        };
        let written = async {
            let file = log.0.disk.open(&path, OpenOptions::WRITE).await?;
            file.write_behind(records[..len].to_vec().into(), position).await?;
            file.sync_data().await
        };
        let written = written.await;
        log.0.repairs.set(log.0.repairs.get().wrapping_add(1));
        written.map_err(StorageError::io("repair", &path))?;
        if self.next_offset().is_none() {
            self.forget_damage(&mut log.0.state.borrow_mut());
        }
        Ok(true)
    }

    /// Returns the index of the segment that still has the range.
    fn segment(&self, state: &LogState) -> Option<usize> {
        let index = state.segments.iter().position(|s| s.damage.contains(&self.range));
        index.filter(|_| state.offline_reason().is_none())
    }

    fn forget_damage(&self, state: &mut LogState) {
        let Some(index) = self.segment(state) else { return };
        state.segments[index].damage.retain(|range| *range != self.range);
        // A scan that has read the old bytes must not report them.
        state.cleaning.replacements += 1;
        state.cleaning.is_uncleanable = false;
    }
}
