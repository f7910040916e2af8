//! Feature levels (KIP-584): what each node supports, and the level of the metadata itself.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use rkyv::{Archive, Deserialize, Serialize};

/// The finalized level of the controller's metadata. It decides which commands the Raft log may
/// hold and how they are applied, so that nodes of two releases compute the same image.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MetadataLevel(pub i16);

impl MetadataLevel {
    /// The name of the feature in ApiVersions and UpdateFeatures.
    pub const FEATURE: &str = "ringlane.metadata.version";
    /// Only [`crate::Command`]. The level of a cluster that never finalized one.
    pub const V1: Self = Self(1);
    /// Adds [`crate::Extension`] and metadata records.
    pub const V2: Self = Self(2);
    /// Adds the commands of the balancer, of mirrors and of tiered storage, and new group types.
    pub const V3: Self = Self(3);
    /// Distrusts replicas that are down or faulty, or crashed before their topic was durable.
    pub const V4: Self = Self(4);
    /// Holds automatic unclean elections to stricter conditions.
    pub(crate) const V5: Self = Self(5);
    /// Spreads each topic's leaders over the cores, and gives a partition's replicas equal cores.
    pub const V6: Self = Self(6);
    /// Adds quorum commit.
    pub const V7: Self = Self(7);
    /// A leader that shuts down hands over, and a new one does not wait for replicas that are down.
    pub const V8: Self = Self(8);
    /// Places new replicas on the brokers that have the fewest, also in racks that are down.
    pub(crate) const V9: Self = Self(9);
    /// Nodes ignore earlier releases, which may be restored copies, and renew a bucket's claim.
    /// A topic can keep to a few shards, and a controller can have dynamic settings.
    pub const V10: Self = Self(10);
    /// Topics with the default replication factor grow with the cluster, and the default of
    /// `min.insync.replicas` is 2 from three replicas on. Every node enforces the rules for topics.
    pub const V11: Self = Self(11);
    /// The highest level that this release supports.
    pub const LATEST: Self = Self::V11;
    /// The lowest level at which a node serves. Every release that it can talk to has this one.
    pub const OLDEST: Self = Self::V10;
}

impl fmt::Display for MetadataLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", Self::FEATURE, self.0)
    }
}

/// The feature levels that one node supports. The default is this release's metadata levels.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct NodeFeatures {
    ranges: BTreeMap<String, (i16, i16)>,
    auto_upgrade: bool,
}

impl Default for NodeFeatures {
    fn default() -> Self {
        Self { ranges: BTreeMap::new(), auto_upgrade: true }
            .with(MetadataLevel::FEATURE, MetadataLevel::V1.0..=MetadataLevel::LATEST.0)
    }
}

impl NodeFeatures {
    /// What the releases support that do not advertise their features.
    pub fn legacy() -> Self {
        Self::default()
            .with(MetadataLevel::FEATURE, 1..=1)
            .with("kraft.version", 1..=1)
            .with("metadata.version", 33..=33)
            .with("transaction.version", 0..=2)
    }

    /// Adds a feature, or replaces its levels.
    #[must_use]
    pub fn with(mut self, feature: &str, levels: RangeInclusive<i16>) -> Self {
        self.ranges.insert(feature.to_owned(), levels.into_inner());
        self
    }

    /// With `false`, only an operator raises the metadata level while this node is in the cluster.
    #[must_use]
    pub fn with_auto_upgrade(self, auto_upgrade: bool) -> Self {
        Self { auto_upgrade, ..self }
    }

    /// Returns the supported levels. Of an unknown feature that is level 0: disabled.
    pub fn levels(&self, feature: &str) -> RangeInclusive<i16> {
        self.ranges.get(feature).map_or(0..=0, |&(first, last)| first..=last)
    }

    /// Whether the node can apply metadata of that level.
    pub fn supports(&self, level: MetadataLevel) -> bool {
        self.levels(MetadataLevel::FEATURE).contains(&level.0)
    }
}

/// What is known of one node's features.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Advertisement {
    /// The `node.id`.
    pub node: i32,
    /// Its response, or else what it last stored in the image.
    pub features: NodeFeatures,
    /// Whether it responded. A node that did not may come back with an older binary.
    pub is_reachable: bool,
}

/// Why the metadata level is below [`MetadataLevel::LATEST`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UpgradeBlocker {
    /// That node runs an older release.
    OlderRelease(i32),
    /// That node does not respond.
    Unreachable(i32),
    /// That node has automatic upgrades turned off.
    Held(i32),
    /// The controller did not commit the new level.
    NotCommitted(String),
}

impl fmt::Display for UpgradeBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OlderRelease(node) => write!(f, "node {node} runs an older release; upgrade it"),
            Self::Unreachable(node) => {
                write!(f, "node {node} does not respond; start it, or remove it from the cluster")
            }
            Self::Held(node) => write!(
                f,
                "node {node} has ringlane.metadata.auto.upgrade=false; to finish the upgrade, run \
                 ringlane cluster features --set {}",
                MetadataLevel::LATEST
            ),
            Self::NotCommitted(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for UpgradeBlocker {}

/// Checks that `level` may be finalized without an operator.
pub(crate) fn check_upgrade(
    nodes: &[Advertisement],
    level: MetadataLevel,
) -> Result<(), UpgradeBlocker> {
    for Advertisement { node, features, is_reachable } in nodes {
        if !is_reachable {
            return Err(UpgradeBlocker::Unreachable(*node));
        }
        if !features.supports(level) {
            return Err(UpgradeBlocker::OlderRelease(*node));
        }
    }
    let held = nodes.iter().find(|node| !node.features.auto_upgrade);
    held.map_or(Ok(()), |held| Err(UpgradeBlocker::Held(held.node)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_old_absent_or_holding_node_blocks_an_upgrade() {
        let new = NodeFeatures::default;
        let check = |features, is_reachable| {
            let first = Advertisement { node: 1, features: new(), is_reachable: true };
            let second = Advertisement { node: 2, features, is_reachable };
            check_upgrade(&[first, second], MetadataLevel::V2)
        };
        assert_eq!(check(new(), true), Ok(()));
        assert_eq!(check(new(), false), Err(UpgradeBlocker::Unreachable(2)));
        assert_eq!(check(NodeFeatures::legacy(), true), Err(UpgradeBlocker::OlderRelease(2)));
        assert_eq!(check(new().with_auto_upgrade(false), true), Err(UpgradeBlocker::Held(2)));
    }
}
