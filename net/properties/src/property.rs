//! One key and value, with the place where the operator gave it.

use std::fmt;

use crate::secret::{HIDDEN, has_secret_setting, is_secret, is_sensitive};
use crate::{home, syntax, units, url};

/// A setting that is unreadable or invalid. The text names its place and contains no secret.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct PropertyError(pub(crate) String);

/// One line of a properties file, or one argument.
#[derive(Clone, PartialEq, Eq)]
pub struct Property {
    /// `FILE:LINE` or the name of a flag. Empty for a value that a program set.
    pub place: String,
    /// The key as it was written.
    pub key: String,
    /// The value.
    pub value: String,
    /// The value as it was written, if part of it was replaced.
    pub(crate) unresolved: Option<String>,
}

impl Property {
    /// A value that was given at `place`.
    pub fn new(place: impl Into<String>, key: impl Into<String>, value: impl Into<String>) -> Self {
        Self { place: place.into(), key: key.into(), value: value.into(), unresolved: None }
    }

    /// Parses the `content` of the file `name`, in order. Config providers are not applied.
    ///
    /// # Errors
    /// The first line with an unknown encoding or a malformed escape.
    pub fn parse_all(name: &str, content: &[u8]) -> Result<Vec<Self>, PropertyError> {
        let entries = syntax::decode(content).and_then(|text| syntax::parse(&text));
        let entries = entries.map_err(|fault| {
            PropertyError(format!("{name}:{}: the line {}", fault.line, fault.problem))
        })?;
        let placed = |entry: syntax::Entry| {
            Self::new(format!("{name}:{}", entry.line), entry.key, entry.value)
        };
        Ok(entries.into_iter().map(placed).collect())
    }

    /// Reads the value as a person means it: `7d` or `1GiB` in the unit of the setting, and `~` in
    /// a path. Like config providers, this is only for the operator's own files and arguments.
    ///
    /// # Errors
    /// The setting is a time or a size, and the value is not. The value is then unchanged.
    pub fn interpret(&mut self) -> Result<(), PropertyError> {
        self.expand_home();
        let number = units::in_unit_of_setting(&self.key, &self.value);
        if let Some(number) = number.map_err(|problem| self.error(problem))? {
            let written = std::mem::replace(&mut self.value, number.to_string());
            self.unresolved.get_or_insert(written);
        }
        Ok(())
    }

    pub(crate) fn expand_home(&mut self) {
        if let Some(paths) = home::expand_setting(&self.key, &self.value) {
            self.value = paths;
        }
    }

    /// Whether the value must not be shown, because of its key or its content.
    pub fn is_sensitive(&self) -> bool {
        is_sensitive(&self.key, &self.value)
    }

    /// Returns the error `PLACE: KEY=VALUE: problem`.
    pub fn error(&self, problem: impl fmt::Display) -> PropertyError {
        if !is_secret(&self.key) && has_secret_setting(&self.value) {
            // `problem` may quote the value.
            return PropertyError(format!(
                "{self:?}: the value is invalid and contains a secret: check for a backslash at \
                 the end of the line"
            ));
        }
        let problem = problem.to_string();
        let has_credentials = !is_secret(&self.key) && self.is_sensitive();
        if has_credentials && url::quotes_credentials(&problem, &self.value) {
            return PropertyError(format!(
                "{self:?}: the value is invalid and contains a secret: remove the credentials from \
                 the URL"
            ));
        }
        PropertyError(format!("{self:?}: {problem}"))
    }
}

impl fmt::Debug for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.place.is_empty() {
            write!(f, "{}: ", self.place)?;
        }
        let written = self.unresolved.as_deref().unwrap_or(&self.value);
        write!(f, "{}={}", self.key, if self.is_sensitive() { HIDDEN } else { written })
    }
}
