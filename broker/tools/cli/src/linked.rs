//! What some commands need of the broker's library. This crate cannot depend on it, because the
//! binary of the same package depends on this crate.

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;

use ringlane_command::failure::Failure;
use ringlane_controller::{Endpoint, Quorum, Transport};
use ringlane_reactor::Reactor;
use ringlane_remote::StoreConfig;
use ringlane_transport::Dialer;

/// The error with which a running controller rejects a handshake, if it does.
pub type Rejection<'a> = Pin<Box<dyn Future<Output = Option<io::Error>> + 'a>>;

/// What a node's settings say of its identity and its directories.
#[derive(Clone, Debug, Default)]
pub struct NodeSettings {
    /// `node.id`.
    pub node_id: i32,
    /// `ringlane.cluster.id`, if it is set.
    pub cluster_id: Option<String>,
    /// Whether `process.roles` has `controller`.
    pub is_controller: bool,
    /// `controller.quorum.*`.
    pub quorum: Quorum,
    /// `log.dirs`, or none if the node is no broker.
    pub log_directories: Vec<PathBuf>,
    /// `metadata.log.dir`, or the first of `log.dirs`.
    pub metadata_directory: PathBuf,
}

/// Functions of the broker's library, which the binary supplies.
pub trait BrokerLibrary: Sync {
    /// Returns connections to controllers.
    fn controller_transport(&self, reactor: &Reactor, dialer: Dialer) -> Box<dyn Transport>;

    /// Tries a handshake with the controller at `endpoint`.
    fn controller_rejection<'a>(
        &self,
        reactor: &'a Reactor,
        dialer: Dialer,
        endpoint: &'a Endpoint,
    ) -> Rejection<'a>;

    /// Reads the remote store from a broker's properties, given by name and content, and from
    /// `KEY=VALUE` overrides. `None` if they name no store.
    ///
    /// # Errors
    /// If a setting is invalid.
    fn store_config(
        &self,
        file: Option<(&str, &[u8])>,
        overrides: &[String],
    ) -> Result<Option<StoreConfig>, String>;

    /// Reads a node's settings as `ringlane start` does.
    ///
    /// # Errors
    /// If a setting is invalid.
    fn node_settings(
        &self,
        _file: Option<&Path>,
        _overrides: &[String],
    ) -> Result<NodeSettings, Failure> {
        Err("this binary cannot read a node's settings; run the command with the `ringlane` \
             binary"
            .to_owned()
            .into())
    }
}
