//! A table stops only for what a person must decide, and its workers report that within seconds.

use std::future::pending;
use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::Committer;
use ringlane_reactor::Queue;
use ringlane_reactor::sim::Options;
use serde_json::Value;

use super::{CATALOG, Lake, PARTITIONS, STORE, TOPIC, settings, work_until};
use crate::client::{Acks, Client, ProduceSpec, TopicSpec, batch_of};
use crate::multi_broker::Brokers;

const TIMEOUT: Duration = Duration::from_secs(15);

/// Runs `scenario` beside two workers, which have one partition each.
fn with_workers(scenario: impl AsyncFnOnce(Lake, Client) + 'static) {
    let (mut brokers, lake) = (Brokers::new(Options::seed(1), 1), Lake::default());
    lake.store.start(&mut brokers, "lake", STORE);
    lake.catalog.start(&mut brokers, CATALOG);
    brokers.start();
    brokers.client(move |mut client| async move {
        client.create_topic(&TopicSpec::durable(TOPIC, PARTITIONS)).await.unwrap();
        let _workers = [client.restarted(), client.restarted()].map(|own| {
            let settings = settings("group.id=iceberg");
            let work = async move { work_until(&own, settings, pending()).await };
            client.reactor().spawn(Queue::Client, Box::pin(work))
        });
        scenario(lake, client).await;
    });
}

async fn produce(client: &mut Client, partition: i32, json: &str) {
    let batch = batch_of(&[json.as_bytes().to_vec()], Codec::None, None);
    client.produce(&ProduceSpec { topic: TOPIC, partition, acks: Acks::All, batch }).await.unwrap();
}

/// Waits for a report that `is_awaited`. Returns whether one has called the table stopped.
async fn await_report(client: &Client, is_awaited: impl Fn(&Value) -> bool) -> bool {
    let group = Committer::new(&client.library().await, "iceberg");
    let (deadline, mut has_stopped) = (client.reactor().now() + TIMEOUT, false);
    loop {
        let offsets = group.fetch(None).await.unwrap();
        let reports = offsets.iter().map(|offset| serde_json::from_str(&offset.metadata).unwrap());
        let reports: Vec<Value> = reports.collect();
        has_stopped |= reports.iter().any(|report| report["is_stopped"] == true);
        if reports.iter().any(&is_awaited) {
            return has_stopped;
        }
        assert!(client.reactor().now() < deadline, "the workers report {reports:?}");
        client.reactor().sleep(Duration::from_millis(100)).await;
    }
}

fn is_denial(report: &Value) -> bool {
    report["problem"].as_str().is_some_and(|problem| problem.contains("AccessDenied"))
}

#[test]
fn workers_that_infer_different_columns_go_on() {
    with_workers(async |_, mut client| {
        let pairs =
            [[r#"{"m#": "a"}"#, r#"{"m#": [7]}"#], [r#"{"m#.a": 1}"#, r#"{"m#": {"a": 1}}"#]];
        for turn in 1..=8 {
            for (partition, json) in (0..).zip(pairs[turn % 2]) {
                produce(&mut client, partition, &json.replace('#', &turn.to_string())).await;
            }
            assert!(!await_report(&client, |report| report["rows"] == 2 * turn).await, "{turn}");
        }
    });
}

#[test]
fn a_lasting_denial_stops_a_table_until_it_ends() {
    with_workers(async |lake, mut client| {
        // The first denial meets a table that is being opened, and the second one that is loading.
        for rows in 1..=2 {
            lake.store.is_read_only.set(true);
            produce(&mut client, 0, "{}").await;
            await_report(&client, |report| is_denial(report) && report["is_stopped"] == true).await;
            lake.store.is_read_only.set(false);
            await_report(&client, |report| report["rows"] == rows && !is_denial(report)).await;
        }
    });
}

#[test]
fn a_passing_denial_stops_no_table() {
    with_workers(async |lake, mut client| {
        for rows in 1..=3 {
            lake.store.is_read_only.set(true);
            produce(&mut client, 0, "{}").await;
            assert!(!await_report(&client, is_denial).await);
            lake.store.is_read_only.set(false);
            assert!(!await_report(&client, |report| report["rows"] == rows).await);
        }
    });
}
