//! Errors, by who is at fault. None of them contains a password, key or token.

/// Why a server rejects a login.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Rejection {
    /// The client's message violates the mechanism's syntax.
    #[error("malformed message: {0}")]
    Malformed(&'static str),
    /// The client asked to act as another user.
    #[error("the authorization id differs from the user name")]
    Impersonation,
    /// The server has no credential for the user.
    #[error("unknown user")]
    UnknownUser,
    /// The password or proof does not match.
    #[error("wrong password")]
    WrongPassword,
    /// No known key can have signed the bearer token. The provider may have rotated its keys.
    #[error("the token's signing key is not in the JWKS")]
    UnknownKey,
    /// The named key did not sign the bearer token. The provider may have replaced that key.
    #[error("the token has an invalid signature")]
    InvalidSignature,
    /// A bearer token or delegation token is not acceptable.
    #[error("the token {0}")]
    Token(&'static str),
    /// The Kerberos library rejected the ticket, or no rule maps its principal.
    #[error("{0}")]
    Kerberos(String),
}

/// Why a client cannot complete a login.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ClientError {
    /// The client's settings are incomplete or invalid.
    #[error("{0}")]
    Config(String),
    /// The server violated the mechanism, or failed to prove its own identity.
    #[error("the server {0}")]
    Server(&'static str),
    /// The server, KDC or identity provider rejected the credentials.
    #[error("{0}")]
    Rejected(String),
    /// The KDC or identity provider cannot be reached.
    #[error("{0}")]
    Unavailable(String),
}

impl ClientError {
    /// Returns whether the same login may succeed later.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Unavailable(_))
    }
}

/// What is wrong with a JAAS configuration, a mapping rule or a key set.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct SyntaxError(pub(crate) String);
