//! Finds how transactions end that are open at some offset. It remembers the markers that it has
//! read, so that a long transaction is not read again for each of its segments.

use std::collections::BTreeMap;
use std::ops::Range;

use ringlane_batch::{BatchView, EndMarker, Offset, ProducerId, batches};

use super::Log;
use crate::error::ReadError;

/// How much of the log is read at once.
pub(super) const CHUNK_BYTES: usize = 1 << 20;

/// A transaction marker in the log.
#[derive(Clone, Copy)]
pub(super) struct Marker {
    pub(super) offset: Offset,
    /// `None` if compaction has emptied it.
    pub(super) is_commit: Option<bool>,
}

impl Marker {
    pub(super) fn of(batch: &BatchView<'_>) -> Self {
        let is_commit = EndMarker::decode(batch).ok().map(|marker| marker.committed);
        Self { offset: batch.last_offset(), is_commit }
    }
}

/// All markers in a range of offsets.
pub(crate) struct MarkerLookahead {
    offsets: Range<Offset>,
    markers: BTreeMap<(ProducerId, Offset), Marker>,
    /// The log's count of truncations before they were read.
    truncations: u64,
}

impl MarkerLookahead {
    /// Continues `earlier` if that reaches `from`, and starts there otherwise.
    pub(super) fn resume(earlier: Option<Self>, log: &Log, from: Offset) -> Self {
        let truncations = log.0.state.borrow().truncation.count();
        let continues = |it: &Self| it.truncations == truncations && it.offsets.contains(&from);
        let Some(mut resumed) = earlier.filter(continues) else {
            return Self { offsets: from..from, markers: BTreeMap::new(), truncations };
        };
        let Range { start, end } = resumed.offsets;
        if from.distance_from(start) > end.distance_from(from) {
            resumed.markers.retain(|(_, offset), _| *offset >= from);
            resumed.offsets.start = from;
        }
        resumed
    }

    /// Returns the first marker of `producer` in `range`, which starts where this was resumed.
    /// `pace` is awaited with the size of each read.
    pub(super) async fn find(
        &mut self,
        log: &Log,
        producer: ProducerId,
        range: Range<Offset>,
        pace: &mut impl AsyncFnMut(u64),
    ) -> Result<Option<Marker>, ReadError> {
        loop {
            let mut known = self.markers.range((producer, range.start)..(producer, range.end));
            if let Some((_, marker)) = known.next() {
                return Ok(Some(*marker));
            }
            if self.offsets.end >= range.end {
                return Ok(None);
            }
            let read = log.read_for_upload(self.offsets.end, CHUNK_BYTES, range.end).await?;
            if read.next_offset <= self.offsets.end {
                return Ok(None);
            }
            let all = read.batches.iter().flat_map(|bytes| batches(bytes)).flatten();
            for batch in all.filter(BatchView::is_control) {
                self.markers.insert((batch.producer_id(), batch.last_offset()), Marker::of(&batch));
            }
            self.offsets.end = read.next_offset;
            pace(read.len_bytes() as u64).await;
        }
    }
}
