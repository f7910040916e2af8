//! The calls with which the console asks brokers for what Kafka's APIs do not report. Each needs
//! Describe on the cluster. Unknown and missing fields are tolerated, for rolling upgrades.

use std::collections::BTreeMap;

use ringlane_client::manage::Call;
use serde::{Deserialize, Serialize};

macro_rules! calls {
    ($($(#[$doc:meta])* $call:ident, $name:literal -> $response:ty;)+) => {$(
        $(#[$doc])*
        #[derive(Serialize, Deserialize)]
        pub struct $call {}

        impl Call for $call {
            const NAME: &str = $name;
            type Response = $response;
        }
    )+};
}

calls! {
    /// Asks a broker for its counters.
    TakeSample, "monitor.sample" -> Sample;
    /// Asks a broker for the records and bytes in the partitions that it leads, by topic.
    DescribeUsage, "monitor.usage" -> Vec<(String, i64, u64)>;
    /// Asks one broker for the partitions whose log is offline there. An only replica stays its
    /// partition's leader, so the metadata may not tell.
    ListOfflineLogs, "monitor.offline" -> Vec<(String, i32)>;
}

/// Asks any broker for a summary of its cluster image.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DescribeHealth {
    /// Counts only this topic, and asks for [`Health::replica_cores`].
    pub topic: Option<String>,
    /// Asks for [`Health::examples`] of every topic that has a fault.
    pub names_all_topics: bool,
}

impl Call for DescribeHealth {
    const NAME: &str = "monitor.health";
    type Response = Health;
}

/// The state of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// The cluster's id.
    pub cluster_id: String,
    /// The active controller.
    pub controller: Option<i32>,
    /// The registered brokers.
    pub brokers: Vec<Broker>,
    /// The number of topics, without those whose names begin with two underscores.
    pub topics: usize,
    /// The number of their partitions.
    pub partitions: usize,
    /// The number of all other partitions.
    pub internal_partitions: usize,
    /// The number of partitions whose worst fault is the key.
    pub faults: BTreeMap<Fault, usize>,
    /// One of these for some topics that the caller may describe: fault, topic and partition.
    pub examples: Vec<(Fault, String, i32)>,
    /// The partition, broker and core of each replica of the topic that the call names.
    pub replica_cores: Vec<(i32, i32, u16)>,
}

/// What is wrong with a partition, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// It has no leader.
    Offline,
    /// It rejects `acks=all`.
    BelowMinIsr,
    /// A replica is out of sync.
    UnderReplicated,
}

/// A registered broker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Broker {
    /// Its `node.id`.
    pub id: i32,
    /// Its advertised address on the caller's listener.
    pub address: Option<String>,
    /// Its `broker.rack`.
    pub rack: Option<String>,
    /// Whether the controller considers it down.
    pub is_fenced: bool,
    /// Whether it leads only where no other broker can.
    pub is_in_maintenance: bool,
    /// How many replicas it has.
    pub replicas: usize,
    /// How many partitions each of its cores leads.
    pub core_leaders: Vec<usize>,
}

/// A broker's counters since its startup. Two samples give rates.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// Its monotonic clock.
    pub time_us: u64,
    /// Its release.
    pub version: String,
    /// The commit of its binary. Releases before 0.5.0 report none.
    pub commit: Option<String>,
    /// Why its `/health` fails.
    pub problem: Option<String>,
    /// A sentence for each cause that keeps it from serving partitions that it leads.
    pub unserved: Vec<String>,
    /// The used and the total bytes of its fullest volume.
    pub volume: Option<(u64, u64)>,
    /// One for each shard.
    pub cores: Vec<Core>,
    /// The upper bounds of the buckets in `latencies`, but for the last.
    pub bounds_us: Vec<u64>,
    /// For each API, the number of requests in each bucket.
    pub latencies: BTreeMap<String, Vec<u64>>,
    /// The same for each stage of a produce, for `commit DIRECTORY`, and for `stall`.
    pub stages: BTreeMap<String, Vec<u64>>,
}

/// The counters of a shard.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Core {
    /// The CPU time of its thread.
    pub cpu_us: u64,
    /// Bytes from clients.
    pub received_bytes: u64,
    /// Bytes to clients.
    pub sent_bytes: u64,
    /// Requests of clients.
    pub requests: u64,
    /// Open client connections.
    pub connections: u64,
}
