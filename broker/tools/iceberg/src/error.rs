//! Why a table is not being loaded, by what has to happen next.

use ringlane_command::failure::Failure;
use ringlane_registry::client::Error as RegistryError;
use ringlane_remote::Error as StoreError;

/// The store's messages name the broker's settings. These are ours.
const STORE_SETTINGS: [(&str, &str); 10] = [
    ("ringlane.remote.instance.role.enable", "catalog.s3.instance-role"),
    ("ringlane.remote.endpoint", "catalog.s3.endpoint"),
    ("ringlane.remote.region", "catalog.s3.region"),
    ("ringlane.remote.encryption", "catalog.s3.sse.type"),
    ("ringlane.remote.checksum", "catalog.s3.checksum"),
    ("ringlane.remote.addressing.style", "catalog.s3.path-style-access"),
    ("ringlane.remote.url", "the table's location"),
    // All keys reach the store as these variables.
    (
        "from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        "from the catalog, catalog.s3.* or the AWS_* variables",
    ),
    ("the brokers", "the workers"),
    ("the remote store", "the object store"),
];

/// Whatever the error, loading resumes from the offsets in the table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A server is down or slow. A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The table or the topic has changed, so it has to be opened again.
    #[error("{0}")]
    Outdated(String),
    /// An operator has to act on the table, the catalog or the registry. The worker waits for that.
    #[error("{0}")]
    Blocked(String),
    /// An operator has to act, and probably to start the worker with other settings.
    #[error("{0}")]
    Stopped(String),
    /// The store refuses. Opening the table again brings new vended credentials, so an operator has
    /// to act only if this lasts.
    #[error("{0}")]
    Denied(String),
}

impl From<ringlane_client::Error> for Error {
    fn from(error: ringlane_client::Error) -> Self {
        let is_retriable = error.is_retriable();
        let sentence = Failure::from(error).to_string();
        if is_retriable { Self::Unavailable(sentence) } else { Self::Stopped(sentence) }
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        let rename = |text: String, (theirs, ours): &(&str, &str)| text.replace(theirs, ours);
        let sentence = STORE_SETTINGS.iter().fold(error.to_string(), rename);
        match error {
            StoreError::Config(_) | StoreError::Corrupt { .. } => Self::Denied(sentence),
            _ => Self::Unavailable(sentence),
        }
    }
}

impl From<RegistryError> for Error {
    fn from(error: RegistryError) -> Self {
        let status = |code: u32| if code < 1000 { code } else { code / 100 };
        match error {
            RegistryError::Api { code, .. } if matches!(status(code), 401 | 403) => {
                Self::Blocked(format!(
                    "the schema registry: {error}; set basic.auth.user.info to a user who may \
                     read the schema"
                ))
            }
            _ => Self::Unavailable(format!(
                "a schema is needed, but {error}; name the registry with --registry, or use \
                 --values bytes"
            )),
        }
    }
}

impl From<parquet::errors::ParquetError> for Error {
    fn from(error: parquet::errors::ParquetError) -> Self {
        Self::Stopped(format!("cannot write a Parquet file: {error}"))
    }
}

/// Why a record or a schema does not fit a table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unconvertible(pub(crate) String);

impl From<ringlane_schemas::SchemaError> for Unconvertible {
    fn from(error: ringlane_schemas::SchemaError) -> Self {
        Self(error.to_string())
    }
}
