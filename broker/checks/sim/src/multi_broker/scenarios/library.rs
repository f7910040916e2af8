//! `ringlane-client` and the services on it, where they need a real broker: fetch sessions, groups,
//! and topics that are created again.

use std::collections::BTreeSet;
use std::time::Duration;

use ringlane_client::{
    Admin, Client, Committer, Consumer, ConsumerConfig, GroupConfig, GroupConsumer, NewTopic,
    Position, Producer, ProducerConfig, ProducerRecord, ResetCause,
};
use ringlane_reactor::sim::Options;
use serde_json::{Value, json};

use super::TOPIC;
use crate::multi_broker::Brokers;
use crate::multi_broker::browser::{self, Browser};

pub(super) const GROUP: &str = "billing";
pub(super) const SECOND: Duration = Duration::from_secs(1);

/// Runs `test` against one broker with one shard, whose topic has `partitions`.
pub(super) fn run(partitions: i32, test: impl AsyncFnOnce(&Client, String) + 'static) {
    let mut brokers = Brokers::new(Options::seed(1), 1);
    brokers.set_shards(1, 1);
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.set("log.segment.bytes=1048576");
    brokers.set("ringlane.journal.file.bytes=1048576");
    browser::enable(&mut brokers);
    brokers.start();
    let host = brokers.member(1).address.ip().to_string();
    brokers.client(move |client| async move {
        let library = client.library().await;
        Admin::new(&library).create_topic(&NewTopic::new(TOPIC, partitions)).await.unwrap();
        let test = Box::pin(test(&library, host));
        client.reactor().timeout(SECOND * 400, test).await.expect("in time");
    });
}

/// Returns a client that shares no metadata with `client`.
fn other(client: &Client) -> Client {
    Client::new(client.reactor(), client.config().clone())
}

/// Appends `count` batches with one record of `len` bytes.
pub(super) async fn fill(client: &Client, partition: i32, count: usize, len: usize) {
    let config = ProducerConfig { batch_bytes: 1, ..Default::default() };
    let producer = Producer::new(&other(client), config);
    let value = vec![b'x'; len];
    let record = ProducerRecord { value: Some(&value), ..Default::default() };
    for _ in 0..count {
        producer.send(TOPIC, Some(partition), &record).await.unwrap();
    }
    producer.flush().await.unwrap();
}

pub(super) async fn recreate(client: &Client, partitions: i32) {
    let admin = Admin::new(&other(client));
    admin.delete_topic(TOPIC).await.unwrap();
    admin.create_topic(&NewTopic::new(TOPIC, partitions)).await.unwrap();
}

pub(super) async fn committed(client: &Client) -> Vec<(i32, i64)> {
    let offsets = Committer::new(&other(client), GROUP).fetch(None).await.unwrap();
    offsets.iter().map(|at| (at.partition, at.offset)).collect()
}

/// Polls until nothing comes for 10 s, and returns the partition and offset of each record.
async fn drain(member: &mut GroupConsumer) -> BTreeSet<(i32, i64)> {
    let mut records = BTreeSet::new();
    while let Some(fetched) = member.poll_within(SECOND * 10).await.unwrap() {
        let offsets = fetched.from_offset()..fetched.next_offset();
        records.extend(offsets.map(|offset| (fetched.partition, offset)));
    }
    records
}

#[test]
fn partitions_take_turns_and_pause_with_and_without_a_session() {
    for count in [4, 10] {
        run(count, async move |client, _| {
            for partition in 0..count {
                fill(client, partition, 6, 100).await;
            }
            let config = ConsumerConfig { max_bytes: 1, ..Default::default() };
            let mut consumer = Consumer::new(client, config);
            consumer.assign((0..count).map(|partition| (TOPIC, partition, Position::Earliest)));
            let round = async |consumer: &mut Consumer, pieces: i32| {
                let mut round = BTreeSet::new();
                for _ in 0..pieces {
                    let fetched = consumer.poll().await.unwrap();
                    round.insert((fetched.partition, fetched.from_offset()));
                }
                Vec::from_iter(round)
            };
            let at = |offset, first| Vec::from_iter((first..count).map(|index| (index, offset)));
            assert_eq!(round(&mut consumer, count).await, at(0, 0));
            consumer.pause(TOPIC, 0).unwrap();
            assert_eq!(round(&mut consumer, count - 1).await, at(1, 1));
            assert_eq!(round(&mut consumer, count - 1).await, at(2, 1));
            consumer.resume(TOPIC, 0).unwrap();
            consumer.seek(TOPIC, 1, Position::Offset(1)).unwrap();
            let rest = round(&mut consumer, 5 + 5 + 3 * (count - 2)).await;
            let first = |partition| if partition < 2 { 1 } else { 3 };
            let expected = (0..count)
                .flat_map(|partition| (first(partition)..6).map(move |offset| (partition, offset)));
            assert_eq!(rest, Vec::from_iter(expected));
        });
    }
}

#[test]
fn a_member_commits_no_offset_of_a_deleted_topic_for_the_new_one() {
    run(1, async |client, _| {
        fill(client, 0, 5, 1).await;
        let mut member = GroupConsumer::new(client, GroupConfig::new(GROUP, [TOPIC]));
        assert_eq!(member.poll().await.unwrap().next_offset(), 5);
        recreate(client, 1).await;
        fill(client, 0, 8, 1).await;
        member.leave().await.unwrap();
        assert_eq!(committed(client).await, []);
    });
}

