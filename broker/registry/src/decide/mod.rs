//! Decisions: plain functions from the state and a request to a result and the records to append.

pub(crate) mod delete;
pub(crate) mod register;
pub(crate) mod settings;
#[cfg(test)]
mod tests;

use crate::error::{Error, NOT_PERMITTED, Result};
use crate::model::Mode;
use crate::records::Change;
use crate::state::State;

/// The result holds once the records are committed.
pub(crate) type Decision<T> = Result<(T, Vec<Change>)>;

fn require_writable(state: &State, subject: Option<&str>) -> Result<()> {
    if !matches!(state.mode(subject), Mode::ReadOnly | Mode::ReadOnlyOverride) {
        return Ok(());
    }
    let what = subject.map_or("The registry".to_owned(), |subject| format!("Subject {subject}"));
    Err(Error::new(NOT_PERMITTED, format!("{what} is in read-only mode")))
}
