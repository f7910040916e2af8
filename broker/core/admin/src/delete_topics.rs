//! DeleteTopics (KIP-4, KIP-516).

use std::collections::BTreeMap;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_controller::{ClusterImage, Command, Outcome};
use ringlane_wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse,
};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;
use tracing::warn;

use crate::deleted_topics;
use crate::errors;
use crate::node::{ControllerUnavailable, Mode, Node};
use crate::request::{Handled, Request};

/// The first version whose clients know that deletion can be disabled.
const DISABLED_FROM: i16 = 3;

/// The first version whose clients know THROTTLING_QUOTA_EXCEEDED (KIP-599).
const THROTTLED_FROM: i16 = 5;

const UNDECIDED: &str = "timed out waiting for the controller";

type EntryResult = Result<TopicId, (ErrorCode, String)>;

/// A topic as the request names it, and what becomes of it.
struct Asked {
    name: Option<String>,
    id: Uuid,
    fate: EntryResult,
}

impl Asked {
    fn is_unknown(&self) -> bool {
        let unknown = [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::UNKNOWN_TOPIC_ID];
        matches!(&self.fate, Err((code, _)) if unknown.contains(code))
    }
}

pub(crate) async fn handle(request: Request<'_>) -> Handled {
    let node = request.node;
    let message: DeleteTopicsRequest = request.decode()?;
    let image = node.image();
    let mut asked = asked_of(&request, &image, &message);
    if asked.iter().any(Asked::is_unknown) {
        // Another broker may have created it, and the image here may be old.
        match node.catch_up().await {
            Ok(()) => asked = asked_of(&request, &node.image(), &message),
            Err(_) => asked.iter_mut().filter(|asked| asked.is_unknown()).for_each(|asked| {
                asked.fate = refuse(ErrorCode::REQUEST_TIMED_OUT, UNDECIDED);
            }),
        }
    }
    if !node.config().delete_topic_enable {
        let code = match request.version {
            ..DISABLED_FROM => ErrorCode::INVALID_REQUEST,
            _ => ErrorCode::TOPIC_DELETION_DISABLED,
        };
        asked.iter_mut().for_each(|asked| asked.fate = refuse(code, "Topic deletion is disabled."));
    }
    let image = node.image();
    for asked in &mut asked {
        let topic = asked.fate.as_ref().ok().and_then(|id| image.topic_by_id(*id));
        let Some(topic) = topic else { continue };
        if let Some(reason) = node.forbids_deletion(&image, topic) {
            asked.fate = refuse(ErrorCode::POLICY_VIOLATION, reason);
            continue;
        }
        let charged = request.caller.charge_mutation(topic.partitions.len(), THROTTLED_FROM).await;
        if let Err(refused) = charged {
            asked.fate = Err(refused);
        }
    }
    delete(&request, &mut asked).await;
    let responses = asked.iter().map(|asked| {
        let (error_code, error_message) = match &asked.fate {
            Ok(_) => (ErrorCode::NONE, None),
            Err((code, text)) => (*code, Some(text.as_str())),
        };
        let name = asked.name.as_deref();
        let topic = asked.fate.as_ref().ok().and_then(|id| image.topic_by_id(*id));
        let details = || {
            let mut details = json!({ "topic_id": asked.id.to_string() });
            // Whoever undoes the deletion needs these, and nothing else keeps them.
            if let Some(topic) = topic {
                details["partitions"] = topic.partitions.len().into();
                details["replication_factor"] = topic.replication_factor().into();
                details["settings"] = json!(topic.configs);
            }
            details
        };
        request.caller.audit(Resource::topic(name.unwrap_or_default()), error_code, &details);
        DeletableTopicResult { name, topic_id: asked.id, error_code, error_message }
    });
    request.answer(&DeleteTopicsResponse { responses: responses.collect(), ..Default::default() })
}

fn refuse(code: ErrorCode, text: &str) -> EntryResult {
    Err((code, text.to_owned()))
}

/// Returns each requested topic once. A topic that is named twice is not deleted, as the client may
/// have meant another one (`ControllerApis.deleteTopics`).
fn asked_of(request: &Request, image: &ClusterImage, message: &DeleteTopicsRequest) -> Vec<Asked> {
    let by_name = message.topic_names.iter().map(|name| (Some(*name), Uuid::ZERO));
    let by_state = message.topics.iter().map(|topic| (topic.name, topic.topic_id));
    let mut times_named = BTreeMap::new();
    for named in by_name.chain(by_state) {
        *times_named.entry(named).or_insert(0) += 1;
    }
    let mut asked: Vec<Asked> = Vec::with_capacity(times_named.len());
    let mut found = BTreeMap::new();
    for ((name, id), times) in times_named {
        let topic = authorize(request, name, id, find(image, name, id, times));
        let before = topic.fate.as_ref().ok().and_then(|id| found.insert(*id, asked.len()));
        match before {
            Some(before) => {
                let text = "The provided topic name maps to an ID that was already supplied.";
                asked[before].fate = refuse(ErrorCode::INVALID_REQUEST, text);
            }
            None => asked.push(topic),
        }
    }
    asked
}

