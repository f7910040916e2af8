//! The topics of a finished run, which its caller reuses, and deletes later.

use std::io;
use std::time::Duration;

use ringlane_client::{Admin, Client, ClientConfig};
use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_transport::Dialer;

use super::clean_up::delete_topics;

/// The topics, and how their cluster is reached.
#[derive(Clone, Debug)]
pub(crate) struct KeptTopics {
    /// One broker's `host:port`.
    pub(crate) bootstrap: String,
    pub(crate) names: Vec<String>,
    pub(super) prefix: String,
    pub(super) client: Properties,
    pub(super) timeout: Duration,
}

impl KeptTopics {
    pub(crate) async fn delete(&self, reactor: &Reactor) -> io::Result<()> {
        let dialer = Dialer::for_client(reactor, &self.client).await;
        let dialer = dialer.map_err(|error| io::Error::other(error.to_string()))?;
        let mut config = ClientConfig::new([self.bootstrap.as_str()]);
        (config.connect_timeout, config.retry_timeout) = (self.timeout, self.timeout);
        let client = Client::connect_with(reactor, config, dialer).await;
        let admin = Admin::new(&client.map_err(|error| io::Error::other(error.to_string()))?);
        delete_topics(reactor, &admin, &self.prefix, &self.names).await.map_err(io::Error::other)
    }
}
