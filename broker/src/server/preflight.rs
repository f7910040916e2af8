//! Predicts, without a write, whether a node would start with its data and be let into its cluster.

use std::future::ready;
use std::io;
use std::path::Path;

use ringlane_config::{BrokerConfig, cordons};
use ringlane_controller::{BrokerId, Endpoint, Quorum};
use ringlane_reactor::{LocalFuture, Reactor, join_all};
use ringlane_storage::LogDirectory;
use tracing::warn;

use super::{services, transport};
use crate::logs::metadata_dir;
use crate::peers::{is_rejection, try_controller};
use crate::start_error::{StartError, failed};

/// What a node would do after a startup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Prospect {
    /// Its settings name no other controller.
    RunsAlone,
    /// A controller has accepted its handshake.
    Joins,
    /// None of the other controllers could be reached.
    Waits,
}

/// Checks the identity of the data directories, the HTTP services and the certificates between
/// nodes, and performs a handshake with each other controller. `hosts` has the advertised host of
/// each listener that the node serves.
///
/// # Errors
/// The first thing that would keep the node from starting or joining.
#[inline(never)]
pub fn check_startup<'a>(
    reactor: &'a Reactor,
    config: &'a BrokerConfig,
    hosts: &'a [(String, String)],
) -> LocalFuture<'a, Result<Prospect, StartError>> {
    Box::pin(async move {
        if services::check(config)? {
            transport::check_https(reactor, config).await?;
        }
        let cluster_id = check_directories(reactor, config).await?.unwrap_or_default();
        let mut dialers = Vec::new();
        for name in transport::dialed_listeners(config) {
            let host = hosts.iter().find(|(served, _)| *served == name).map(|(_, host)| &**host);
            dialers.push(transport::checked_dialer(reactor, config, &name, host).await?);
        }
        // Controllers are dialed on the first of these listeners.
        let Some(dialer) = dialers.first() else { return Ok(Prospect::RunsAlone) };
        let others = other_controllers(config);
        let handshakes = others.iter().map(|(id, endpoint)| {
            Box::pin(try_controller(reactor, dialer, endpoint, *id, &cluster_id))
        });
        let results = join_all(handshakes.collect()).await;
        judge(others.iter().map(|(_, endpoint)| endpoint).zip(results).collect())
    })
}

/// Returns the id of the cluster that the data or the settings name.
async fn check_directories(
    reactor: &Reactor,
    config: &BrokerConfig,
) -> Result<Option<String>, StartError> {
    let (paths, metadata) = (config.log_directories(), config.metadata_directory());
    let cordoned = config.show(cordons::SETTING).unwrap_or_default();
    cordons::check(&cordoned, &paths)
        .map_err(|why| failed(format!("{}={cordoned}: {why}", cordons::SETTING)))?;
    if config.quorum() == Quorum::Alone {
        metadata_dir::check_place(reactor, &paths, &metadata, ready(None)).await?;
    }
    let logs = paths.iter().filter(|_| config.is_broker());
    let mut stored: Option<String> = None;
    for path in std::iter::once(&metadata).chain(logs).map(Path::new) {
        let found = LogDirectory::check_identity(reactor, path, config.node_id, stored.as_deref());
        let found = found.await.map_err(failed)?;
        stored = stored.or(found.map(|meta| meta.cluster_id));
    }
    Ok(metadata_dir::expected_cluster(config, stored.as_deref())?.map(str::to_owned))
}

fn other_controllers(config: &BrokerConfig) -> Vec<(Option<BrokerId>, Endpoint)> {
    match config.quorum() {
        Quorum::Alone => Vec::new(),
        Quorum::Voters(voters) => {
            let others = voters.into_iter().filter(|(id, _)| id.0 != config.node_id);
            others.map(|(id, endpoint)| (Some(id), endpoint)).collect()
        }
        Quorum::Servers(servers) => servers.into_iter().map(|endpoint| (None, endpoint)).collect(),
    }
}

/// A controller that is stopping closes the connection, too. That counts only if none accepts.
fn judge(results: Vec<(&Endpoint, io::Result<()>)>) -> Result<Prospect, StartError> {
    let is_accepted = results.iter().any(|(_, result)| result.is_ok());
    for (Endpoint { host, port, .. }, result) in results {
        let Err(error) = result else { continue };
        if error.kind() == io::ErrorKind::PermissionDenied || !is_accepted && is_rejection(&error) {
            return Err(failed(format!("this node could not join through {host}:{port}: {error}")));
        }
        warn!("the controller at {host}:{port} cannot be reached: {error}");
    }
    Ok(if is_accepted { Prospect::Joins } else { Prospect::Waits })
}
