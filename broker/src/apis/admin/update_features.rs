//! UpdateFeatures (KIP-584, KIP-778): finalizes levels of features, all that are named or none.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{Advertisement, ClusterImage, Extension, MetadataLevel, Outcome};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::update_features::{FeatureUpdateKey, UpdatableFeatureResult};
use ringlane_wire::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use serde_json::json;

use crate::apis::errors::{self, EntryResult};
use crate::apis::{Handled, Request};
use crate::cluster::{self, features};
use crate::shard::{CONTROLLER_SHARD, Shard};

/// Types of updates: only upwards, or downwards with or without loss.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: UpdateFeaturesRequest = request.decode()?;
    let (error_code, text) = update(&request, &message).await;
    for update in message.feature_updates.iter().filter(|_| !message.validate_only) {
        let details = || json!({ "feature": update.feature, "level": update.max_version_level });
        request.audit(Resource::CLUSTER, error_code, details);
    }
    let error_message = text.as_deref();
    let results = message.feature_updates.iter().filter(|_| error_code.is_none());
    let results = results.map(|update| UpdatableFeatureResult {
        feature: update.feature,
        error_code: ErrorCode::NONE,
        error_message: None,
    });
    let results = results.collect();
    request.answer(&UpdateFeaturesResponse {
        throttle_time_ms: 0,
        error_code,
        error_message,
        results,
    })
}

async fn update(request: &Request, message: &UpdateFeaturesRequest<'_>) -> EntryResult {
    if let Err(error_code) = request.require(Operation::Alter, Resource::CLUSTER) {
        return (error_code, Some(error_code.message().to_owned()));
    }
    let shard = &request.shard;
    // An earlier release does not advertise every fixed feature, and would refuse to run with it.
    let updates = message.feature_updates.iter().filter(|it| !features::is_fixed(it.feature));
    let levels: BTreeMap<String, i16> =
        updates.map(|update| (update.feature.to_owned(), update.max_version_level)).collect();
    let nodes = node_features(shard).await;
    let image = shard.image.current();
    for update in &message.feature_updates {
        let checked = check(&image, shard.broker().0, update)
            .and_then(|()| check_cluster(&image, &nodes, update));
        if let Err(why) = checked {
            let (level, feature) = (update.max_version_level, update.feature);
            let text = format!(
                "The update failed for all features since the following feature had an error: \
                 Invalid update version {level} for feature {feature}. {why}"
            );
            return (ErrorCode::INVALID_UPDATE_VERSION, Some(text));
        }
    }
    if message.validate_only || levels.is_empty() {
        return (ErrorCode::NONE, None);
    }
    match cluster::forward_extension(shard, Extension::FinalizeFeatures(levels)).await {
        Ok(Outcome::Done) => (ErrorCode::NONE, None),
        Ok(Outcome::Refused(error)) => (errors::of_command(&error), Some(error.to_string())),
        _ => (ErrorCode::REQUEST_TIMED_OUT, None),
    }
}

/// Kafka's checks of an update, in its order and words.
fn check(image: &ClusterImage, node: i32, update: &FeatureUpdateKey) -> Result<(), String> {
    let level = update.max_version_level;
    if !(UPGRADE..=UNSAFE_DOWNGRADE).contains(&update.upgrade_type) {
        return Err("The controller does not support the given upgrade type.".to_owned());
    }
    if level < 0 {
        return Err("A feature version cannot be less than 0.".to_owned());
    }
    let known = features::SUPPORTED.iter().find(|feature| feature.name == update.feature);
    let Some(feature) = known else {
        return Err(format!("Local controller {node} does not support this feature."));
    };
    if !(feature.first..=feature.last).contains(&level) {
        let range = show(&(feature.first..=feature.last));
        return Err(format!("Local controller {node} only supports versions {range}"));
    }
    let current = features::level(image, feature);
    let is_downgrade = [SAFE_DOWNGRADE, UNSAFE_DOWNGRADE].contains(&update.upgrade_type);
    // Version 0 has `allow_downgrade` in place of the type.
    if level < current && !is_downgrade && !update.allow_downgrade {
        return Err(
            "Can't downgrade the version of this feature without setting the upgrade type \
                    to either safe or unsafe downgrade."
                .to_owned(),
        );
    }
    if level > current && is_downgrade {
        return Err("Can't downgrade to a newer version.".to_owned());
    }
    Ok(())
}

async fn node_features(shard: &Rc<Shard>) -> Vec<Advertisement> {
    let collect = |shard: &Rc<Shard>| {
        let controller = shard.controller().clone();
        async move { controller.node_features().await }
    };
    shard.router.call(shard, CONTROLLER_SHARD, collect).await
}

/// Checks an update against every node.
fn check_cluster(
    image: &ClusterImage,
    nodes: &[Advertisement],
    update: &FeatureUpdateKey,
) -> Result<(), String> {
    let level = update.max_version_level;
    if features::is_fixed(update.feature) {
        return Ok(());
    }
    if update.feature == MetadataLevel::FEATURE {
        let current = image.metadata_level().0;
        if level < current {
            return Err("Refusing to downgrade: the metadata log is already in the newer format."
                .to_owned());
        }
        if level == current {
            return Ok(());
        }
        if let Some(Advertisement { node, .. }) = nodes.iter().find(|node| !node.is_reachable) {
            return Err(format!("Node {node} does not respond; start it, or remove it."));
        }
    }
    for Advertisement { node, features, .. } in nodes {
        let levels = features.levels(update.feature);
        if !levels.contains(&level) {
            return Err(format!("Node {node} only supports versions {}", show(&levels)));
        }
    }
    Ok(())
}

fn show(levels: &RangeInclusive<i16>) -> String {
    let (first, last) = (levels.start(), levels.end());
    if first == last { last.to_string() } else { format!("{first}-{last}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eligible_leader_replicas_can_be_switched_on_but_not_off() {
        let image = ClusterImage::default();
        let update = |max_version_level, upgrade_type| {
            let feature = "eligible.leader.replicas.version";
            let update =
                FeatureUpdateKey { feature, max_version_level, upgrade_type, ..Default::default() };
            check(&image, 1, &update)
        };
        assert_eq!(update(1, UPGRADE), Ok(()));
        let refusal = "Local controller 1 only supports versions 1";
        assert_eq!(update(0, UNSAFE_DOWNGRADE), Err(refusal.to_owned()));
    }

    #[test]
    fn version_0_downgrades_with_allow_downgrade() {
        for allow_downgrade in [false, true] {
            let update = FeatureUpdateKey {
                feature: "transaction.version",
                max_version_level: 1,
                allow_downgrade,
                ..Default::default()
            };
            assert_eq!(check(&ClusterImage::default(), 1, &update).is_ok(), allow_downgrade);
        }
    }
}
