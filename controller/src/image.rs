//! The cluster image: everything the controller decides, immutable and numbered by the Raft index it reflects. Shards read
//! it through an `Arc`; a change shares every topic that it does not touch.

mod settings;
mod topics;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ringlane_batch::{LeaderEpoch, PartitionIndex, TopicId};
use rkyv::{Archive, Deserialize, Serialize};

use crate::deleted_ids;
use crate::features::MetadataLevel;
use crate::metadata::{LeaderEpochRecord, TopicIdRecord};
use crate::record::{RecordKind, RecordTable, RecordValue, Records};
use settings::BrokerValues;
pub use settings::MIN_IN_SYNC_UNSET;
use topics::Topics;
pub(crate) use topics::{CoreCount, CoreCounts, Successions};

/// A broker's number (`node.id`), not negative.
#[derive(
    Archive,
    Serialize,
    Deserialize,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Debug,
    Default,
)]
pub struct BrokerId(pub i32);

/// A core of a broker: the number of the shard that owns what is placed there, dense from 0.
#[derive(
    Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug,
)]
pub struct ShardIndex(pub u16);

/// Where clients reach a broker through one of its listeners.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    /// The listener's name, e.g. `PLAINTEXT`.
    pub listener: String,
    /// Host name or address, as clients are told it.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An IPv6 address takes brackets, as in `listeners`.
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// An address that leads straight to one core (`ringlane.core.endpoints`).
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct CoreEndpoint {
    /// The core.
    pub core: ShardIndex,
    /// Its own address.
    pub endpoint: Endpoint,
}

/// A registered broker.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub struct Broker {
    /// Its number.
    pub id: BrokerId,
    /// Which registration this is: the Raft index that carried it, so a later one is greater.
    pub epoch: i64,
    /// Fenced: registered, but not alive, so it leads nothing.
    pub fenced: bool,
    /// It is about to stop (controlled shutdown): it serves, and takes up nothing new.
    pub is_stopping: bool,
    /// How many cores it runs; cores are numbered below it. At least 1.
    pub core_count: u16,
    /// One for each listener.
    pub endpoints: Vec<Endpoint>,
    /// Empty in single-address mode.
    pub core_endpoints: Vec<CoreEndpoint>,
    /// The rack (`broker.rack`).
    pub rack: Option<String>,
    /// Settings of its `server.properties` that the controller decides by.
    pub settings: BTreeMap<String, String>,
}

/// One replica of a partition.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Replica {
    /// The broker that holds it.
    pub broker: BrokerId,
    /// The core of that broker that owns it.
    pub core: ShardIndex,
}

/// A partition's state. Its index is its place in [`Topic::partitions`].
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct Partition {
    /// The leader, or `None` while no eligible replica is alive.
    pub leader: Option<BrokerId>,
    /// Rises with every change of leader, also when a restarted broker takes up leading again.
    #[rkyv(with = LeaderEpochRecord)]
    pub leader_epoch: LeaderEpoch,
    /// Rises with every change of this state except a move between cores (KIP-497).
    pub partition_epoch: i32,
    /// In order of preference; the first is the preferred leader.
    pub replicas: Vec<Replica>,
    /// The replicas that a reassignment adds; they are in `replicas`, too.
    pub adding: Vec<BrokerId>,
    /// The replicas that a reassignment removes once the added ones are in sync.
    pub removing: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The eligible leader replicas outside the ISR (KIP-966).
    pub elr: Vec<BrokerId>,
}

impl Partition {
    /// The core that owns the replica on `broker`.
    pub fn core_on(&self, broker: BrokerId) -> Option<ShardIndex> {
        self.replicas.iter().find(|replica| replica.broker == broker).map(|replica| replica.core)
    }

    /// Whether `broker` holds a replica.
    pub fn is_on(&self, broker: BrokerId) -> bool {
        self.replicas.iter().any(|replica| replica.broker == broker)
    }

    /// Whether a reassignment is under way.
    pub fn is_being_reassigned(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The leader and the core that owns the partition there.
    pub fn leader_core(&self) -> Option<Replica> {
        self.replicas.iter().copied().find(|replica| Some(replica.broker) == self.leader)
    }
}

/// A topic: its identity, partitions and configuration overrides.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct Topic {
    /// Its id, never used again for another topic (KIP-516).
    #[rkyv(with = TopicIdRecord)]
    pub id: TopicId,
    /// Its name.
    pub name: String,
    /// Dense from partition 0; never empty.
    pub partitions: Vec<Partition>,
    /// Configuration keys that were set, without defaults.
    pub configs: BTreeMap<String, String>,
}

