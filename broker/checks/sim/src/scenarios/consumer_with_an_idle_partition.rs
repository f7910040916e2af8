//! A consumer that, like Java's, removes a partition from its fetch session while it processes that
//! partition's records. Its other partition is idle.

use std::time::Duration;

use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};
use ringlane_wire::{ErrorCode, Uuid};

use super::SEEDS;
use crate::client::{Client, TopicSpec, decode};
use crate::cluster::Cluster;

const MAX_WAIT: Duration = Duration::from_millis(500);
const RECORDS: i64 = 5;
const BUSY: i32 = 0;
const IDLE: i32 = 1;

struct Consumer {
    client: Client,
    session_id: i32,
    session_epoch: i32,
}

impl Consumer {
    /// Writes the backlog, and fetches its first record.
    async fn start(mut client: Client) -> Self {
        client.create_topic(&TopicSpec::durable("orders", 2)).await.expect("a new topic");
        for _ in 0..RECORDS {
            client.put("orders", "value").await.expect("a good disk");
        }
        let mut consumer = Self { client, session_id: 0, session_epoch: 0 };
        consumer.fetch(&[(BUSY, 0), (IDLE, 0)], &[]).await;
        consumer
    }

    /// Fetches at most one batch, and returns how long that took.
    async fn fetch(&mut self, offsets: &[(i32, i64)], forgotten: &[i32]) -> Duration {
        let (topic, topic_id) = ("orders", Uuid::ZERO);
        let partitions = offsets.iter().map(|&(partition, fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: 100,
            ..Default::default()
        });
        let forgotten = ForgottenTopic { topic, topic_id, partitions: forgotten.to_vec() };
        let request = FetchRequest {
            max_wait_ms: MAX_WAIT.as_millis() as i32,
            min_bytes: 1,
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            topics: vec![FetchTopic { topic, topic_id, partitions: partitions.collect() }],
            forgotten_topics_data: vec![forgotten],
            ..Default::default()
        };
        let began = self.client.reactor().now();
        let frame = self.client.ask(&request).await.expect("a broker that serves");
        let response = decode::<FetchRequest<'_>>(&frame);
        assert!(response.error_code == ErrorCode::NONE && response.session_id != 0);
        (self.session_id, self.session_epoch) = (response.session_id, self.session_epoch + 1);
        self.client.reactor().now() - began
    }
}

#[test]
fn a_backlog_is_read_without_pauses_and_then_fetches_wait_in_full() {
    for seed in SEEDS {
        Cluster::serving(seed).client(async |client| {
            let mut consumer = Consumer::start(client).await;
            for offset in 1..=RECORDS {
                let waited = consumer.fetch(&[], &[BUSY]).await;
                assert!(waited < MAX_WAIT / 10, "the idle partition cost {waited:?}");
                let waited = consumer.fetch(&[(BUSY, offset)], &[]).await;
                assert_eq!(waited >= MAX_WAIT, offset == RECORDS);
            }
            let waited = consumer.fetch(&[], &[BUSY]).await;
            assert!(waited >= MAX_WAIT, "the removed partition had returned no records");
        });
    }
}

#[test]
fn a_partition_that_never_returns_costs_few_fetches() {
    Cluster::serving(1).client(async |client| {
        let mut consumer = Consumer::start(client).await;
        let mut waits = vec![consumer.fetch(&[], &[BUSY]).await];
        for _ in 0..25 {
            waits.push(consumer.fetch(&[], &[]).await);
        }
        assert!(waits[..3].iter().all(|wait| *wait < MAX_WAIT / 5), "{waits:?}");
        assert!(waits[18..].iter().all(|wait| *wait >= MAX_WAIT), "{waits:?}");
    });
}
