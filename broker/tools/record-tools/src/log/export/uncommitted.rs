//! Tells from a log's markers which transactional batches were not committed.

use std::collections::BTreeMap;
use std::ops::Range;

use ringlane_batch::{Offset, ProducerId};
use ringlane_storage::inspect::Batch;

use crate::log::marker::Marker;

/// By producer, the offsets of its transactions that were aborted or have no marker, in order.
#[derive(Default)]
pub(super) struct Uncommitted(BTreeMap<ProducerId, Vec<Range<Offset>>>);

const OPEN: Offset = Offset(i64::MAX);

impl Uncommitted {
    /// Takes in the next transactional batch, with its marker if it has one.
    pub(super) fn add(&mut self, batch: &Batch, marker: Option<Marker>) {
        let ranges = self.0.entry(batch.producer_id).or_default();
        let open = ranges.pop_if(|range| range.end == OPEN);
        match marker.map(|marker| marker.control_type) {
            Some("COMMIT") => {}
            Some("ABORT") => ranges.extend(open.map(|range| range.start..batch.base_offset)),
            _ if batch.is_control => ranges.extend(open),
            _ => ranges.push(open.unwrap_or(batch.base_offset..OPEN)),
        }
    }

    /// Returns where the oldest transaction without a marker begins.
    pub(super) fn first_open(&self) -> Option<Offset> {
        let last = self.0.values().filter_map(|ranges| ranges.last());
        last.filter(|range| range.end == OPEN).map(|range| range.start).min()
    }

    pub(super) fn contains(&self, batch: &Batch) -> bool {
        let ranges = self.0.get(&batch.producer_id).map_or(&[][..], Vec::as_slice);
        let index = ranges.partition_point(|range| range.end <= batch.base_offset);
        ranges.get(index).is_some_and(|range| range.contains(&batch.base_offset))
    }
}
