//! Who sent a request: the principal.

use std::fmt;
use std::sync::Arc;

const USER: &str = "User";
const ANONYMOUS: &str = "User:ANONYMOUS";

/// A type and a name, written as in Kafka: `User:alice`. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Principal(Arc<str>);

impl Principal {
    /// Returns `kind:name`.
    pub fn new(kind: &str, name: &str) -> Self {
        Self(format!("{kind}:{name}").into())
    }

    /// Returns `User:name`.
    pub fn user(name: &str) -> Self {
        Self::new(USER, name)
    }

    /// Returns the principal of a connection that has not authenticated.
    pub fn anonymous() -> Self {
        Self(ANONYMOUS.into())
    }

    /// Reads `kind:name`. The name may contain further colons.
    pub fn parse(text: &str) -> Option<Self> {
        text.contains(':').then(|| Self(text.into()))
    }

    /// Returns the part before the first colon.
    pub fn kind(&self) -> &str {
        self.0.split_once(':').map_or("", |(kind, _)| kind)
    }

    /// Returns the part after the first colon.
    pub fn name(&self) -> &str {
        self.0.split_once(':').map_or("", |(_, name)| name)
    }

    /// Returns `kind:name`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether this is `User:ANONYMOUS`.
    pub fn is_anonymous(&self) -> bool {
        self.as_str() == ANONYMOUS
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
