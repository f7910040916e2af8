//! A client that ends its side of the connection gets its responses. One that is gone, which looks
//! the same to the broker, is not waited for long.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{DiskFaults, Options};

use super::{SEEDS, create};
use crate::client::{Acks, Client, Connection, Leader, ProduceSpec, Wanted, batch_of};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";
const SECOND: Duration = Duration::from_secs(1);

fn serving(seed: u64) -> Cluster {
    let settings = [
        "ringlane.metrics.listener=0.0.0.0:9404",
        "log.segment.bytes=1048576",
        "ringlane.journal.file.bytes=4194304",
    ];
    let mut cluster = Cluster::new(Options::seed(seed), 1 + seed as u16 % 4, &settings);
    cluster.start();
    create(&mut cluster, TOPIC);
    cluster
}

fn spec(value_bytes: usize) -> ProduceSpec<'static> {
    let batch = batch_of(&[vec![7; value_bytes]], Codec::None, None);
    ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
}

fn at(offset: i64) -> Wanted {
    Wanted { topic: TOPIC.to_owned(), partition: 0, leader: Leader::alone(BROKER), offset }
}

async fn connect(client: &Client) -> Connection {
    Connection::open(client.reactor(), BROKER).await.expect("it accepts")
}

async fn connection_count(client: &Client) -> u64 {
    client.metric(BROKER.ip(), "ringlane_connections ").await
}

fn slow_down(cluster: &mut Cluster, latency_max: Duration) {
    let faults = DiskFaults { latency_max, ..DiskFaults::default() };
    cluster.simulation.set_disk_faults(cluster.broker, faults);
}

#[test]
fn every_complete_request_gets_its_response_and_then_the_connection_ends() {
    for seed in SEEDS {
        serving(seed).client(async |client| {
            let mut connection = connect(&client).await;
            connection.send_produce(&spec(1)).await.unwrap();
            connection.send_produce(&spec(500_000)).await.unwrap();
            // This response exceeds the window of the connection.
            connection.send_fetch(&at(0), 0).await.unwrap();
            connection.send_bytes(vec![0, 0, 0, 9, 0].into()).await.unwrap();
            connection.shutdown_write();
            client.reactor().sleep(SECOND * 10).await;
            assert_eq!(connection.produced().await.ok(), Some(0));
            assert_eq!(connection.produced().await.ok(), Some(1));
            assert_eq!(connection.high_watermark().await.ok(), Some(2));
            assert_eq!(client.reactor().timeout(SECOND, connection.ends()).await.ok(), Some(true));
        });
    }
}

#[test]
fn a_fetch_goes_on_waiting_for_records_but_only_for_seconds() {
    for seed in SEEDS {
        serving(seed).client(async |mut client| {
            let began = client.reactor().now();
            let mut served = connect(&client).await;
            let mut idle = connect(&client).await;
            client.produce(&spec(1)).await.unwrap();
            served.send_fetch(&at(1), i32::MAX).await.unwrap();
            served.shutdown_write();
            client.reactor().sleep(SECOND * 2).await;
            client.produce(&spec(1)).await.unwrap();
            assert_eq!(served.high_watermark().await.ok(), Some(2));
            idle.send_fetch(&at(2), i32::MAX).await.unwrap();
            idle.shutdown_write();
            assert_eq!(idle.high_watermark().await.ok(), Some(2));
            assert!(client.reactor().now() < began + SECOND * 10);
        });
    }
}

#[test]
fn a_produce_gets_its_response_from_a_broker_that_shuts_down() {
    for seed in SEEDS {
        let mut cluster = serving(seed);
        slow_down(&mut cluster, SECOND / 10);
        let host = cluster.client_host();
        cluster.spawn(host, |reactor| async move {
            let mut connection = Connection::open(&reactor, BROKER).await.expect("it accepts");
            connection.send_produce(&spec(1)).await.unwrap();
            connection.shutdown_write();
            assert_eq!(connection.produced().await.ok(), Some(0));
        });
        cluster.simulation.run_for(SECOND / 100);
        cluster.stop();
        cluster.simulation.run_for(SECOND);
        assert_eq!(cluster.simulation.exit(host), Some(Ok(())), "seed {seed}");
    }
}

#[test]
fn clients_that_are_gone_or_never_read_lose_their_connections() {
    for seed in SEEDS {
        serving(seed).client(async |mut client| {
            client.produce(&spec(500_000)).await.unwrap();
            let before = connection_count(&client).await;
            let mut deaf = connect(&client).await;
            deaf.send_fetch(&at(0), 0).await.unwrap();
            deaf.shutdown_write();
            connect(&client).await.send_fetch(&at(1), i32::MAX).await.unwrap();
            for (pause, expected) in [(SECOND, 2), (SECOND * 5, 1), (SECOND * 25, 0)] {
                client.reactor().sleep(pause).await;
                assert_eq!(connection_count(&client).await, before + expected);
            }
        });
    }
}
