//! The supported mechanisms and their names.

use std::fmt;
use std::str::FromStr;

use crate::error::SyntaxError;
use crate::scram::Hash;

/// A SASL mechanism.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mechanism {
    /// RFC 4616.
    Plain,
    /// RFC 5802.
    Scram(Hash),
    /// RFC 7628.
    OAuthBearer,
    /// Kerberos, RFC 4752.
    Gssapi,
}

impl Mechanism {
    /// Every mechanism.
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(Hash::Sha256),
        Self::Scram(Hash::Sha512),
        Self::OAuthBearer,
        Self::Gssapi,
    ];

    /// Returns the name used in settings and in SaslHandshake.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(hash) => hash.mechanism_name(),
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    /// Returns the Java class that stands for the mechanism in a JAAS configuration.
    pub fn login_module(self) -> &'static str {
        match self {
            Self::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
            Self::Scram(_) => "org.apache.kafka.common.security.scram.ScramLoginModule",
            Self::OAuthBearer => {
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
            }
            Self::Gssapi => "com.sun.security.auth.module.Krb5LoginModule",
        }
    }
}

impl FromStr for Mechanism {
    type Err = SyntaxError;

    fn from_str(name: &str) -> Result<Self, SyntaxError> {
        Self::ALL.into_iter().find(|known| known.name().eq_ignore_ascii_case(name)).ok_or_else(
            || {
                let known = Self::ALL.map(Self::name).join(", ");
                SyntaxError(format!("{name} is not a supported SASL mechanism; use one of {known}"))
            },
        )
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
