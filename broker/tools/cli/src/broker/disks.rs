//! `ringlane broker disks` and `ringlane broker move-log`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use ringlane_client::log_dirs::{self, DescribeDeletions, LogDir};
use ringlane_client::{Client, NodeId, manage};
use ringlane_command::failure::Failure;
use ringlane_command::output::{list, print};
use ringlane_command::selection;
use serde_json::{Value, json};

use crate::rows::Rows;
use crate::topic::moves;

/// Show the disk use of live brokers. SIZE counts segments, not journals.
///
/// DELETING appears while the files of deleted topics and segments still take space.
#[derive(Args, Clone)]
pub(super) struct Disks {
    /// Group the rows by this unit.
    #[arg(long, value_name = "UNIT", default_value = "directory")]
    by: Unit,
    /// Only this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<NodeId>,
    /// Count only this topic. May be given more than once.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    rows: Rows,
}

#[derive(ValueEnum, Clone, Copy)]
enum Unit {
    /// A log directory, with the space of its file system.
    Directory,
    /// A topic with all its replicas, the largest first.
    Topic,
    /// One replica of a partition.
    Partition,
}

impl Disks {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        for topic in &self.topics {
            client.topic(topic).await?;
        }
        let (mut all, mut deleting) = (Vec::new(), BTreeMap::new());
        for broker in selection::brokers(client, self.broker).await? {
            all.extend(log_dirs::describe(client, broker).await?);
            if matches!(self.by, Unit::Directory) {
                // Kafka and older releases do not have this call.
                let sizes = manage::call_node(client, broker, &DescribeDeletions::default()).await;
                deleting.insert(broker, sizes.unwrap_or_default());
            }
        }
        for directory in &mut all {
            directory.logs.retain(|log| self.topics.is_empty() || self.topics.contains(&log.topic));
        }
        let cordoned =
            if all.iter().any(|directory| directory.cordoned) { " cordoned" } else { "" };
        let is_deleting = deleting.values().flat_map(BTreeMap::values).any(|bytes| *bytes > 0);
        let more = format!("{}{cordoned}", if is_deleting { " deleting_bytes" } else { "" });
        match self.by {
            Unit::Directory => self.rows.print(
                &format!(
                    "broker directory online replicas size_bytes free_bytes total_bytes{more}"
                ),
                all.iter().map(|it| directory_row(it, deleting[&it.broker].get(&it.path))),
            ),
            Unit::Topic => self.rows.print("topic replicas size_bytes", topic_rows(&all)),
            Unit::Partition => self.rows.print(
                "broker directory topic partition size_bytes offset_lag future",
                all.iter().flat_map(partition_rows),
            ),
        }
    }
}

fn directory_row(directory: &LogDir, deleting_bytes: Option<&u64>) -> Value {
    let size_bytes: u64 = directory.logs.iter().map(|log| log.bytes).sum();
    json!({
        "broker": directory.broker, "directory": directory.path, "online": directory.online,
        "cordoned": directory.cordoned, "replicas": directory.logs.len(), "size_bytes": size_bytes,
        "free_bytes": directory.free_bytes, "total_bytes": directory.total_bytes,
        "deleting_bytes": deleting_bytes,
    })
}

fn topic_rows(directories: &[LogDir]) -> Vec<Value> {
    let mut sums = BTreeMap::<&str, (usize, u64)>::new();
    for log in directories.iter().flat_map(|directory| &directory.logs) {
        let (replicas, bytes) = sums.entry(&log.topic).or_default();
        *replicas += usize::from(!log.future);
        *bytes += log.bytes;
    }
    let rows = sums.iter().map(|(topic, (replicas, bytes))| {
        json!({ "topic": topic, "replicas": replicas, "size_bytes": bytes })
    });
    let mut rows: Vec<Value> = rows.collect();
    rows.sort_by_key(|row| Reverse(row["size_bytes"].as_u64()));
    rows
}

fn partition_rows(directory: &LogDir) -> impl Iterator<Item = Value> {
    directory.logs.iter().map(|log| {
        json!({
            "broker": directory.broker, "directory": directory.path, "topic": log.topic,
            "partition": log.partition, "size_bytes": log.bytes, "offset_lag": log.offset_lag,
            "future": log.future,
        })
    })
}

/// Move replicas to another log directory of their broker. They stay available.
///
/// `ringlane broker disks --by partition` shows a copy as FUTURE until its move is complete. The
/// throttle is that of `ringlane cluster rebalance --disks`.
#[derive(Args, Clone)]
pub(super) struct MoveLog {
    /// The topic.
    topic: String,
    /// Move only these partitions, instead of all of the topic's replicas on the broker.
    #[arg(long = "partition", short, value_name = "PARTITION", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// The broker.
    #[arg(long, value_name = "ID")]
    broker: NodeId,
    /// The directory, as `ringlane broker disks` shows it.
    #[arg(long, value_name = "DIRECTORY")]
    to: String,
}

impl MoveLog {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let (name, path) = (self.topic.as_str(), self.to.trim_end_matches('/'));
        let partitions = self.replicas(client).await?;
        let moving = format!("moving partitions {} of {name} to {path}\n", list(&partitions));
        let logs: Vec<_> = partitions.iter().map(|index| (name.to_owned(), *index)).collect();
        match moves::move_logs(client, self.broker, path, &logs).await?.into_iter().next() {
            Some(error) => Err(error.into()),
            None => print(moving),
        }
    }

    async fn replicas(&self, client: &Client) -> Result<Vec<i32>, Failure> {
        let Self { topic, broker, .. } = self;
        selection::brokers(client, Some(*broker)).await?;
        let wanted = selection::partitions(client, topic, &self.partitions).await?;
        let directories = log_dirs::describe(client, *broker).await?;
        let logs = directories.iter().flat_map(|directory| &directory.logs);
        let own: Vec<i32> = logs.filter(|it| it.topic == *topic).map(|it| it.partition).collect();
        let (present, absent): (Vec<i32>, Vec<i32>) =
            wanted.into_iter().partition(|index| own.contains(index));
        if present.is_empty() || !(self.partitions.is_empty() || absent.is_empty()) {
            let absent = list(&absent);
            return Err(format!(
                "broker {broker} has no replica of partitions {absent} of {topic}"
            )
            .into());
        }
        Ok(present)
    }
}
