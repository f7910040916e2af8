//! IncrementalAlterConfigs (KIP-339): settings of topics, groups, this broker and all brokers.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_acl::Operation;
use ringlane_config::alterable::{Alterable, check_ignored, is_ignored_list};
use ringlane_config::cordons;
use ringlane_config::{BrokerConfig, TopicConfig, Type, check_commit, check_page_cache_default};
use ringlane_controller::{
    BrokerId, ClusterImage, Command, CommandError, ConfigAlteration, ConfigChange, ConfigResource,
    Outcome,
};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use serde_json::json;

use crate::config_operations::{APPEND, SUBTRACT, altered_list, not_a_list};
use crate::config_operations::{DELETE, SET};
use crate::configs::{self, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::errors;
use crate::errors::Refused;
use crate::node::{Mode, Node};
use crate::request::{Handled, Request};
use crate::subscriptions;
use crate::topic_creation;
use crate::{broker_loggers, group_configs};

/// Kafka's limit of a value. Every version of DescribeConfigs can carry this much.
const IGNORED_BYTES_MAX: usize = i16::MAX as usize;

pub(crate) async fn handle(request: Request<'_>) -> Handled {
    alter(request, request.decode()?).await
}

pub(crate) async fn alter(
    request: Request<'_>,
    message: IncrementalAlterConfigsRequest<'_>,
) -> Handled {
    let node = request.node;
    let mode = if message.validate_only { Mode::Validate } else { Mode::Carry };
    let image = node.image();
    // What the controller has not decided yet is `None`.
    let mut fates: Vec<Option<Result<(), Refused>>> = Vec::with_capacity(message.resources.len());
    let mut alterations = Vec::new();
    let mut times_named = BTreeMap::new();
    for resource in &message.resources {
        *times_named.entry((resource.resource_type, resource.resource_name)).or_insert(0) += 1;
    }
    for resource in &message.resources {
        let protected = configs::acl_resource(resource.resource_type, resource.resource_name);
        if times_named[&(resource.resource_type, resource.resource_name)] > 1 {
            let text = "Each resource must appear at most once.".to_owned();
            fates.push(Some(Err((ErrorCode::INVALID_REQUEST, text))));
        } else if let Err(error_code) = request.caller.require(Operation::AlterConfigs, protected) {
            fates.push(Some(Err(errors::with_message(error_code))));
        } else if resource.resource_type == GROUP {
            fates.push(Some(group_configs::alter(&request, resource, mode).await));
        } else if resource.resource_type == BROKER_LOGGER {
            fates.push(Some(broker_loggers::alter(node, resource, message.validate_only)));
        } else {
            let alteration = match resource.resource_type {
                CLIENT_METRICS => subscriptions::alteration(resource),
                _ => alteration(node, &image, resource, request.caller.is_at_controller()),
            };
            fates.push(alteration.map(|alteration| alterations.push(alteration)).err().map(Err));
        }
    }
    let mut results = decide(node, mode, alterations).await.into_iter();
    let fates = fates.into_iter().map(|fate| {
        fate.unwrap_or_else(|| match results.next() {
            Some(Ok(())) => Ok(()),
            Some(Err(error)) => Err((errors::of_command(&error), error.to_string())),
            None => {
                Err((ErrorCode::REQUEST_TIMED_OUT, "timed out waiting for the controller".into()))
            }
        })
    });
    let fates: Vec<Result<(), Refused>> = fates.collect();
    let responses = message.resources.iter().zip(&fates).map(|(resource, fate)| {
        let (error_code, error_message) = match fate {
            Ok(()) => (ErrorCode::NONE, None),
            Err((code, text)) => (*code, Some(text.as_str())),
        };
        if mode == Mode::Carry {
            audit(&request, resource, error_code);
        }
        if mode == Mode::Carry && fate.is_ok() {
            warn_of_ignored(resource);
        }
        let (resource_type, resource_name) = (resource.resource_type, resource.resource_name);
        AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
    });
    request.answer(&IncrementalAlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    })
}

fn warn_of_ignored(resource: &AlterConfigsResource) {
    let (kind, name) = (resource.resource_type, resource.resource_name);
    for config in resource.configs.iter().filter(|config| config.config_operation != DELETE) {
        configs::warn_if_ignored(kind, name, config.name, config.value.unwrap_or_default());
    }
}

