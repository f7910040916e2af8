//! Finds or creates a dead-letter topic, and produces to it with `acks=all`.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_admin::replication_defaults::proposed_factor;
use ringlane_batch::{BatchError, PartitionIndex};
use ringlane_config::{DEAD_LETTERS_TOPIC, TopicConfig};
use ringlane_controller::{BrokerId, Topic};
use ringlane_storage::ReadError;
use ringlane_wire::ErrorCode;
use ringlane_wire::frame::{decode_response, encode_request};
use ringlane_wire::messages::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};

use crate::cluster::Mode;
use crate::cluster::topic_creation::{self, TopicRequest};
use crate::peers;
use crate::shard::{NODE_CLIENT_ID, Shard};

const ENABLE: &str = "errors.deadletterqueue.group.enable";
const PRODUCE_VERSION: i16 = 11;
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(8);

/// Why dead letters cannot be written now.
#[derive(Debug, thiserror::Error)]
pub(super) enum DeadLetterError {
    #[error("the name {0} must start with {1:?} (errors.deadletterqueue.topic.name.prefix)")]
    Prefix(String, String),
    #[error("the topic {0} does not exist; create it with {ENABLE}=true")]
    Missing(String),
    #[error("the topic {0} needs {ENABLE}=true")]
    NotEnabled(String),
    #[error(
        "compaction would remove dead letters from the topic {0}; set its cleanup.policy to delete"
    )]
    Compacted(String),
    #[error("the topic {0} is a read-only copy of a mirror until `ringlane mirror promote`")]
    ReadOnly(String),
    #[error("cannot produce to {0}: {1}")]
    Produce(String, ProduceError),
    #[error("cannot write __share_group_state: {0}")]
    State(ErrorCode),
    #[error("cannot read the records: {0}")]
    Read(#[from] ReadError),
    #[error("cannot decode the records: {0}")]
    Decode(#[from] BatchError),
}

impl DeadLetterError {
    /// Returns the value for `__dlq.errors.not.copied` if the topic refuses what the batch holds.
    pub(super) fn refusal(&self) -> Option<&'static str> {
        let Self::Produce(_, ProduceError { code, .. }) = self else { return None };
        match *code {
            ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => Some("too large"),
            ErrorCode::INVALID_RECORD | ErrorCode::CORRUPT_MESSAGE => Some("refused"),
            _ => None,
        }
    }
}

/// The error of the leader of a dead-letter topic.
#[derive(Debug, thiserror::Error)]
#[error("{}", .message.as_deref().unwrap_or(.code.message()))]
pub(super) struct ProduceError {
    code: ErrorCode,
    message: Option<String>,
}

impl From<ErrorCode> for ProduceError {
    fn from(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

/// A partition of a dead-letter topic.
pub(super) struct Destination {
    topic: Arc<Topic>,
    index: PartitionIndex,
    /// The size limit of a batch.
    pub(super) bytes_max: usize,
}

impl Destination {
    /// Returns where the dead letters of partition `source` go.
    pub(super) async fn find(
        shard: &Rc<Shard>,
        name: &str,
        source: PartitionIndex,
    ) -> Result<Self, DeadLetterError> {
        let broker = shard.current_settings();
        let prefix = &broker.errors_deadletterqueue_topic_name_prefix;
        let is_default = name == DEAD_LETTERS_TOPIC;
        if !is_default && !name.starts_with(prefix) {
            return Err(DeadLetterError::Prefix(name.to_owned(), prefix.clone()));
        }
        let find = || shard.image.current().topic(name).cloned();
        if find().is_none()
            && (is_default || broker.errors_deadletterqueue_auto_create_topics_enable)
        {
            create(shard, name).await;
        }
        let topic = find().ok_or_else(|| DeadLetterError::Missing(name.to_owned()))?;
        if ringlane_mirror::is_mirror(&shard.image.current(), topic.id) {
            return Err(DeadLetterError::ReadOnly(name.to_owned()));
        }
        let config = TopicConfig::resolve(&broker, &topic.configs);
        if !is_default && !config.errors_deadletterqueue_group_enable {
            return Err(DeadLetterError::NotEnabled(name.to_owned()));
        }
        if config.cleanup_policy.compact {
            return Err(DeadLetterError::Compacted(name.to_owned()));
        }
        let index = PartitionIndex(source.0 % topic.partitions.len() as i32);
        let bytes_max = config.max_message_bytes.min(config.segment_bytes) as usize;
        Ok(Self { topic, index, bytes_max })
    }

    /// Returns when the whole ISR has the batch. It is a Produce request wherever the leader is, so
    /// the topic's checks apply to every dead letter.
    pub(super) async fn produce(
        &self,
        shard: &Rc<Shard>,
        batch: Bytes,
    ) -> Result<(), DeadLetterError> {
        let data = PartitionProduceData { index: self.index.0, records: Some(batch.into()) };
        let name = &self.topic.name;
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: PRODUCE_TIMEOUT.as_millis() as i32,
            topic_data: vec![TopicProduceData {
                name,
                partition_data: vec![data],
                ..Default::default()
            }],
            ..Default::default()
        };
        let result = match self.topic.partition(self.index).and_then(|state| state.leader) {
            None => Err(ErrorCode::LEADER_NOT_AVAILABLE.into()),
            Some(leader) if leader == shard.broker() => send_locally(shard, &request).await,
            Some(leader) => send(shard, leader, &request).await,
        };
        result.map_err(|error| DeadLetterError::Produce(name.to_string(), error))
    }
}

async fn send(
    shard: &Shard,
    broker: BrokerId,
    request: &ProduceRequest<'_>,
) -> Result<(), ProduceError> {
    let (image, failed) = (shard.image.current(), ErrorCode::NETWORK_EXCEPTION);
    let endpoint = peers::endpoint(&image, &shard.config, broker, None).ok_or(failed)?;
    let client = &shard.share.dead_letter_client;
    let frame = client.call(shard, broker, endpoint, PRODUCE_VERSION, request).await;
    let frame = frame.map_err(|_| failed)?;
    result_of(&frame.decode::<ProduceRequest<'_>>().map_err(|_| failed)?)
}

async fn send_locally(shard: &Rc<Shard>, request: &ProduceRequest<'_>) -> Result<(), ProduceError> {
    let failed = ErrorCode::UNKNOWN_SERVER_ERROR;
    let parts = encode_request(PRODUCE_VERSION, 0, Some(NODE_CLIENT_ID), request);
    let frame = Bytes::from(parts.map_err(|_| failed)?.concat()).split_off(size_of::<i32>());
    let frame = shard.call_locally(frame).await.ok_or(failed)?;
    let response = decode_response::<ProduceRequest<'_>>(&frame, PRODUCE_VERSION);
    result_of(&response.map_err(|_| failed)?.1)
}

fn result_of(response: &ProduceResponse<'_>) -> Result<(), ProduceError> {
    let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let result = result.ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)?;
    let message = result.error_message.map(str::to_owned);
    let code = result.error_code;
    if code.is_none() { Ok(()) } else { Err(ProduceError { code, message }) }
}

async fn create(shard: &Rc<Shard>, name: &str) {
    let topic = TopicRequest {
        name: name.to_owned(),
        partition_count: shard.config.num_partitions,
        replication_factor: proposed_factor(&shard.config, &shard.image.current()),
        assignments: Vec::new(),
        configs: topic_creation::dead_letter_settings(),
    };
    // The caller finds the result in the cluster image.
    let _ = topic_creation::create(shard, vec![topic], Mode::Carry).await;
}
