//! The settings of a topic or a broker, with their documentation.

use ringlane_client::configs::Resource;
use ringlane_client::loss::{self, Defaults};
use ringlane_client::{ConfigSource, Connection};
use ringlane_properties::{in_unit_of_setting, meaning, months_warning};
use ringlane_wire::messages::DescribeConfigsRequest;
use ringlane_wire::messages::describe_configs::DescribeConfigsResource;
use serde::{Deserialize, Serialize};

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const CLUSTER_DEFAULT_SOURCE: i8 = 3;

#[derive(Serialize)]
struct Setting<'a> {
    name: &'a str,
    value: Option<&'a str>,
    source: &'static str,
    is_read_only: bool,
    is_sensitive: bool,
    documentation: Option<&'a str>,
}

/// Returns the resource's type and name, and whom to ask: only a broker knows its own settings.
async fn resource(context: &Context) -> Result<(i8, &str, Connection), ApiError> {
    if let Some(topic) = context.query.get("topic") {
        return Ok((TOPIC, topic, context.client.any_broker().await?));
    }
    context.client.refresh(&[]).await?;
    let connection = context.client.connection(context.number("broker")?).await?;
    Ok((BROKER, context.text("broker")?, connection))
}

pub(super) async fn describe(context: Context) -> Reply {
    let (resource_type, resource_name, connection) = resource(&context).await?;
    let resources =
        vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys: None }];
    let request =
        DescribeConfigsRequest { resources, include_synonyms: false, include_documentation: true };
    let frame = connection.call(&request).await?;
    let mut settings = Vec::new();
    for result in frame.decode::<DescribeConfigsRequest<'_>>()?.results {
        frame.check(result.error_code, resource_name, result.error_message)?;
        settings.extend(result.configs.iter().map(|config| Setting {
            name: config.name,
            value: config.value,
            source: source_name(config.config_source),
            is_read_only: config.read_only,
            is_sensitive: config.is_sensitive,
            documentation: config.documentation,
        }));
    }
    settings.sort_by_key(|setting| (setting.source == "default", setting.name));
    Ok(Json::of(&settings))
}

fn source_name(code: i8) -> &'static str {
    match ConfigSource::from(code) {
        ConfigSource::Topic => "topic",
        ConfigSource::DynamicBroker if code == CLUSTER_DEFAULT_SOURCE => "cluster",
        ConfigSource::DynamicBroker => "broker",
        ConfigSource::StaticBroker => "startup",
        ConfigSource::Default | ConfigSource::Other(_) => "default",
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    name: String,
    /// `None` removes the override.
    value: Option<String>,
}

/// Settings as a person has typed them, in the form that brokers take.
#[derive(Default)]
pub(super) struct Typed {
    pub(super) set: Vec<(String, String)>,
    /// What each time and size means, in words.
    pub(super) meanings: Vec<String>,
    /// A retention time may have been meant as months.
    pub(super) is_doubtful: bool,
}

impl Typed {
    pub(super) fn read(settings: Vec<(String, String)>) -> Result<Self, ApiError> {
        let mut typed = Self::default();
        for (key, value) in settings {
            let invalid = |error| ApiError::invalid(format!("{key}={value}: {error}"));
            let number = in_unit_of_setting(&key, &value).map_err(invalid)?;
            typed.meanings.extend(meaning(&key, &value));
            typed.is_doubtful |= months_warning(&key, &value).is_some();
            typed.set.push((key, number.map_or(value, |number| number.to_string())));
        }
        Ok(typed)
    }
}

/// Responds with what the value means. It asks first if records would be deleted.
pub(super) async fn alter(context: Context) -> Reply {
    let (typed, unset) = match context.body()? {
        Change { name, value: Some(value) } => (Typed::read(vec![(name, value)])?, Vec::new()),
        Change { name, value: None } => (Typed::default(), vec![name]),
    };
    let (set, unset) = (&typed.set[..], &unset[..]);
    context.client.refresh(&[]).await?;
    let (resource, change) = match context.query.get("topic") {
        Some(topic) => (Resource::topic(topic), loss::Change::Alter { topic, set, unset }),
        None => {
            let broker = Some(context.number("broker")?);
            (Resource::broker(broker), loss::Change::Defaults(Defaults { broker, set, unset }))
        }
    };
    let losses = if context.is_confirmed() { Vec::new() } else { context.losses(change).await };
    if typed.is_doubtful || !losses.is_empty() {
        context.confirm(&[&typed.meanings[..], &losses].concat())?;
    }
    resource.alter(&context.client, set, unset).await?;
    Ok(Json::of(&typed.meanings))
}
