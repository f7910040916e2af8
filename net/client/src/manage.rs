//! Administrative calls for which Kafka has no API. Each is a name and a JSON body in a `Manage`
//! request. A field that is added to a released call needs `#[serde(default)]`.

use ringlane_wire::messages::ManageRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::Client;
use crate::error::Error;
use crate::metadata::NodeId;
use crate::response_frame::ResponseFrame;

/// The arguments of a call.
pub trait Call: Serialize + DeserializeOwned {
    /// Its name on the wire: `subject.verb`.
    const NAME: &str;
    /// What it returns.
    type Response: Serialize + DeserializeOwned;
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
