//! Why no secured connection came about.

use std::io;

use ringlane_properties::PropertyError;
use ringlane_wire::ErrorCode;

/// A failure to load security settings, to connect or to authenticate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A local setting, or a file that it names, is unusable.
    #[error("{0}")]
    Settings(String),
    /// The network or the host failed. Another attempt may succeed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// One side rejected the other's certificate or protocol.
    #[error("TLS handshake failed: {0}")]
    Tls(String),
    /// One side rejected the other's SASL credentials or mechanism.
    #[error("SASL login failed: {reason}")]
    Login {
        /// The server's code, or `SASL_AUTHENTICATION_FAILED` if this side gave up.
        code: ErrorCode,
        /// The cause, for an operator.
        reason: String,
    },
}

impl From<PropertyError> for Error {
    fn from(error: PropertyError) -> Self {
        Self::Settings(error.to_string())
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Io(error) => error,
            Error::Settings(_) => Self::new(io::ErrorKind::InvalidInput, error),
            _ => Self::new(io::ErrorKind::PermissionDenied, error),
        }
    }
}
