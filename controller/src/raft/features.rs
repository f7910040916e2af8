//! Asks the nodes of the cluster for their feature levels, and raises the metadata level.
//!
//! Every node is a Raft member, as voter or learner. A raise relies only on fresh responses,
//! because a node may have been rolled back since it stored its levels.

use std::collections::BTreeSet;
use std::time::Duration;

use super::node::Node;
use super::rpc::message::{Joiner, Question, Reply};
use super::store::frame;
use crate::error::ControllerError;
use crate::extension::Extension;
use crate::features::{Advertisement, MetadataLevel, NodeFeatures, UpgradeBlocker, check_upgrade};
use crate::image::ClusterImage;
use crate::member::Member;
use crate::outcome::Outcome;
use crate::record::{RecordChange, RecordKind, RecordValue};
use crate::transport::Lane;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The version of the [`RecordKind::NODE_FEATURES`] records.
const RECORD_VERSION: u16 = 0;

/// Sets what this node responds when others ask for its features.
pub(crate) fn advertise(node: &Node, features: NodeFeatures) {
    node.0.features.replace(features);
}

/// Returns the features of one member, or `None` if it does not respond.
async fn request(node: &Node, id: u64, member: &Member) -> Option<NodeFeatures> {
    if id == node.0.id {
        return Some(node.0.features.borrow().clone());
    }
    let network = &node.0.network;
    match network.ask(id, member, Lane::Control, Question::Features, REQUEST_TIMEOUT).await {
        Ok(Reply::Features(features)) => Some(features),
        _ => None,
    }
}

fn stored(image: &ClusterImage, node: i32) -> Option<NodeFeatures> {
    let value = image.record(RecordKind::NODE_FEATURES, &node.to_be_bytes());
    frame::open(&value.filter(|value| value.version == RECORD_VERSION)?.bytes).ok()
}

/// Returns the `node.id`s of all Raft members and registered brokers.
fn node_ids(node: &Node) -> BTreeSet<i32> {
    let (membership, image) = (node.membership(), node.0.published.image());
    let members = membership.nodes().map(|(_, member)| member.node);
    members.chain(image.brokers().map(|broker| broker.id.0)).collect()
}

/// Returns the features of every node, in order of `node.id`.
pub(crate) async fn collect(node: &Node) -> Vec<Advertisement> {
    let membership = node.membership();
    let requests = membership
        .nodes()
        .map(|(&id, member)| async move { Some((member.node, request(node, id, member).await?)) });
    let responses = futures_util::future::join_all(requests).await;
    let image = node.0.published.image();
    let advertisement = |id: i32| {
        let response = responses.iter().flatten().find(|(responder, _)| *responder == id);
        let known = response.map(|(_, features)| features.clone()).or_else(|| stored(&image, id));
        let features = known.unwrap_or_else(NodeFeatures::legacy);
        Advertisement { node: id, features, is_reachable: response.is_some() }
    };
    // Listed after the responses, so that a node that joined meanwhile counts as unreachable.
    node_ids(node).into_iter().map(advertisement).collect()
}

/// Finalizes the latest metadata level if every node supports it and none holds it back.
pub(crate) async fn upgrade(node: &Node) -> Result<(), UpgradeBlocker> {
    let is_done = || node.0.published.image().metadata_level() >= MetadataLevel::LATEST;
    if is_done() {
        return Ok(());
    }
    let nodes = collect(node).await;
    if is_done() {
        return Ok(());
    }
    check_upgrade(&nodes, MetadataLevel::LATEST)?;
    match node.submit(Extension::finalize(MetadataLevel::LATEST)).await {
        Ok(Outcome::Done) => Ok(()),
        Ok(outcome) => Err(UpgradeBlocker::NotCommitted(outcome.to_string())),
        Err(error) => Err(UpgradeBlocker::NotCommitted(error.to_string())),
    }
}

/// Stores this node's features in the image if they changed, and deletes those of removed nodes.
pub(crate) async fn store(node: &Node) -> Result<Outcome, ControllerError> {
    const KIND: RecordKind = RecordKind::NODE_FEATURES;
    let (image, own) = (node.0.published.image(), node.0.member.node);
    let features = node.0.features.borrow().clone();
    if stored(&image, own).as_ref() == Some(&features) {
        return Ok(Outcome::Done);
    }
    let ids = node_ids(node);
    let is_removed = |key: &&[u8]| !ids.iter().any(|id| id.to_be_bytes() == **key);
    let removed = image.records(KIND).map(|(key, _)| key).filter(is_removed);
    let mut changes: Vec<_> = removed.map(|key| RecordChange::delete(KIND, key.to_vec())).collect();
    let archive = rkyv::to_bytes::<rkyv::rancor::Error>(&features);
    let bytes = archive.expect("an archive fits the memory").to_vec();
    let value = RecordValue { version: RECORD_VERSION, bytes };
    changes.push(RecordChange::put(KIND, own.to_be_bytes().to_vec(), value));
    node.submit(Extension::AlterRecords(changes)).await
}

/// Refuses a node that could not read the Raft log. That node logs the error.
pub(super) async fn check_joiner(node: &Node, joiner: &Joiner) -> Result<(), String> {
    let level = node.0.published.image().metadata_level();
    if level <= MetadataLevel::OLDEST || !node.is_active() {
        return Ok(());
    }
    // An unreachable node is left to the admission, which has the better error for it.
    let features = request(node, joiner.id, &joiner.member).await;
    if features.is_none_or(|features| features.supports(level)) {
        return Ok(());
    }
    Err(lacks_level(node, joiner))
}

/// Returns the refusal of a joiner whose release is too old.
pub(super) fn lacks_level(node: &Node, joiner: &Joiner) -> String {
    format!(
        "the cluster has finalized {}, which the release on node {} does not support; start it \
         with the release that the other nodes run",
        node.0.published.image().metadata_level(),
        joiner.member.node
    )
}
