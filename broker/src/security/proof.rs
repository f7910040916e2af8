//! The credential behind a connection's login, which the connection must not outlive.

use ringlane_properties::Secret;
use ringlane_sasl::scram::{Credential, Hash};
use ringlane_transport::ClientChain;

/// What a client has proved. Only credentials that can be revoked while the node runs have one.
#[derive(Clone)]
pub(crate) enum Proof {
    Password(PasswordProof),
    /// A delegation token, with the expiry that it had at the login.
    Token {
        id: String,
        expiry_ms: i64,
    },
    Certificate(ClientChain),
}

/// A SCRAM password.
#[derive(Clone)]
pub(crate) struct PasswordProof {
    pub(crate) user: String,
    pub(crate) hash: Hash,
    pub(crate) credential: Credential,
    /// Known if `credential` comes from this node's settings.
    pub(crate) password: Option<Secret>,
}
