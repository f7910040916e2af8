//! Passes requests to the handlers of the crate `ringlane-admin`, and lends them the shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_admin::errors::Refused;
use ringlane_admin::{Caller, Decision, Malformed, Node, Response};
use ringlane_config::BrokerConfig;
use ringlane_config::loggers::LogFilter;
use ringlane_controller::{BrokerId, ClusterImage, Command, RecordChange, Topic};
use ringlane_reactor::{LocalFuture, Notified, Part, Reactor};
use ringlane_wire::ErrorCode;
use serde_json::Value;

use crate::apis::{
    Handled, ProtocolError, Request, ResponseAction, Started, metadata_records, topics,
};
use crate::cluster::topic_creation::{self, TopicRequest};
use crate::cluster::{self, ControllerUnavailable, Mode, nodes};
use crate::{registry, tiering};

pub(crate) async fn handle(request: Request) -> Handled {
    let handled = ringlane_admin::handle(request.key, lend(&request)).await;
    let Response { parts, errors, throttle_time_ms } = handled.map_err(|error| match error {
        Malformed::Request(error) => ProtocolError::from(error),
        Malformed::Response(error) => ProtocolError::from(error),
    })?;
    request.count_response(&errors, throttle_time_ms);
    Ok(Started::Done(ResponseAction::Send(parts.into_iter().map(Part::from).collect())))
}

/// Returns `request` as that crate's handlers see it.
pub(crate) fn lend(request: &Request) -> ringlane_admin::Request<'_> {
    ringlane_admin::Request {
        node: request,
        caller: request,
        version: request.version,
        correlation_id: request.correlation_id,
        body: &request.frame[request.body_start..],
    }
}

impl Caller for Request {
    fn is_ringlane(&self) -> bool {
        self.peer.software.borrow().is_ringlane()
    }

    fn is_allowed(&self, operation: Operation, resource: Resource<'_>) -> bool {
        Self::is_allowed(self, operation, resource)
    }

    fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        Self::require(self, operation, resource)
    }

    fn is_at_controller(&self) -> bool {
        let config = &self.shard.config;
        !config.is_broker() || config.is_controller_listener(&self.session.listener)
    }

    fn audit(&self, resource: Resource<'_>, result: ErrorCode, details: &dyn Fn() -> Value) {
        Self::audit(self, resource, result, details);
    }

    fn charge_mutation(
        &self,
        partitions: usize,
        strict_from: i16,
    ) -> LocalFuture<'_, Result<(), Refused>> {
        Box::pin(Self::charge_mutation(self, partitions, strict_from))
    }

    fn throttle_time_ms(&self) -> i32 {
        Self::throttle_time_ms(self)
    }
}

impl Node for Request {
    fn reactor(&self) -> &Reactor {
        &self.shard.reactor
    }

    fn config(&self) -> &BrokerConfig {
        &self.shard.config
    }

    fn settings(&self, image: &ClusterImage) -> Arc<BrokerConfig> {
        self.shard.settings(image)
    }

    fn log_filter(&self) -> Option<&LogFilter> {
        self.shard.process.as_ref().map(|process| &process.log_filter)
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.shard.image.current()
    }

    fn image_changed(&self) -> Notified {
        self.shard.image.changed()
    }

    fn broker_of(&self, image: &ClusterImage, node_id: i32) -> Option<BrokerId> {
        nodes::broker_of(image, node_id)
    }

    fn check_topic(
        &self,
        name: &str,
        exists: bool,
        overrides: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        let shard = &self.shard;
        tiering::check_topic(shard, &shard.current_settings(), exists.then_some(name), overrides)?;
        registry::topic::check_configs(&shard.image.current(), name, overrides)
    }

    fn forbids_deletion(&self, image: &ClusterImage, topic: &Topic) -> Option<&'static str> {
        registry::topic::is_protected(&self.shard, image, topic)
            .then_some(registry::topic::IS_PROTECTED)
    }

    fn forbids_growth(&self, image: &ClusterImage, topic: &Topic) -> Option<&'static str> {
        let is_mirror = ringlane_mirror::is_mirror(image, topic.id);
        is_mirror.then_some(topics::READ_ONLY_MIRROR).or(self.forbids_deletion(image, topic))
    }

    fn decide(&self, mode: Mode, command: Command) -> Decision<'_> {
        Box::pin(cluster::forward(&self.shard, mode, command))
    }

    fn catch_up(&self) -> LocalFuture<'_, Result<(), ControllerUnavailable>> {
        let nothing = cluster::forward(&self.shard, Mode::Carry, cluster::NO_CHANGE);
        Box::pin(async { nothing.await.map(drop) })
    }

    fn create_topics(&self, topic_requests: Vec<TopicRequest>, mode: Mode) -> Decision<'_> {
        Box::pin(topic_creation::create_for_client(&self.shard, topic_requests, mode))
    }

    fn alter_records(&self, changes: Vec<RecordChange>) -> LocalFuture<'_, Result<(), Refused>> {
        Box::pin(metadata_records::alter(self, changes))
    }
}