impl Topic {
    /// The partition of that index.
    pub fn partition(&self, index: PartitionIndex) -> Option<&Partition> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }

    /// Replicas of each partition, as the first one has them once its reassignment is complete.
    pub fn replication_factor(&self) -> usize {
        self.partitions.first().map_or(0, |first| first.replicas.len() - first.removing.len())
    }
}

/// The state of the cluster at one Raft index.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterImage {
    pub(crate) version: u64,
    pub(crate) cluster_id: String,
    pub(crate) brokers: BTreeMap<BrokerId, Arc<Broker>>,
    pub(crate) topics: Topics,
    /// By broker; `None` holds the cluster-wide defaults.
    pub(crate) broker_configs: BTreeMap<Option<BrokerId>, BTreeMap<String, String>>,
    pub(crate) next_producer_id: i64,
    /// The finalized level of each feature (KIP-584).
    pub(crate) features: BTreeMap<String, i16>,
    pub(crate) records: Records,
    pub(crate) broker_values: BrokerValues,
}

/// From this many partitions on, a pass over them may take a shard some milliseconds.
const LARGE_FROM: usize = 5_000;

static NO_CONFIGS: BTreeMap<String, String> = BTreeMap::new();

impl ClusterImage {
    /// The Raft index of the last command this image reflects; later images have greater ones.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The cluster's id, 22 characters of URL-safe base64; empty before the first start has chosen one.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The registered brokers, in order of number.
    pub fn brokers(&self) -> impl ExactSizeIterator<Item = &Arc<Broker>> {
        self.brokers.values()
    }

    /// A registered broker.
    pub fn broker(&self, id: BrokerId) -> Option<&Arc<Broker>> {
        self.brokers.get(&id)
    }

    /// Whether that broker is registered and not fenced.
    pub fn is_live(&self, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| !broker.fenced)
    }

    /// The topics, in order of name.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> {
        self.topics.by_name.values()
    }

    /// How many partitions all topics have.
    pub fn partition_count(&self) -> usize {
        self.topics.partition_count
    }

    /// Whether a pass over all partitions is too long for a shard: see `Reactor::offload`.
    pub fn is_large(&self) -> bool {
        self.partition_count() >= LARGE_FROM
    }

    /// The topic of that name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.by_name.get(name)
    }

    /// The topic of that id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.by_name.get(&**self.topics.name_by_id.get(&id)?)
    }

    /// A partition of a topic.
    pub fn partition(&self, topic: &str, index: PartitionIndex) -> Option<&Partition> {
        self.topic(topic)?.partition(index)
    }

    /// What was set for that broker alone (`Some`) or for all of them (`None`).
    pub fn broker_configs(&self, broker: Option<BrokerId>) -> &BTreeMap<String, String> {
        self.broker_configs.get(&broker).unwrap_or(&NO_CONFIGS)
    }

    /// Whether that broker may become leader or join an ISR: it is alive and not about to stop.
    pub fn is_eligible(&self, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| !broker.fenced && !broker.is_stopping)
    }

    /// The finalized level of each feature.
    pub fn features(&self) -> &BTreeMap<String, i16> {
        &self.features
    }

    /// The finalized metadata level. Every node of the cluster supports it, and it never falls.
    pub fn metadata_level(&self) -> MetadataLevel {
        self.features.get(MetadataLevel::FEATURE).copied().map_or(MetadataLevel::V1, MetadataLevel)
    }

    /// The metadata record of that kind and key.
    pub fn record(&self, kind: RecordKind, key: &[u8]) -> Option<&RecordValue> {
        self.records.get(kind, key)
    }

    /// The metadata records of one kind, to be compared with those of another image.
    pub fn record_table(&self, kind: RecordKind) -> RecordTable {
        self.records.table(kind)
    }

    /// The metadata records of one kind, in order of key.
    pub fn records(&self, kind: RecordKind) -> impl Iterator<Item = (&[u8], &RecordValue)> {
        self.records.of_kind(kind)
    }

    /// The ids of at least the last 16,000 deleted topics. A restore may have given one of them to
    /// a topic again.
    pub fn deleted_topic_ids(&self) -> impl Iterator<Item = TopicId> {
        deleted_ids::all(&self.records)
    }

    /// This image without its topics: what decides about them.
    pub(crate) fn without_topics(&self) -> Self {
        Self {
            version: self.version,
            cluster_id: self.cluster_id.clone(),
            brokers: self.brokers.clone(),
            topics: Topics::default(),
            broker_configs: self.broker_configs.clone(),
            next_producer_id: self.next_producer_id,
            features: self.features.clone(),
            records: self.records.clone(),
            broker_values: self.broker_values.clone(),
        }
    }

    /// The first producer id that no block has given out.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }
}
