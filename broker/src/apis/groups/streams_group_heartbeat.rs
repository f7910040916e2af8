//! StreamsGroupHeartbeat (KIP-1071): a stream thread's membership. It also creates the internal
//! topics of the application, as that thread's principal.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::streams::{self, Heartbeat, Response, Status};
use ringlane_coordinator::group::{Error, Groups};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use ringlane_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use crate::apis::admin::delegated;
use crate::apis::{Handled, Request, groups};
use crate::cluster::{features, topic_creation};
use crate::coordinator::internal_topic;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: StreamsGroupHeartbeatRequest = request.decode()?;
    match heartbeat(&request, &message).await {
        Ok(response) => request.answer(&response.to_wire(message.member_id)),
        Err(error) => request.answer(&StreamsGroupHeartbeatResponse {
            error_code: error.code,
            error_message: error.detail(),
            ..Default::default()
        }),
    }
}

async fn heartbeat(
    request: &Request,
    message: &StreamsGroupHeartbeatRequest<'_>,
) -> Result<Response, Error> {
    features::require_streams_groups(&request.shard)?;
    request.require(Operation::Read, Resource::group(message.group_id))?;
    let host = format!("/{}", request.session.address.ip());
    let heartbeat = Heartbeat::new(message, &request.client_id, &host)?;
    heartbeat.topics().try_for_each(|topic| check_topic(request, topic))?;
    let act = move |groups: &mut Groups, now| streams::heartbeat(groups, &heartbeat, now);
    let mut response = groups::write(&request.shard, message.group_id, act).await?;
    if request.version == 0 {
        // These clients throw on a status that they do not know.
        response.statuses.remove(&Status::MissingClientTags);
    }
    if !response.missing_topics.is_empty() {
        Box::pin(create_missing_topics(request, &mut response)).await;
    }
    Ok(response)
}

fn check_topic(request: &Request, name: &str) -> Result<(), Error> {
    if !topic_creation::is_legal_name(name) || internal_topic(name).is_some() {
        let text = format!(
            "The topology uses an invalid topic name or an internal topic of the broker: {name}"
        );
        return Err(Error::new(ErrorCode::STREAMS_INVALID_TOPOLOGY, text));
    }
    Ok(request.require(Operation::Describe, Resource::topic(name))?)
}

/// A failure goes into the status, and the next heartbeat tries again.
async fn create_missing_topics(request: &Request, response: &mut Response) {
    let topics = response.missing_topics.iter().map(|(name, topic)| {
        let configs = topic.configs.iter();
        CreatableTopic {
            name,
            num_partitions: topic.partitions,
            replication_factor: if topic.replication_factor == 0 {
                -1
            } else {
                topic.replication_factor
            },
            assignments: Vec::new(),
            configs: configs
                .map(|(name, it)| CreatableTopicConfig { name, value: Some(it) })
                .collect(),
        }
    });
    let topics = Vec::from_iter(topics);
    if let Err(cause) = ringlane_admin::ensure_topics(delegated::lend(request), &topics).await {
        let status = response.statuses.entry(Status::MissingInternalTopics).or_default();
        status.push_str("; ");
        status.extend(cause.chars().take(1000));
    }
}
