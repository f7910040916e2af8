//! CreateTopics (KIP-4, KIP-195, KIP-464, KIP-525).

use std::collections::{BTreeMap, BTreeSet};

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_config::{BrokerConfig, TopicConfig, check_commit};
use ringlane_controller::{
    ClusterImage, CommandError, CreatedTopic, ManualAssignment, Outcome, default_factor,
};
use ringlane_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfigs, CreatableTopicResult,
    CreateTopicsRequest, CreateTopicsResponse,
};
use ringlane_wire::{ErrorCode, Uuid};
use serde_json::json;

use crate::configs::{self, Entry};
use crate::errors;
use crate::node::{Mode, Node, brokers_of};
use crate::replication_defaults;
use crate::request::{Handled, Request};
use crate::topic_creation;
use crate::topic_creation::TopicRequest;

/// The first version whose clients know THROTTLING_QUOTA_EXCEEDED (KIP-599).
const THROTTLED_FROM: i16 = 6;

/// What one topic of the request becomes.
enum EntryResult {
    Refused(ErrorCode, String),
    Created(CreatedTopic, Vec<Entry>),
}

pub(crate) async fn handle(request: Request<'_>) -> Handled {
    let message: CreateTopicsRequest = request.decode()?;
    let mode = if message.validate_only { Mode::Validate } else { Mode::Carry };
    let mut fates: Vec<Option<EntryResult>> = Vec::with_capacity(message.topics.len());
    let mut topic_requests = Vec::new();
    let settings = request.node.settings(&request.node.image());
    let mut times_named = BTreeMap::new();
    for topic in &message.topics {
        *times_named.entry(topic.name).or_insert(0) += 1;
    }
    // A name is answered once, however often it is there.
    let mut named = BTreeSet::new();
    let topics: Vec<_> = message.topics.iter().filter(|topic| named.insert(topic.name)).collect();
    for topic in &topics {
        let is_named_once = times_named[topic.name] == 1;
        let topic_request = match topic_request(&request, &settings, topic, is_named_once) {
            Ok(topic_request) => charge(&request, &topic_request).await.map(|()| topic_request),
            refused => refused,
        };
        match topic_request {
            Ok(topic_request) => {
                topic_requests.push(topic_request);
                fates.push(None);
            }
            Err((code, text)) => fates.push(Some(EntryResult::Refused(code, text))),
        }
    }
    let created = create(&request, topic_requests, mode).await;
    let mut created = created.into_iter();
    for fate in &mut fates {
        if fate.is_none() {
            *fate = created.next();
        }
    }
    let topics = topics.iter().zip(&fates).map(|(topic, fate)| {
        let result = result(topic.name, fate);
        if mode == Mode::Carry {
            audit(&request, topic, &result);
        }
        hide_configs(&request, result)
    });
    request.answer(&CreateTopicsResponse { topics: topics.collect(), ..Default::default() })
}

/// See [`crate::ensure_topics`].
pub(crate) async fn ensure(
    request: &Request<'_>,
    topics: &[CreatableTopic<'_>],
) -> Result<(), String> {
    let settings = request.node.settings(&request.node.image());
    let explain = |name: &str, (code, text): (ErrorCode, String)| match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
            format!("Unauthorized to CREATE on topics {name}.")
        }
        _ => format!("Creating {name} failed with {code:?}: {text}"),
    };
    let topic_requests = topics.iter().map(|topic| {
        topic_request(request, &settings, topic, true).map_err(|error| explain(topic.name, error))
    });
    let topic_requests = topic_requests.collect::<Result<Vec<TopicRequest>, String>>()?;
    // Clients repeat this, so what cannot succeed must stay out of the controller's log.
    let fates = create(request, topic_requests.clone(), Mode::Validate).await;
    let mut new: (Vec<&CreatableTopic<'_>>, Vec<TopicRequest>) = Default::default();
    let mut outcome = Ok(());
    for ((topic, topic_request), fate) in topics.iter().zip(topic_requests).zip(fates) {
        let admitted = match fate {
            EntryResult::Refused(ErrorCode::TOPIC_ALREADY_EXISTS, _) => continue,
            EntryResult::Refused(code, text) => Err((code, text)),
            EntryResult::Created(..) => {
                request.caller.charge_mutation(topic_request.partition_count as usize, 0).await
            }
        };
        match admitted {
            Ok(()) => new.extend([(topic, topic_request)]),
            Err(error) => outcome = Err(explain(topic.name, error)),
        }
    }
    let (topics, topic_requests) = new;
    for (topic, fate) in topics.into_iter().zip(create(request, topic_requests, Mode::Carry).await)
    {
        audit(request, topic, &result(topic.name, &Some(fate)));
    }
    outcome
}

