//! The handlers of the APIs that administer topics, settings and replicas. They read the cluster
//! image and give commands to the controller, through [`Node`], and know nothing of shards. So they
//! are compiled beside the broker, and with less optimisation.
//!
//! Only the broker uses this crate. It has no stable API.

mod alter_configs;
mod alter_partition_reassignments;
mod broker_loggers;
mod config_operations;
mod configs;
mod create_partitions;
mod create_topics;
mod delete_topics;
pub mod deleted_topics;
mod describe_configs;
mod elect_leaders;
pub mod errors;
pub mod forecast;
mod group_configs;
mod incremental_alter_configs;
mod list_config_resources;
mod list_partition_reassignments;
mod node;
mod other_broker_configs;
pub mod replication_defaults;
mod request;
pub mod rules;
mod security_configs;
mod subscriptions;
pub mod topic_creation;
mod unregister_broker;

use ringlane_reactor::LocalFuture;
use ringlane_wire::ApiKey;
use ringlane_wire::messages::create_topics::CreatableTopic;

pub use node::{ControllerUnavailable, Decision, Mode, Node, brokers_of};
pub use request::{Caller, Handled, Malformed, Request, Response};

/// Handles a request of the API `key`.
///
/// # Panics
/// If this crate has no handler for `key`.
// An `async fn` is compiled in each crate that awaits it. Behind these boxes it is compiled here.
#[inline(never)]
pub fn handle(key: ApiKey, request: Request<'_>) -> LocalFuture<'_, Handled> {
    match key {
        ApiKey::AlterConfigs => Box::pin(alter_configs::handle(request)),
        ApiKey::AlterPartitionReassignments => {
            Box::pin(alter_partition_reassignments::handle(request))
        }
        ApiKey::CreatePartitions => Box::pin(create_partitions::handle(request)),
        ApiKey::CreateTopics => Box::pin(create_topics::handle(request)),
        ApiKey::DeleteTopics => Box::pin(delete_topics::handle(request)),
        ApiKey::DescribeConfigs => Box::pin(describe_configs::handle(request)),
        ApiKey::ElectLeaders => Box::pin(elect_leaders::handle(request)),
        ApiKey::IncrementalAlterConfigs => Box::pin(incremental_alter_configs::handle(request)),
        ApiKey::ListConfigResources => Box::pin(list_config_resources::handle(request)),
        ApiKey::ListPartitionReassignments => {
            Box::pin(list_partition_reassignments::handle(request))
        }
        ApiKey::UnregisterBroker => Box::pin(unregister_broker::handle(request)),
        _ => panic!("{} has no handler in this crate", key.name()),
    }
}

/// Creates topics for another API, with the checks, the quota and the audit of CreateTopics. A
/// topic that exists is no error. Otherwise the error is a message for the client.
#[inline(never)]
pub fn ensure_topics<'a>(
    request: Request<'a>,
    topics: &'a [CreatableTopic<'a>],
) -> LocalFuture<'a, Result<(), String>> {
    Box::pin(async move { create_topics::ensure(&request, topics).await })
}
