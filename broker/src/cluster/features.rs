//! Features of the cluster (KIP-584): the levels that this program has, and the one in force.

use std::rc::Rc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_controller::{ClusterImage, Extension, MetadataLevel, NodeFeatures, UpgradeBlocker};
use ringlane_wire::ErrorCode;
use tracing::info;

use crate::coordinator::TRANSACTION_VERSION;
use crate::shard::Shard;

/// How often the active controller asks the nodes for their levels during an upgrade.
const UPGRADE_INTERVAL: Duration = Duration::from_secs(1);

/// A feature, and its levels from `first` to `last`.
pub(crate) struct Feature {
    pub(crate) name: &'static str,
    pub(crate) first: i16,
    pub(crate) last: i16,
    /// The level of a cluster that never finalized one.
    pub(crate) unset: i16,
}

/// KIP-848: 1 enables consumer groups.
const GROUP: Feature = Feature { name: "group.version", first: 0, last: 1, unset: 1 };
/// KIP-932: 1 enables share groups. KIP-1191: 2 adds dead letters.
const SHARE: Feature = Feature { name: "share.version", first: 0, last: 2, unset: 2 };
/// KIP-1071: 1 enables streams groups.
const STREAMS: Feature = Feature { name: "streams.version", first: 0, last: 1, unset: 1 };

/// The features that have an effect here, by name.
pub(crate) const SUPPORTED: &[Feature] = &[
    // KIP-966: elections rely on eligible leader replicas, so they cannot be switched off.
    Feature { name: "eligible.leader.replicas.version", first: 1, last: 1, unset: 1 },
    GROUP,
    // KIP-853: controllers get and lose votes while they run.
    Feature { name: "kraft.version", first: 1, last: 1, unset: 1 },
    // What Kafka calls 4.4-IV2.
    Feature { name: "metadata.version", first: 33, last: 33, unset: 33 },
    Feature {
        name: MetadataLevel::FEATURE,
        first: MetadataLevel::V1.0,
        last: MetadataLevel::LATEST.0,
        unset: MetadataLevel::V1.0,
    },
    SHARE,
    STREAMS,
    // KIP-890: 2 gives each transaction an epoch of its own.
    Feature { name: TRANSACTION_VERSION, first: 0, last: 2, unset: 2 },
];

/// Returns the level in force.
pub(crate) fn level(image: &ClusterImage, feature: &Feature) -> i16 {
    image.features().get(feature.name).copied().unwrap_or(feature.unset)
}

/// Returns whether `feature` has only one level, which is in force without being stored.
pub(crate) fn is_fixed(feature: &str) -> bool {
    SUPPORTED.iter().any(|it| it.name == feature && it.first == it.last)
}

/// Fails unless consumer groups are enabled.
pub(crate) fn require_consumer_groups(shard: &Shard) -> Result<(), ErrorCode> {
    require(shard, &GROUP, Some("consumer"))
}

/// Fails unless share groups are enabled.
pub(crate) fn require_share_groups(shard: &Shard) -> Result<(), ErrorCode> {
    require(shard, &SHARE, None)
}

/// Fails unless streams groups are enabled.
pub(crate) fn require_streams_groups(shard: &Shard) -> Result<(), ErrorCode> {
    require(shard, &STREAMS, Some("streams"))
}

/// Whether share groups write dead letters.
pub(crate) fn has_dead_letters(image: &ClusterImage) -> bool {
    level(image, &SHARE) >= 2
}

fn require(shard: &Shard, feature: &Feature, protocol: Option<&str>) -> Result<(), ErrorCode> {
    let protocols = &shard.config.group_coordinator_rebalance_protocols.0;
    let is_listed = protocol.is_none_or(|protocol| protocols.iter().any(|it| it == protocol));
    let is_enabled = is_listed && level(&shard.image.current(), feature) > 0;
    if is_enabled { Ok(()) } else { Err(ErrorCode::UNSUPPORTED_VERSION) }
}

/// Returns what this node advertises to the others.
pub(crate) fn advertised(config: &BrokerConfig) -> NodeFeatures {
    let base = NodeFeatures::default().with_auto_upgrade(config.metadata_auto_upgrade);
    SUPPORTED.iter().fold(base, |all, feature| all.with(feature.name, feature.first..=feature.last))
}

/// Raises the metadata level before this node serves: to the latest if it can, as in a new cluster,
/// and else to the oldest that it supports. That needs no response from a node that is down, whose
/// release could not join any more. [`finish_upgrade`] does the rest.
pub(crate) async fn upgrade_at_startup(shard: &Rc<Shard>) {
    let controller = shard.controller();
    if controller.upgrade_metadata().await.is_ok() {
        _ = controller.store_features().await;
    }
    let is_too_old = || controller.image().metadata_level() < MetadataLevel::OLDEST;
    while is_too_old() {
        // This is refused if the image here only lags behind a higher level.
        _ = controller.submit_extension(Extension::finalize(MetadataLevel::OLDEST)).await;
        if is_too_old() {
            shard.reactor.sleep(UPGRADE_INTERVAL / 10).await;
        }
    }
}

/// Runs on the controller's shard until the latest metadata level is finalized and this node's
/// features are in the image.
pub(crate) async fn finish_upgrade(shard: Rc<Shard>) {
    let controller = shard.controller();
    let mut logged: Option<UpgradeBlocker> = None;
    loop {
        let level = controller.image().metadata_level();
        if level >= MetadataLevel::LATEST {
            if controller.store_features().await.is_ok() {
                return info!("{level} is finalized");
            }
        } else if controller.quorum().active == Some(shard.broker())
            && let Err(blocker) = controller.upgrade_metadata().await
            && logged.as_ref() != Some(&blocker)
        {
            info!("the cluster stays at {level}: {blocker}");
            logged = Some(blocker);
        }
        shard.reactor.sleep(UPGRADE_INTERVAL).await;
    }
}
