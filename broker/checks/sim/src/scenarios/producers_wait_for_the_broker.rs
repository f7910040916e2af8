//! Producers that wait for the broker keep their connections, and one that is closed first gets its
//! responses. They are not idempotent, so a retry would write their records twice.

use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::Codec;
use ringlane_reactor::sim::{DiskFaults, Options};
use ringlane_reactor::{Queue, Reactor, join_all};

use super::{SEEDS, create};
use crate::client::{Acks, Connection, ProduceSpec, batch_of};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";

/// A shard holds two requests of the largest size. Each arrives in several pieces.
const SHORT_OF_MEMORY: &[&str] = &[
    "socket.request.max.bytes=300000",
    "queued.max.request.bytes=1",
    "log.segment.bytes=10000000",
    "ringlane.journal.file.bytes=1048576",
];

fn serving(seed: u64, settings: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(Options::seed(seed), 1 + seed as u16 % 3, settings);
    cluster.start();
    create(&mut cluster, TOPIC);
    cluster
}

fn slow_down(cluster: &mut Cluster, latency_max: Duration) {
    let slow = DiskFaults { latency_max, ..DiskFaults::default() };
    cluster.simulation.set_disk_faults(cluster.broker, slow);
}

fn spec(value_bytes: usize) -> ProduceSpec<'static> {
    let batch = batch_of(&[vec![7; value_bytes]], Codec::None, None);
    ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
}

/// Sends all batches, and then returns their offsets.
async fn produce(reactor: Reactor, batches: usize, value_bytes: usize) -> Vec<i64> {
    let mut connection = Connection::open(&reactor, BROKER).await.expect("it accepts");
    for _ in 0..batches {
        connection.send_produce(&spec(value_bytes)).await.expect("the connection stays open");
    }
    let mut offsets = Vec::new();
    for _ in 0..batches {
        offsets.push(connection.produced().await.expect("the connection stays open"));
    }
    offsets
}

fn assert_all_are_acknowledged(
    cluster: &mut Cluster,
    producers: usize,
    batches: usize,
    bytes: usize,
) {
    let mut offsets = cluster.client(async move |client| {
        let reactor = client.reactor();
        let start = |_| reactor.spawn(Queue::Client, produce(reactor.clone(), batches, bytes));
        join_all((0..producers).map(start).collect()).await.concat()
    });
    offsets.sort_unstable();
    assert_eq!(offsets, Vec::from_iter(0..(producers * batches) as i64));
}

#[test]
fn producers_that_wait_for_memory_beside_a_slow_disk_are_not_closed() {
    for seed in SEEDS {
        let mut cluster = serving(seed, SHORT_OF_MEMORY);
        slow_down(&mut cluster, Duration::from_secs(2));
        assert_all_are_acknowledged(&mut cluster, 4, 3, 100_000);
    }
}

#[test]
fn incomplete_requests_that_fill_the_memory_are_completed() {
    for seed in SEEDS {
        assert_all_are_acknowledged(&mut serving(seed, SHORT_OF_MEMORY), 12, 1, 280_000);
    }
}

#[test]
fn clients_that_stall_in_a_request_give_way_to_a_producer() {
    for seed in SEEDS {
        serving(seed, SHORT_OF_MEMORY).client(async |client| {
            let reactor = client.reactor();
            let incomplete = Bytes::from([&290_000_u32.to_be_bytes()[..], &[0; 50_000]].concat());
            let mut stalled = Vec::new();
            for _ in 0..30 {
                let mut connection = Connection::open(reactor, BROKER).await.expect("it accepts");
                connection.send_bytes(incomplete.clone()).await.expect("the socket takes it");
                stalled.push(connection);
            }
            assert_eq!(produce(reactor.clone(), 2, 200_000).await, [0, 1]);
        });
    }
}

/// Sends an ApiVersions request of 290 kB, at 40 kB/s.
async fn send_slowly(reactor: Reactor) {
    let mut frame = [&290_000_u32.to_be_bytes()[..], &[0, 18, 0, 0, 0, 0, 0, 1, 0, 0]].concat();
    frame.resize(290_004, 0);
    let mut connection = Connection::open(&reactor, BROKER).await.expect("it accepts");
    for piece in frame.chunks(4_000) {
        let sent = connection.send_bytes(Bytes::copy_from_slice(piece)).await;
        sent.expect("a slow client is not closed");
        reactor.sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn slow_clients_whose_requests_exceed_the_memory_do_not_delay_a_prompt_producer() {
    let settings = ["socket.request.max.bytes=300000", "queued.max.request.bytes=4000000"];
    let mut cluster = serving(0, &[&settings, &SHORT_OF_MEMORY[2..]].concat());
    cluster.client(async |client| {
        let reactor = client.reactor();
        let slow = (0..30).map(|_| reactor.spawn(Queue::Client, send_slowly(reactor.clone())));
        let slow = Vec::from_iter(slow);
        for offset in 0..20 {
            reactor.sleep(Duration::from_millis(500)).await;
            let began = reactor.now();
            assert_eq!(produce(reactor.clone(), 1, 100_000).await, [offset]);
            assert!(reactor.now() - began < Duration::from_millis(500), "{offset}");
        }
        join_all(slow).await;
    });
}

#[test]
fn a_producer_that_waits_for_the_disk_is_not_idle() {
    for seed in SEEDS {
        let mut cluster = serving(seed, &["connections.max.idle.ms=300"]);
        slow_down(&mut cluster, Duration::from_secs(3));
        cluster.client(async |mut client| {
            for offset in 0..4 {
                assert_eq!(client.produce(&spec(10)).await.ok(), Some(offset));
            }
        });
    }
}

#[test]
fn produces_get_their_responses_before_a_bad_request_closes_their_connection() {
    let (too_long, no_api) =
        (&[0x7f, 0, 0, 0][..], &[0, 0, 0, 10, 0x7f, 0, 0, 0, 0, 0, 0, 0, 0, 0][..]);
    for (seed, bad) in SEEDS.into_iter().zip([too_long, no_api].into_iter().cycle()) {
        let mut cluster = serving(seed, &[]);
        slow_down(&mut cluster, Duration::from_secs(3));
        cluster.client(async move |mut client| {
            let reactor = client.reactor().clone();
            let connection = client.connection().await.expect("it accepts");
            for _ in 0..3 {
                connection.send_produce(&spec(10)).await.expect("a good network");
            }
            // Requests that arrive together with a bad length are not served at all.
            reactor.sleep(Duration::from_millis(10)).await;
            connection.send_bytes(Bytes::from_static(bad)).await.expect("a good network");
            connection.send_produce(&spec(10)).await.expect("a good network");
            for offset in 0..3 {
                assert_eq!(connection.produced().await.ok(), Some(offset));
            }
            assert!(connection.produced().await.is_err_and(|failure| failure.code().is_none()));
        });
        let end = cluster.client(async |mut client| client.end_offset(TOPIC, 0).await);
        assert_eq!(end.ok(), Some(3));
    }
}
