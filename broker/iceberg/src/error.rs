//! Why a table is not being loaded, by what has to happen next.

use ringlane_command::failure::Failure;
use ringlane_remote::Error as StoreError;

/// The store's messages name the broker's settings. These are ours.
const STORE_SETTINGS: [(&str, &str); 8] = [
    ("ringlane.remote.instance.role.enable", "catalog.s3.instance-role"),
    ("ringlane.remote.endpoint", "catalog.s3.endpoint"),
    ("ringlane.remote.region", "catalog.s3.region"),
    ("ringlane.remote.encryption", "catalog.s3.sse.type"),
    ("ringlane.remote.checksum", "catalog.s3.checksum"),
    ("ringlane.remote.addressing.style", "catalog.s3.path-style-access"),
    ("ringlane.remote.url", "the table's location"),
    ("the remote store", "the object store"),
];

/// Whatever the error, loading resumes from the offsets in the table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A server is down or slow. A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The table or the topic has changed, so it has to be opened again.
    #[error("{0}")]
    Outdated(String),
    /// An operator has to act.
    #[error("{0}")]
    Stopped(String),
}

impl From<ringlane_client::Error> for Error {
    fn from(error: ringlane_client::Error) -> Self {
        let is_retriable = error.is_retriable();
        let sentence = Failure::from(error).to_string();
        if is_retriable { Self::Unavailable(sentence) } else { Self::Stopped(sentence) }
    }
}

/// Even a denial may pass, because opening the table again brings new vended credentials.
impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        let rename = |text: String, (theirs, ours): &(&str, &str)| text.replace(theirs, ours);
        Self::Unavailable(STORE_SETTINGS.iter().fold(error.to_string(), rename))
    }
}

impl From<parquet::errors::ParquetError> for Error {
    fn from(error: parquet::errors::ParquetError) -> Self {
        Self::Stopped(format!("cannot write a Parquet file: {error}"))
    }
}

/// Why a record goes to the dead-letter table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unconvertible(pub(crate) String);

impl From<ringlane_schemas::SchemaError> for Unconvertible {
    fn from(error: ringlane_schemas::SchemaError) -> Self {
        Self(error.to_string())
    }
}
