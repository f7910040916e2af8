//! The calls that create, list, rotate and revoke webhook endpoints, and count their deliveries.

use std::collections::BTreeMap;
use std::future::ready;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Operation, Principal, Resource, matching};
use ringlane_client::webhooks::{
    BrokerDeliveries, CreateEndpoint, Deliveries, DescribeDeliveries, EndpointInfo, ListEndpoints,
    RevokeEndpoint, RotateEndpoint,
};
use ringlane_controller::ClusterImage;
use ringlane_rest::Endpoint;
use ringlane_wire::ErrorCode;
use serde_json::{Value, json};

use super::preconditions::{Failure, catch_up};
use crate::apis::{Request, metadata_records};
use crate::security::{Session, endpoints};
use crate::shard::{CONTROLLER_SHARD, Shard};

/// How often a change starts over after a concurrent one.
const RETRIES_MAX: usize = 8;
/// Without a controller, a listing shows what this broker knows.
const LIST_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn list(
    request: &Request,
    _: ListEndpoints,
) -> Result<Vec<EndpointInfo>, Failure> {
    _ = request.shard.reactor.timeout(LIST_CATCH_UP_TIMEOUT, catch_up(request)).await;
    let (image, mut all) = (request.shard.image.current(), Vec::new());
    for (name, endpoint) in endpoints::all(&image) {
        all.push(describe(request, name, &endpoint));
        request.shard.reactor.yield_if_due().await;
    }
    Ok(all)
}

pub(super) async fn deliveries(
    request: &Request,
    _: DescribeDeliveries,
) -> Result<BrokerDeliveries, Failure> {
    let (shard, mut response) = (&request.shard, BrokerDeliveries::default());
    let url = |shard: &Rc<Shard>| ready(shard.rest.endpoints_url.borrow().clone());
    response.url = shard.router.call(shard, CONTROLLER_SHARD, url).await;
    response.endpoints = deliveries_of_broker(shard).await;
    Ok(response)
}

/// Returns the sum over all shards, for each endpoint that has got a request.
pub(crate) async fn deliveries_of_broker(shard: &Rc<Shard>) -> BTreeMap<String, Deliveries> {
    let own = |shard: &Rc<Shard>| ready(shard.rest.proxy().map(|proxy| proxy.deliveries()));
    let mut all = BTreeMap::<String, Deliveries>::new();
    for (name, part) in shard.router.call_all(shard, own).await.into_iter().flatten().flatten() {
        all.entry(name).or_default().add(&part);
    }
    all
}

pub(super) async fn create(
    request: &Request,
    call: CreateEndpoint,
) -> Result<EndpointInfo, Failure> {
    let CreateEndpoint { name, topic, principal, scheme, .. } = &call;
    let plan = |image: &ClusterImage, now_ms| {
        let new = Endpoint::new(&call, now_ms).map_err(invalid)?;
        if Principal::parse(principal).is_none_or(|parsed| matches!(parsed.name(), "" | "*")) {
            return Err(invalid("Specify exactly one principal, such as User:github."));
        }
        matching::check_principal(principal).map_err(invalid)?;
        if image.topic(topic).is_none() {
            let text = format!("There is no topic {topic:.249}; create it first.");
            return Err((ErrorCode::RESOURCE_NOT_FOUND, text));
        }
        match endpoints::find(image, name) {
            Some(existing) if !existing.is_same(&new) => {
                let text = format!("The endpoint {name} already exists; rotate or revoke it.");
                Err((ErrorCode::DUPLICATE_RESOURCE, text))
            }
            existing => Ok(existing.unwrap_or(new)),
        }
    };
    let details = json!({
        "create_endpoint": name, "topic": topic, "writes_as": principal, "scheme": scheme,
    });
    audit(request, put(request, name, &plan).await, &details)
}

pub(super) async fn rotate(
    request: &Request,
    call: RotateEndpoint,
) -> Result<EndpointInfo, Failure> {
    let name = &call.name;
    let plan = |image: &ClusterImage, now_ms| {
        let absent =
            || (ErrorCode::RESOURCE_NOT_FOUND, format!("There is no endpoint {name:.249}."));
        let mut endpoint = endpoints::find(image, name).ok_or_else(absent)?;
        endpoint.rotate(&call, now_ms).map_err(invalid)?;
        Ok(endpoint)
    };
    let details = json!({ "rotate_endpoint": name, "keep_old_ms": call.keep_old_ms });
    audit(request, put(request, name, &plan).await, &details)
}

pub(super) async fn revoke(request: &Request, call: RevokeEndpoint) -> Result<bool, Failure> {
    catch_up(request).await?;
    let Some(change) = endpoints::delete(&request.shard.image.current(), &call.name) else {
        return Ok(false);
    };
    let result = metadata_records::alter(request, vec![change]).await;
    audit(request, result.map(|()| true), &json!({ "revoke_endpoint": call.name }))
}

/// Stores the endpoint that `plan` derives from the latest image and the time.
async fn put(
    request: &Request,
    name: &str,
    plan: &dyn Fn(&ClusterImage, i64) -> Result<Endpoint, Failure>,
) -> Result<EndpointInfo, Failure> {
    let mut retries = 0;
    loop {
        catch_up(request).await?;
        let image = request.shard.image.current();
        let endpoint = plan(&image, request.shard.reactor.wall_clock_ms())?;
        let change = endpoints::put(&image, name, &endpoint);
        match metadata_records::alter(request, vec![change]).await {
            Err((ErrorCode::INVALID_UPDATE_VERSION, _)) if retries < RETRIES_MAX => retries += 1,
            result => return result.map(|()| describe(request, name, &endpoint)),
        }
    }
}

fn describe(request: &Request, name: &str, endpoint: &Endpoint) -> EndpointInfo {
    let shard = &request.shard;
    let mut info = endpoint.describe(name, shard.reactor.wall_clock_ms());
    let listener = shard.config.inter_broker_listener().into();
    let session = Session {
        principal: Principal::parse(&info.principal).unwrap_or_else(Principal::anonymous),
        ..Session::anonymous((Ipv4Addr::UNSPECIFIED, 0).into(), listener)
    };
    let allowed = shard.authorizer.allowed(&session, Resource::topic(&info.topic));
    info.may_write = !shard.authorizer.is_enabled() || allowed.contains(Operation::Write);
    info.is_topic_missing = shard.image.current().topic(&info.topic).is_none();
    info
}

fn audit<T>(request: &Request, result: Result<T, Failure>, details: &Value) -> Result<T, Failure> {
    let code = result.as_ref().map_or_else(|failure| failure.0, |_| ErrorCode::NONE);
    request.audit(Resource::CLUSTER, code, || details.clone());
    result
}

fn invalid(problem: impl ToString) -> Failure {
    (ErrorCode::INVALID_REQUEST, problem.to_string())
}
