//! DescribeCluster (KIP-700, KIP-919): the brokers, or the controllers. An administrator counts machines, so a broker is named
//! once, whatever addresses its cores have.

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{BrokerId, ClusterImage, Endpoint, QuorumState, Voter};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};

use crate::apis::admin::quorum;
use crate::apis::{Handled, Request, errors};
use crate::cluster::nodes;

/// KIP-919: what the request asks for, and what the listener is for.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeClusterRequest = request.decode()?;
    let quorum = quorum::state(&request.shard).await;
    let image = request.shard.image.current();
    let listener = &*request.listener;
    let checked = check_endpoint_type(&quorum, &image, listener, message.endpoint_type)
        .and_then(|()| authorize(&request, message.endpoint_type));
    if let Err((error_code, text)) = checked {
        return request.answer(&DescribeClusterResponse {
            error_code,
            error_message: Some(&text),
            ..Default::default()
        });
    }
    let (controller_id, brokers) = match message.endpoint_type {
        CONTROLLERS => controllers(&quorum, &image, listener),
        _ => (request.shard.broker().0, brokers(&image, listener, message.include_fenced_brokers)),
    };
    request.answer(&DescribeClusterResponse {
        endpoint_type: message.endpoint_type,
        cluster_id: image.cluster_id(),
        controller_id,
        brokers,
        cluster_authorized_operations: request.authorized_operations(
            message.include_cluster_authorized_operations,
            Resource::CLUSTER,
        ),
        ..Default::default()
    })
}

/// KIP-919: anyone may list the brokers, but only administrators the controllers.
fn authorize(request: &Request, endpoint_type: i8) -> Result<(), (ErrorCode, String)> {
    if endpoint_type == BROKERS {
        return Ok(());
    }
    request.require(Operation::Alter, Resource::CLUSTER).map_err(errors::with_message)
}

/// Refuses who asks a listener of brokers for controllers, and the other way round. A broker that is
/// alone has one listener for both.
fn check_endpoint_type(
    quorum: &QuorumState,
    image: &ClusterImage,
    listener: &str,
    asked: i8,
) -> Result<(), (ErrorCode, String)> {
    // A broker that is no controller is a member too, with its inter-broker listener.
    let voters = quorum.members.iter().filter(|member| member.votes);
    let mut endpoints = voters.flat_map(|member| &member.member.endpoints);
    let is_brokers = image.brokers().any(|broker| nodes::endpoint(broker, listener).is_some());
    let is_controllers = endpoints.clone().next().is_none()
        || endpoints.clone().any(|endpoint| endpoint.listener == listener);
    let is_for_both = is_brokers && is_controllers;
    let found = match endpoints.any(|endpoint| endpoint.listener == listener) {
        true => CONTROLLERS,
        false => BROKERS,
    };
    let name = |endpoint_type| if endpoint_type == BROKERS { "BROKER" } else { "CONTROLLER" };
    match asked {
        BROKERS | CONTROLLERS if is_for_both || asked == found => Ok(()),
        BROKERS | CONTROLLERS => {
            let text = format!(
                "The request was sent to an endpoint of type {}, but we wanted an endpoint of type {}",
                name(found),
                name(asked)
            );
            Err((ErrorCode::MISMATCHED_ENDPOINT_TYPE, text))
        }
        _ => {
            let text = format!("Unsupported endpoint type {asked}");
            Err((ErrorCode::UNSUPPORTED_ENDPOINT_TYPE, text))
        }
    }
}

fn brokers<'a>(
    image: &'a ClusterImage,
    listener: &str,
    include_fenced: bool,
) -> Vec<DescribeClusterBroker<'a>> {
    let shown = image.brokers().filter(|broker| include_fenced || !broker.fenced);
    let brokers = shown.filter_map(|broker| {
        let endpoint = nodes::endpoint(broker, listener)?;
        Some(DescribeClusterBroker {
            rack: broker.rack.as_deref(),
            is_fenced: broker.fenced,
            ..node(broker.id, endpoint)
        })
    });
    brokers.collect()
}

/// Returns the active controller, -1 for none, and all that can be reached.
fn controllers<'a>(
    quorum: &'a QuorumState,
    image: &'a ClusterImage,
    listener: &str,
) -> (i32, Vec<DescribeClusterBroker<'a>>) {
    let controller = |voter: &'a Voter| {
        let id = BrokerId(voter.member.node);
        let own = voter.member.endpoints.iter().find(|endpoint| endpoint.listener == listener);
        // One that is alone is reached as the broker that it is.
        let endpoint = own.or_else(|| nodes::endpoint(image.broker(id)?, listener))?;
        Some(node(id, endpoint))
    };
    let controllers: Vec<_> = quorum.members.iter().filter_map(controller).collect();
    let active = quorum.active.map_or(-1, |active| active.0);
    let is_shown = controllers.iter().any(|node| node.broker_id == active);
    (if is_shown { active } else { -1 }, controllers)
}

fn node(id: BrokerId, endpoint: &Endpoint) -> DescribeClusterBroker<'_> {
    DescribeClusterBroker {
        broker_id: id.0,
        host: &endpoint.host,
        port: i32::from(endpoint.port),
        ..Default::default()
    }
}
