//! Settings looked up by key.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::str::FromStr;

use crate::property::{Property, PropertyError};
use crate::providers::{Providers, read_file};
use crate::secret::Secret;

/// The values that an operator gave. Defaults are up to the caller.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Properties(BTreeMap<String, Property>);

impl Properties {
    /// Reads a file, applies its config providers and expands `~` in its paths. Blocks the thread.
    ///
    /// # Errors
    /// The file is unreadable or malformed, or one of its references cannot be resolved.
    pub fn read(path: &Path) -> Result<Self, PropertyError> {
        let content = read_file(path).map_err(PropertyError)?;
        let all = Property::parse_all(&path.display().to_string(), &content)?;
        let providers = Providers::declared_in(&all);
        let mut properties = Self(all.into_iter().map(|it| (it.key.clone(), it)).collect());
        properties.0.values_mut().try_for_each(|property| providers.resolve(property))?;
        properties.0.values_mut().for_each(Property::expand_home);
        Ok(properties)
    }

    /// Sets `key`. References to config providers in `value` stay plain text.
    pub fn insert(&mut self, key: impl Into<String>, value: impl Into<String>) {
        let key = key.into();
        self.0.insert(key.clone(), Property::new("", key, value));
    }

    /// Sets `key` to a value that may have been written under another name.
    pub fn insert_property(&mut self, key: impl Into<String>, property: Property) {
        self.0.insert(key.into(), property);
    }

    /// The keys, sorted.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The value of `key` with its place.
    pub fn property(&self, key: &str) -> Option<&Property> {
        self.0.get(key)
    }

    /// The value of `key`, which may be empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.property(key).map(|property| property.value.as_str())
    }

    /// The value of `key`, unless it is empty.
    pub fn non_empty(&self, key: &str) -> Option<&str> {
        self.get(key).filter(|value| !value.is_empty())
    }

    /// The value of `key` as a secret.
    pub fn secret(&self, key: &str) -> Option<Secret> {
        self.get(key).map(Secret::new)
    }

    /// The comma-separated items of `key`, trimmed, without empty ones.
    pub fn list(&self, key: &str) -> Option<Vec<&str>> {
        Some(self.get(key)?.split(',').map(str::trim).filter(|item| !item.is_empty()).collect())
    }

    /// The value of `key` as a boolean, in any case. An empty value counts as unset.
    ///
    /// # Errors
    /// The value is neither `true` nor `false`.
    pub fn boolean(&self, key: &str) -> Result<Option<bool>, PropertyError> {
        let parsed = self.non_empty(key).map(|text| text.to_ascii_lowercase().parse());
        parsed.transpose().map_err(|_| self.error(key, "must be true or false"))
    }

    /// The value of `key` as a number. An empty value counts as unset.
    ///
    /// # Errors
    /// The value is not a number that fits `T`.
    pub fn number<T: FromStr>(&self, key: &str) -> Result<Option<T>, PropertyError> {
        let parsed = self.non_empty(key).map(str::parse);
        parsed.transpose().map_err(|_| self.error(key, "is not a number, or is out of range"))
    }

    /// Returns an error that names the line of `key`, or only the key if it is unset.
    pub fn error(&self, key: &str, problem: impl fmt::Display) -> PropertyError {
        match self.property(key) {
            Some(property) => property.error(problem),
            None => PropertyError(format!("{key}: {problem}")),
        }
    }

    /// Returns a copy in which the value of each `PREFIXKEY` replaces that of `KEY`.
    pub fn with_overrides(&self, prefix: &str) -> Self {
        let mut merged = self.clone();
        for (key, property) in &self.0 {
            if let Some(bare) = key.strip_prefix(prefix) {
                merged.insert_property(bare, property.clone());
            }
        }
        merged
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Properties {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut properties = Self::default();
        for (key, value) in pairs {
            properties.insert(key, value);
        }
        properties
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_override_that_supplied_the_value() {
        let properties = Properties::from_iter([("size", "1"), ("a.size", "big")]);
        assert_eq!(properties.with_overrides("b.").number("size"), Ok(Some(1)));
        let error = properties.with_overrides("a.").number::<u8>("size").expect_err("no number");
        assert!(error.to_string().starts_with("a.size=big: "), "{error}");
    }

    #[test]
    fn secrets_are_in_neither_errors_nor_debug_output() {
        for (key, value) in [
            ("listener.name.a.SSL.KEY.PASSWORD", "tulip"),
            ("sasl.jaas.config", "Module required user_a=\"tulip\";"),
            ("num.partitions", "3ssl.key.password = tulip"),
            ("broker.rack", "assl.key.password: tulip"),
            ("broker.rack", "adelegation.token.secret.key tulip"),
            ("broker.rack", "aringlane.remote.proxy.url=tulip@proxy.test"),
            ("ringlane.remote.proxy.url", "proxy.test:3128:user:tulip"),
            ("sasl.oauthbearer.jwks.endpoint.url", "https://a:tulip@localhost/keys"),
        ] {
            let properties = Properties::from_iter([(key, value)]);
            let error = properties.error(key, "is wrong");
            let shown = format!("{properties:?} {error} {:?}", properties.secret(key));
            assert!(shown.contains(key) && !shown.contains("tulip"), "{shown}");
        }
        assert!(!Property::new("", "ssl.keystore.location", "/secrets/a.jks").is_sensitive());
        assert!(!Property::new("", "super.users", "User:CN=secret.a,O=b").is_sensitive());
    }
}
