//! Records that were truncated or deleted, or that a start did not find, never return. Neither the
//! journal nor a cut or recycled segment brings them back. Source: Kafka's log truncation (KIP-101)
//! and DeleteRecords (KIP-107).

use super::{Violation, holds};
use crate::acknowledged::Acknowledged;
use crate::found::Found;

/// Compares the logs that a start found with the records that are gone.
///
/// # Errors
/// The first that returned.
pub(crate) fn check(told: &Acknowledged, found: &Found) -> Result<(), Violation> {
    for (offset, row) in &found.rows {
        let id = row.timestamp;
        holds!(!told.gone.contains(&id), "record {id} was gone, and is at {offset} again");
    }
    let (start, was) = (found.start, told.start);
    holds!(start >= was, "the log starts at {start}, everything before {was} was deleted");
    Ok(())
}
