//! What the handlers need of the node that received a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlane_config::BrokerConfig;
use ringlane_config::loggers::LogFilter;
use ringlane_controller::{BrokerId, ClusterImage, Command, Outcome, RecordChange, Topic};
use ringlane_reactor::{LocalFuture, Notified, Reactor};

use crate::errors::Refused;
use crate::topic_creation::TopicRequest;

/// The controller could not decide: it is stopping, or its disk failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ControllerUnavailable;

/// Whether a command is to be carried out, or only looked at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Propose it, and wait until every shard of this broker has applied what came of it.
    Carry,
    /// Say what would come of it now (`validate_only`).
    Validate,
}

/// What came of a command.
pub type Decision<'a> = LocalFuture<'a, Result<Outcome, ControllerUnavailable>>;

/// A shard of the node that received a request.
pub trait Node {
    /// Returns the shard's reactor.
    fn reactor(&self) -> &Reactor;

    /// Returns the settings that the node was started with.
    fn config(&self) -> &BrokerConfig;

    /// Returns the node's settings with the dynamic overrides of `image`.
    fn settings(&self, image: &ClusterImage) -> Arc<BrokerConfig>;

    /// Returns the log levels of the process, if it logs.
    fn log_filter(&self) -> Option<&LogFilter>;

    /// Returns the newest cluster image that the shard has applied.
    fn image(&self) -> Arc<ClusterImage>;

    /// Completes when the shard applies its next image.
    fn image_changed(&self) -> Notified;

    /// Returns the broker that clients know by `node_id`, which may be the id of one of its cores.
    fn broker_of(&self, image: &ClusterImage, node_id: i32) -> Option<BrokerId>;

    /// Checks a topic's settings against the rules of tiered storage and of the schema registry.
    ///
    /// # Errors
    /// The message for INVALID_CONFIG.
    fn check_topic(
        &self,
        name: &str,
        exists: bool,
        overrides: &BTreeMap<String, String>,
    ) -> Result<(), String>;

    /// Returns why clients may not delete `topic`.
    fn forbids_deletion(&self, image: &ClusterImage, topic: &Topic) -> Option<&'static str>;

    /// Returns why clients may not add partitions to `topic`.
    fn forbids_growth(&self, image: &ClusterImage, topic: &Topic) -> Option<&'static str>;

    /// Gives `command` to the controller.
    fn decide(&self, mode: Mode, command: Command) -> Decision<'_>;

    /// Waits until this node has applied every command that was committed before the call.
    fn catch_up(&self) -> LocalFuture<'_, Result<(), ControllerUnavailable>>;

    /// Has the controller give ids to topics, and create them.
    fn create_topics(&self, topic_requests: Vec<TopicRequest>, mode: Mode) -> Decision<'_>;

    /// Makes all changes of metadata records, or none.
    fn alter_records(&self, changes: Vec<RecordChange>) -> LocalFuture<'_, Result<(), Refused>>;
}

/// Returns the brokers that a client chose for replicas, as it knows them from Metadata. An id that
/// no node has stays as it is, to be refused.
pub fn brokers_of(node: &dyn Node, image: &ClusterImage, ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().map(|&id| node.broker_of(image, id).unwrap_or(BrokerId(id))).collect()
}