/// Records a creation in the audit log, and warns of its settings without effect.
fn audit(request: &Request, topic: &CreatableTopic, result: &CreatableTopicResult) {
    let code = result.error_code;
    for config in topic.configs.iter().filter(|_| code.is_none()) {
        let value = config.value.unwrap_or_default();
        configs::warn_if_ignored(configs::TOPIC, topic.name, config.name, value);
    }
    request.caller.audit(Resource::topic(topic.name), code, &|| {
        let configs = topic.configs.iter().map(|it| configs::audited(it.name, it.value, code));
        json!({
            "partitions": result.num_partitions,
            "replication_factor": result.replication_factor,
            "configs": configs.collect::<Vec<_>>(),
        })
    });
}

/// KIP-525: the response describes the new topic only to a principal that may read its settings.
fn hide_configs<'a>(
    request: &Request,
    result: CreatableTopicResult<'a>,
) -> CreatableTopicResult<'a> {
    let topic = Resource::topic(result.name);
    if !result.error_code.is_none() || request.caller.is_allowed(Operation::DescribeConfigs, topic)
    {
        return result;
    }
    CreatableTopicResult {
        name: result.name,
        topic_id: result.topic_id,
        error_message: None,
        topic_config_error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    }
}

/// A topic that exists costs nothing: some clients ask for theirs at each start.
async fn charge(
    request: &Request<'_>,
    topic_request: &TopicRequest,
) -> Result<(), (ErrorCode, String)> {
    if request.node.image().topic(&topic_request.name).is_some() {
        return Ok(());
    }
    let count =
        usize::try_from(topic_request.partition_count).unwrap_or(topic_request.assignments.len());
    request.caller.charge_mutation(count, THROTTLED_FROM).await
}

/// The topic that is asked for, with the broker's defaults put in and its settings checked.
fn topic_request(
    request: &Request,
    settings: &BrokerConfig,
    topic: &CreatableTopic,
    is_named_once: bool,
) -> Result<TopicRequest, (ErrorCode, String)> {
    if !is_named_once {
        return Err((ErrorCode::INVALID_REQUEST, "Duplicate topic name.".to_owned()));
    }
    if topic_creation::is_controllers_name(topic.name) {
        let text = format!("Creation of internal topic {} is prohibited.", topic.name);
        return Err((ErrorCode::INVALID_REQUEST, text));
    }
    if !request.caller.is_allowed(Operation::Create, Resource::CLUSTER) {
        let allowed = request.caller.require(Operation::Create, Resource::topic(topic.name));
        allowed.map_err(errors::with_message)?;
    }
    let node = request.node;
    let image = node.image();
    let mut configs = BTreeMap::new();
    for config in &topic.configs {
        let Some(value) = config.value else {
            let text = format!("Null value not supported for topic configs: {}", config.name);
            return Err((ErrorCode::INVALID_CONFIG, text));
        };
        // `ConfigDef.parseType` takes values without the spaces around them.
        let value = value.trim();
        TopicConfig::check(config.name, value, settings)
            .map_err(|text| (ErrorCode::INVALID_CONFIG, text))?;
        configs.insert(config.name.to_owned(), value.to_owned());
    }
    // A topic without settings of its own is made whatever the broker's are, as in Kafka.
    if !configs.is_empty() {
        let (after, keys) = (TopicConfig::resolve(settings, &configs), configs.keys());
        TopicConfig::check_together(settings, &configs)
            .and_then(|()| check_commit(&after, keys.map(String::as_str)))
            .and_then(|()| node.check_topic(topic.name, false, &configs))
            .map_err(|text| (ErrorCode::INVALID_CONFIG, text))?;
    }
    // KIP-464: -1 leaves the choice to the broker, except where the replicas are assigned by hand.
    let by_hand = !topic.assignments.is_empty();
    let partition_count = match topic.num_partitions {
        -1 if !by_hand => node.config().num_partitions,
        count => count,
    };
    let replication_factor = match topic.replication_factor {
        -1 if !by_hand => replication_defaults::proposed_factor(node.config(), &image),
        // From a client it is as invalid as any other negative number.
        default_factor::UNSET => 0,
        factor => factor,
    };
    Ok(TopicRequest {
        name: topic.name.to_owned(),
        partition_count,
        replication_factor,
        assignments: topic
            .assignments
            .iter()
            .map(|by_hand| assignment(node, &image, by_hand))
            .collect(),
        configs,
    })
}