fn audit(request: &Request, resource: &AlterConfigsResource, result: ErrorCode) {
    let (kind, name) = (resource.resource_type, resource.resource_name);
    let changes = resource.configs.iter().map(|config| {
        // The value of an unknown setting may be a secret.
        let is_unknown =
            kind == BROKER && matches!(Alterable::of(config.name), Alterable::Ignored(None));
        let value = config.value.filter(|_| config.config_operation != DELETE && !is_unknown);
        let mut change = configs::audited(config.name, value, result);
        let names = ["set", "delete", "append", "subtract"];
        change["operation"] = json!(names.get(config.config_operation as usize));
        change
    });
    let entity = match kind {
        TOPIC => "topic",
        BROKER => "broker",
        BROKER_LOGGER => "broker-logger",
        CLIENT_METRICS => "client-metrics",
        GROUP => "group",
        _ => "other",
    };
    request.caller.audit(configs::acl_resource(kind, name), result, &|| {
json!({ "entity_type": entity, "entity_name": name, "configs": Vec::from_iter(changes.clone()) })
});
}

/// What becomes of each alteration; nothing where the controller cannot decide.
async fn decide(
    node: &dyn Node,
    mode: Mode,
    alterations: Vec<ConfigAlteration>,
) -> Vec<Result<(), CommandError>> {
    if alterations.is_empty() {
        // All were refused: an empty command would cost a write of the controller's log.
        return Vec::new();
    }
    match node.decide(mode, Command::AlterConfigs(alterations)).await {
        Ok(Outcome::ConfigsAltered(results)) => results,
        _ => Vec::new(),
    }
}

fn alteration(
    node: &dyn Node,
    image: &ClusterImage,
    resource: &AlterConfigsResource,
    is_at_controller: bool,
) -> Result<ConfigAlteration, Refused> {
    let settings = node.settings(image);
    let target = target(node, image, resource, is_at_controller)?;
    let mut changes = Vec::with_capacity(resource.configs.len());
    let mut named = BTreeSet::new();
    for config in &resource.configs {
        if !named.insert(config.name) {
            let text = format!("Error due to duplicate config keys: {}", config.name);
            return Err((ErrorCode::INVALID_REQUEST, text));
        }
        let change = change(&target, config, &settings, image)?;
        if matches!((&target, &change), (ConfigResource::Broker(Some(_)), ConfigChange::Set { .. }))
            && is_cluster_wide(config.name)
        {
            let text = format!(
                "Cannot set {} for one broker, because one balancer serves the whole cluster: set \
                 it for all brokers",
                config.name
            );
            return Err((ErrorCode::INVALID_REQUEST, text));
        }
        changes.push(change);
    }
    if let ConfigResource::Topic(name) = &target {
        let overrides = overrides_after(image, name, &changes);
        TopicConfig::check_together(&settings, &overrides)
            .and_then(|()| node.check_topic(name, true, &overrides))
            .map_err(|text| (ErrorCode::INVALID_CONFIG, text))?;
    }
    let after = topic_config_after(node, image, &target, &changes);
    let is_default = matches!(target, ConfigResource::Broker(_));
    check_commit(&after, named.iter().copied())
        .and_then(|()| match is_default && !after.durable && named.contains("ringlane.durable") {
            true => check_page_cache_default(image),
            false => Ok(()),
        })
        .map_err(|text| (ErrorCode::INVALID_CONFIG, text))?;
    changes.extend(cordon_announcement(node, image, &target, &changes)?);
    Ok(ConfigAlteration { resource: target, changes })
}

/// The balancer runs on any one broker. Only its throttle is applied by each.
fn is_cluster_wide(key: &str) -> bool {
    key.strip_prefix("ringlane.balance.").is_some_and(|rest| rest != "throttled.rate")
}

