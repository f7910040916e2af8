//! Asks the target for the conditions of a run, once its topics exist.

use std::collections::BTreeSet;
use std::time::Duration;

use ringlane_client::{Client, ConfigEntry, NodeId, cluster};
use ringlane_properties::Properties;
use ringlane_wire::ApiKey;
use ringlane_wire::messages::ApiVersionsRequest;

use super::breakdown::CORE_STRIDE;
use crate::conditions::{Conditions, inter_broker_protocol, kafka_release, setting};

/// A broker that takes longer to name its release is left out.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// What the set-up has learned of the target.
pub(super) struct Target<'a> {
    pub(super) client: &'a Client,
    pub(super) is_ringlane: bool,
    pub(super) topic: &'a str,
    /// Empty if the user may not read them.
    pub(super) topic_settings: &'a [ConfigEntry],
    pub(super) broker_settings: &'a [ConfigEntry],
}

/// `properties` are those of the generator's clients.
pub(super) async fn survey(target: Target<'_>, properties: &Properties) -> Conditions {
    let Target { client, is_ringlane, topic, topic_settings, broker_settings } = target;
    let broker = |node: NodeId| if is_ringlane { node % CORE_STRIDE } else { node };
    let brokers = BTreeSet::from_iter(client.brokers().iter().map(|node| broker(node.id)));
    let mut versions = BTreeSet::new();
    for &broker in &brokers {
        let asked = client.reactor().timeout(VERSION_TIMEOUT, version(client, broker, is_ringlane));
        versions.extend(asked.await.ok().flatten());
    }
    let protocol = client.dialer().protocol();
    // GSSAPI is the default of Kafka's clients.
    let mechanism = properties.non_empty("sasl.mechanism").unwrap_or("GSSAPI");
    let first = client.known_topic(topic).and_then(|topic| topic.partitions.first().cloned());
    let minimum = setting(topic_settings, "min.insync.replicas");
    Conditions {
        security_protocol: protocol.name().to_owned(),
        sasl_mechanism: protocol.has_sasl().then(|| mechanism.to_owned()),
        inter_broker_protocol: inter_broker_protocol(broker_settings),
        brokers: brokers.len(),
        versions: versions.into_iter().collect(),
        replicas: first.map_or(0, |partition| partition.replicas.len()),
        min_insync_replicas: minimum.and_then(|text| text.parse().ok()),
    }
}

async fn version(client: &Client, broker: NodeId, is_ringlane: bool) -> Option<String> {
    if is_ringlane {
        let version = match client.supports(ApiKey::Manage).await {
            Ok(true) => cluster::version(client, broker).await.ok(),
            _ => None,
        };
        return Some(version.map_or_else(|| "ringlane".into(), |it| format!("ringlane {it}")));
    }
    let request = ApiVersionsRequest {
        client_software_name: "ringlane-bench",
        client_software_version: env!("CARGO_PKG_VERSION"),
        ..Default::default()
    };
    let frame = client.connection(broker).await.ok()?.call(&request).await.ok()?;
    let response = frame.decode::<ApiVersionsRequest<'_>>().ok()?;
    let feature = response.supported_features.iter().find(|it| it.name == "metadata.version")?;
    Some(kafka_release(feature.max_version))
}
