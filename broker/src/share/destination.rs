//! Finds or creates a dead-letter topic, and produces to it with `acks=all`.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{
    BatchError, PartitionIndex, TimestampMs, TimestampType, stamp_log_append_time,
};
use ringlane_controller::{BrokerId, Topic};
use ringlane_reactor::ShardId;
use ringlane_storage::{Origin, ReadError};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::cluster::Mode;
use crate::cluster::topic_creation::{self, Wish};
use crate::config::TopicConfig;
use crate::partition::{Acks, PartitionKey};
use crate::peers;
use crate::shard::Shard;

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
    #[error("compaction would remove them from the topic {0}; set its cleanup.policy to delete")]
    Compacted(String),
    #[error("cannot produce to {0}: {1}")]
    Produce(String, ErrorCode),
    #[error("cannot write __share_group_state: {0}")]
    State(ErrorCode),
    #[error("cannot read the records: {0}")]
    Read(#[from] ReadError),
    #[error("cannot decode the records: {0}")]
    Decode(#[from] BatchError),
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
        let broker = shard.settings(&shard.image.current());
        let prefix = &broker.errors_deadletterqueue_topic_name_prefix;
        if !name.starts_with(prefix) {
            return Err(DeadLetterError::Prefix(name.to_owned(), prefix.clone()));
        }
        let find = || shard.image.current().topic(name).cloned();
        if find().is_none() && broker.errors_deadletterqueue_auto_create_topics_enable {
            create(shard, name).await;
        }
        let topic = find().ok_or_else(|| DeadLetterError::Missing(name.to_owned()))?;
        let config = TopicConfig::resolve(&broker, &topic.configs);
        if !config.errors_deadletterqueue_group_enable {
            return Err(DeadLetterError::NotEnabled(name.to_owned()));
        }
        if config.cleanup_policy.compact {
            return Err(DeadLetterError::Compacted(name.to_owned()));
        }
        let index = PartitionIndex(source.0 % topic.partitions.len() as i32);
        let bytes_max = config.max_message_bytes.min(config.segment_bytes) as usize;
        Ok(Self { topic, index, bytes_max })
    }

    /// Returns when the whole ISR has the batch.
    pub(super) async fn produce(
        &self,
        shard: &Rc<Shard>,
        batch: Bytes,
    ) -> Result<(), DeadLetterError> {
        let key = (self.topic.id, self.index);
        let result = match self.topic.partition(self.index).and_then(|it| it.leader_core()) {
            None => Err(ErrorCode::LEADER_NOT_AVAILABLE),
            Some(leader) if leader.broker == shard.broker() => {
                let job = move |shard: &Rc<Shard>| append(shard.clone(), key, batch.into());
                shard.router.call(shard, ShardId(leader.core.0), job).await
            }
            Some(leader) => self.send(shard, leader.broker, batch).await,
        };
        result.map_err(|code| DeadLetterError::Produce(self.topic.name.to_string(), code))
    }

    async fn send(&self, shard: &Shard, broker: BrokerId, batch: Bytes) -> Result<(), ErrorCode> {
        let (image, failed) = (shard.image.current(), ErrorCode::NETWORK_EXCEPTION);
        let endpoint = peers::endpoint(&image, &shard.config, broker, None).ok_or(failed)?;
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
        let client = &shard.share.dead_letter_client;
        let frame = client.call(shard, broker, endpoint, PRODUCE_VERSION, &request).await;
        let frame = frame.map_err(|_| failed)?;
        let response = frame.decode::<ProduceRequest<'_>>().map_err(|_| failed)?;
        let result = response.responses.first().and_then(|it| it.partition_responses.first());
        let error_code = result.ok_or(failed)?.error_code;
        if error_code.is_none() { Ok(()) } else { Err(error_code) }
    }
}

async fn create(shard: &Rc<Shard>, name: &str) {
    let configs = [(ENABLE, "true"), ("cleanup.policy", "delete")];
    let topic = Wish {
        name: name.to_owned(),
        partition_count: shard.config.num_partitions,
        replication_factor: shard.config.default_replication_factor,
        assignments: Vec::new(),
        configs: configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
    };
    // The caller finds the result in the cluster image.
    let _ = topic_creation::create(shard, vec![topic], Mode::Carry).await;
}

async fn append(shard: Rc<Shard>, key: PartitionKey, mut batch: Vec<u8>) -> Result<(), ErrorCode> {
    let led = shard.partitions.find(key).filter(|found| found.leads() && !found.is_stopping());
    let partition = led.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    if !partition.has_enough_in_sync() {
        return Err(ErrorCode::NOT_ENOUGH_REPLICAS);
    }
    let (epoch, now_ms) = (partition.leader_epoch(), shard.reactor.wall_clock_ms());
    if partition.config().message_timestamp_type == TimestampType::LogAppendTime {
        stamp_log_append_time(&mut batch, TimestampMs(now_ms));
    }
    let appended = partition.append(&mut batch, Origin::Client, now_ms).await;
    let end = appended.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?.last_offset.plus(1);
    let replicated = partition.acknowledged(end, epoch, Acks::All).await;
    replicated.map_err(|_| ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND)
}
