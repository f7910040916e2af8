//! Clients that wait for memory: who is served, who is closed, and who is refused.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{DiskFaults, Options};
use ringlane_reactor::{Queue, Reactor, join_all};
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ringlane_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use ringlane_wire::messages::{ApiVersionsRequest, MetadataRequest};

use super::{SEEDS, create};
use crate::client::{Acks, Client, Connection, ProduceSpec, batch_of, produce_request};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";
const SECOND: Duration = Duration::from_secs(1);

/// The pools have 1.2 MB together.
const SETTINGS: &[&str] = &[
    "socket.request.max.bytes=300000",
    "queued.max.request.bytes=1200000",
    "log.segment.bytes=10000000",
    "ringlane.journal.file.bytes=1048576",
    "group.initial.rebalance.delay.ms=300000",
];

fn serving(seed: u64, settings: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(Options::seed(seed), 1 + seed as u16 % 3, settings);
    cluster.start();
    create(&mut cluster, TOPIC);
    cluster
}

fn spec(value_bytes: usize) -> ProduceSpec<'static> {
    let batch = batch_of(&[vec![7; value_bytes]], Codec::None, None);
    ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
}

fn fetch(min_bytes: i32) -> FetchRequest<'static> {
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 24, ..Default::default() }];
    let topics = vec![FetchTopic { topic: TOPIC, partitions, ..Default::default() }];
    FetchRequest {
        max_wait_ms: 3_600_000,
        min_bytes,
        session_epoch: -1,
        topics,
        ..Default::default()
    }
}

async fn connect(reactor: &Reactor) -> Connection {
    Connection::open(reactor, BROKER).await.expect("it accepts")
}

#[test]
fn large_requests_that_arrive_together_and_then_wait_hold_up_no_producer() {
    for seed in SEEDS {
        serving(seed, SETTINGS).client(async |mut client: Client| {
            client.find_coordinator("waits").await.expect("it serves");
            let reactor = client.reactor().clone();
            let send = async |reactor: Reactor, number: usize| {
                let (mut connection, pause) = (connect(&reactor).await, SECOND / 100);
                let join = JoinGroupRequest {
                    group_id: "waits",
                    session_timeout_ms: 300_000,
                    rebalance_timeout_ms: 300_000,
                    protocol_type: "test",
                    protocols: vec![JoinGroupRequestProtocol { name: "range", metadata: b"" }],
                    ..Default::default()
                };
                let sent = match number % 2 {
                    0 => connection.send_padded(&join, 200_000, pause).await,
                    _ => connection.send_padded(&fetch(i32::MAX), 200_000, pause).await,
                };
                sent.map(|()| connection).expect("it is read")
            };
            let start = |number| reactor.spawn(Queue::Client, send(reactor.clone(), number));
            let _waiting = join_all((0..30).map(start).collect()).await;
            let began = reactor.now();
            assert_eq!(client.produce(&spec(100_000)).await.ok(), Some(0));
            assert!(reactor.now() - began < 5 * SECOND);
        });
    }
}

/// Starts producers that keep the requests' memory full beside a slow disk, until they are dropped.
fn flood(reactor: &Reactor) -> impl Sized + use<> {
    let produce = async |reactor: Reactor| {
        let mut connection = connect(&reactor).await;
        loop {
            connection.send_produce(&spec(100_000)).await.expect("it is read");
            connection.produced().await.expect("it is served");
        }
    };
    Vec::from_iter((0..16).map(|_| reactor.spawn(Queue::Client, produce(reactor.clone()))))
}

fn with_slow_disk(mut cluster: Cluster) -> Cluster {
    let slow = DiskFaults { latency_max: SECOND / 2, ..DiskFaults::default() };
    cluster.simulation.set_disk_faults(cluster.broker, slow);
    cluster
}

#[test]
fn a_slow_producer_is_not_overtaken_for_ever() {
    with_slow_disk(serving(0, SETTINGS)).client(async |client: Client| {
        let reactor = client.reactor();
        let (mut slow, spec) = (connect(reactor).await, spec(200_000));
        let mut produce = async || {
            slow.send_padded(&produce_request(&spec), 0, SECOND / 5).await.expect("it is read");
            slow.produced().await.expect("it is served in time");
        };
        produce().await;
        let _flood = flood(reactor);
        reactor.sleep(SECOND).await;
        produce().await;
    });
}

#[test]
fn a_large_slow_request_does_not_keep_incomplete_prompt_ones_from_finishing() {
    let settings = ["socket.request.max.bytes=600000", "queued.max.request.bytes=1"];
    serving(0, &settings).client(async |client: Client| {
        let reactor = client.reactor();
        let send = async |reactor: Reactor, bytes, pause| {
            let mut connection = connect(&reactor).await;
            let sent = connection.send_padded(&MetadataRequest::default(), bytes, pause).await;
            sent.and(connection.receive().await).expect("it is served");
        };
        let _slow = reactor.spawn(Queue::Client, send(reactor.clone(), 590_000, SECOND));
        reactor.sleep(3 * SECOND).await;
        let began = reactor.now();
        let prompt = |_| reactor.spawn(Queue::Client, send(reactor.clone(), 200_000, SECOND / 100));
        join_all((0..20).map(prompt).collect()).await;
        assert!(reactor.now() - began < 5 * SECOND);
    });
}

#[test]
fn a_crowd_of_new_slow_clients_holds_up_a_prompt_producer_only_briefly() {
    serving(0, SETTINGS).client(async |mut client: Client| {
        let reactor = client.reactor().clone();
        let send = async |reactor: Reactor| {
            let mut connection = connect(&reactor).await;
            connection.send_padded(&MetadataRequest::default(), 290_000, SECOND).await
        };
        let start = |_| reactor.spawn(Queue::Client, send(reactor.clone()));
        let _crowd = Vec::from_iter((0..12).map(start));
        reactor.sleep(SECOND / 2).await;
        for offset in 0..10 {
            let began = reactor.now();
            assert_eq!(client.produce(&spec(100_000)).await.ok(), Some(offset));
            assert!(reactor.now() - began < 4 * SECOND, "{offset}");
            reactor.sleep(SECOND).await;
        }
    });
}

#[test]
fn a_paused_consumer_is_not_closed_for_the_memory_that_producers_wait_for() {
    let mut cluster = serving(0, SETTINGS);
    cluster.client(async |mut client: Client| {
        for _ in 0..8 {
            client.produce(&spec(200_000)).await.expect("it serves");
        }
    });
    with_slow_disk(cluster).client(async |client: Client| {
        let (reactor, mut paused) = (client.reactor(), connect(client.reactor()).await);
        paused.send(&fetch(1)).await.expect("a good network");
        let flood = flood(reactor);
        reactor.sleep(5 * SECOND).await;
        drop(flood);
        assert!(paused.receive().await.expect("it is still open").len() > 1_000_000);
    });
}

/// Returns how many of 200 connections are served at once.
fn admitted(settings: &[&str]) -> usize {
    serving(0, settings).client(async |client: Client| {
        let (mut open, mut served) = (Vec::new(), 0);
        for _ in 0..200 {
            let mut connection = connect(client.reactor()).await;
            let response = connection.call_in(0, &ApiVersionsRequest::default()).await;
            served += usize::from(response.is_ok());
            open.push(connection);
        }
        served
    })
}

#[test]
fn connections_beyond_the_memory_are_refused_unless_their_limit_is_set() {
    let memory = "ringlane.memory.bytes=9830400";
    assert_eq!([admitted(&[memory]), admitted(&[memory, "max.connections=180"])], [150, 180]);
}
