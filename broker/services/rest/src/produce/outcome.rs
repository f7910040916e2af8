//! Decides whether a request with several records has failed as a whole. Many callers, such as
//! `curl --fail`, look only at the status.

use crate::error::{self, Error, Result};

/// The results of a request's records so far.
#[derive(Default)]
pub(super) struct Outcome {
    has_stored: bool,
    /// The first of the errors that matter most.
    error: Option<Error>,
}

/// A missing permission outweighs all else. Next is an error that is worth a retry, because a
/// caller gives its records up after a status below 500.
fn weight(error: &Error) -> (bool, bool) {
    (error.code == error::FORBIDDEN, error.code == error::RETRIABLE)
}

impl Outcome {
    pub(super) fn note<T>(&mut self, result: &Result<T>) {
        match result {
            Ok(_) => self.has_stored = true,
            Err(new) if self.error.as_ref().is_none_or(|old| weight(old) < weight(new)) => {
                self.error = Some(new.clone());
            }
            Err(_) => {}
        }
    }

    pub(super) fn has_stored(&self) -> bool {
        self.has_stored
    }

    /// Returns the request's error, if it has records and none of them was acknowledged.
    pub(super) fn failure(&self) -> Option<&Error> {
        self.error.as_ref().filter(|_| !self.has_stored)
    }

    /// Returns the error of a record that the caller was not allowed to write.
    pub(super) fn denial(&self) -> Option<&Error> {
        self.error.as_ref().filter(|error| error.code == error::FORBIDDEN)
    }
}

#[test]
fn a_request_fails_with_its_weightiest_error_unless_a_record_was_stored() {
    use error::{FORBIDDEN, NO_PARTITION, RETRIABLE, TOO_LARGE};
    let mut outcome = Outcome::default();
    let statuses = [TOO_LARGE, NO_PARTITION, RETRIABLE, TOO_LARGE, FORBIDDEN].map(|code| {
        outcome.note::<()>(&Err(Error::new(code, "")));
        outcome.failure().map(Error::status)
    });
    assert_eq!(statuses, [413, 413, 500, 500, 403].map(Some));
    outcome.note(&Ok(()));
    assert!(outcome.failure().is_none() && outcome.denial().is_some());
}
