//! How topics are used: when they were last written and read, and how their logs grow.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::NodeId;

/// A list of topics is worth more than their activity, so it does not wait long for a broker.
const ACTIVITY_TIMEOUT: Duration = Duration::from_secs(5);
/// More names do not fit a request, and most topics are wanted then anyway.
const NAMES_MAX: usize = 2000;

/// Asks a broker about its replicas of the topics that the caller may describe.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DescribeActivity {
    /// `None` asks for all.
    pub topics: Option<Vec<String>>,
}

impl Call for DescribeActivity {
    const NAME: &str = "topics.activity";
    const IS_LARGE: bool = true;
    type Response = Vec<(String, Activity)>;
}

/// The activity of one or several replicas. Times are milliseconds before the response.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Activity {
    /// How many of them lead their partitions.
    pub leaders: usize,
    /// The size of the leaders' logs.
    pub bytes: u64,
    /// When the last record was written, unless the logs are empty.
    pub written_ms: Option<i64>,
    /// When a consumer last got a record, as far as the brokers remember.
    pub read_ms: Option<i64>,
    /// How far back they all remember. A restart or a move makes a replica forget its reads.
    pub watched_ms: i64,
}

impl Activity {
    /// Includes the replicas of `other`.
    pub fn add(&mut self, other: &Self) {
        let latest = |one: Option<i64>, two| one.into_iter().chain(two).min();
        self.leaders += other.leaders;
        self.bytes += other.bytes;
        self.written_ms = latest(self.written_ms, other.written_ms);
        self.read_ms = latest(self.read_ms, other.read_ms);
        self.watched_ms = self.watched_ms.min(other.watched_ms);
    }
}

/// Returns the activity of `topics` on all live brokers, and the brokers that have failed.
///
/// # Errors
/// As [`manage::call_brokers`].
pub async fn activity(
    client: &Client,
    topics: &[&str],
) -> Result<(BTreeMap<String, Activity>, Vec<(NodeId, Error)>), Error> {
    let names = || topics.iter().map(|name| (*name).to_owned()).collect();
    let call = DescribeActivity { topics: (topics.len() <= NAMES_MAX).then(names) };
    let all = manage::call_brokers(client, ACTIVITY_TIMEOUT, &call).await?;
    let mut sums = BTreeMap::<String, Activity>::new();
    for (topic, activity) in all.responses.into_iter().flat_map(|(_, rows)| rows) {
        sums.entry(topic).and_modify(|sum| sum.add(&activity)).or_insert(activity);
    }
    Ok((sums, all.failed))
}

/// Asks a broker how its logs grow. Needs Describe on the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DescribeGrowth {
    /// The prefixes of topics to report.
    pub prefixes: Vec<String>,
}

impl Call for DescribeGrowth {
    const NAME: &str = "logs.growth";
    type Response = BrokerGrowth;
}

/// The response to [`DescribeGrowth`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerGrowth {
    /// For each prefix of the call.
    pub prefixes: Vec<Growth>,
    /// For each log directory that is online.
    pub directories: Vec<DirectoryGrowth>,
    /// The longest time over which the growth of a log was measured.
    pub measured_ms: i64,
}

/// The size of some logs, and its trend.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Growth {
    /// The size of their segments.
    pub bytes: u64,
    /// How it will change in a day at the recent rate, within the limits of retention.
    pub daily_bytes: i64,
}

/// The growth of one log directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DirectoryGrowth {
    /// Its path.
    pub path: String,
    /// Of all its logs.
    pub growth: Growth,
    /// The free space of its file system.
    pub free_bytes: u64,
    /// When that will be used up. `None` if retention stops the growth before.
    pub full_in_ms: Option<i64>,
}
