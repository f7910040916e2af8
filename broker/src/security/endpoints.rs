//! The webhook endpoints in the cluster image.

use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};
use ringlane_rest::Endpoint;

const KIND: RecordKind = RecordKind::WEBHOOK_ENDPOINTS;
const VERSION: u16 = 0;

pub(crate) fn find(image: &ClusterImage, name: &str) -> Option<Endpoint> {
    decode(image.record(KIND, name.as_bytes())?)
}

pub(crate) fn all(image: &ClusterImage) -> impl Iterator<Item = (&str, Endpoint)> {
    image.records(KIND).filter_map(|(key, value)| Some((str::from_utf8(key).ok()?, decode(value)?)))
}

/// Returns the names of the endpoints that write as one of the selected users.
pub(crate) fn of_users(image: &ClusterImage, is_selected: &dyn Fn(&str) -> bool) -> Vec<String> {
    let is_theirs = |it: &Endpoint| it.principal().strip_prefix("User:").is_some_and(is_selected);
    all(image).filter(|(_, endpoint)| is_theirs(endpoint)).map(|(name, _)| name.into()).collect()
}

/// Returns a change that fails if the endpoint is no longer as in `image`, so that a rotation
/// cannot undo a concurrent revocation.
pub(crate) fn put(image: &ClusterImage, name: &str, endpoint: &Endpoint) -> RecordChange {
    let bytes = serde_json::to_vec(endpoint).expect("an endpoint is JSON");
    RecordChange::put(KIND, name.into(), RecordValue { version: VERSION, bytes })
        .expecting(image.record(KIND, name.as_bytes()).cloned())
}

/// Returns `None` if there is no such endpoint.
pub(crate) fn delete(image: &ClusterImage, name: &str) -> Option<RecordChange> {
    image.record(KIND, name.as_bytes()).map(|_| RecordChange::delete(KIND, name.into()))
}

/// An endpoint in the layout of a later release admits nobody here.
fn decode(value: &RecordValue) -> Option<Endpoint> {
    serde_json::from_slice(&value.bytes).ok().filter(|_| value.version == VERSION)
}
