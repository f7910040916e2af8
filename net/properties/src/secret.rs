//! Which settings are secret, and a string that does not print itself.

use std::fmt;

/// Printed in place of a secret, as in Kafka.
pub const HIDDEN: &str = "[hidden]";

/// A password or key. `==` is for comparing configurations: it does not take constant time.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secret(String);

impl Secret {
    /// Wraps `text`.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the text, which must not reach a log or an error.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

/// Parts of the names of Kafka's settings of type `password`, and of librdkafka's and our secrets.
const SECRET_NAMES: &[&str] = &[
    "password",
    "passphrase",
    "secret",
    "jaas.config",
    "keystore.key",
    "keystore.certificate.chain",
    "truststore.certificates",
    "master.key",
    "key.pem",
    "scram.initial.users",
];

/// Whether the value of `key` is secret. The key may have any prefix, such as a listener's.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    SECRET_NAMES.iter().any(|name| key.contains(name))
}

/// Whether `value` contains a secret setting. A stray backslash joins two lines like this.
pub(crate) fn has_secret_setting(value: &str) -> bool {
    let mut before_equals = value.rsplit('=').skip(1);
    value.contains("PRIVATE KEY")
        || before_equals.any(|text| {
            let key = text.trim_end().rsplit(['/', ',', ';', ' ']).next().unwrap_or_default();
            key.contains('.') && is_secret(key)
        })
}

/// Whether `value` is a URL of the form `scheme://user:password@host`.
pub(crate) fn has_url_credentials(value: &str) -> bool {
    let authority = value.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    authority.is_some_and(|authority| authority.contains('@'))
}
