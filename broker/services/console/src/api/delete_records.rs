//! Empties a topic or one partition, by advancing log start offsets (KIP-107).

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ringlane_client::loss::Change;
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, Isolation, NodeId, TopicInfo};
use ringlane_http::http::StatusCode;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::DeleteRecordsRequest;
use ringlane_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::records;

/// Below the request timeout of the console's client.
const REPLICAS_TIMEOUT_MS: i32 = 15_000;

/// Says what [`empty`] would delete. The deletion of the topic deletes the same.
pub(super) async fn estimate(context: Context) -> Reply {
    let topic = context.topic().await?;
    let starts = context.partitions(&topic)?.into_iter().map(|index| (index, i64::MAX)).collect();
    Ok(Json::of(&context.losses(Change::DeleteRecords(&topic.name, starts)).await))
}

pub(super) async fn empty(context: Context) -> Reply {
    let (client, topic) = (&context.client, context.topic().await?);
    if topic.is_internal {
        return Err(ApiError::invalid(
            "This is an internal topic, in which the cluster stores group or transaction state.",
        ));
    }
    let partitions = context.partitions(&topic)?;
    // A topic is not emptied in part for a reason that is known beforehand.
    let leaders = leaders(&topic, &partitions)?;
    // With the present ends, a record that arrives meanwhile stays.
    let bounds = records::bounds(client, &topic.name, &partitions, Isolation::default()).await?;
    let mut requests = BTreeMap::<NodeId, Vec<_>>::new();
    for (leader, (partition_index, offsets)) in leaders.into_iter().zip(bounds) {
        let partition = DeleteRecordsPartition { partition_index, offset: offsets.end };
        requests.entry(leader).or_default().push(partition);
    }
    let calls = requests.into_iter().map(|(leader, own)| delete(client, leader, &topic.name, own));
    match join_all(calls).await.into_iter().find_map(Result::err) {
        Some(error) => Err(explain(error)),
        None => Ok(Json::done()),
    }
}

fn leaders(topic: &TopicInfo, partitions: &[i32]) -> Result<Vec<NodeId>, ApiError> {
    let leader = |index: &i32| {
        let message = || format!("Partition {index} has no leader, so nothing was deleted.");
        topic.partitions[*index as usize]
            .leader
            .ok_or_else(|| ApiError::new(StatusCode::CONFLICT, message()))
    };
    partitions.iter().map(leader).collect()
}

async fn delete(
    client: &Client,
    leader: NodeId,
    name: &str,
    partitions: Vec<DeleteRecordsPartition>,
) -> Result<(), Error> {
    let topics = vec![DeleteRecordsTopic { name, partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: REPLICAS_TIMEOUT_MS };
    let frame = route::call_once(client, Target::Broker(leader), &request).await?;
    let response = frame.decode::<DeleteRecordsRequest<'_>>()?;
    let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|result| frame.check(result.error_code, name, None))
}

fn explain(error: Error) -> ApiError {
    match error.code() {
        Some(ErrorCode::POLICY_VIOLATION) => ApiError::invalid(
            "Records cannot be deleted from a mirror topic, or from a topic with \
             cleanup.policy=compact.",
        ),
        Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => error.into(),
        _ => {
            let ApiError { status, message } = error.into();
            ApiError::new(status, format!("Some partitions may still have records: {message}"))
        }
    }
}
