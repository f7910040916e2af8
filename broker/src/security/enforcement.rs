//! Keeps ACLs and nodes that would ignore them apart: such a node does not start while ACLs exist,
//! and no ACL is created while such a broker runs. If they meet all the same, a broker stops, and a
//! controller is unhealthy.
//!
//! An empty `authorizer.class.name` says that the operator wants a node without an authorizer. It
//! is exempt, which lets a cluster turn authorization off one node at a time.

use ringlane_config::BrokerConfig;
use ringlane_controller::{BrokerId, ClusterImage, RecordKind};

/// A setting in the registration of such a broker. Releases up to 0.9.0 declare nothing.
const OMITTED: &str = "ringlane.authorizer.omitted";

pub(crate) const IGNORED_ACLS: &str = "the cluster has ACLs, which this node would ignore; set \
    authorizer.class.name as on the other nodes, or to an empty value to serve without ACLs";

/// Returns what a broker adds to the settings of its registration.
pub(crate) fn declared(config: &BrokerConfig) -> Option<(String, String)> {
    config.omits_authorizer().then(|| (OMITTED.to_owned(), true.to_string()))
}

/// Returns whether a node with `config` would ignore ACLs without having been told to.
pub(crate) fn ignores_acls(config: &BrokerConfig, image: &ClusterImage) -> bool {
    config.omits_authorizer() && image.records(RecordKind::ACLS).next().is_some()
}

/// A live broker that would ignore a new ACL.
#[derive(Debug, thiserror::Error)]
#[error(
    "Broker {} has no authorizer, and would ignore the ACLs; restart it with \
     authorizer.class.name first.",
    .0.0
)]
pub(crate) struct IgnoringBroker(BrokerId);

/// Checks that every live broker would enforce a new ACL.
pub(crate) fn check_new_acls(image: &ClusterImage) -> Result<(), IgnoringBroker> {
    let ignoring = image.brokers().find(|it| !it.fenced && it.settings.contains_key(OMITTED));
    ignoring.map_or(Ok(()), |broker| Err(IgnoringBroker(broker.id)))
}
