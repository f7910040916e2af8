//! The results of one step of a login, and how much of a failure the client may learn.

use std::io;

use ringlane_sasl::{ClientError, Mechanism, Rejection};

use crate::security::Proof;

pub(super) enum Progress {
    Challenge(Vec<u8>),
    Complete(Login),
}

/// A successful login.
#[derive(Default)]
pub(super) struct Login {
    pub(super) user: String,
    /// Whether it used a delegation token.
    pub(super) is_token: bool,
    /// When the credential expires, by the wall clock.
    pub(super) expiry_ms: Option<i64>,
    /// The server's final message.
    pub(super) last_token: Vec<u8>,
    pub(super) proof: Option<Box<Proof>>,
    /// Whether it was checked during startup, when the metadata may have been outdated.
    pub(super) is_provisional: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("re-authentication cannot change the principal or the mechanism")]
    IdentityChanged,
    /// The identity provider rejected the credentials.
    #[error(transparent)]
    Provider(ClientError),
    /// The broker cannot tell now whether the credentials are valid.
    #[error("{0}")]
    Undecided(String),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Undecided(error.to_string())
    }
}

impl Failure {
    /// Returns `None` if the connection should just close. Clients retry after that, whereas they
    /// treat SASL_AUTHENTICATION_FAILED as fatal. The texts for a wrong password are Kafka's,
    /// which applications match on.
    pub(super) fn message_for_client(
        &self,
        mechanism: Mechanism,
        is_reauthentication: bool,
    ) -> Option<String> {
        use Rejection::{Impersonation, Malformed};
        let phase = if is_reauthentication { "re-authentication" } else { "authentication" };
        Some(match (self, mechanism) {
            (Self::Undecided(_), _) => return None,
            (Self::IdentityChanged | Self::Rejected(Malformed(_) | Impersonation), _) => {
                format!("Authentication failed: {self}")
            }
            (Self::Provider(_), Mechanism::OAuthBearer) => r#"{"status":"invalid_token"}"#.into(),
            (_, Mechanism::OAuthBearer) => format!("{{\"status\":\"invalid_token\"}}: {self}"),
            (_, Mechanism::Plain) => "Authentication failed: Invalid username or password".into(),
            _ => format!(
                "Authentication failed during {phase} due to invalid credentials with SASL \
                 mechanism {mechanism}"
            ),
        })
    }
}
