//! ConsumerGroupHeartbeat (KIP-848, KIP-1082): the only request of a consumer group's membership.

use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_coordinator::group::consumer::{self, Access, Heartbeat, Pattern};
use ringlane_coordinator::group::{Error, Groups, HeartbeatResponse, Partitions};
use ringlane_wire::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use ringlane_wire::{ErrorCode, Uuid};

use super::members::authorize_subscription;
use crate::apis::{Handled, Request, groups};
use crate::cluster::features;
use crate::coordinator::matching_topics;
use crate::security::Session;
use crate::shard::Shard;

/// Bounds the work of one heartbeat.
const OWNED_PARTITIONS_MAX: usize = 250_000;

/// How long a response waits that changes a member's partitions because of its new subscription.
///
/// librdkafka fails for good if `unsubscribe` is called between such a response and the next poll,
/// and applications often make several calls in a row. Kafka's slower responses mostly come after
/// the last one.
const RESUBSCRIBE_PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ConsumerGroupHeartbeatRequest = request.decode()?;
    let member_id = member_id(&request, &message);
    let result = heartbeat(&request, &message, &member_id).await;
    if is_resubscription(&message) && result.as_ref().is_ok_and(|done| done.assignment.is_some()) {
        request.shard.reactor.sleep(RESUBSCRIBE_PAUSE).await;
    }
    match result {
        Ok(response) => request.answer(&ConsumerGroupHeartbeatResponse {
            member_id: Some(&member_id),
            member_epoch: response.member_epoch,
            heartbeat_interval_ms: response.heartbeat_interval_ms,
            assignment: response.assignment.map(assignment),
            ..Default::default()
        }),
        Err(error) => request.answer(&ConsumerGroupHeartbeatResponse {
            error_code: error.code,
            error_message: error.detail(),
            ..Default::default()
        }),
    }
}

/// A member repeats its subscription only with all other fields, after an error.
fn is_resubscription(message: &ConsumerGroupHeartbeatRequest) -> bool {
    let has_subscription =
        message.subscribed_topic_names.is_some() || message.subscribed_topic_regex.is_some();
    message.member_epoch > 0 && has_subscription && message.rebalance_timeout_ms == -1
}

/// In version 0 a joining member may leave the choice of its id to the broker.
fn member_id(request: &Request, message: &ConsumerGroupHeartbeatRequest) -> String {
    if request.version > 0 || message.member_epoch != 0 || !message.member_id.is_empty() {
        return message.member_id.to_owned();
    }
    let reactor = &request.shard.reactor;
    let random = u128::from(reactor.random_u64()) << 64 | u128::from(reactor.random_u64());
    Uuid(random.to_be_bytes()).to_string()
}

async fn heartbeat(
    request: &Request,
    message: &ConsumerGroupHeartbeatRequest<'_>,
    member_id: &str,
) -> Result<HeartbeatResponse, Error> {
    features::require_consumer_groups(&request.shard)?;
    let topics = message.subscribed_topic_names.as_deref();
    let heartbeat = Heartbeat {
        topics: authorize_subscription(request, message.group_id, topics)?,
        pattern: resolve(&request.shard, message.subscribed_topic_regex).await?,
        group_id: message.group_id.to_owned(),
        member_id: member_id.to_owned(),
        member_epoch: message.member_epoch,
        instance_id: message.instance_id.map(str::to_owned),
        rack_id: message.rack_id.map(str::to_owned),
        client_id: request.client_id.to_string(),
        client_host: format!("/{}", request.session.address.ip()),
        rebalance_timeout_ms: Some(message.rebalance_timeout_ms).filter(|ms| *ms != -1),
        assignor: message.server_assignor.map(str::to_owned),
        owned: message.topic_partitions.as_deref().map(owned).transpose()?,
    };
    heartbeat.validate()?;
    let (principal, address) = (request.session.principal.clone(), request.session.address);
    let act = move |shard: &Shard, groups: &mut Groups, now| {
        // ACLs depend on the principal and its address only.
        let session = Session { principal, ..Session::anonymous(address, Rc::default()) };
        let may_describe = |topic: &str| {
            shard.authorizer.allowed(&session, Resource::topic(topic)).contains(Operation::Describe)
        };
        let generation = shard.authorizer.generation();
        consumer::heartbeat(
            groups,
            heartbeat,
            Access { generation, may_describe: &may_describe },
            now,
        )
    };
    groups::write_on_shard(&request.shard, message.group_id, act).await
}

/// Validates and matches a pattern on another thread: compiling one can take milliseconds.
async fn resolve(shard: &Shard, text: Option<&str>) -> Result<Option<Pattern>, Error> {
    let Some(text) = text.filter(|text| !text.is_empty()).map(str::to_owned) else {
        return Ok(text.map(|_| Pattern::default()));
    };
    let image = shard.image.current();
    let resolved = shard.reactor.compute(move || match matching_topics(&image, &text) {
        Some(matches) => Ok(Some(Pattern { text, matches, metadata_version: image.version() })),
        None => {
            let message = format!("`{text}` is not a valid regular expression in RE2 syntax.");
            Err(Error::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message))
        }
    });
    resolved.await.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?
}

fn owned(topics: &[TopicPartitions]) -> Result<Partitions, Error> {
    if topics.iter().map(|it| it.partitions.len().max(1)).sum::<usize>() > OWNED_PARTITIONS_MAX {
        let message = format!("A member can own at most {OWNED_PARTITIONS_MAX} partitions.");
        return Err(Error::invalid_request(message));
    }
    let mut owned = Partitions::new();
    for topic in topics {
        owned.entry(TopicId(topic.topic_id.0)).or_default().extend(&topic.partitions);
    }
    Ok(owned)
}

fn assignment(partitions: Partitions) -> Assignment {
    let topics = partitions.into_iter().map(|(id, partitions)| TopicPartitions {
        topic_id: Uuid(id.0),
        partitions: partitions.into_iter().collect(),
    });
    Assignment { topic_partitions: topics.collect() }
}
