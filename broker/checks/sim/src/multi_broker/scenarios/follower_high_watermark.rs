//! A high watermark travels with the next batch, unless a consumer waits for it on the follower.

use std::time::Duration;

use ringlane_wire::Uuid;
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use super::{TOPIC, create, leader_and_follower, put, put_once};
use crate::client::{Client, decode};
use crate::multi_broker::Brokers;

async fn high_watermark(consumer: &mut Client, fetch_offset: i64, max_wait_ms: i32) -> i64 {
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: 1000, ..Default::default() };
    let topics =
        vec![FetchTopic { topic: TOPIC, topic_id: Uuid::ZERO, partitions: vec![partition] }];
    let request = FetchRequest { max_wait_ms, min_bytes: 1, topics, ..Default::default() };
    let frame = consumer.ask(&request).await.expect("a good network");
    decode::<FetchRequest<'_>>(&frame).responses[0].partitions[0].high_watermark
}

/// Returns a cluster with one record, and a follower of its partition.
fn with_a_record() -> (Brokers, i32) {
    let mut brokers = Brokers::serving(1);
    create(&mut brokers, 3);
    let (_, follower) = leader_and_follower(&mut brokers);
    put(&mut brokers, "first");
    (brokers, follower)
}

#[test]
fn a_follower_without_consumers_learns_it_a_little_later() {
    for (after_ms, expected) in [(5, 0), (30, 1)] {
        let (mut brokers, follower) = with_a_record();
        brokers.simulation.run_for(Duration::from_millis(after_ms));
        let seen = brokers.client_of(follower, async |mut it| high_watermark(&mut it, 0, 0).await);
        assert_eq!(seen, expected, "after {after_ms} ms");
    }
}

#[test]
fn a_consumer_on_a_follower_does_not_wait_for_the_next_batch() {
    let (mut brokers, follower) = with_a_record();
    let address = brokers.member(follower).address;
    brokers.client(async move |mut producer| {
        let reactor = producer.reactor().clone();
        let mut consumer = Client::new(&reactor, address);
        for offset in 0..5 {
            let began = reactor.now();
            assert_eq!(high_watermark(&mut consumer, offset, 1000).await, offset + 1);
            assert!(reactor.now() - began < Duration::from_millis(12), "offset {offset}");
            put_once(&mut producer, "next").await;
        }
    });
}

#[test]
fn the_last_follower_that_the_minimum_needs_learns_it_at_once() {
    let mut brokers = Brokers::serving(1);
    create(&mut brokers, 2);
    let (_, follower) = leader_and_follower(&mut brokers);
    put(&mut brokers, "first");
    brokers.simulation.run_for(Duration::from_millis(5));
    assert_eq!(brokers.client_of(follower, async |mut it| high_watermark(&mut it, 0, 0).await), 1);
}
