//! Administrative calls for which Kafka has no API. Each is a name and a JSON body in a `Manage`
//! request. A field that is added to a released call needs `#[serde(default)]`.

use std::time::Duration;

use ringlane_reactor::join_all;
use ringlane_wire::ApiKey;
use ringlane_wire::messages::ManageRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::Client;
use crate::cluster;
use crate::error::Error;
use crate::metadata::NodeId;
use crate::response_frame::ResponseFrame;

/// The arguments of a call.
pub trait Call: Serialize + DeserializeOwned {
    /// Its name on the wire: `subject.verb`.
    const NAME: &str;
    /// Whether the response may be so large that a shard has no time to encode it.
    const IS_LARGE: bool = false;
    /// What it returns.
    type Response: Serialize + DeserializeOwned + Send + 'static;
}

/// Sends `call` to any broker. Retriable errors are retried, so a call must be idempotent.
///
/// # Errors
/// `Unsupported` from Kafka and from older releases, `Refused` with the broker's reason.
pub async fn call<C: Call>(client: &Client, call: &C) -> Result<C::Response, Error> {
    decode::<C>(&send(client, C::NAME, &encode(call)?).await?)
}

/// Sends `call` once to the broker `node`.
///
/// # Errors
/// As [`call`], or the broker is unreachable.
pub async fn call_node<C: Call>(
    client: &Client,
    node: NodeId,
    call: &C,
) -> Result<C::Response, Error> {
    let body = encode(call)?;
    let request = ManageRequest { name: C::NAME, body: &body };
    decode::<C>(&client.connection(node).await?.call(&request).await?)
}

/// What the brokers of a cluster have responded.
pub struct Responses<T> {
    /// Of those that did, in order of their ids.
    pub responses: Vec<(NodeId, T)>,
    /// The live brokers that have failed, or not responded in time.
    pub failed: Vec<(NodeId, Error)>,
    /// The brokers that were not asked.
    pub fenced: Vec<NodeId>,
}

/// Sends `call` once to every live broker, and waits up to `timeout` for each.
///
/// # Errors
/// When the brokers cannot be listed, or all of them fail.
pub async fn call_brokers<C: Call>(
    client: &Client,
    timeout: Duration,
    call: &C,
) -> Result<Responses<C::Response>, Error> {
    ask_brokers(client, async |node| call_node_within(client, node, timeout, call).await).await
}

/// Like [`call_brokers`], with any exchange.
pub(crate) async fn ask_brokers<T>(
    client: &Client,
    ask: impl AsyncFn(NodeId) -> Result<T, Error>,
) -> Result<Responses<T>, Error> {
    let mut brokers = cluster::describe(client).await?.brokers;
    brokers.sort_by_key(|broker| broker.id);
    let (fenced, live): (Vec<_>, Vec<_>) = brokers.into_iter().partition(|it| it.is_fenced);
    if live.iter().any(|broker| client.brokers().iter().all(|known| known.id != broker.id)) {
        client.refresh(&[]).await?;
    }
    let results = join_all(live.iter().map(|broker| Box::pin(ask(broker.id))).collect()).await;
    let (mut responses, mut failed) = (Vec::new(), Vec::new());
    for (broker, result) in live.iter().zip(results) {
        match result {
            Ok(response) => responses.push((broker.id, response)),
            Err(error) => failed.push((broker.id, error)),
        }
    }
    if let Some((_, error)) = failed.pop_if(|_| responses.is_empty()) {
        return Err(error);
    }
    Ok(Responses { responses, failed, fenced: fenced.iter().map(|broker| broker.id).collect() })
}

pub(crate) async fn call_node_within<C: Call>(
    client: &Client,
    node: NodeId,
    timeout: Duration,
    call: &C,
) -> Result<C::Response, Error> {
    client.reactor().timeout(timeout, call_node(client, node, call)).await.unwrap_or_else(|_| {
        let address = format!("broker {node}").into();
        Err(Error::TimedOut { address, api_key: ApiKey::Manage, after: timeout })
    })
}

/// Returns the body of the request for `call`.
///
/// # Errors
/// `Invalid` if it has no JSON form.
pub fn encode<C: Call>(call: &C) -> Result<Vec<u8>, Error> {
    serde_json::to_vec(call).map_err(|error| Error::Invalid(error.to_string()))
}

/// Returns the result in the response to a call.
///
/// # Errors
/// `Refused` with the broker's reason, or `Protocol`.
pub fn decode<C: Call>(answer: &ResponseFrame) -> Result<C::Response, Error> {
    serde_json::from_slice(body(answer, C::NAME)?).map_err(|error| Error::Protocol {
        address: answer.address().clone(),
        reason: format!("its response to {} cannot be decoded: {error}", C::NAME),
    })
}

async fn send(client: &Client, name: &str, arguments: &[u8]) -> Result<ResponseFrame, Error> {
    let request = ManageRequest { name, body: arguments };
    client.call_any(&request, |answer| body(answer, name).map(|_| answer.clone())).await
}

fn body<'a>(answer: &'a ResponseFrame, name: &str) -> Result<&'a [u8], Error> {
    let response = answer.decode::<ManageRequest<'_>>()?;
    answer.check(response.error_code, name, response.error_message)?;
    Ok(response.body)
}