/// Checks a change of `cordoned.log.dirs`. Returns what other brokers must learn together with it.
fn cordon_announcement(
    node: &dyn Node,
    image: &ClusterImage,
    target: &ConfigResource,
    changes: &[ConfigChange],
) -> Result<Option<ConfigChange>, Refused> {
    let key = cordons::SETTING;
    let invalid = |why: &str| (ErrorCode::INVALID_REQUEST, format!("Invalid {key}: {why}."));
    let Some(change) = changes.iter().find(|change| change.key() == key) else { return Ok(None) };
    let is_other =
        matches!(target, ConfigResource::Broker(Some(id)) if id.0 != node.config().node_id);
    let value = match (target, change) {
        (ConfigResource::Broker(id), ConfigChange::Set { value, .. }) if is_other => {
            let stored = image.broker_configs(*id).get(key).map_or("", String::as_str);
            if !cordons::is_subset(value, stored) {
                let (_, text) = invalid(
                    "to add a directory, send the request to that broker itself, because no other \
                     node knows its log directories",
                );
                return Err((ErrorCode::INVALID_CONFIG, text));
            }
            let is_unchanged = !stored.is_empty() && cordons::is_subset(stored, value);
            return Ok((!is_unchanged).then(|| cordons::announcement(false)));
        }
        _ if is_other => return Ok(Some(cordons::announcement(false))),
        (ConfigResource::Broker(Some(_)), ConfigChange::Set { value, .. }) => value.clone(),
        (ConfigResource::Broker(Some(_)), _) => node.config().show(key).unwrap_or_default(),
        (_, ConfigChange::Set { .. }) => {
            return Err(invalid("it must be set per broker, not as a cluster-wide default"));
        }
        _ => return Ok(None),
    };
    let directories = node.config().log_directories();
    cordons::check(&value, &directories).map_err(|why| invalid(&why))?;
    Ok(Some(cordons::announcement(cordons::covers_all(&value, &directories))))
}

/// Returns the settings that the topic would have, or for a broker the defaults of topics.
fn topic_config_after(
    node: &dyn Node,
    image: &ClusterImage,
    target: &ConfigResource,
    changes: &[ConfigChange],
) -> TopicConfig {
    let settings = node.settings(image);
    if let ConfigResource::Topic(name) = target {
        return TopicConfig::resolve(&settings, &overrides_after(image, name, changes));
    }
    let mut settings = BrokerConfig::clone(&settings);
    for change in changes {
        let (key, value) = match change {
            ConfigChange::Set { key, value } => (key, Some(value.clone())),
            ConfigChange::Delete { key } => (key, node.config().show(key)),
        };
        // Each value was checked by itself before.
        _ = value.map(|value| settings.set(key, &value));
    }
    TopicConfig::defaults(&settings)
}

fn target(
    node: &dyn Node,
    image: &ClusterImage,
    resource: &AlterConfigsResource,
    is_at_controller: bool,
) -> Result<ConfigResource, Refused> {
    let name = resource.resource_name;
    match resource.resource_type {
        TOPIC if name.is_empty() => {
            Err((ErrorCode::INVALID_REQUEST, "Default topic resources are not allowed.".into()))
        }
        TOPIC if !topic_creation::is_legal_name(name) => Err((
            ErrorCode::INVALID_TOPIC_EXCEPTION,
            format!("The topic '{name}' has an invalid name."),
        )),
        TOPIC if image.topic(name).is_none() => Err((
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            format!("The topic '{name}' does not exist."),
        )),
        TOPIC => Ok(ConfigResource::Topic(name.to_owned())),
        BROKER if name.is_empty() => Ok(ConfigResource::Broker(None)),
        BROKER if configs::is_own_name(node, image, name) => {
            Ok(ConfigResource::Broker(Some(BrokerId(node.config().node_id))))
        }
        // That node may be down, or locked by the very setting (KIP-919).
        BROKER if is_at_controller => {
            configs::node_named(image, name).map(|id| ConfigResource::Broker(Some(id)))
        }
        BROKER => Err((ErrorCode::INVALID_REQUEST, format!("Unexpected broker id {name}"))),
        other => Err((ErrorCode::INVALID_REQUEST, format!("Unsupported resource type: {other}"))),
    }
}

