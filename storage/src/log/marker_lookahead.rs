//! Finds how transactions end that are open at some offset. It remembers how far it has read for
//! each of them, so that a long transaction is not read again for each of its segments.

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

/// The search for the next marker of one producer.
struct Search {
    /// The producer has no marker in these offsets.
    passed: Range<Offset>,
    /// The marker at the end of `passed`, once it is found.
    marker: Option<Marker>,
}

/// The searches for the transactions that are open at one offset.
pub(crate) struct MarkerLookahead {
    searches: BTreeMap<ProducerId, Search>,
    /// The log's count of truncations before the markers were read.
    truncations: u64,
}

impl MarkerLookahead {
    /// Keeps those searches of `earlier` that have reached `from`.
    pub(super) fn resume(earlier: Option<Self>, log: &Log, from: Offset) -> Self {
        let truncations = log.0.state.borrow().truncation.count();
        let earlier = earlier.filter(|earlier| earlier.truncations == truncations);
        let mut searches = earlier.map(|earlier| earlier.searches).unwrap_or_default();
        searches.retain(|_, search| (search.passed.start..=search.passed.end).contains(&from));
        Self { searches, truncations }
    }

    /// Searches `range`, which starts where this was resumed, for the first marker of each of
    /// `producers`. `pace` is awaited with the size of each read.
    pub(super) async fn search(
        &mut self,
        log: &Log,
        producers: impl Iterator<Item = ProducerId>,
        range: Range<Offset>,
        pace: &mut impl AsyncFnMut(u64),
    ) -> Result<(), ReadError> {
        for producer in producers {
            let new = Search { passed: range.start..range.start, marker: None };
            self.searches.entry(producer).or_insert(new);
        }
        while let Some(at) = self.unfinished().map(|search| search.passed.end).min()
            && at < range.end
        {
            let read = log.read_for_upload(at, CHUNK_BYTES, range.end).await?;
            if read.next_offset <= at {
                break;
            }
            let all = read.batches.iter().flat_map(|bytes| batches(bytes)).flatten();
            for batch in all.filter(BatchView::is_control) {
                let search = self.searches.get_mut(&batch.producer_id());
                if let Some(search) = search.filter(|search| search.marker.is_none()) {
                    search.passed.end = batch.last_offset();
                    search.marker = Some(Marker::of(&batch));
                }
            }
            for search in self.unfinished() {
                search.passed.end = search.passed.end.max(read.next_offset);
            }
            pace(read.len_bytes() as u64).await;
        }
        Ok(())
    }

    /// Returns the marker that [`Self::search`] has found for `producer`.
    pub(super) fn marker_of(&self, producer: ProducerId) -> Option<Marker> {
        self.searches.get(&producer)?.marker
    }

    fn unfinished(&mut self) -> impl Iterator<Item = &mut Search> {
        self.searches.values_mut().filter(|search| search.marker.is_none())
    }
}
