//! Subscriptions to clients' metrics, as a resource with settings.

use ringlane_client_metrics::{KEYS, check, definition, stored_key, subscriptions_in};
use ringlane_config::{Setting, Type};
use ringlane_controller::{ClusterImage, ConfigAlteration, ConfigChange, ConfigResource};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::incremental_alter_configs::AlterConfigsResource;

use crate::config_operations::{DELETE, SET};
use crate::configs::{Entry, Source, entry_of};
use crate::errors::Refused;

/// Returns the settings of a subscription. As in Kafka, an unknown one has the defaults.
pub(crate) fn entries(image: &ClusterImage, name: &str) -> Result<Vec<Entry>, Refused> {
    if name.is_empty() {
        let text = "Client metrics subscription name must not be empty";
        return Err((ErrorCode::INVALID_REQUEST, text.to_owned()));
    }
    let own = subscriptions_in(image.broker_configs(None)).remove(name).unwrap_or_default();
    let entry = |&name: &&'static str| {
        let (kind, default) = definition(name);
        let setting = Setting { name, doc: "", kind, dynamic: true };
        match own.get(name) {
            Some(value) => {
                entry_of(setting, vec![(name, value.to_string(), Source::ClientMetrics)])
            }
            None => {
                Entry { setting, value: default, source: Source::Default, synonyms: Vec::new() }
            }
        }
    };
    Ok(KEYS.iter().map(entry).collect())
}

/// Returns what has to change for a subscription to have these settings.
pub(crate) fn alteration(resource: &AlterConfigsResource) -> Result<ConfigAlteration, Refused> {
    let name = resource.resource_name;
    if name.is_empty() {
        let text = "Subscription name can't be empty";
        return Err((ErrorCode::INVALID_REQUEST, text.to_owned()));
    }
    let mut changes = Vec::with_capacity(resource.configs.len());
    for config in &resource.configs {
        let key = stored_key(name, config.name);
        let value = config.value.unwrap_or_default().trim();
        let is_number = definition(config.name).0 == Type::Int;
        if config.config_operation == SET && is_number && value.parse::<i32>().is_err() {
            let key = config.name;
            let text = format!("Invalid value {value} for configuration {key}: must be a number");
            return Err((ErrorCode::INVALID_CONFIG, text));
        }
        let checked = match config.config_operation {
            SET => check(config.name, value),
            DELETE if KEYS.contains(&config.name) => Ok(()),
            DELETE => Err(format!("Unknown client metrics configuration: {}", config.name)),
            other => Err(format!("Operation {other} is not allowed for client metrics")),
        };
        checked.map_err(|text| (ErrorCode::INVALID_REQUEST, text))?;
        changes.push(match config.config_operation {
            SET => ConfigChange::Set { key, value: value.to_owned() },
            _ => ConfigChange::Delete { key },
        });
    }
    Ok(ConfigAlteration { resource: ConfigResource::Broker(None), changes })
}
