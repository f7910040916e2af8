//! A broker's log directories, and the size of each log in them (KIP-113, KIP-827).

use std::collections::BTreeMap;

use ringlane_wire::messages::DescribeLogDirsRequest;
use ringlane_wire::messages::describe_log_dirs::DescribeLogDirsResult;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::Call;
use crate::metadata::NodeId;
use crate::route::{self, Target};

/// One entry of a broker's `log.dirs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogDir {
    /// The broker that has it.
    pub broker: NodeId,
    /// Its absolute path.
    pub path: String,
    /// False after a disk fault.
    pub online: bool,
    /// Whether it takes no new replicas.
    pub cordoned: bool,
    /// The size of its file system, if the broker reports it.
    pub total_bytes: Option<u64>,
    /// The free space of that file system.
    pub free_bytes: Option<u64>,
    /// Its logs, by topic and partition.
    pub logs: Vec<Log>,
}

/// A replica's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Log {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The size of its segments.
    pub bytes: u64,
    /// Its lag behind the high watermark or, for a future log, behind the current log.
    pub offset_lag: i64,
    /// Whether it is the copy of a move between directories.
    pub future: bool,
}

/// Asks a broker how many bytes wait for their deletion on the file system of each log directory.
/// Needs Describe on the cluster.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DescribeDeletions {}

impl Call for DescribeDeletions {
    const NAME: &str = "logs.deletions";
    type Response = BTreeMap<String, u64>;
}

/// Returns the log directories of `broker`.
///
/// # Errors
/// The broker does not respond, or the caller may not describe the cluster.
pub async fn describe(client: &Client, broker: NodeId) -> Result<Vec<LogDir>, Error> {
    let request = DescribeLogDirsRequest { topics: None };
    let described = route::call(client, Target::Broker(broker), &request, |frame| {
        let response = frame.decode::<DescribeLogDirsRequest<'_>>()?;
        frame.check(response.error_code, "the log directories", None)?;
        Ok(response.results.iter().map(|result| log_dir(broker, result)).collect())
    });
    described.await
}

fn log_dir(broker: NodeId, result: &DescribeLogDirsResult<'_>) -> LogDir {
    let mut logs = Vec::new();
    for topic in &result.topics {
        logs.extend(topic.partitions.iter().map(|log| Log {
            topic: topic.name.to_owned(),
            partition: log.partition_index,
            bytes: log.partition_size.try_into().unwrap_or(0),
            offset_lag: log.offset_lag,
            future: log.is_future_key,
        }));
    }
    logs.sort();
    LogDir {
        broker,
        path: result.log_dir.to_owned(),
        online: result.error_code.is_none(),
        cordoned: result.is_cordoned,
        total_bytes: result.total_bytes.try_into().ok(),
        free_bytes: result.usable_bytes.try_into().ok(),
        logs,
    }
}
