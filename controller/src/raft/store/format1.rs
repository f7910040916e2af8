//! Version 1 of the archives on disk, as the first releases wrote them, and what they are today.
//! These types never change: directories that were written then open for ever.

mod parts;

use std::collections::BTreeMap;

use ringlane_batch::{LeaderEpoch, TopicId};
use rkyv::{Archive, Deserialize, Serialize};

use super::records::{
    Ballot, CommandRecord, EntryRecord, ImageRecord, LogGroup, MembershipRecord, PayloadRecord,
    SnapshotRecord, VoteRecord,
};
use crate::command::{BrokerRegistration, Command};
use crate::image::{Broker, BrokerId, Partition, Topic};
use crate::member::Member;
use parts::{
    ConfigAlteration1, CoreEndpoint1, CoreMove1, Endpoint1, LogId1, NewPartitions1, NewTopic1,
    Replica1, broker_ids, convert,
};

#[derive(Archive, Serialize, Deserialize)]
pub(in crate::raft) struct Vote1 {
    term: u64,
    node: u64,
    committed: bool,
}

impl From<Vote1> for VoteRecord {
    /// A single voter had its first entry on disk before it voted.
    fn from(vote: Vote1) -> Self {
        let Vote1 { term, node, committed } = vote;
        Self { ballot: Ballot { term, node, committed }, has_entries: true }
    }
}

#[derive(Archive, Serialize, Deserialize)]
pub(in crate::raft) struct LogGroup1 {
    purged: Option<LogId1>,
    committed: Option<LogId1>,
    keep_through: Option<u64>,
    entries: Vec<Entry1>,
}

#[derive(Archive, Serialize, Deserialize)]
struct Entry1 {
    log_id: LogId1,
    payload: Payload1,
}

#[derive(Archive, Serialize, Deserialize)]
enum Payload1 {
    Blank,
    Command(Command1),
    Membership(Membership1),
}

#[derive(Archive, Serialize, Deserialize)]
struct Membership1 {
    configs: Vec<Vec<u64>>,
    nodes: Vec<u64>,
}

#[derive(Archive, Serialize, Deserialize)]
enum Command1 {
    SetClusterId { cluster_id: String },
    RegisterBroker(Registration1),
    FenceBroker { broker: i32, epoch: i64, fenced: bool },
    CreateTopics(Vec<NewTopic1>),
    DeleteTopics(Vec<[u8; 16]>),
    CreatePartitions(Vec<NewPartitions1>),
    AlterConfigs(Vec<ConfigAlteration1>),
    AllocateProducerIds { broker: i32 },
    SetPlacement(Vec<CoreMove1>),
}

#[derive(Archive, Serialize, Deserialize)]
struct Registration1 {
    broker: i32,
    core_count: u16,
    endpoints: Vec<Endpoint1>,
    core_endpoints: Vec<CoreEndpoint1>,
    rack: Option<String>,
}

#[derive(Archive, Serialize, Deserialize)]
pub(in crate::raft) struct Snapshot1 {
    last_log_id: Option<LogId1>,
    membership_log_id: Option<LogId1>,
    membership: Membership1,
    image: Image1,
}

#[derive(Archive, Serialize, Deserialize)]
struct Image1 {
    version: u64,
    cluster_id: String,
    brokers: Vec<Broker1>,
    topics: Vec<Topic1>,
    broker_configs: Vec<(Option<i32>, BTreeMap<String, String>)>,
    next_producer_id: i64,
}

#[derive(Archive, Serialize, Deserialize)]
struct Broker1 {
    id: i32,
    epoch: i64,
    fenced: bool,
    core_count: u16,
    endpoints: Vec<Endpoint1>,
    core_endpoints: Vec<CoreEndpoint1>,
    rack: Option<String>,
}

#[derive(Archive, Serialize, Deserialize)]
struct Topic1 {
    id: [u8; 16],
    name: String,
    partitions: Vec<Partition1>,
    configs: BTreeMap<String, String>,
}

#[derive(Archive, Serialize, Deserialize)]
struct Partition1 {
    leader: Option<i32>,
    leader_epoch: i32,
    partition_epoch: i32,
    replicas: Vec<Replica1>,
    isr: Vec<i32>,
    elr: Vec<i32>,
}

impl From<LogGroup1> for LogGroup {
    fn from(group: LogGroup1) -> Self {
        let LogGroup1 { purged, committed, keep_through, entries } = group;
        let (purged, committed) = (purged.map(Into::into), committed.map(Into::into));
        let entries = entries.into_iter().map(EntryRecord::from).collect();
        Self { purged, committed, keep_through, entries }
    }
}

