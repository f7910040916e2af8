//! Reads and changes the settings of topics, brokers, loggers, and client metrics subscriptions.

use std::collections::BTreeMap;

use ringlane_properties::{HIDDEN, is_secret, is_sensitive};
use ringlane_wire::Request;
use ringlane_wire::messages::describe_configs::DescribeConfigsResource;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
};
use serde_json::{Value, json};

use crate::route::{self, Target};
use crate::{Client, Connection, Error, NodeId, ResponseFrame};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
/// The resource type of a client metrics subscription.
pub const CLIENT_METRICS: i8 = 16;
/// The resource type of a group.
pub const GROUP: i8 = 32;

const SET: i8 = 0;
const DELETE: i8 = 1;

/// A value that a setting has from one source.
#[derive(Clone)]
pub(crate) struct Layer {
    /// It may be a name with another unit, such as `log.retention.hours`.
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) source: &'static str,
}

/// Something that has settings.
pub struct Resource {
    resource_type: i8,
    name: String,
    target: Target<'static>,
    /// Takes the place of `target`.
    controller: Option<Connection>,
}

impl Resource {
    /// One broker, or the defaults of all.
    pub fn broker(id: Option<NodeId>) -> Self {
        let name = id.map(|id| id.to_string()).unwrap_or_default();
        Self {
            resource_type: BROKER,
            name,
            target: id.map_or(Target::Any, Target::Broker),
            controller: None,
        }
    }

    /// The log levels of a broker.
    pub fn loggers(id: NodeId) -> Self {
        Self { resource_type: BROKER_LOGGER, ..Self::broker(Some(id)) }
    }

    /// The settings of a topic.
    pub fn topic(name: &str) -> Self {
        Self { resource_type: TOPIC, ..Self::subscription(name) }
    }

    /// A client metrics subscription.
    pub fn subscription(name: &str) -> Self {
        Self {
            resource_type: CLIENT_METRICS,
            name: name.to_owned(),
            target: Target::Any,
            controller: None,
        }
    }

    /// Sends its requests to a controller, and so needs no broker.
    #[must_use]
    pub fn through(self, controller: Connection) -> Self {
        Self { controller: Some(controller), ..self }
    }

    async fn call<T>(
        &self,
        client: &Client,
        request: &impl Request,
        read: impl Fn(&ResponseFrame) -> Result<T, Error>,
    ) -> Result<T, Error> {
        match &self.controller {
            Some(connection) => read(&connection.call(request).await?),
            None => route::call(client, self.target, request, read).await,
        }
    }

    /// Returns `name`, `value`, `source` and `read_only` of each setting, by name.
    pub async fn describe(&self, client: &Client) -> Result<Vec<Value>, Error> {
        let resources = vec![DescribeConfigsResource {
            resource_type: self.resource_type,
            resource_name: &self.name,
            configuration_keys: None,
        }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let described = self.call(client, &request, |frame| {
            let mut rows = Vec::new();
            for mut result in frame.decode::<DescribeConfigsRequest<'_>>()?.results {
                frame.check(result.error_code, &self.name, result.error_message)?;
                result.configs.sort_by_key(|config| config.name);
                rows.extend(result.configs.iter().map(|config| {
                    // Kafka's brokers and older ones do not recognise every URL with credentials.
                    let has_secret =
                        |value| !is_secret(config.name) && is_sensitive(config.name, value);
                    let is_hidden = config.is_sensitive || config.value.is_some_and(has_secret);
                    let value = if is_hidden { Some(HIDDEN) } else { config.value };
                    json!({
                        "name": config.name, "value": value, "read_only": config.read_only,
                        "source": source(config.config_source),
                    })
                }));
            }
            Ok(rows)
        });
        described.await
    }

    /// Returns every value that each of `keys` has, the one in force first.
    pub(crate) async fn layers(
        &self,
        client: &Client,
        keys: &[&str],
    ) -> Result<BTreeMap<String, Vec<Layer>>, Error> {
        let resources = vec![DescribeConfigsResource {
            resource_type: self.resource_type,
            resource_name: &self.name,
            configuration_keys: Some(keys.to_vec()),
        }];
        let request =
            DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
        let described = self.call(client, &request, |frame| {
            let mut all = BTreeMap::new();
            for result in frame.decode::<DescribeConfigsRequest<'_>>()?.results {
                frame.check(result.error_code, &self.name, result.error_message)?;
                for config in result.configs {
                    let layers = config.synonyms.iter().filter_map(|it| {
                        let (name, value) = (it.name.to_owned(), it.value?.to_owned());
                        Some(Layer { name, value, source: source(it.source) })
                    });
                    all.insert(config.name.to_owned(), layers.collect());
                }
            }
            Ok(all)
        });
        described.await
    }

    /// Returns those of `keys` that Ringlane documents as having no effect.
    pub async fn without_effect(
        &self,
        client: &Client,
        keys: Vec<&str>,
    ) -> Result<Vec<String>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let resources = vec![DescribeConfigsResource {
            resource_type: self.resource_type,
            resource_name: &self.name,
            configuration_keys: Some(keys),
        }];
        let request =
            DescribeConfigsRequest { resources, include_documentation: true, ..Default::default() };
        let described = self.call(client, &request, |frame| {
            let results = frame.decode::<DescribeConfigsRequest<'_>>()?.results;
            let ignored = results.iter().flat_map(|result| &result.configs).filter(|config| {
                config.documentation.is_some_and(|text| text.starts_with("No effect:"))
            });
            Ok(ignored.map(|config| config.name.to_owned()).collect())
        });
        described.await
    }

    /// Applies all changes or none.
    pub async fn alter(
        &self,
        client: &Client,
        set: &[(String, String)],
        unset: &[String],
    ) -> Result<(), Error> {
        let set = set.iter().map(|(name, value)| (name, SET, Some(value.as_str())));
        let configs = set.chain(unset.iter().map(|name| (name, DELETE, None))).map(
            |(name, config_operation, value)| AlterableConfig { name, config_operation, value },
        );
        let resources = vec![AlterConfigsResource {
            resource_type: self.resource_type,
            resource_name: &self.name,
            configs: configs.collect(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let altered = self.call(client, &request, |frame| {
            let results = frame.decode::<IncrementalAlterConfigsRequest<'_>>()?.responses;
            results
                .iter()
                .try_for_each(|it| frame.check(it.error_code, &self.name, it.error_message))
        });
        altered.await
    }
}

/// Returns the subscriptions, or the groups that have settings of their own.
pub async fn names(client: &Client, resource_type: i8) -> Result<Vec<String>, Error> {
    let request = ListConfigResourcesRequest { resource_types: vec![resource_type] };
    let subject = if resource_type == GROUP { "the groups" } else { "the subscriptions" };
    let listed = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<ListConfigResourcesRequest>()?;
        frame.check(response.error_code, subject, None)?;
        // Version 0 lists subscriptions, whatever was asked for.
        let wanted =
            response.config_resources.iter().filter(|it| it.resource_type == resource_type);
        Ok(wanted.map(|it| it.resource_name.to_owned()).collect())
    });
    listed.await
}

/// Names a code of Kafka's `ConfigSource`.
fn source(code: i8) -> &'static str {
    match code {
        2 | 6 => "broker",
        3 => "cluster",
        4 => "startup",
        5 => "default",
        _ => "other",
    }
}
