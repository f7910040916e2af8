//! Decisions: plain functions from the state and a request to a result and the records to append.

pub(crate) mod delete;
pub(crate) mod register;
pub(crate) mod settings;
#[cfg(test)]
mod tests;

use crate::error::{Error, NOT_PERMITTED, Result};
use crate::log::Promotion;
use crate::model::{Digest, Mode};
use crate::records::Change;
use crate::state::State;

/// How many ids are left to the source of a promoted mirror.
const PROMOTION_GAP: i32 = 10_000;

/// The result holds once the records are committed.
pub(crate) type Decision<T> = Result<(T, Vec<Change>)>;

fn require_writable(state: &State, subject: Option<&str>) -> Result<()> {
    if !matches!(state.mode(subject), Mode::ReadOnly | Mode::ReadOnlyOverride) {
        return Ok(());
    }
    let what = subject.map_or("The registry".to_owned(), |subject| format!("Subject {subject}"));
    Err(Error::new(NOT_PERMITTED, format!("{what} is in read-only mode")))
}

/// Returns the record that must come first after a promotion, unless the state has it.
///
/// The source may have given out ids that were not copied, while records with those ids were. So
/// an id far ahead is retired, with the promotion in place of a schema's digest.
pub(crate) fn gap(state: &State, Promotion { topic, offset }: Promotion) -> Option<Change> {
    let mut mark = Digest::default();
    mark[..16].copy_from_slice(&topic);
    mark[16..24].copy_from_slice(&offset.to_be_bytes());
    let id = state.max_id.saturating_add(PROMOTION_GAP);
    (!state.has_retired(mark)).then_some(Change::Retired(id, mark))
}
