//! A shard has more work than CPU: who waits for whom.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;
use ringlane_reactor::{Queue, ShardId, join_all};
use ringlane_wire::messages::ListGroupsRequest;

use super::create;
use crate::client::{Acks, Client, Connection, Leader, ProduceSpec, Wanted, batch_of};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";
const SECOND: Duration = Duration::from_secs(1);

fn serving(shards: u16) -> Cluster {
    let settings = ["log.segment.bytes=8388608", "ringlane.journal.file.bytes=4194304"];
    let mut cluster = Cluster::new(Options::seed(1), shards, &settings);
    cluster.start();
    create(&mut cluster, TOPIC);
    cluster
}

fn spec(value_bytes: usize) -> ProduceSpec<'static> {
    let batch = batch_of(&[vec![7; value_bytes]], Codec::None, None);
    ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
}

/// Returns how long a fetch from `offset` takes.
async fn fetch(client: &Client, connection: &mut Connection, offset: i64) -> Duration {
    let began = client.reactor().now();
    let leader = Leader::alone(BROKER);
    let wanted = Wanted { topic: TOPIC.to_owned(), partition: 0, leader, offset };
    connection.send_fetch(&wanted, 0).await.unwrap();
    connection.high_watermark().await.unwrap();
    client.reactor().now() - began
}

#[test]
fn only_a_consumer_that_catches_up_waits_for_the_other_backlogs() {
    for shards in [1, 3] {
        let mut cluster = serving(shards);
        cluster.client(async |mut client| client.produce(&spec(600_000)).await.unwrap());
        cluster.stop();
        cluster.start();
        for shard in (0..shards).map(ShardId) {
            cluster.simulation.set_crowd(cluster.broker, (shard, Queue::Bulk), SECOND);
        }
        cluster.client(async |mut client| {
            let reactor = client.reactor().clone();
            let mut connection = Connection::open(&reactor, BROKER).await.unwrap();
            fetch(&client, &mut connection, 0).await;
            assert!(fetch(&client, &mut connection, 0).await >= SECOND);
            assert!(reactor.timeout(SECOND, client.produce(&spec(1))).await.is_ok());
            fetch(&client, &mut connection, 1).await;
            assert!(fetch(&client, &mut connection, 1).await < SECOND, "it has caught up");
        });
    }
}

/// Has `count` clients list the groups at once, after `departed` others that left at once. Returns
/// when each got its response.
fn crowd(departed: usize, count: usize) -> Vec<Duration> {
    let mut cluster = serving(16);
    cluster.simulation.set_step_time(cluster.broker, Duration::from_micros(200));
    cluster.client(async move |client| {
        let (reactor, mut connections) = (client.reactor().clone(), Vec::new());
        for _ in 0..departed + count {
            connections.push(Connection::open(&reactor, BROKER).await.unwrap());
        }
        reactor.sleep(SECOND).await;
        let began = reactor.now();
        for mut connection in connections.drain(..departed) {
            connection.send(&ListGroupsRequest::default()).await.unwrap();
        }
        let ask = |mut connection: Connection| {
            let clock = reactor.clone();
            reactor.spawn(Queue::Client, async move {
                connection.call(&ListGroupsRequest::default()).await.unwrap();
                clock.now() - began
            })
        };
        let mut times = join_all(connections.into_iter().map(ask).collect()).await;
        times.sort();
        times
    })
}

#[test]
fn a_crowd_is_answered_in_order_and_not_all_at_the_end() {
    let times = crowd(0, 400);
    assert!(times[100] < times[399] / 2, "{:?} and {:?}", times[100], times[399]);
}

#[test]
fn clients_that_have_left_hardly_delay_the_next_ones() {
    let (all, rest) = (crowd(0, 500)[499], crowd(450, 50)[49]);
    assert!(rest < all / 2, "{rest:?} and {all:?}");
}
