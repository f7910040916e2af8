//! Which record the console sends again, and to which partition.

use ringlane_batch::Header;
use ringlane_client::keys::Partitioner;
use ringlane_client::{Admin, Client, NewTopic, Producer, ProducerConfig, ProducerRecord};
use serde_json::{Value, json};

use super::{cluster, open};
use crate::multi_broker::browser::Browser;

const PARTITIONS: usize = 6;

/// Runs `test` with a writable console, and the topics `jobs` and `parked`.
fn run(test: impl AsyncFnOnce(&Client, &Browser) + 'static) {
    let mut brokers = cluster(1);
    brokers.set("ringlane.console.writable=true");
    brokers.set("log.segment.bytes=1048576");
    brokers.set("ringlane.journal.file.bytes=1048576");
    brokers.start();
    brokers.client(|client| async move {
        let library = client.library().await;
        for topic in [NewTopic::new("jobs", PARTITIONS as i32), NewTopic::new("parked", 1)] {
            Admin::new(&library).create_topic(&topic).await.unwrap();
        }
        Box::pin(test(&library, &open(&client))).await;
    });
}

/// An empty key or value is null. Returns the offset.
async fn put(
    producer: &Producer,
    (topic, partition): (&str, i32),
    [key, value]: [&str; 2],
    headers: &[(&str, &str)],
) -> i64 {
    let headers =
        headers.iter().map(|(key, it)| Header { key: key.as_bytes(), value: Some(it.as_bytes()) });
    let [key, value] = [key, value].map(|text| Some(text.as_bytes()).filter(|it| !it.is_empty()));
    let record = ProducerRecord { key, value, headers: &Vec::from_iter(headers), timestamp: None };
    producer.send(topic, Some(partition), &record).await.unwrap().await.unwrap().offset
}

/// Sends a record of `parked` again. Returns the copy's place and content, or the refusal.
async fn resend(console: &Browser, offset: i64, mut to: Value) -> String {
    let is_confirmed = to.as_object_mut().unwrap().remove("is_confirmed") == Some(true.into());
    let consent = if is_confirmed { "&confirmed" } else { "" };
    let path = format!("record/resend?topic=parked&partition=0&offset={offset}{consent}");
    let (status, written) = console.call("POST", &path, &to).await;
    let Some(topic) = written["topic"].as_str() else {
        return format!("{status} {}", written["error"].as_str().unwrap());
    };
    let (partition, offset) = (&written["partition"], &written["offset"]);
    let path = format!("record?topic={topic}&partition={partition}&offset={offset}");
    let (_, copy) = console.get(&path).await;
    let headers = copy["headers"].as_array().unwrap().iter().map(|it| &it[0]["content"]);
    let parts = [&copy["key"]["content"], &copy["value"]["content"]].into_iter().chain(headers);
    format!("{topic}-{partition} {}", Vec::from_iter(parts.filter_map(Value::as_str)).join(" "))
}

#[track_caller]
fn assert_starts(found: &str, start: &str) {
    assert!(found.starts_with(start), "{found}");
}

#[test]
fn a_dead_letter_is_sent_as_its_original_or_its_copy_and_never_as_a_null() {
    run(async |client, console| {
        let producer = Producer::new(client, ProducerConfig::default());
        put(&producer, ("jobs", 4), ["17", "bill"], &[("trace", "t")]).await;
        let context = [
            ("__dlq.errors.topic", "jobs"),
            ("__dlq.errors.partition", "4"),
            ("__dlq.errors.offset", "0"),
        ];
        let reference = put(&producer, ("parked", 0), ["", ""], &context).await;
        let copy = put(&producer, ("parked", 0), ["17", "bill"], &context).await;
        for letter in [reference, copy] {
            assert_eq!(resend(console, letter, json!({})).await, "jobs-4 17 bill trace");
        }
        let (_, row) = console.get("record?topic=parked&partition=0&offset=0").await;
        assert_eq!(row["original"], json!({ "topic": "jobs", "partition": 4, "offset": 0 }));
        let typo = resend(console, reference, json!({ "topic": "jbos" })).await;
        assert_eq!(typo, "404 The topic jbos does not exist.");

        assert_eq!(console.call("DELETE", "records?topic=jobs", &Value::Null).await.0, 200);
        assert_starts(&resend(console, reference, json!({})).await, "410 This dead letter has no");
        assert_eq!(resend(console, copy, json!({})).await, "jobs-4 17 bill");

        let admin = Admin::new(client);
        admin.delete_topic("jobs").await.unwrap();
        assert_starts(&resend(console, reference, json!({ "topic": "parked" })).await, "410");
        admin.create_topic(&NewTopic::new("jobs", PARTITIONS as i32)).await.unwrap();
        let other = json!({ "partition": 4, "value": "another" });
        assert_eq!(console.call("POST", "record?topic=jobs", &other).await.1["offset"], 0);
        assert_starts(&resend(console, reference, json!({})).await, "428 The record at offset 0");
        assert_eq!(resend(console, copy, json!({})).await, "jobs-4 17 bill");
    });
}

