//! An operator who cordons log directories, drains them, and moves logs at random meanwhile.

use std::time::Duration;

use ringlane_client::log_dirs::{self, LogDir};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client as Library, Error};
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{IncrementalAlterConfigsRequest, ManageRequest};
use serde_json::json;

use crate::client::Client;
use crate::coverage;
use crate::faults::Fault;
use crate::multi_broker::{Brokers, SYNC_MAX};
use crate::workload::{Work, pause};

/// The library would retry for longer than a broker is usually down.
const OPERATION_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns whether a run that moves logs does it with this operator, as half of them do.
pub(in crate::multi_broker) fn is_on(seed: u64, faults: &[Fault]) -> bool {
    faults.contains(&Fault::LogMove) && Rng::new(seed ^ 0x636f_7264_6f6e).one_in(2)
}

/// Sets `cordoned.log.dirs` of a broker.
pub(in crate::multi_broker) async fn cordon(
    library: &Library,
    broker: i32,
    value: &str,
) -> Result<(), Error> {
    let (name, resource_name) = ("cordoned.log.dirs", &broker.to_string());
    let configs = vec![AlterableConfig { name, config_operation: 0, value: Some(value) }];
    let resources = vec![AlterConfigsResource { resource_type: 4, resource_name, configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let altered = route::call(library, Target::Broker(broker), &request, |frame| {
        let results = frame.decode::<IncrementalAlterConfigsRequest<'_>>()?.responses;
        frame.check(results[0].error_code, name, results[0].error_message)
    });
    altered.await
}

/// Moves logs as Ringlane's commands do. Returns the error code of each.
pub(in crate::multi_broker) async fn move_logs(
    library: &Library,
    to: &LogDir,
    logs: &[(&str, i32)],
) -> Result<Vec<ErrorCode>, Error> {
    let body = json!({ "move_logs": [to.path, logs] }).to_string();
    let request = ManageRequest { name: "balance.change", body: body.as_bytes() };
    let frame = route::call_once(library, Target::Broker(to.broker), &request).await?;
    let response = frame.decode::<ManageRequest<'_>>()?;
    frame.check(response.error_code, &to.path, response.error_message)?;
    let codes: Vec<i16> = serde_json::from_slice(response.body).expect("a list of codes");
    Ok(codes.into_iter().map(ErrorCode).collect())
}

/// Moves all logs of one directory to the other, and cancels the copies into it.
async fn drain(library: &Library, from: &LogDir, to: &LogDir) -> Result<Vec<ErrorCode>, Error> {
    let logs = from.logs.iter().map(|log| (log.topic.as_str(), log.partition));
    move_logs(library, to, &logs.collect::<Vec<_>>()).await
}

pub(in crate::multi_broker) async fn operate(work: Work, client: Client, mut rng: Rng, count: i32) {
    let library = client.library().await;
    while !work.is_stopping() {
        pause(&client, &mut rng, work.poll_ms(400)).await;
        let broker = 1 + rng.below(count as u64) as i32;
        let operation = Box::pin(operate_once(&library, &mut rng, broker));
        if let Ok(Err(error)) = client.reactor().timeout(OPERATION_MAX, operation).await {
            tracing::info!(broker, "draining: {error}");
        }
    }
}

async fn operate_once(library: &Library, rng: &mut Rng, broker: i32) -> Result<(), Error> {
    let (directories, at) = (log_dirs::describe(library, broker).await?, rng.below(2) as usize);
    let (from, to) = (&directories[at], &directories[1 - at]);
    let codes = match rng.below(8) {
        0 => return cordon(library, broker, "").await,
        1 | 2 => {
            tracing::info!(broker, from.path, "cordoning and draining");
            cordon(library, broker, &from.path).await?;
            drain(library, from, to).await?
        }
        _ => {
            let Some(log) = from.logs.get(rng.below(from.logs.len() as u64) as usize) else {
                return Ok(());
            };
            move_logs(library, to, &[(&log.topic, log.partition)]).await?
        }
    };
    for code in codes {
        let is_cordoned = code == ErrorCode::INVALID_REPLICA_ASSIGNMENT;
        assert!(code.is_none() || code.is_retriable() || is_cordoned, "moving a log: {code}");
        if code.is_none() {
            coverage::count(Fault::LogMove);
        }
    }
    Ok(())
}

/// Cordons the second directory of every broker, and waits until it is empty. The audit follows.
pub(in crate::multi_broker) fn finish(brokers: &mut Brokers) {
    let (nodes, deadline) = (brokers.nodes(), brokers.simulation.now() + SYNC_MAX);
    brokers.client(async move |client| {
        let library = client.library().await;
        for broker in nodes {
            loop {
                let left = Box::pin(drain_second(&library, broker)).await;
                if left.as_ref().is_ok_and(|left| *left == 0) {
                    break;
                }
                let is_late = client.reactor().now() >= deadline;
                assert!(!is_late, "bounded: broker {broker} is not drained: {left:?}");
                client.reactor().sleep(POLL_INTERVAL).await;
            }
        }
    });
    brokers.wait_in_sync();
}

/// Returns how many logs are still to move.
async fn drain_second(library: &Library, broker: i32) -> Result<usize, Error> {
    let directories = log_dirs::describe(library, broker).await?;
    if !directories[1].cordoned || directories[0].cordoned {
        return cordon(library, broker, &directories[1].path).await.map(|()| 1);
    }
    let codes = drain(library, &directories[1], &directories[0]).await?;
    // A broker that has lost a directory in this run starts no move.
    Ok(codes.into_iter().filter(|code| *code != ErrorCode::KAFKA_STORAGE_ERROR).count())
}