fn assignment(
    node: &dyn Node,
    image: &ClusterImage,
    by_hand: &CreatableReplicaAssignment,
) -> ManualAssignment {
    ManualAssignment {
        partition: PartitionIndex(by_hand.partition_index),
        brokers: brokers_of(node, image, &by_hand.broker_ids),
    }
}

/// What becomes of the wishes, in their order.
async fn create(
    request: &Request<'_>,
    topic_requests: Vec<TopicRequest>,
    mode: Mode,
) -> Vec<EntryResult> {
    if topic_requests.is_empty() {
        return Vec::new();
    }
    let node = request.node;
    let settings = node.settings(&node.image());
    let mut configs = Vec::with_capacity(topic_requests.len());
    for topic_request in &topic_requests {
        configs.push(configs::topic_entries(&settings, node.config(), &topic_request.configs));
        // For thousands of topics, this takes most of a second.
        node.reactor().yield_if_due().await;
    }
    let Ok(Outcome::TopicsCreated(results)) = node.create_topics(topic_requests, mode).await else {
        let unavailable = |_| EntryResult::Refused(ErrorCode::REQUEST_TIMED_OUT, String::new());
        return configs.into_iter().map(unavailable).collect();
    };
    let image = node.image();
    let fates = results.into_iter().zip(configs).map(|(result, mut configs)| match result {
        Ok(created) => {
            let replicas = Some(created.replication_factor.unsigned_abs().into());
            replication_defaults::show(&mut configs, (node.config(), &image), replicas);
            EntryResult::Created(created, configs)
        }
        Err(error) => refused(&error),
    });
    fates.collect()
}

fn refused(error: &CommandError) -> EntryResult {
    EntryResult::Refused(errors::of_command(error), error.to_string())
}

fn result<'a>(name: &'a str, fate: &'a Option<EntryResult>) -> CreatableTopicResult<'a> {
    match fate.as_ref().expect("every topic has its fate") {
        EntryResult::Refused(error_code, text) => CreatableTopicResult {
            name,
            error_code: *error_code,
            error_message: Some(text),
            ..Default::default()
        },
        EntryResult::Created(created, configs) => CreatableTopicResult {
            name,
            topic_id: Uuid(created.id.0),
            error_message: None,
            num_partitions: created.partition_count,
            replication_factor: created.replication_factor,
            configs: Some(configs.iter().map(config).collect()),
            ..Default::default()
        },
    }
}

fn config(entry: &Entry) -> CreatableTopicConfigs<'_> {
    CreatableTopicConfigs {
        name: entry.setting.name,
        value: Some(&entry.value),
        read_only: false,
        config_source: entry.source as i8,
        is_sensitive: false,
    }
}
