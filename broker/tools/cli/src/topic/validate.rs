//! Asks the cluster whether it would accept a change, so that a command with several changes makes
//! all or none.

use ringlane_client::route::{self, Target};
use ringlane_client::rules::{CheckTopics, PlannedTopic, Rule};
use ringlane_client::{Client, Error, NewTopic, manage};
use ringlane_wire::messages::create_partitions::CreatePartitionsTopic;
use ringlane_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, IncrementalAlterConfigsRequest,
};

const TOPIC: i8 = 2;
const SET: i8 = 0;
const DELETE: i8 = 1;
const TIMEOUT_MS: i32 = 30_000;

pub(crate) async fn settings(
    client: &Client,
    topic: &str,
    set: &[(String, String)],
    unset: &[String],
) -> Result<(), Error> {
    let set = set.iter().map(|(name, value)| (name, SET, Some(value.as_str())));
    let changes = set.chain(unset.iter().map(|name| (name, DELETE, None)));
    let configs = changes.map(|(name, config_operation, value)| AlterableConfig {
        name,
        config_operation,
        value,
    });
    let resource = AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: topic,
        configs: configs.collect(),
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: true };
    let checked = route::call(client, Target::Any, &request, |frame| {
        let results = frame.decode::<IncrementalAlterConfigsRequest<'_>>()?.responses;
        results.iter().try_for_each(|it| frame.check(it.error_code, topic, it.error_message))
    });
    checked.await
}

pub(crate) async fn partitions(client: &Client, name: &str, count: i32) -> Result<(), Error> {
    let topics = vec![CreatePartitionsTopic { name, count, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: true };
    let checked = route::call(client, Target::Any, &request, |frame| {
        let results = frame.decode::<CreatePartitionsRequest<'_>>()?.results;
        results.iter().try_for_each(|it| frame.check(it.error_code, name, it.error_message))
    });
    checked.await
}

pub(crate) async fn creation(client: &Client, topic: &NewTopic) -> Result<(), Error> {
    const BROKER_DEFAULT: i16 = -1;
    let configs =
        topic.configs.iter().map(|(name, value)| CreatableTopicConfig { name, value: Some(value) });
    let topics = vec![CreatableTopic {
        name: &topic.name,
        num_partitions: topic.partition_count.unwrap_or(BROKER_DEFAULT.into()),
        replication_factor: topic.replication_factor.unwrap_or(BROKER_DEFAULT),
        configs: configs.collect(),
        ..Default::default()
    }];
    let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: true };
    let checked = route::call(client, Target::Any, &request, |frame| {
        let results = frame.decode::<CreateTopicsRequest<'_>>()?.topics;
        results.iter().try_for_each(|it| frame.check(it.error_code, it.name, it.error_message))
    });
    checked.await
}

/// Checks `topics` together. `rules` replace the stored ones of their prefixes. Kafka has no rules.
pub(crate) async fn by_rules(
    client: &Client,
    rules: Vec<Rule>,
    topics: Vec<PlannedTopic>,
) -> Result<(), Error> {
    match manage::call(client, &CheckTopics { rules, topics }).await {
        Err(error) if error.is_unsupported() => Ok(()),
        checked => checked,
    }
}
