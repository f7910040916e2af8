//! CreatePartitions (KIP-195): more partitions for topics that exist.

use std::collections::BTreeMap;

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{ClusterImage, Command, NewPartitions, Outcome};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use serde_json::json;

use crate::errors::{self, EntryResult};
use crate::node::{Mode, Node, brokers_of};
use crate::request::{Handled, Request};

/// The first version whose clients know THROTTLING_QUOTA_EXCEEDED (KIP-599).
const THROTTLED_FROM: i16 = 3;

pub(crate) async fn handle(request: Request<'_>) -> Handled {
    let message: CreatePartitionsRequest = request.decode()?;
    let mode = if message.validate_only { Mode::Validate } else { Mode::Carry };
    let image = request.node.image();
    let mut by_name: BTreeMap<&str, Vec<&CreatePartitionsTopic>> = BTreeMap::new();
    for topic in &message.topics {
        by_name.entry(topic.name).or_default().push(topic);
    }
    let mut wanted = Vec::new();
    let mut refused: Vec<Option<EntryResult>> = Vec::with_capacity(by_name.len());
    for topics in by_name.values() {
        let charged = match topics[..] {
            [topic] => admit(&request, &image, topic).await.map(|()| topic),
            _ => Err((ErrorCode::INVALID_REQUEST, "Duplicate topic name.".to_owned())),
        };
        refused.push(match charged {
            Ok(topic) => {
                wanted.push(new_partitions(request.node, &image, topic));
                None
            }
            Err((code, text)) => Some((code, Some(text))),
        });
    }
    let mut created = create(&request, mode, wanted).await.into_iter();
    let fates = refused.into_iter().map(|refused| {
        let created = || created.next().unwrap_or((ErrorCode::REQUEST_TIMED_OUT, None));
        refused.unwrap_or_else(created)
    });
    let fates: Vec<EntryResult> = fates.collect();
    let results = by_name.keys().zip(&fates).map(|(&name, (error_code, text))| {
        let (error_code, error_message) = (*error_code, text.as_deref());
        if mode == Mode::Carry {
            let details = || json!({ "partitions": by_name[name][0].count });
            request.caller.audit(Resource::topic(name), error_code, &details);
        }
        CreatePartitionsTopicResult { name, error_code, error_message }
    });
    request.answer(&CreatePartitionsResponse { results: results.collect(), ..Default::default() })
}

/// Checks the permission and the quota.
async fn admit(
    request: &Request<'_>,
    image: &ClusterImage,
    topic: &CreatePartitionsTopic<'_>,
) -> Result<(), (ErrorCode, String)> {
    request
        .caller
        .require(Operation::Alter, Resource::topic(topic.name))
        .map_err(errors::with_message)?;
    let known = image.topic(topic.name);
    if let Some(reason) = known.and_then(|topic| request.node.forbids_growth(image, topic)) {
        return Err((ErrorCode::POLICY_VIOLATION, reason.to_owned()));
    }
    let present = image.topic(topic.name).map(|topic| topic.partitions.len());
    let wanted = usize::try_from(topic.count).unwrap_or(0);
    match wanted.saturating_sub(present.unwrap_or(wanted)) {
        0 => Ok(()),
        more => request.caller.charge_mutation(more, THROTTLED_FROM).await,
    }
}

/// What becomes of the wishes, in their order; nothing where the controller cannot decide.
async fn create(request: &Request<'_>, mode: Mode, wanted: Vec<NewPartitions>) -> Vec<EntryResult> {
    if wanted.is_empty() {
        return Vec::new();
    }
    let results = match request.node.decide(mode, Command::CreatePartitions(wanted)).await {
        Ok(Outcome::PartitionsCreated(results)) => results,
        _ => return Vec::new(),
    };
    results.iter().map(errors::fate).collect()
}

fn new_partitions(
    node: &dyn Node,
    image: &ClusterImage,
    topic: &CreatePartitionsTopic,
) -> NewPartitions {
    let assignments = topic.assignments.as_ref().map(|assignments| {
        let brokers =
            assignments.iter().map(|by_hand| brokers_of(node, image, &by_hand.broker_ids));
        brokers.collect()
    });
    NewPartitions { topic: topic.name.to_owned(), total_count: topic.count, assignments }
}
