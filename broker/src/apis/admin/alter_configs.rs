//! AlterConfigs: replaces all settings of topics and brokers. Clients older than KIP-339 use it.
//! It is carried out as an IncrementalAlterConfigs that sets what is named and deletes the rest.

use bytes::Bytes;
use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{AlterConfigsRequest, IncrementalAlterConfigsRequest, alter_configs};
use ringlane_wire::{ApiKey, Message, Writer};

use super::configs::{self, BROKER, CLIENT_METRICS, GROUP, TOPIC};
use super::incremental_alter_configs;
use crate::apis::{Handled, Request};
use crate::client_metrics::KEYS;
use crate::config::{GroupSettings, stored_names};
use crate::shard::Shard;

/// Operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(crate) async fn handle(request: Request) -> Handled {
    // The answers of both APIs have the same form, each flexible from its last version on.
    let version = i16::from(ApiKey::AlterConfigs.is_flexible(request.version));
    let frame = incremental(&request, version)?;
    let key = ApiKey::IncrementalAlterConfigs;
    let request = Request { key, version, frame, body_start: 0, ..request };
    incremental_alter_configs::handle(request).await
}

/// Returns the request as an IncrementalAlterConfigs of `version`, without a header.
fn incremental(request: &Request, version: i16) -> Result<Bytes, crate::apis::Refusal> {
    let message: AlterConfigsRequest = request.decode()?;
    let image = request.shard.image.current();
    let resources = message.resources.iter();
    let resources = resources.map(|resource| replacement(&request.shard, &image, resource));
    let message = IncrementalAlterConfigsRequest {
        resources: resources.collect(),
        validate_only: message.validate_only,
    };
    let mut writer = Writer::new();
    message.encode(&mut writer, version)?;
    Ok(writer.finish().concat().into())
}

fn replacement<'a>(
    shard: &Shard,
    image: &'a ClusterImage,
    resource: &alter_configs::AlterConfigsResource<'a>,
) -> AlterConfigsResource<'a> {
    let (resource_type, resource_name) = (resource.resource_type, resource.resource_name);
    let present = match resource_type {
        TOPIC => image.topic(resource_name).map(|topic| &topic.configs),
        BROKER if resource_name.is_empty() => Some(image.broker_configs(None)),
        BROKER if configs::is_own_name(shard, image, resource_name) => {
            Some(image.broker_configs(Some(BrokerId(shard.config.node_id))))
        }
        _ => None,
    };
    let is_named = |key: &str| resource.configs.iter().any(|config| config.name == key);
    let set = resource.configs.iter().map(|config| AlterableConfig {
        name: config.name,
        config_operation: SET,
        value: config.value,
    });
    let rest = present.into_iter().flat_map(|configs| configs.keys()).map(String::as_str);
    let rest = rest.filter(|key| stored_names::is_setting(key));
    let of_metrics = if resource_type == CLIENT_METRICS { KEYS } else { &[] };
    let rest = rest.chain(of_metrics.iter().copied());
    let of_group = if resource_type == GROUP { GroupSettings::SETTINGS } else { &[] };
    let rest = rest.chain(of_group.iter().map(|setting| setting.name));
    let deleted = rest.filter(|key| !is_named(key)).map(|key| AlterableConfig {
        name: key,
        config_operation: DELETE,
        value: None,
    });
    AlterConfigsResource { resource_type, resource_name, configs: set.chain(deleted).collect() }
}
