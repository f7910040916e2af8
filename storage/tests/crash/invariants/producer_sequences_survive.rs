//! A start knows of every producer what the log holds from it. It recognises a producer's last
//! batch when that comes again, and refuses a batch that skips sequences. Source: KIP-98,
//! "Idempotent Producer Guarantees".

use super::{Violation, holds};
use crate::acknowledged::Acknowledged;
use crate::found::Found;

/// Returns what retries were answered against where the batches lie.
///
/// # Errors
/// The first producer that was forgotten, or taken for another.
pub(crate) fn check(told: &Acknowledged, found: &Found) -> Result<(), Violation> {
    // A producer may be forgotten when all of its records were deleted.
    let last_batches = told.producers(found.end).into_iter();
    for (id, last) in last_batches.filter(|(_, last)| last.end > found.start) {
        let base = found.retries.get(&id).copied().flatten();
        holds!(
            base == Some(last.base),
            "the last batch of producer {id} is at {}; sent again it is said to be at {base:?}",
            last.base
        );
    }
    let gaps = &found.gaps_taken;
    holds!(gaps.is_empty(), "producers {gaps:?} could leave out sequences");
    Ok(())
}
