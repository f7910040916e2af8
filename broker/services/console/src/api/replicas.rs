//! Where the replicas of a topic are: their cores and log directories, and their sizes.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, NodeId, TopicInfo, manage};
use ringlane_wire::messages::DescribeLogDirsRequest;
use ringlane_wire::messages::describe_log_dirs::DescribableLogDirTopic;
use serde::Serialize;

use crate::context::{Context, Reply};
use crate::json::Json;
use crate::monitor::DescribeHealth;

#[derive(Default, Serialize)]
struct Placement {
    replicas: Vec<Replica>,
    /// The brokers that did not report their logs, each with the reason.
    missing: Vec<(NodeId, String)>,
}

#[derive(Default, Serialize)]
struct Replica {
    partition: i32,
    broker: NodeId,
    core: Option<u16>,
    directory: Option<String>,
    bytes: Option<i64>,
    /// The directory to which it is being copied.
    future_directory: Option<String>,
}

struct Log {
    partition: i32,
    directory: String,
    bytes: i64,
    is_future: bool,
}

pub(super) async fn describe(context: Context) -> Reply {
    let (client, topic) = (&context.client, context.topic().await?);
    let call = DescribeHealth { topic: Some(topic.name.to_string()), names_all_topics: false };
    let health = manage::call(client, &call).await?;
    let (mut replicas, mut placement) = (BTreeMap::new(), Placement::default());
    for &(partition, broker, core) in &health.replica_cores {
        let replica = Replica { partition, broker, core: Some(core), ..Replica::default() };
        replicas.insert((partition, broker), replica);
    }
    let holders = health.brokers.iter().filter(|broker| broker.replicas > 0);
    let (fenced, live): (Vec<_>, Vec<_>) = holders.partition(|broker| broker.is_fenced);
    placement.missing.extend(fenced.iter().map(|it| (it.id, "it is fenced".to_owned())));
    let reports = join_all(live.iter().map(|it| context.part(logs(client, it.id, &topic)))).await;
    for (broker, report) in live.iter().map(|it| it.id).zip(reports) {
        match report {
            Ok(logs) => logs.into_iter().for_each(|log| add(&mut replicas, broker, log)),
            Err(error) => placement.missing.push((broker, error.message)),
        }
    }
    placement.replicas.extend(replicas.into_values());
    Ok(Json::of(&placement))
}

fn add(replicas: &mut BTreeMap<(i32, NodeId), Replica>, broker: NodeId, log: Log) {
    let Log { partition, directory, bytes, is_future } = log;
    let unknown = || Replica { partition, broker, ..Replica::default() };
    let replica = replicas.entry((partition, broker)).or_insert_with(unknown);
    if is_future {
        replica.future_directory = Some(directory);
    } else {
        (replica.directory, replica.bytes) = (Some(directory), Some(bytes));
    }
}

/// Unlike `log_dirs::describe`, this asks for one topic, because the page polls.
async fn logs(client: &Client, broker: NodeId, topic: &TopicInfo) -> Result<Vec<Log>, Error> {
    let partitions = (0..topic.partitions.len() as i32).collect();
    let topics = Some(vec![DescribableLogDirTopic { topic: &topic.name, partitions }]);
    let request = DescribeLogDirsRequest { topics };
    let frame = route::call_once(client, Target::Broker(broker), &request).await?;
    let response = frame.decode::<DescribeLogDirsRequest<'_>>()?;
    frame.check(response.error_code, "the log directories", None)?;
    let mut logs = Vec::new();
    for result in &response.results {
        logs.extend(result.topics.iter().flat_map(|it| &it.partitions).map(|log| Log {
            partition: log.partition_index,
            directory: result.log_dir.to_owned(),
            bytes: log.partition_size,
            is_future: log.is_future_key,
        }));
    }
    Ok(logs)
}