impl From<Entry1> for EntryRecord {
    fn from(entry: Entry1) -> Self {
        let payload = match entry.payload {
            Payload1::Blank => PayloadRecord::Blank,
            Payload1::Command(command) => {
                PayloadRecord::Command(CommandRecord::from(&Command::from(command)))
            }
            Payload1::Membership(membership) => PayloadRecord::Membership(membership.into()),
        };
        Self { log_id: entry.log_id.into(), payload }
    }
}

impl From<Membership1> for MembershipRecord {
    /// A controller of version 1 was alone, and its number was that of its broker.
    fn from(membership: Membership1) -> Self {
        let member = |id: u64| (id, Member { node: id as i32, ..Member::default() });
        let nodes = membership.nodes.into_iter().map(member).collect();
        Self { configs: membership.configs, nodes }
    }
}

impl From<Command1> for Command {
    fn from(command: Command1) -> Self {
        match command {
            Command1::SetClusterId { cluster_id } => Self::SetClusterId { cluster_id },
            Command1::RegisterBroker(registration) => Self::RegisterBroker(registration.into()),
            Command1::FenceBroker { broker, epoch, fenced } => {
                Self::FenceBroker { broker: BrokerId(broker), epoch, fenced }
            }
            Command1::CreateTopics(topics) => Self::CreateTopics(convert(topics)),
            Command1::DeleteTopics(ids) => {
                Self::DeleteTopics(ids.into_iter().map(TopicId).collect())
            }
            Command1::CreatePartitions(topics) => Self::CreatePartitions(convert(topics)),
            Command1::AlterConfigs(alterations) => Self::AlterConfigs(convert(alterations)),
            Command1::AllocateProducerIds { broker } => {
                Self::AllocateProducerIds { broker: BrokerId(broker) }
            }
            Command1::SetPlacement(moves) => Self::SetPlacement(convert(moves)),
        }
    }
}

impl From<Registration1> for BrokerRegistration {
    fn from(registration: Registration1) -> Self {
        let Registration1 { broker, core_count, endpoints, core_endpoints, rack } = registration;
        let broker = BrokerId(broker);
        let (endpoints, core_endpoints) = (convert(endpoints), convert(core_endpoints));
        let (fenced, is_clean, settings) = (false, true, BTreeMap::new());
        Self { broker, core_count, endpoints, core_endpoints, rack, fenced, is_clean, settings }
    }
}

impl From<Snapshot1> for SnapshotRecord {
    fn from(snapshot: Snapshot1) -> Self {
        let Snapshot1 { last_log_id, membership_log_id, membership, image } = snapshot;
        let last_log_id = last_log_id.map(Into::into);
        let membership_log_id = membership_log_id.map(Into::into);
        let configs = image.broker_configs.into_iter();
        let image = ImageRecord {
            version: image.version,
            cluster_id: image.cluster_id,
            brokers: image.brokers.into_iter().map(Broker::from).collect(),
            topics: image.topics.into_iter().map(|topic| Topic::from(topic).into()).collect(),
            broker_configs: configs.map(|(id, configs)| (id.map(BrokerId), configs)).collect(),
            next_producer_id: image.next_producer_id,
            features: BTreeMap::new(),
        };
        Self { last_log_id, membership_log_id, membership: membership.into(), image }
    }
}

impl From<Broker1> for Broker {
    fn from(broker: Broker1) -> Self {
        let Broker1 { id, epoch, fenced, core_count, endpoints, core_endpoints, rack } = broker;
        let (endpoints, core_endpoints) = (convert(endpoints), convert(core_endpoints));
        let (is_stopping, settings) = (false, BTreeMap::new());
        Self {
            id: BrokerId(id),
            epoch,
            fenced,
            is_stopping,
            core_count,
            endpoints,
            core_endpoints,
            rack,
            settings,
        }
    }
}

impl From<Topic1> for Topic {
    fn from(topic: Topic1) -> Self {
        let partitions = topic.partitions.into_iter().map(Partition::from).collect();
        Self { id: TopicId(topic.id), name: topic.name, partitions, configs: topic.configs }
    }
}

impl From<Partition1> for Partition {
    fn from(partition: Partition1) -> Self {
        let Partition1 { leader, leader_epoch, partition_epoch, replicas, isr, elr } = partition;
        let (leader, leader_epoch) = (leader.map(BrokerId), LeaderEpoch(leader_epoch));
        let (replicas, isr, elr) = (convert(replicas), broker_ids(isr), broker_ids(elr));
        let (adding, removing) = (Vec::new(), Vec::new());
        Self { leader, leader_epoch, partition_epoch, replicas, adding, removing, isr, elr }
    }
}

#[cfg(test)]
mod tests;
