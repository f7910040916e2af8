//! Why a step of mirroring failed, by who is at fault.

use ringlane_wire::ErrorCode;

/// No message contains a credential.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// The operator asked for something impossible.
    #[error("{0}")]
    Invalid(String),
    /// The source is unreachable, or returns an error.
    #[error("the source: {0}")]
    Source(String),
    /// This cluster cannot do it now. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Returns the code for a response. Clients retry only [`Error::Unavailable`].
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Invalid(_) | Self::Source(_) => ErrorCode::INVALID_REQUEST,
            Self::Unavailable(_) => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        }
    }

    /// Returns [`Error::Unavailable`] with the text of `cause`.
    pub fn unavailable(cause: impl std::fmt::Display) -> Self {
        Self::Unavailable(cause.to_string())
    }
}

impl From<ringlane_client::Error> for Error {
    fn from(error: ringlane_client::Error) -> Self {
        Self::Source(error.to_string())
    }
}
