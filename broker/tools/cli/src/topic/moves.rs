//! Starts moves of replicas between brokers and between log directories, with Ringlane's throttle.
//! Kafka and older releases get the plain requests.

use ringlane_balancer::manual::Action;
use ringlane_client::manage::{self, Call};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, NodeId, ResponseFrame};
use ringlane_command::output::eprint_line;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};
use ringlane_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use ringlane_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, ManageRequest,
};

/// Keeps a call below its limit of 1 MiB, also with the longest topic names.
const REASSIGNMENTS_PER_CALL: usize = 2000;

const UNTHROTTLED: &str = "note: the broker lacks Ringlane's throttle for such moves, so only \
    Kafka's throttle settings limit them";
const CORDONED: &str = "the directory is cordoned; choose another, or change cordoned.log.dirs";

/// A topic, a partition, and its new replicas.
pub(crate) type Assignment = (String, i32, Vec<NodeId>);

/// Returns `None` if the broker lacks the action.
async fn act(
    client: &Client,
    target: Target<'_>,
    action: &Action,
    subject: &str,
) -> Result<Option<ResponseFrame>, Error> {
    let body = manage::encode(action)?;
    let request = ManageRequest { name: Action::NAME, body: &body };
    let called = route::call(client, target, &request, |frame| {
        let response = frame.decode::<ManageRequest<'_>>()?;
        if [ErrorCode::INVALID_REQUEST, ErrorCode::UNSUPPORTED_VERSION]
            .contains(&response.error_code)
        {
            return Ok(None);
        }
        frame.check(response.error_code, subject, response.error_message)?;
        Ok(Some(frame.clone()))
    });
    match called.await {
        Err(Error::Unsupported { .. }) => Ok(None),
        result => result,
    }
}

/// Fails unless the user may start moves. A command asks before it changes a throttle.
pub(crate) async fn check_permission(client: &Client) -> Result<(), Error> {
    act(client, Target::Any, &Action::Throttle(Vec::new()), "moves").await.map(drop)
}

/// Returns the brokers, live or not, that are known to have a cordoned log directory.
pub(crate) async fn cordoned_brokers(client: &Client) -> Result<Vec<NodeId>, Error> {
    let frame = act(client, Target::Any, &Action::ListCordoned, "cordons").await?;
    let listed = frame.map(|frame| manage::decode::<Action>(&frame)).transpose()?;
    Ok(listed.and_then(|ids| serde_json::from_value(ids).ok()).unwrap_or_default())
}

/// Starts reassignments, which are in order of topic. If one is invalid, none of its call starts.
pub(super) async fn reassign(client: &Client, assignments: &[Assignment]) -> Result<(), Error> {
    let mut is_throttled = true;
    for some in assignments.chunks(REASSIGNMENTS_PER_CALL) {
        let action = Action::Throttle(some.to_vec());
        is_throttled &= act(client, Target::Any, &action, "a reassignment").await?.is_some();
        let topics = some.chunk_by(|a, b| a.0 == b.0).map(|own| {
            let partitions = own.iter().map(|(_, index, replicas)| ReassignablePartition {
                partition_index: *index,
                replicas: Some(replicas.clone()),
            });
            ReassignableTopic { name: &own[0].0, partitions: partitions.collect() }
        });
        submit(client, topics.collect()).await?;
    }
    if !is_throttled {
        eprint_line(UNTHROTTLED);
    }
    Ok(())
}

/// Cancels the reassignments of partitions of the topic `name`.
pub(super) async fn cancel(client: &Client, name: &str, indexes: &[i32]) -> Result<(), Error> {
    let partition =
        |&partition_index: &i32| ReassignablePartition { partition_index, replicas: None };
    let partitions = indexes.iter().map(partition).collect();
    submit(client, vec![ReassignableTopic { name, partitions }]).await
}

async fn submit(client: &Client, topics: Vec<ReassignableTopic<'_>>) -> Result<(), Error> {
    let first = topics.first().map_or("", |topic| topic.name);
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let submitted = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<AlterPartitionReassignmentsRequest<'_>>()?;
        frame.check(response.error_code, first, response.error_message)?;
        for topic in &response.responses {
            for result in &topic.partitions {
                let subject = format!("{}-{}", topic.name, result.partition_index);
                frame.check(result.error_code, &subject, result.error_message)?;
            }
        }
        Ok(())
    });
    submitted.await
}

/// Has `broker` move `logs` to the directory at `path`. Returns the errors of those that stay.
pub(crate) async fn move_logs(
    client: &Client,
    broker: NodeId,
    path: &str,
    logs: &[(String, i32)],
) -> Result<Vec<Error>, Error> {
    let error = |frame: &ResponseFrame, topic: &str, index: i32, code: ErrorCode| {
        let message = (code == ErrorCode::INVALID_REPLICA_ASSIGNMENT).then_some(CORDONED);
        frame.check(code, &format!("{topic}-{index} in {path}"), message).err()
    };
    let (target, action) = (Target::Broker(broker), Action::MoveLogs(path.into(), logs.to_vec()));
    if let Some(frame) = act(client, target, &action, path).await? {
        let codes = manage::decode::<Action>(&frame)?;
        let errors = logs.iter().enumerate().filter_map(|(at, (topic, index))| {
            let code = codes[at].as_i64().map(|code| ErrorCode(code as i16));
            error(&frame, topic, *index, code.unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR))
        });
        return Ok(errors.collect());
    }
    let topics = logs.chunk_by(|a, b| a.0 == b.0).map(|own| AlterReplicaLogDirTopic {
        name: &own[0].0,
        partitions: own.iter().map(|(_, index)| *index).collect(),
    });
    let dirs = vec![AlterReplicaLogDir { path, topics: topics.collect() }];
    let request = AlterReplicaLogDirsRequest { dirs };
    let frame = route::call(client, target, &request, |frame| Ok(frame.clone())).await?;
    let mut errors = Vec::new();
    for topic in frame.decode::<AlterReplicaLogDirsRequest<'_>>()?.results {
        let results = topic.partitions.iter();
        errors.extend(
            results.filter_map(|it| {
                error(&frame, topic.topic_name, it.partition_index, it.error_code)
            }),
        );
    }
    eprint_line(UNTHROTTLED);
    Ok(errors)
}
