//! Frozen copies of the types inside version 1's commands and images. The live types may change
//! without changing how an old directory is read.

use std::collections::BTreeMap;

use ringlane_batch::{PartitionIndex, TopicId};
use rkyv::{Archive, Deserialize, Serialize};

use crate::command::{
    ConfigAlteration, ConfigChange, ConfigResource, CoreMove, ManualAssignment, NewPartitions,
    NewTopic,
};
use crate::image::{BrokerId, CoreEndpoint, Endpoint, Replica, ShardIndex};
use crate::raft::store::records::LogIdRecord;

pub(super) fn convert<Old, New: From<Old>>(items: Vec<Old>) -> Vec<New> {
    items.into_iter().map(New::from).collect()
}

pub(super) fn broker_ids(ids: Vec<i32>) -> Vec<BrokerId> {
    ids.into_iter().map(BrokerId).collect()
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct LogId1 {
    pub(super) term: u64,
    pub(super) node: u64,
    pub(super) index: u64,
}

impl From<LogId1> for LogIdRecord {
    fn from(old: LogId1) -> Self {
        Self { term: old.term, node: old.node, index: old.index }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct Endpoint1 {
    pub(super) listener: String,
    pub(super) host: String,
    pub(super) port: u16,
}

impl From<Endpoint1> for Endpoint {
    fn from(old: Endpoint1) -> Self {
        Self { listener: old.listener, host: old.host, port: old.port }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct CoreEndpoint1 {
    pub(super) core: u16,
    pub(super) endpoint: Endpoint1,
}

impl From<CoreEndpoint1> for CoreEndpoint {
    fn from(old: CoreEndpoint1) -> Self {
        Self { core: ShardIndex(old.core), endpoint: old.endpoint.into() }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct Replica1 {
    pub(super) broker: i32,
    pub(super) core: u16,
}

impl From<Replica1> for Replica {
    fn from(old: Replica1) -> Self {
        Self { broker: BrokerId(old.broker), core: ShardIndex(old.core) }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct NewTopic1 {
    pub(super) name: String,
    pub(super) id: [u8; 16],
    pub(super) partition_count: i32,
    pub(super) replication_factor: i16,
    pub(super) assignments: Vec<ManualAssignment1>,
    pub(super) configs: BTreeMap<String, String>,
}

impl From<NewTopic1> for NewTopic {
    fn from(old: NewTopic1) -> Self {
        Self {
            name: old.name,
            id: TopicId(old.id),
            partition_count: old.partition_count,
            replication_factor: old.replication_factor,
            assignments: convert(old.assignments),
            configs: old.configs,
        }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct ManualAssignment1 {
    pub(super) partition: i32,
    pub(super) brokers: Vec<i32>,
}

impl From<ManualAssignment1> for ManualAssignment {
    fn from(old: ManualAssignment1) -> Self {
        Self { partition: PartitionIndex(old.partition), brokers: broker_ids(old.brokers) }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct NewPartitions1 {
    pub(super) topic: String,
    pub(super) total_count: i32,
    pub(super) assignments: Option<Vec<Vec<i32>>>,
}

impl From<NewPartitions1> for NewPartitions {
    fn from(old: NewPartitions1) -> Self {
        Self {
            topic: old.topic,
            total_count: old.total_count,
            assignments: old.assignments.map(|all| all.into_iter().map(broker_ids).collect()),
        }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct CoreMove1 {
    pub(super) topic: [u8; 16],
    pub(super) partition: i32,
    pub(super) broker: i32,
    pub(super) core: u16,
}

impl From<CoreMove1> for CoreMove {
    fn from(old: CoreMove1) -> Self {
        Self {
            topic: TopicId(old.topic),
            partition: PartitionIndex(old.partition),
            broker: BrokerId(old.broker),
            core: ShardIndex(old.core),
        }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) struct ConfigAlteration1 {
    pub(super) resource: ConfigResource1,
    pub(super) changes: Vec<ConfigChange1>,
}

impl From<ConfigAlteration1> for ConfigAlteration {
    fn from(old: ConfigAlteration1) -> Self {
        Self { resource: old.resource.into(), changes: convert(old.changes) }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) enum ConfigResource1 {
    Topic(String),
    Broker(Option<i32>),
}

impl From<ConfigResource1> for ConfigResource {
    fn from(old: ConfigResource1) -> Self {
        match old {
            ConfigResource1::Topic(name) => Self::Topic(name),
            ConfigResource1::Broker(id) => Self::Broker(id.map(BrokerId)),
        }
    }
}

#[derive(Archive, Serialize, Deserialize, Clone)]
pub(super) enum ConfigChange1 {
    Set { key: String, value: String },
    Delete { key: String },
}

impl From<ConfigChange1> for ConfigChange {
    fn from(old: ConfigChange1) -> Self {
        match old {
            ConfigChange1::Set { key, value } => Self::Set { key, value },
            ConfigChange1::Delete { key } => Self::Delete { key },
        }
    }
}
