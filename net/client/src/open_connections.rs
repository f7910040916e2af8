//! The client connections that are open on a broker, for those who look for a client or close it.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// How long a command waits for a broker's connections.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Selects the connections that meet all of its conditions.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
// A condition that an older broker ignored would make it close too much.
#[serde(default, deny_unknown_fields)]
pub struct Filter {
    /// A principal such as `User:alice`, or the name of a user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A topic that it has written or read. The caller needs Describe on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The `client.id` of its last request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The last `transactional.id` that it has written with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// The client's host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<IpAddr>,
    /// The client's port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// Lists a broker's connections, except the caller's. Needs Describe on the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListConnections(pub Filter);

impl Call for ListConnections {
    const NAME: &str = "connections.list";
    const IS_LARGE: bool = true;
    type Response = Vec<OpenConnection>;
}

/// Closes what [`ListConnections`] lists, and returns that. The filter must have a condition.
/// Needs Alter on the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CloseConnections(pub Filter);

impl Call for CloseConnections {
    const NAME: &str = "connections.close";
    const IS_LARGE: bool = true;
    type Response = Vec<OpenConnection>;
}

/// One connection. It lacks the topics and the transactional id that the caller may not describe.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OpenConnection {
    /// Its principal.
    pub user: String,
    /// Where it comes from.
    pub address: SocketAddr,
    /// The listener that accepted it.
    pub listener: String,
    /// The `client.id` of its last request.
    pub client_id: String,
    /// The client library, if it has named itself.
    pub software: String,
    /// The version of that library.
    pub version: String,
    /// How long it has been open.
    pub age_ms: u64,
    /// How long it has moved no byte.
    pub idle_ms: u64,
    /// The broker's CPU time for its requests. For a busy connection, it is estimated from samples.
    pub cpu_us: u64,
    /// The topics that it has produced to.
    pub writes: Vec<String>,
    /// The topics that it has fetched from.
    pub reads: Vec<String>,
    /// It has used more topics than a broker remembers, so it may have used any.
    pub has_more_topics: bool,
    /// The last `transactional.id` that it has written with.
    pub transactional_id: Option<String>,
}
