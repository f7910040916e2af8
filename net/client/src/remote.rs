//! The calls of tiered storage: its status, and the restore of topics from the remote store.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::Queue;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::cluster;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::NodeId;

const BROKERS_AT_ONCE: usize = 64;
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Asks one broker about its store and the tiered partitions that it leads.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Describe {}

impl Call for Describe {
    const NAME: &str = "remote.describe";
    type Response = Status;
}

/// The state of tiered storage on some brokers.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct Status {
    /// The brokers that responded.
    pub brokers: Vec<BrokerStatus>,
    /// The live brokers that did not.
    pub unreachable: Vec<NodeId>,
    /// The sums over the partitions that the brokers lead, by topic name.
    pub topics: BTreeMap<String, TopicStatus>,
}

/// A broker's access to the store.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct BrokerStatus {
    /// The broker.
    pub id: NodeId,
    /// Its store. `None` if tiered storage is off there.
    pub url: Option<String>,
    /// Why it cannot use the store.
    pub error: Option<String>,
    /// It uploads nothing because it does not take the store for its cluster's, although no
    /// operator has detached that cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_ownership: bool,
}

/// The sizes of a tiered topic, counting one replica.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct TopicStatus {
    /// The bytes in the store.
    pub remote_bytes: u64,
    /// The segments in the store.
    pub remote_segments: u64,
    /// The bytes on the leaders' disks.
    pub local_bytes: u64,
    /// The bytes of closed segments that are not uploaded yet.
    pub pending_bytes: u64,
    /// How many partitions have an error of their own.
    pub failing_partitions: u64,
    /// One of those errors.
    pub error: Option<String>,
    /// Why records that are only in the store cannot be read, for one of the partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
}

impl Status {
    /// Adds the status of other partitions of a topic.
    pub fn add_topic(&mut self, name: String, other: TopicStatus) {
        let topic = self.topics.entry(name).or_default();
        topic.remote_bytes += other.remote_bytes;
        topic.remote_segments += other.remote_segments;
        topic.local_bytes += other.local_bytes;
        topic.pending_bytes += other.pending_bytes;
        topic.failing_partitions += other.failing_partitions;
        topic.error = topic.error.take().or(other.error);
        topic.unreadable = topic.unreadable.take().or(other.unreadable);
    }

    /// Returns those problems that keep the cluster from being healthy.
    pub fn faults(&self) -> Vec<String> {
        let unreadable = self.topics.iter().filter(|(_, topic)| topic.unreadable.is_some());
        let unreadable =
            unreadable.map(|(name, _)| format!("the tiered data of topic {name} cannot be read"));
        let is_paused = !self.topics.is_empty() && self.brokers.iter().any(|it| it.lacks_ownership);
        let paused = "uploads are paused until `remote restore --take-over`";
        unreadable.chain(is_paused.then(|| paused.to_owned())).collect()
    }

    /// Returns a sentence for each error of a broker or a topic.
    pub fn problems(&self) -> Vec<String> {
        let brokers = self
            .brokers
            .iter()
            .filter_map(|broker| Some(format!("broker {}: {}", broker.id, broker.error.as_ref()?)));
        let topics = (self.topics.iter())
            .filter_map(|(name, topic)| Some(format!("topic {name}: {}", topic.error.as_ref()?)));
        brokers.chain(topics).collect()
    }
}

/// Collects the status of all live brokers.
///
/// # Errors
/// The cluster is unreachable, or no broker accepts the call.
pub async fn status(client: &Client) -> Result<Status, Error> {
    let brokers = cluster::describe(client).await?.brokers;
    let live = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id);
    status_of(client, live.collect()).await
}

/// Collects the status of these brokers.
///
/// # Errors
/// No broker accepts the call.
pub async fn status_of(client: &Client, brokers: Vec<NodeId>) -> Result<Status, Error> {
    let shared = client.clone();
    let ask = async move |id: NodeId| {
        let call = manage::call_node(&shared, id, &Describe {});
        (id, shared.reactor().timeout(STATUS_TIMEOUT, call).await.ok())
    };
    let (mut all, mut error) = (Status::default(), None);
    for (id, result) in
        client.reactor().for_each(Queue::Client, BROKERS_AT_ONCE, brokers, ask).await
    {
        if let Some(Ok(one)) = result {
            all.brokers.extend(one.brokers);
            one.topics.into_iter().for_each(|(name, topic)| all.add_topic(name, topic));
        } else {
            all.unreachable.push(id);
            error = error.or(result.and_then(Result::err));
        }
    }
    error.filter(|_| all.brokers.is_empty()).map_or(Ok(all), Err)
}

/// Lists the names of the topics in the store, whichever cluster owns it.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ListTopics {}

impl Call for ListTopics {
    const NAME: &str = "remote.list";
    type Response = Vec<String>;
}

/// Like a [`PollTakeOver`] that wants no further topics, in one request. A gap is an error.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct TakeOver {}

impl Call for TakeOver {
    const NAME: &str = "remote.take_over";
    type Response = ();
}

