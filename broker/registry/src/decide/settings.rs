//! Changes the config and the mode of a subject or, without one, of the registry.

use super::{Decision, require_writable};
use crate::error::{Error, NOT_PERMITTED};
use crate::model::{Config, Mode};
use crate::records::{Change, Key};
use crate::state::State;

/// Sets the fields that `update` has.
pub(crate) fn set_config(state: &State, subject: Option<&str>, update: &Config) -> Decision<()> {
    require_writable(state, subject)?;
    let before = state.own_config(subject).cloned().unwrap_or_default();
    let after = update.clone().or(&before);
    let change = (after != before).then(|| Change::Config(subject.map(str::to_owned), after));
    Ok(((), change.into_iter().collect()))
}

/// Returns the config that is deleted.
pub(crate) fn delete_config(
    state: &State,
    subject: Option<&str>,
    defaults: &Config,
) -> Decision<Config> {
    require_writable(state, subject)?;
    let before = state.config(subject, defaults);
    match (state.own_config(subject), subject) {
        (Some(_), _) => Ok((before, state.tombstones(Key::Config(subject.map(str::to_owned))))),
        (None, Some(subject)) => Err(Error::no_subject(subject)),
        (None, None) => Ok((before, Vec::new())),
    }
}

pub(crate) fn set_mode(
    state: &State,
    subject: Option<&str>,
    mode: Mode,
    is_forced: bool,
) -> Decision<()> {
    if state.own_mode(subject) == Some(mode) {
        return Ok(((), Vec::new()));
    }
    let is_empty = || match subject {
        Some(subject) => !state.has_subject(subject, false),
        None => state.subjects_from("").all(|(_, all)| all.values().all(|it| it.is_deleted)),
    };
    if mode == Mode::Import && state.mode(subject) != mode && !is_forced && !is_empty() {
        let message = "Cannot import since found existing subjects. Set force=true to keep them.";
        return Err(Error::new(NOT_PERMITTED, message));
    }
    Ok(((), vec![Change::Mode(subject.map(str::to_owned), mode)]))
}

/// Returns the mode that is deleted.
pub(crate) fn delete_mode(state: &State, subject: &str) -> Decision<Mode> {
    let mode = state.own_mode(Some(subject)).ok_or_else(|| Error::no_subject(subject))?;
    Ok((mode, state.tombstones(Key::Mode(Some(subject.to_owned())))))
}