/// Denies a deletion, unless the principal may delete on the cluster or the topic. Without Describe
/// it learns neither whether `name` exists nor which topic has `id`.
fn authorize(request: &Request, name: Option<&str>, id: Uuid, found: Asked) -> Asked {
    let is_invalid = found.fate.is_err() && !found.is_unknown();
    if is_invalid || request.caller.is_allowed(Operation::Delete, Resource::CLUSTER) {
        return found;
    }
    let Some(topic) = found.name.as_deref().map(Resource::topic) else { return found };
    let denied = || Err(errors::with_message(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    if request.caller.require(Operation::Describe, topic).is_err() {
        return Asked { name: name.map(str::to_owned), id, fate: denied() };
    }
    if found.is_unknown() || request.caller.require(Operation::Delete, topic).is_ok() {
        return found;
    }
    Asked { name: found.name, id, fate: denied() }
}

fn find(image: &ClusterImage, name: Option<&str>, id: Uuid, times: usize) -> Asked {
    let invalid = |text| Err((ErrorCode::INVALID_REQUEST, text));
    let unknown = |code: ErrorCode| (code, code.message());
    let topic = match (name, id.is_zero()) {
        (None, true) => invalid("Neither topic name nor id were specified."),
        (Some(_), false) => invalid("You may not specify both topic name and topic id."),
        (Some(_), true) if times > 1 => invalid("Duplicate topic name."),
        (None, false) if times > 1 => invalid("Duplicate topic id."),
        (Some(name), true) => {
            image.topic(name).ok_or_else(|| unknown(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
        }
        (None, false) => {
            let topic = image.topic_by_id(TopicId(id.0));
            topic.ok_or_else(|| unknown(ErrorCode::UNKNOWN_TOPIC_ID))
        }
    };
    match topic {
        Ok(topic) => {
            Asked { name: Some(topic.name.clone()), id: Uuid(topic.id.0), fate: Ok(topic.id) }
        }
        Err((code, text)) => Asked { name: name.map(str::to_owned), id, fate: refuse(code, text) },
    }
}

/// It precedes the deletion, because a client may create the topic again right after that.
async fn remember(node: &dyn Node, ids: &[TopicId]) -> Result<(), ControllerUnavailable> {
    let (image, now_ms) = (node.image(), node.reactor().wall_clock_ms());
    let topics = Vec::from_iter(ids.iter().filter_map(|id| Some(&**image.topic_by_id(*id)?)));
    let changes = deleted_topics::remember((&image, &node.settings(&image)), &topics, now_ms);
    if changes.is_empty() {
        return Ok(());
    }
    match node.alter_records(changes).await {
        // Deleting topics is a way out of full metadata, so it must still work.
        Err((ErrorCode::POLICY_VIOLATION, reason)) => {
            warn!("if a client creates the deleted topics again, they get the defaults: {reason}");
            Ok(())
        }
        result => result.map_err(|_| ControllerUnavailable),
    }
}

async fn delete(request: &Request<'_>, asked: &mut [Asked]) {
    let ids = asked.iter().filter_map(|asked| asked.fate.as_ref().ok().copied());
    let ids: Vec<TopicId> = ids.collect();
    if ids.is_empty() {
        return;
    }
    let outcome = match remember(request.node, &ids).await {
        Ok(()) => request.node.decide(Mode::Carry, Command::DeleteTopics(ids)).await,
        Err(unavailable) => Err(unavailable),
    };
    let mut results = match outcome {
        Ok(Outcome::TopicsDeleted(results)) => results.into_iter(),
        _ => Vec::new().into_iter(),
    };
    for asked in asked.iter_mut().filter(|asked| asked.fate.is_ok()) {
        asked.fate = match results.next() {
            Some(Ok(_name)) => continue,
            Some(Err(error)) => Err((errors::of_command(&error), error.to_string())),
            None => refuse(ErrorCode::REQUEST_TIMED_OUT, UNDECIDED),
        };
    }
}
