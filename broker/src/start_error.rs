//! Why a broker did not start.

use std::fmt;

/// Why a broker did not start, as one sentence with the remedy.
#[derive(Debug)]
pub struct StartError(String);

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StartError {}

/// Returns the error whose sentence is that of another.
pub(crate) fn failed(error: impl fmt::Display) -> StartError {
    StartError(error.to_string())
}
