//! Sends an administrative request to the broker that can carry it out.

use ringlane_wire::{ApiKey, ErrorCode, Request};

use crate::client::{Client, CoordinatorType};
use crate::cluster;
use crate::connection::Connection;
use crate::error::{Error, ErrorResponse};
use crate::metadata::NodeId;
use crate::response_frame::ResponseFrame;

/// Where a request goes.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    /// To any broker.
    Any,
    /// To this broker.
    Broker(NodeId),
    /// To the leader of this topic's partition.
    Leader(&'a str, i32),
    /// To the coordinator of this transactional id.
    Transaction(&'a str),
}

/// Sends `request` once, for changes that must not be repeated and errors that are final.
///
/// # Errors
/// The target is unknown or does not respond.
pub async fn call_once(
    client: &Client,
    target: Target<'_>,
    request: &impl Request,
) -> Result<ResponseFrame, Error> {
    connect(client, target).await?.call(request).await
}

/// Sends `request`, and retries while the call or `read` returns a retriable error.
///
/// # Errors
/// That of the last attempt.
pub async fn call<T>(
    client: &Client,
    target: Target<'_>,
    request: &impl Request,
    read: impl Fn(&ResponseFrame) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut retry = client.call_retry();
    loop {
        match call_once(client, target, request).await.and_then(|frame| read(&frame)) {
            Ok(value) => return Ok(value),
            Err(error) => retry.after(error).await?,
        }
        let topic = if let Target::Leader(topic, _) = target { Some(topic) } else { None };
        // If this fails, the next attempt reports the cause.
        let _ = client.refresh(topic.as_slice()).await;
    }
}

/// Returns the ids of the brokers that are not fenced, in order.
///
/// # Errors
/// No broker responds.
pub async fn live_brokers(client: &Client) -> Result<Vec<NodeId>, Error> {
    let brokers = cluster::describe(client).await?.brokers;
    Ok(brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect())
}

async fn connect(client: &Client, target: Target<'_>) -> Result<Connection, Error> {
    match target {
        Target::Any => client.any_broker().await,
        Target::Broker(id) => client.connection(id).await,
        Target::Leader(topic, index) => {
            client.connection(leader(client, topic, index).await?).await
        }
        Target::Transaction(id) => client.coordinator(CoordinatorType::Transaction, id).await,
    }
}

async fn leader(client: &Client, topic: &str, index: i32) -> Result<NodeId, Error> {
    let info = client.topic(topic).await?;
    let Some(partition) = usize::try_from(index).ok().and_then(|at| info.partitions.get(at)) else {
        return Err(Error::Invalid(format!("{topic} has no partition {index}")));
    };
    partition.leader.ok_or_else(|| {
        Error::Refused(ErrorResponse {
            address: "the cluster".into(),
            api_key: ApiKey::Metadata,
            subject: format!("{topic}-{index}"),
            code: ErrorCode::LEADER_NOT_AVAILABLE,
            message: None,
        })
    })
}
