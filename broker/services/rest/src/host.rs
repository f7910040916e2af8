//! What the proxy needs from the broker that it runs in.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use ringlane_reactor::LocalFuture;
use ringlane_registry::Registry;
use ringlane_registry::client::Client as RegistryClient;
use ringlane_service::{Guard, Sessions};
use ringlane_transport::Dialer;
use serde::{Deserialize, Serialize};

use crate::budget::Budgets;
use crate::call::{Forwarded, Reply};
use crate::endpoint::Endpoint;

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

    /// Returns whether `topic` exists, and the ACLs let the caller's principal write to it both
    /// from the caller's address and from `shared`.
    fn may_share_producer(&self, _caller: &Identity, _shared: SocketAddr, _topic: &str) -> bool {
        false
    }

    /// Returns a client of this broker's registry that has the permissions of `caller`. It replaces
    /// [`Config::registry`].
    fn registry_for(&self, _caller: &Identity) -> Option<RegistryClient> {
        None
    }

    /// Returns the webhook endpoint with this name.
    fn endpoint(&self, _name: &str) -> Option<Endpoint> {
        None
    }

    /// Returns whether the rest of the cluster may have moved on without this broker. With `topic`,
    /// only if that may have leaders that this broker does not know.
    fn is_cut_off(&self, _topic: Option<&str>) -> bool {
        false
    }

    /// Returns the size of the largest batch that `topic` takes, or that a new topic would.
    fn batch_bytes_max(&self, _topic: &str) -> Option<usize> {
        None
    }

    /// Passes `call` to the proxy of the shard [`Forwarded::shard`].
    ///
    /// # Errors
    /// That is this shard, which gets the call back.
    fn pass_to_shard(
        &self,
        call: Box<Forwarded>,
    ) -> Result<LocalFuture<'static, Option<Reply>>, Box<Forwarded>> {
        Err(call)
    }
}

/// The settings of a proxy.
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
    /// The most consumer instances of one caller.
    pub consumers_max: usize,
    /// The most reads without an instance that one caller has in progress, streams included.
    pub readers_max: usize,
    /// What the proxies of a broker's shards share. Without it, this one has its own.
    pub budgets: Option<Budgets>,
    /// The origins whose pages may call, such as `https://*.example.com`.
    pub allowed_origins: Vec<String>,
    /// The URL for links in responses. Without it, each request's headers decide.
    pub advertised_url: Option<String>,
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
            budgets: None,
            allowed_origins: Vec::new(),
            advertised_url: None,
        }
    }
}
