//! Share groups on three brokers: what their scenarios have in common.

mod dead_letters;
mod failover;
mod features;
mod offsets;
mod protocol;

use std::time::Duration;

use ringlane_batch::Header;
use ringlane_client::groups::{self, GroupOffset, GroupType};
use ringlane_client::share::{Acknowledge, ShareConfig, ShareConsumer, ShareRecords};
use ringlane_client::{Admin, Client, NewTopic, Producer, ProducerConfig, ProducerRecord};
use ringlane_reactor::sim::Options;

use super::TOPIC;
use crate::multi_broker::{Brokers, queues};

const GROUP: &str = "workers";
const SECOND: Duration = Duration::from_secs(1);
const NOTHING: [&str; 0] = [];

/// Starts a cluster with the topic and these group settings.
fn start(group: &'static [&'static str], broker: &[&str]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    queues::configure(&mut brokers);
    broker.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    run(&mut brokers, async move |client| {
        queues::set_group(client, GROUP, &["share.auto.offset.reset=earliest"]).await;
        queues::set_group(client, GROUP, group).await;
        Admin::new(client).create_topic(&NewTopic::new(TOPIC, 1)).await.unwrap();
    });
    brokers
}

fn run<T: 'static>(brokers: &mut Brokers, act: impl AsyncFnOnce(&Client) -> T + 'static) -> T {
    brokers.client(|client| async move {
        let library = client.library().await;
        client.reactor().timeout(SECOND * 300, Box::pin(act(&library))).await.expect("in time")
    })
}

async fn produce(client: &Client, (topic, partition): (&str, i32), values: &[&str]) {
    let producer = Producer::new(client, ProducerConfig::default());
    send(&producer, (topic, partition), values).await;
}

/// A value `name+N` is delayed by N milliseconds.
async fn send(producer: &Producer, (topic, partition): (&str, i32), values: &[&str]) {
    for value in values {
        let delay = value.split_once('+').map(|(_, delay)| delay.as_bytes());
        let headers = &[Header { key: b"ringlane-delay-ms", value: delay }];
        let record =
            ProducerRecord { value: Some(value.as_bytes()), headers, ..Default::default() };
        drop(producer.send(topic, Some(partition), &record).await.unwrap());
    }
    producer.flush().await.unwrap();
}

fn join(client: &Client) -> ShareConsumer {
    ShareConsumer::new(client, ShareConfig::new(GROUP, [TOPIC]))
}

async fn wait_assigned(client: &Client, consumer: &ShareConsumer, count: usize) {
    while consumer.assigned_count() < count {
        client.reactor().sleep(SECOND / 10).await;
    }
}

/// Returns each record as `value/delivery count`.
fn values(records: &ShareRecords) -> Vec<String> {
    let mut all = Vec::new();
    let read = records.for_each(|record, count| {
        all.push(format!("{}/{count}", record.value.unwrap_or_default().escape_ascii()));
    });
    read.map(|()| all).unwrap()
}

/// Joins, accepts records until none come for a while, and leaves.
async fn drain(client: &Client) -> Vec<String> {
    let (mut consumer, mut all) = (join(client), Vec::new());
    wait_assigned(client, &consumer, 1).await;
    while let Ok(records) = client.reactor().timeout(SECOND * 2, consumer.poll()).await {
        let records = records.unwrap();
        all.extend(values(&records));
        consumer.acknowledge_all(&records, Acknowledge::Accept).await.unwrap();
    }
    consumer.close().await.unwrap();
    all
}

/// Returns the start offset and the lag of the first partition.
async fn progress(client: &Client) -> (Option<i64>, Option<i64>) {
    let group = groups::describe(client, GROUP).await.unwrap().expect("the group exists");
    let all = groups::progress(client, &group).await.unwrap();
    all.first().map_or((None, None), |first| (first.committed, first.lag))
}

async fn reset(client: &Client, offset: i64) -> Result<(), ringlane_client::Error> {
    let to = [GroupOffset { topic: TOPIC.into(), partition: 0, offset }];
    groups::set_offsets(client, GROUP, GroupType::Share, &to).await
}

#[test]
fn an_idle_queue_is_unloaded_but_keeps_its_lag_and_its_state() {
    let mut brokers = start(&[], &["ringlane.metrics.listener=0.0.0.0:9404"]);
    let after_a_rest = |brokers: &mut Brokers| {
        brokers.simulation.run_for(SECOND * 65);
        run(brokers, async |client| produce(client, (TOPIC, 0), &["c", "d"]).await);
        let names = ["ringlane_share_loaded_partitions", "ringlane_share_lag_records"];
        names.map(|name| super::sum_of_metric(brokers, name))
    };
    run(&mut brokers, async |client| produce(client, (TOPIC, 0), &["a", "b"]).await);
    assert_eq!(run(&mut brokers, drain), ["a/1", "b/1"]);
    assert_eq!(after_a_rest(&mut brokers), [0, 2]);
    assert_eq!(run(&mut brokers, drain), ["c/1", "d/1"]);
    assert_eq!(after_a_rest(&mut brokers), [0, 2]);
    run(&mut brokers, async |client| reset(client, 5).await.unwrap());
    assert_eq!(after_a_rest(&mut brokers), [0, 0], "an outdated lag is not reported");
}
