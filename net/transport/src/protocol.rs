//! Kafka's security protocols.

use std::fmt;
use std::str::FromStr;

/// How a connection is encrypted and authenticated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum SecurityProtocol {
    /// Neither TLS nor SASL.
    #[default]
    Plaintext,
    /// TLS, optionally with client certificates.
    Ssl,
    /// A SASL login without encryption.
    SaslPlaintext,
    /// A SASL login inside TLS.
    SaslSsl,
}

impl SecurityProtocol {
    /// The name in Kafka's settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    /// Whether connections are encrypted.
    pub fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether connections begin with a SASL login.
    pub fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }

    /// Whether it has TLS, SASL or both.
    pub fn is_secured(self) -> bool {
        self != Self::Plaintext
    }
}

impl FromStr for SecurityProtocol {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl]
            .into_iter()
            .find(|protocol| protocol.name().eq_ignore_ascii_case(text.trim()))
            .ok_or("must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
