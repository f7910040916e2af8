//! ApiVersions (KIP-35, KIP-511, KIP-584): the APIs and features that this broker has.

use bytes::Bytes;
use ringlane_wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use ringlane_wire::{ApiKey, EncodeError, ErrorCode, frame};

use crate::apis::peer::Software;
use crate::apis::{Handled, Request, TABLE, listeners};
use crate::cluster::{features, nodes};
use crate::shard::Shard;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ApiVersionsRequest = request.decode()?;
    let names = [message.client_software_name, message.client_software_version];
    let error_code = if request.version >= 3 && !names.into_iter().all(is_printable) {
        ErrorCode::INVALID_REQUEST
    } else {
        let [name, version] = names.map(str::to_owned);
        *request.peer.software.borrow_mut() = Software { name, version };
        check_destination(&request.shard, &message)
    };
    let image = request.shard.image.current();
    // KAFKA-17492: clients that send a version below 4 throw on a range that starts at 0.
    let supported =
        features::SUPPORTED.iter().filter(|feature| request.version >= 4 || feature.first > 0);
    let supported = supported.map(|feature| SupportedFeatureKey {
        name: feature.name,
        min_version: feature.first,
        max_version: feature.last,
    });
    let finalized = features::SUPPORTED.iter().map(|feature| {
        let level = features::level(&image, feature);
        let (max_version_level, min_version_level) = (level, level);
        FinalizedFeatureKey { name: feature.name, max_version_level, min_version_level }
    });
    request.answer(&ApiVersionsResponse {
        error_code,
        api_keys: served(&request),
        supported_features: supported.collect(),
        finalized_features_epoch: i64::try_from(image.version()).unwrap_or(i64::MAX),
        // Level 0 means disabled. Kafka omits such a feature, and older clients throw on it.
        finalized_features: finalized.filter(|feature| feature.max_version_level > 0).collect(),
        ..Default::default()
    })
}

/// KIP-1242: a client that says where it means to be, by cluster and node, is told when it is elsewhere.
fn check_destination(shard: &Shard, message: &ApiVersionsRequest) -> ErrorCode {
    const NO_NODE: i32 = -1;
    let image = shard.image.current();
    match (message.cluster_id, message.node_id) {
        (None, NO_NODE) => ErrorCode::NONE,
        (None, _) | (_, NO_NODE) => ErrorCode::INVALID_REQUEST,
        (Some(cluster), node)
            if cluster == image.cluster_id()
                && nodes::broker_of(&image, node) == Some(shard.broker()) =>
        {
            ErrorCode::NONE
        }
        _ => ErrorCode::REBOOTSTRAP_REQUIRED,
    }
}

/// KIP-511: a client's name and version can be logged and label a metric. Kafka's pattern is
/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`.
fn is_printable(text: &str) -> bool {
    let alphanumeric = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(alphanumeric)
        && text.ends_with(alphanumeric)
        && text.chars().all(|c| alphanumeric(c) || "-.".contains(c))
}

/// The answer to a version that is not served: in version 0, with the versions of ApiVersions alone.
pub(crate) fn unsupported(correlation_id: i32) -> Result<Vec<Bytes>, EncodeError> {
    let response = ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: vec![row(ApiKey::ApiVersions)],
        ..Default::default()
    };
    frame::encode_response(0, correlation_id, &response)
}

fn served(request: &Request) -> Vec<ApiVersion> {
    // Other clients have no use for Ringlane's own API, and may reject a key that they don't know.
    let is_own = request.peer.software.borrow().is_ringlane();
    // A controller listener has no brokers to name, and a client would wait for them for ever.
    // Without Metadata, it fails at once, as it does with Kafka.
    let is_controllers = request.shard.config.is_controller_listener(&request.listener);
    let is_hidden = |key| key == ApiKey::Manage || (key == ApiKey::Metadata && is_controllers);
    let keys = TABLE.iter().map(|api| api.key).filter(|key| is_own || !is_hidden(*key));
    keys.filter(|key| listeners::serves(&request.shard, &request.peer, *key)).map(row).collect()
}

fn row(key: ApiKey) -> ApiVersion {
    let versions = key.versions();
    // librdkafka takes a Produce that starts above 0 for a broker without compression, so Kafka lists it from 0 and
    // closes the connection on versions 0 to 2 (KIP-896).
    let min_version = if key == ApiKey::Produce { 0 } else { *versions.start() };
    ApiVersion { api_key: key.code(), min_version, max_version: *versions.end() }
}
