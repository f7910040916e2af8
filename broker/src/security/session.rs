//! The session that a connection's login established.

use std::net::SocketAddr;
use std::rc::Rc;

use ringlane_acl::Principal;

/// The identity of a connection. A login replaces it; a request keeps the one that it began with.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) principal: Principal,
    /// Where the client connected from.
    pub(crate) address: SocketAddr,
    /// The name of the listener that accepted the connection.
    pub(crate) listener: Rc<str>,
    /// The SASL mechanism, `SSL` for a client certificate, or `None` without authentication.
    pub(crate) mechanism: Option<&'static str>,
    /// Whether the login used a delegation token.
    pub(crate) is_token: bool,
}

impl Session {
    /// Returns the session of a connection that has not authenticated.
    pub(crate) fn anonymous(address: SocketAddr, listener: Rc<str>) -> Self {
        let principal = Principal::anonymous();
        Self { principal, address, listener, mechanism: None, is_token: false }
    }
}
