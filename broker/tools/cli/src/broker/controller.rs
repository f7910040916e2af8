//! The controller that `--bootstrap-controller` reaches, for when no broker accepts connections.

use ringlane_client::configs::Resource;
use ringlane_client::{Client, ClientConfig, Connection, NodeId};
use ringlane_command::failure::Failure;
use ringlane_wire::messages::DescribeClusterRequest;
use serde_json::Value;

/// The endpoint types of DescribeCluster (KIP-919). A cluster may have no controller listener.
const CONTROLLERS: i8 = 2;
const BROKERS: i8 = 1;

pub(super) struct Controller(Connection);

impl Controller {
    /// Connects to the first of `addresses` that responds.
    pub(super) async fn connect(client: &Client, addresses: &[String]) -> Result<Self, Failure> {
        // A limit on connections may be what has to be undone, and lets a node's connection pass.
        let config = ClientConfig { client_id: "ringlane-node".into(), ..client.config().clone() };
        let mut errors = Vec::new();
        for address in addresses {
            match Connection::open_with(client.reactor(), address, &config, client.dialer()).await {
                Ok(connection) => return Ok(Self(connection)),
                Err(error) if addresses.len() == 1 => return Err(error.into()),
                Err(error) => errors.push(error.to_string()),
            }
        }
        Err(format!("no controller responds: {}", errors.join("; ")).into())
    }

    /// Returns the settings of one node, or the defaults of all.
    pub(super) fn resource(&self, id: Option<NodeId>) -> Resource {
        Resource::broker(id).through(self.0.clone())
    }

    /// Returns its own id and settings, which name all that exist. No response says which node has
    /// sent it, but a node describes only itself in full.
    pub(super) async fn own_settings(&self, client: &Client) -> Option<(NodeId, Vec<Value>)> {
        for endpoint_type in [CONTROLLERS, BROKERS] {
            for id in self.nodes(endpoint_type).await.unwrap_or_default() {
                let rows = self.resource(Some(id)).describe(client).await.unwrap_or_default();
                if is_complete(&rows) {
                    return Some((id, rows));
                }
            }
        }
        None
    }

    async fn nodes(&self, endpoint_type: i8) -> Option<Vec<NodeId>> {
        let request = DescribeClusterRequest { endpoint_type, ..Default::default() };
        let frame = self.0.call(&request).await.ok()?;
        let response = frame.decode::<DescribeClusterRequest>().ok()?;
        Some(response.brokers.iter().map(|node| node.broker_id).collect())
    }
}

/// Returns whether `rows` have more than the values that are stored in the cluster's metadata.
pub(super) fn is_complete(rows: &[Value]) -> bool {
    rows.iter().any(|row| row["name"] == "node.id")
}
