//! FindCoordinator (KIP-699): the node that coordinates a group, a transactional id or a share
//! partition. Creates the internal topic on first use.

use ringlane_acl::{Operation, Resource};
use ringlane_share::state::StateKey;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};

use crate::apis::{Handled, Request, coordinators, isolated};
use crate::cluster::{features, nodes};
use crate::coordinator::{self, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};

/// Key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
/// The first version with that key type.
const SHARE_FROM: i16 = 6;

/// Where a coordinator is, or why nobody can say.
struct Place {
    node_id: i32,
    host: String,
    port: i32,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let message: FindCoordinatorRequest = request.decode()?;
    isolated::limit_lookups(&request)?;
    let keys = match request.version {
        0..=3 => vec![message.key],
        _ => message.coordinator_keys.clone(),
    };
    let mut places = Vec::with_capacity(keys.len());
    for key in &keys {
        places.push(find(&request, message.key_type, key).await);
    }
    if request.version <= 3 {
        return request.answer(&single(&places[0]));
    }
    let coordinators = keys.iter().zip(&places).map(|(key, place)| coordinator(key, place));
    request.answer(&FindCoordinatorResponse {
        coordinators: coordinators.collect(),
        ..Default::default()
    })
}

/// Returns the coordinator of `key`. The empty group id has one, too: consumers that assign
/// partitions to themselves may keep their offsets under it.
async fn find(request: &Request, key_type: i8, key: &str) -> Result<Place, ErrorCode> {
    let shard = &request.shard;
    let (topic, resource) = match key_type {
        GROUP => (OFFSETS_TOPIC, Resource::group(key)),
        TRANSACTION => (TRANSACTIONS_TOPIC, Resource::transactional_id(key)),
        SHARE if request.version >= SHARE_FROM => (SHARE_STATE_TOPIC, Resource::CLUSTER),
        _ => return Err(ErrorCode::INVALID_REQUEST),
    };
    let operation = if key_type == SHARE { Operation::ClusterAction } else { Operation::Describe };
    request.require(operation, resource)?;
    if key_type == SHARE {
        StateKey::parse(key).ok_or(ErrorCode::INVALID_REQUEST)?;
        features::require_share_groups(shard)?;
    }
    if key_type == TRANSACTION && key.is_empty() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    coordinators::ensure_topic(shard, topic).await;
    let image = shard.image.current();
    let index = coordinator::partition_of(&image, topic, key)?;
    let partition = image.partition(topic, index).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let node = nodes::leader_node(&image, partition, &request.listener);
    let node = node.filter(|_| !isolated::hides_leader(shard, partition));
    let node = node.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let (host, port) = (node.endpoint.host.clone(), i32::from(node.endpoint.port));
    Ok(Place { node_id: node.id, host, port })
}

fn single(place: &Result<Place, ErrorCode>) -> FindCoordinatorResponse<'_> {
    match place {
        Ok(place) => FindCoordinatorResponse {
            node_id: place.node_id,
            host: &place.host,
            port: place.port,
            error_message: None,
            ..Default::default()
        },
        Err(error_code) => FindCoordinatorResponse {
            error_code: *error_code,
            error_message: Some(error_code.message()),
            node_id: -1,
            port: -1,
            ..Default::default()
        },
    }
}

fn coordinator<'a>(key: &'a str, place: &'a Result<Place, ErrorCode>) -> Coordinator<'a> {
    let single = single(place);
    Coordinator {
        key,
        node_id: single.node_id,
        host: single.host,
        port: single.port,
        error_code: single.error_code,
        error_message: single.error_message,
    }
}