/// Makes this cluster the owner of its store. The previous owner must be gone. The call returns
/// within a moment, and is repeated until it is done. The broker checks the topics in between, and
/// only the last call changes anything.
///
/// A restored cluster adopts the later settings, partitions and deletions of its topics. Topics
/// that it lacks are checked, and then need a [`Restore`] each.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct PollTakeOver {
    /// The topics that are to be restored. `None` stands for all.
    pub topics: Option<Vec<String>>,
    /// How they are to be restored, and whether this is a dry run. Its topic has no meaning.
    pub restore: Restore,
    /// Takes the store over although the result is incomplete.
    pub accept_gaps: bool,
    /// A topic has a gap after so long without progress.
    pub timeout_ms: u64,
    /// A random number that all calls of one takeover share.
    pub attempt: u64,
}

impl Default for PollTakeOver {
    fn default() -> Self {
        let restore = Restore::default();
        Self { topics: None, restore, accept_gaps: false, timeout_ms: 30_000, attempt: 0 }
    }
}

impl Call for PollTakeOver {
    const NAME: &str = "remote.poll_take_over";
    type Response = TakeOverProgress;
}

/// How far a takeover has come.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct TakeOverProgress {
    /// Until it is done, the topics to check.
    pub topics: u64,
    /// Those that are checked.
    pub topics_done: u64,
    /// The result.
    pub report: Option<TakeOverReport>,
}

/// What a takeover has done, or would do.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct TakeOverReport {
    /// Whether it has happened. Otherwise nothing was changed.
    pub is_taken: bool,
    /// The cluster owned the store before.
    pub was_owner: bool,
    /// The topics of the store, as they were found.
    pub topics: Vec<Restored>,
    /// A topic's name, and a change of it.
    pub changes: Vec<(String, String)>,
    /// A topic's name, and why it would be incomplete, with the remedy.
    pub gaps: Vec<(String, String)>,
}

/// Between brokers: asks a leader to check its logs for a takeover. Returns the partitions that
/// fail.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct CheckLogs {
    /// The topic's id.
    pub topic_id: [u8; 16],
    /// Each partition's index and check.
    pub partitions: Vec<(i32, LogCheck)>,
}

impl Call for CheckLogs {
    const NAME: &str = "remote.check_logs";
    type Response = Vec<i32>;
}

/// What a takeover needs of a log.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub enum LogCheck {
    /// It lines up with the store's records.
    Adopts {
        /// The head of the store's manifest, as the metadata would have it.
        head: String,
        /// Whether a log that ends within those records may restart after them.
        may_restart: bool,
    },
    /// No producer has written to it after the restore.
    UnusedAfter {
        /// A time between the backup and the restore, in milliseconds since 1970.
        time_ms: i64,
    },
}

/// Creates a topic from its manifests. Returns `None` if the store has none.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct Restore {
    /// The topic's name.
    pub topic: String,
    /// By default the original one, as far as there are brokers.
    pub replication_factor: Option<i16>,
    /// Settings that replace the original ones.
    pub configs: BTreeMap<String, String>,
    /// Only reports what would be restored.
    pub dry_run: bool,
}

impl Call for Restore {
    const NAME: &str = "remote.restore";
    type Response = Option<Restored>;
}

/// Like [`Restore`], but returns within a moment, and is repeated until it is done. The broker
/// reads the manifests in between. Only the last call creates the topic.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct PollRestore {
    /// What to restore.
    pub restore: Restore,
    /// A random number that all calls of one restore share.
    pub attempt: u64,
}

impl Call for PollRestore {
    const NAME: &str = "remote.poll_restore";
    type Response = RestoreProgress;
}

/// How far the restore of a topic has come.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct RestoreProgress {
    /// Until it is done, the partitions that were found so far.
    pub partitions: u64,
    /// Those whose manifests were read.
    pub partitions_read: u64,
    /// Whether `restored` is the result.
    pub is_done: bool,
    /// As the response to [`Restore`].
    pub restored: Option<Restored>,
}

impl RestoreProgress {
    /// Returns the last response.
    pub fn done(restored: Option<Restored>) -> Self {
        Self { is_done: true, restored, ..Self::default() }
    }
}

/// A topic that was restored, or would be.
#[derive(Serialize, Deserialize, Clone, Default, Debug)]
pub struct Restored {
    /// Its name.
    pub topic: String,
    /// How many replicas each partition has.
    pub replication_factor: i16,
    /// The start and end offset of each partition.
    pub offsets: Vec<(i64, i64)>,
    /// The size of its records.
    pub bytes: u64,
    /// The cluster had this very topic already. At most its settings and partitions were adopted.
    pub existed: bool,
    /// What the store lacks of the topic, or has beside it.
    pub warnings: Vec<String>,
    /// Of a topic that existed: the partitions that do not continue after the stored records yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub behind: Vec<i32>,
}

/// Between brokers: asks a leader for the producer state at its local log start. Returns a
/// snapshot in Base64, or `None` if the partition is not tiered.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ProducerState {
    /// The topic's id.
    pub topic_id: [u8; 16],
    /// The partition's index.
    pub partition: i32,
    /// The epoch that the caller follows.
    pub leader_epoch: i32,
    /// Where the caller's empty log starts.
    pub offset: i64,
}

impl Call for ProducerState {
    const NAME: &str = "remote.producers";
    type Response = Option<String>;
}