#[test]
fn aborted_and_open_records_are_marked_and_sent_only_after_a_confirmation() {
    run(async |client, console| {
        let config = ProducerConfig { transactional_id: Some("shop".into()), ..Default::default() };
        let (producer, mut offsets) = (Producer::new(client, config), Vec::new());
        producer.init_transactions().await.unwrap();
        // Each takes a fetch of its own.
        let value = "x".repeat(70_000);
        for commits in [Some(true), Some(false), Some(true), Some(false), None] {
            producer.begin_transaction().unwrap();
            offsets.push(put(&producer, ("parked", 0), ["k", &value], &[]).await);
            match commits {
                Some(true) => producer.commit_transaction().await.unwrap(),
                Some(false) => producer.abort_transaction().await.unwrap(),
                None => {}
            }
        }
        let (_, page) =
            console.call("POST", "search?topic=parked", &json!({ "from": "oldest" })).await;
        let marks = page["rows"].as_array().unwrap().iter().map(|row| row["uncommitted"].clone());
        assert_eq!(Value::from_iter(marks), json!([null, "aborted", null, "aborted", "open"]));
        let export = async |is_committed: Value| {
            let search =
                json!({ "from": "oldest", "is_export": true, "is_committed": is_committed });
            let (_, page) = console.call("POST", "search?topic=parked", &search).await;
            let rows = page["rows"].as_array().unwrap().iter();
            json!([
                Value::from_iter(rows.map(|row| row["offset"].clone())),
                page["held_partitions"]
            ])
        };
        assert_eq!(export(Value::Null).await, json!([[offsets[0], offsets[2]], 1]));
        assert_eq!(export(false.into()).await, json!([offsets, 0]));
        let to = |is_confirmed| json!({ "topic": "jobs", "is_confirmed": is_confirmed });
        assert_starts(
            &resend(console, offsets[1], to(false)).await,
            "428 Its transaction was aborted",
        );
        assert_starts(
            &resend(console, offsets[4], to(false)).await,
            "428 Its transaction may still",
        );
        assert_starts(&resend(console, offsets[2], to(false)).await, "jobs-");
        assert_starts(&resend(console, offsets[1], to(true)).await, "jobs-");
    });
}

#[test]
fn a_key_goes_to_the_partition_that_the_producers_of_the_topic_choose() {
    run(async |client, console| {
        let producer = Producer::new(client, ProducerConfig::default());
        let keys = Vec::from_iter((0..12).map(|number| format!("key-{number}")));
        let home = |key: &str| Partitioner::Crc32.partition(key.as_bytes(), PARTITIONS);
        for key in &keys[..8] {
            put(&producer, ("jobs", home(key)), [key, "old"], &[]).await;
        }
        for key in &keys {
            let offset = put(&producer, ("parked", 0), [key, "new"], &[]).await;
            let copy = resend(console, offset, json!({ "topic": "jobs" })).await;
            assert_eq!(copy, format!("jobs-{} {key} new", home(key)));
            let (_, written) =
                console.call("POST", "record?topic=jobs", &json!({ "key": key })).await;
            assert_eq!(written["partition"], home(key));
        }
        let java = |key: &str| Partitioner::Murmur2.partition(key.as_bytes(), PARTITIONS);
        let at = keys.iter().position(|key| java(key) != home(key)).unwrap();
        let (wrong, right) = (java(&keys[at]), home(&keys[at]));
        let mut to = json!({ "topic": "jobs", "partitioner": "murmur2" });
        assert_eq!(
            resend(console, at as i64, to.clone()).await,
            format!("428 Its partition is {wrong}, but the key has records in partition {right}.")
        );
        to["is_confirmed"] = true.into();
        assert_starts(&resend(console, at as i64, to).await, &format!("jobs-{wrong} "));
    });
}
