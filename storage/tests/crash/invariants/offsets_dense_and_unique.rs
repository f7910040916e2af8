//! Offsets are dense, and no offset is assigned twice. Each batch follows the previous one from the
//! log's start to its end, and every offset holds its own record. Only compaction leaves gaps, and
//! offsets rise after them. Source: Kafka's `UnifiedLog` ("assign offsets to the message set").
//! Jepsen's Kafka workload calls the opposite duplicate offsets.

use super::{Violation, holds};
use crate::acknowledged::Acknowledged;
use crate::found::Found;

/// Returns the offsets that were found, one after the other.
///
/// # Errors
/// The first hole, overlap, or record of another offset.
pub(crate) fn check(told: &Acknowledged, found: &Found) -> Result<(), Violation> {
    let mut next = None;
    for batch in &found.batches {
        let base = batch.base;
        match next {
            // The start may lie within the first batch.
            None => holds!(
                base <= found.start || base <= told.cleanable_end,
                "the log starts at {}, its first batch at {base}",
                found.start
            ),
            Some(next) => holds!(
                base == next || base > next && next < told.cleanable_end,
                "the batch at {base} follows one that ends at {next}"
            ),
        }
        next = Some(batch.end);
    }
    let end = next.unwrap_or(found.start);
    holds!(end == found.end, "the last batch ends at {end}, the log at {}", found.end);
    for (offset, row) in &found.rows {
        let given = told.rows.get(*offset as usize);
        holds!(given == Some(row), "offset {offset} was given to {given:?}, and holds {row:?}");
    }
    Ok(())
}