#[test]
fn a_member_reads_all_partitions_of_a_recreated_topic_from_their_start() {
    run(2, async |client, _| {
        fill(client, 0, 5, 1).await;
        let config = GroupConfig { start: Position::Latest, ..GroupConfig::new(GROUP, [TOPIC]) };
        let mut member = GroupConsumer::new(client, config);
        assert!(drain(&mut member).await.is_empty());
        for count in [3, 1] {
            recreate(client, count).await;
            for partition in 0..count {
                fill(client, partition, 8, 1).await;
            }
            assert_eq!(drain(&mut member).await.len(), 8 * count as usize);
            assert_eq!(member.take_resets()[0].cause, ResetCause::TopicRecreated);
            assert_eq!(committed(client).await, Vec::from_iter((0..count).map(|index| (index, 8))));
        }
    });
}

#[test]
fn a_member_commits_its_seek_and_keeps_its_pause_over_a_rebalance() {
    run(1, async |client, _| {
        fill(client, 0, 5, 1).await;
        let mut config = client.config().clone();
        config.metadata_max_age = SECOND;
        let client = &Client::new(client.reactor(), config);
        let mut member = GroupConsumer::new(client, GroupConfig::new(GROUP, [TOPIC]));
        member.poll().await.unwrap();
        member.seek(TOPIC, 0, Position::Offset(3)).unwrap();
        member.pause(TOPIC, 0).unwrap();
        member.commit().await.unwrap();
        assert_eq!(committed(client).await, [(0, 3)]);
        Admin::new(&other(client)).create_partitions(TOPIC, 2).await.unwrap();
        fill(client, 1, 1, 1).await;
        assert_eq!(drain(&mut member).await, [(1, 0)].into());
        member.resume(TOPIC, 0).unwrap();
        assert_eq!(drain(&mut member).await, [(0, 3), (0, 4)].into());
    });
}

/// Returns a caller whose base is a new consumer instance that has subscribed to the topic.
pub(super) async fn subscribe(client: &Client, host: &str, reset: &str) -> Browser {
    let mut caller =
        Browser::new(client.reactor(), format!("http://{host}:8082/consumers/{GROUP}"));
    let options = json!({ "name": "one", "format": "binary", "auto.offset.reset": reset });
    assert_eq!(caller.call("POST", "", &options).await.0, 200);
    caller.base += "/instances/one";
    assert_eq!(caller.call("POST", "/subscription", &json!({ "topics": [TOPIC] })).await.0, 204);
    caller
}

/// Polls `count` times, and returns the partition and offset of each record.
pub(super) async fn poll(caller: &Browser, count: usize) -> Vec<(i64, i64)> {
    let mut records = Vec::new();
    for _ in 0..count {
        let (status, body) = caller.call("GET", "/records?max_bytes=500000", &Value::Null).await;
        assert_eq!(status, 200, "{body}");
        let place = |record: &Value| record["partition"].as_i64().zip(record["offset"].as_i64());
        records.extend(body.as_array().expect("records").iter().filter_map(place));
    }
    records
}

#[test]
fn a_rest_instance_starves_no_partition() {
    run(2, async |client, host| {
        fill(client, 0, 16, 400_000).await;
        fill(client, 1, 1, 400_000).await;
        let caller = subscribe(client, &host, "earliest").await;
        assert!(poll(&caller, 5).await.contains(&(1, 0)));
    });
}

#[test]
fn a_rest_instance_reads_a_recreated_topic_from_its_start() {
    run(1, async |client, host| {
        let caller = subscribe(client, &host, "latest").await;
        poll(&caller, 1).await;
        fill(client, 0, 5, 1).await;
        assert_eq!(poll(&caller, 3).await.len(), 5);
        recreate(client, 1).await;
        fill(client, 0, 8, 1).await;
        assert_eq!(caller.call("POST", "/offsets", &Value::Null).await.0, 200);
        assert_eq!(committed(client).await, []);
        assert_eq!(poll(&caller, 3).await, Vec::from_iter((0..8).map(|offset| (0, offset))));
        let seek = json!({ "offsets": [{ "topic": TOPIC, "partition": 0, "offset": 6 }] });
        assert_eq!(caller.call("POST", "/positions", &seek).await.0, 204);
        assert_eq!(poll(&caller, 1).await, [(0, 6), (0, 7)]);
        assert_eq!(caller.call("POST", "/offsets", &Value::Null).await.0, 200);
        assert_eq!(committed(client).await, [(0, 8)]);
    });
}

#[test]
fn the_console_ends_a_tail_of_a_recreated_topic() {
    run(1, async |client, host| {
        let console = Browser::new(client.reactor(), format!("http://{host}:9480/api/"));
        let (_, page) = console.call("POST", "search?topic=orders", &json!({})).await;
        let tail = json!({ "after": page["bounds"] });
        let path = format!("search?topic=orders&topic_id={}", page["topic_id"].as_str().unwrap());
        assert_eq!(console.call("POST", &path, &tail).await.0, 200);
        recreate(client, 1).await;
        let (status, body) = console.call("POST", &path, &tail).await;
        assert!(status == 400 && body.to_string().contains("created again"), "{status} {body}");
    });
}
