//! What the proxy needs from the broker that it runs in.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use ringlane_client::Dialer;
use ringlane_registry::Registry;
use ringlane_service::{Guard, Sessions};
use serde::{Deserialize, Serialize};

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Identity {
    /// As in ACLs: `User:alice`.
    pub principal: String,
    /// Where the request came from.
    pub address: SocketAddr,
}

/// The broker.
pub trait Host {
    /// Returns a dialer on whose connections every broker sees `caller`.
    fn dialer_for(&self, caller: &Identity) -> Dialer;

    /// Returns the dialer with which this broker reaches the others as itself.
    ///
    /// # Errors
    /// It has no login for them.
    fn node_dialer(&self) -> io::Result<Dialer>;

    /// Returns the id of each live broker but this one, and its address for [`Self::node_dialer`].
    fn other_brokers(&self) -> Vec<(i32, String)>;

    /// Returns the principal of a verified client certificate, if a rule maps its subject.
    fn principal_of(&self, subject: &str) -> Option<String>;

    /// Records in the audit log that `caller` has logged in.
    fn audit_login(&self, caller: &Identity, mechanism: &'static str);

    /// Records in the audit log that a login was rejected.
    fn audit_failed_login(&self, address: SocketAddr, mechanism: &'static str, reason: &str);
}

/// The settings of a proxy.
#[non_exhaustive]
pub struct Config {
    /// This broker's `node.id`.
    pub broker_id: i32,
    /// This broker's address, as its [`Host::dialer_for`] takes it.
    pub address: String,
    /// Keeps other web sites out.
    pub guard: Guard,
    /// Checks passwords and tokens. Without it, only client certificates log in.
    pub sessions: Option<Sessions>,
    /// Whether a verified client certificate is a login.
    pub takes_certificates: bool,
    /// For records with schemas.
    pub registry: Option<Rc<Registry>>,
    /// Whether a record creates its topic.
    pub creates_topics: bool,
    /// The longest body, and the longest record of a stream.
    pub body_bytes_max: usize,
    /// The most consumer instances.
    pub consumers_max: usize,
    /// The most reads without an instance that are in progress, streams included.
    pub readers_max: usize,
}

impl Config {
    /// Returns settings that let nobody in.
    pub fn new(broker_id: i32, address: String, guard: Guard) -> Self {
        Self {
            broker_id,
            address,
            guard,
            sessions: None,
            takes_certificates: false,
            registry: None,
            creates_topics: false,
            body_bytes_max: 8 << 20,
            consumers_max: 128,
            readers_max: 128,
        }
    }
}