fn change(
    target: &ConfigResource,
    config: &AlterableConfig,
    settings: &BrokerConfig,
    image: &ClusterImage,
) -> Result<ConfigChange, Refused> {
    let key = config.name.to_owned();
    match (config.config_operation, config.value) {
        // Removing an unknown setting succeeds: MirrorMaker 2 removes every setting that the source
        // topic has not set.
        (DELETE, _) => Ok(ConfigChange::Delete { key }),
        (SET, Some(value)) => {
            // `ConfigDef.parseType` takes values without the spaces around them.
            let value = value.trim();
            check(target, &key, value, settings)?;
            Ok(ConfigChange::Set { key, value: value.to_owned() })
        }
        (SET | APPEND | SUBTRACT, None) => {
            Err((ErrorCode::INVALID_REQUEST, format!("Null value not supported for : {key}")))
        }
        (operation @ (APPEND | SUBTRACT), Some(words)) => {
            if !is_list(&key) {
                return Err((ErrorCode::INVALID_CONFIG, not_a_list(operation, &key)));
            }
            let value = altered_list(&current_value(target, &key, image), operation, words);
            check(target, &key, &value, settings)?;
            Ok(ConfigChange::Set { key, value })
        }
        (other, _) => Err((ErrorCode::INVALID_REQUEST, format!("Unknown operation {other}"))),
    }
}

/// The settings of a topic as they would be.
fn overrides_after(
    image: &ClusterImage,
    topic: &str,
    changes: &[ConfigChange],
) -> BTreeMap<String, String> {
    let mut overrides = image.topic(topic).map(|topic| topic.configs.clone()).unwrap_or_default();
    for change in changes {
        match change {
            ConfigChange::Set { key, value } => overrides.insert(key.clone(), value.clone()),
            ConfigChange::Delete { key } => overrides.remove(key),
        };
    }
    overrides
}

fn is_list(key: &str) -> bool {
    let mut settings = TopicConfig::SETTINGS.iter().chain(BrokerConfig::SETTINGS);
    settings.any(|setting| setting.name == key && setting.kind == Type::List)
        || is_ignored_list(key)
}

/// What is set for the target itself. Otherwise Kafka starts from the setting's default, not from
/// the value that the target inherits.
fn current_value(target: &ConfigResource, key: &str, image: &ClusterImage) -> String {
    let defaults = BrokerConfig::defaults();
    let (own, default) = match target {
        ConfigResource::Topic(name) => (
            image.topic(name).and_then(|topic| topic.configs.get(key).cloned()),
            TopicConfig::defaults(&defaults).show(key),
        ),
        ConfigResource::Broker(broker) => {
            (image.broker_configs(*broker).get(key).cloned(), defaults.show(key))
        }
    };
    own.or(default).unwrap_or_default()
}

fn check(
    target: &ConfigResource,
    key: &str,
    value: &str,
    settings: &BrokerConfig,
) -> Result<(), Refused> {
    match target {
        ConfigResource::Topic(_) => TopicConfig::check(key, value, settings)
            .map_err(|text| (ErrorCode::INVALID_CONFIG, text)),
        ConfigResource::Broker(broker) => check_of_broker(key, value, broker.is_none(), settings),
    }
}

fn check_of_broker(
    key: &str,
    value: &str,
    is_for_all_brokers: bool,
    settings: &BrokerConfig,
) -> Result<(), Refused> {
    let problem = match Alterable::of(key) {
        Alterable::Effective => settings.clone().set(key, value).err().flatten(),
        Alterable::Ignored(_) if key.len().max(value.len()) > IGNORED_BYTES_MAX => {
            let text = format!("A name or value cannot be longer than {IGNORED_BYTES_MAX} bytes.");
            return Err((ErrorCode::INVALID_CONFIG, text));
        }
        Alterable::Ignored(_) => check_ignored(key, value, is_for_all_brokers).err(),
        Alterable::ReadOnly => {
            // KIP-226: read-only settings are changed in the file, with a restart.
            let text = format!("Cannot update these configs dynamically: [{key}]");
            return Err((ErrorCode::INVALID_REQUEST, text));
        }
        Alterable::Refused(reason) => {
            let text = format!("Unknown broker config name: {key}: {reason}");
            return Err((ErrorCode::INVALID_CONFIG, text));
        }
    };
    // Not INVALID_CONFIG as for a topic (`ConfigAdminManager.validateBrokerConfigChange`).
    problem.map_or(Ok(()), |allowed| {
        let text = format!("Invalid value {value} for configuration {key}: {allowed}");
        Err((ErrorCode::INVALID_REQUEST, text))
    })
}
