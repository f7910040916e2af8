//! Keeps ACLs and nodes that would ignore them apart: such a node does not start while ACLs exist,
//! and no ACL is created while such a broker runs. If they meet all the same, it is unhealthy.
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

/// Returns a live broker that would ignore a new ACL.
pub(crate) fn ignoring_broker(image: &ClusterImage) -> Option<BrokerId> {
    let mut live = image.brokers().filter(|broker| !broker.fenced);
    live.find(|broker| broker.settings.contains_key(OMITTED)).map(|broker| broker.id)
}
