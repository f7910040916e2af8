//! Why an operation on remote data failed, by who is at fault.

/// An error of tiered storage. No message holds a secret or a signed URL.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// The store is down, slow or overloaded. A retry may succeed.
    #[error("the remote store is unavailable: {0}")]
    Unavailable(String),
    /// The store rejects requests until an operator corrects something.
    #[error("{0}")]
    Config(String),
    /// The store belongs to another cluster, or is not the one that this cluster has used.
    #[error("{0}")]
    NotOwner(String),
    /// The object with this key does not exist.
    #[error("the remote object {0} is missing")]
    NotFound(String),
    /// An object differs from what was written, or has a newer format.
    #[error("the remote object {key} cannot be read: {reason}")]
    Corrupt {
        /// The object's key.
        key: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The local log cannot be read, or does not match the store.
    #[error("{0}")]
    Log(String),
    /// The controller did not confirm a change, which may still take effect.
    #[error("the controller has not committed the change: {0}")]
    NotCommitted(String),
    /// Another leader was elected, or the head has changed.
    #[error("the partition has a newer leader or manifest")]
    Fenced,
    /// A read with [`crate::OnMiss::Fail`] needs a download.
    #[error("the data is not cached")]
    NotCached,
}

impl Error {
    pub(crate) fn corrupt(key: &str, reason: impl ToString) -> Self {
        Self::Corrupt { key: key.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn log(error: impl std::fmt::Display) -> Self {
        Self::Log(format!("cannot read the local log: {error}"))
    }

    /// Returns whether both have one cause. What a store says in parentheses may name the object,
    /// which differs with each upload.
    pub fn has_same_cause(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Unavailable(_), Self::Unavailable(_)) => true,
            (Self::Config(own), Self::Config(other)) => {
                own.split(" (HTTP ").next() == other.split(" (HTTP ").next()
            }
            _ => self == other,
        }
    }

    /// Returns whether the error concerns the whole store, and not one partition.
    pub fn is_of_store(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Config(_) | Self::NotOwner(_))
    }
}

/// Turns a missing object into `None`.
pub(crate) fn optional<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NotFound(_)) => Ok(None),
        result => result.map(Some),
    }
}
