//! Gives the commands of `ringlane-cli` what they need of the broker's library.

use std::path::Path;

use ringlane::server;
use ringlane_cli::{BrokerLibrary, NodeSettings, Rejection};
use ringlane_command::failure::Failure;
use ringlane_controller::{Endpoint, Transport};
use ringlane_reactor::Reactor;
use ringlane_remote::StoreConfig;
use ringlane_transport::Dialer;

use super::start::sources;

pub(super) struct Library;

impl BrokerLibrary for Library {
    fn controller_transport(&self, reactor: &Reactor, dialer: Dialer) -> Box<dyn Transport> {
        Box::new(server::secured_controller_transport(reactor, dialer))
    }

    fn controller_rejection<'a>(
        &self,
        reactor: &'a Reactor,
        dialer: Dialer,
        endpoint: &'a Endpoint,
    ) -> Rejection<'a> {
        Box::pin(server::controller_rejection(reactor, dialer, endpoint))
    }

    fn store_config(
        &self,
        file: Option<(&str, &[u8])>,
        overrides: &[String],
    ) -> Result<Option<StoreConfig>, String> {
        let loaded = ringlane_config::load(file, overrides).map_err(|error| error.to_string())?;
        Ok(ringlane_config::store_config(&loaded.config))
    }

    fn node_settings(
        &self,
        file: Option<&Path>,
        overrides: &[String],
    ) -> Result<NodeSettings, Failure> {
        let config = sources::load(file, overrides).map_err(Failure::Usage)?.config;
        let mut node = NodeSettings {
            node_id: config.node_id,
            cluster_id: Some(config.cluster_id.clone()).filter(|id| !id.is_empty()),
            is_controller: config.is_controller(),
            quorum: config.quorum(),
            ..NodeSettings::default()
        };
        node.log_directories
            .extend(config.log_directories().into_iter().filter(|_| config.is_broker()));
        node.metadata_directory = config.metadata_directory();
        Ok(node)
    }
}
