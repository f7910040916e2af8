//! Kafka's replication throttles (KIP-73) are limits of a broker, whatever its shards do.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, Options};

use super::{TOPIC, insist};
use crate::client::{Acks, ProduceSpec, TopicSpec, admin, batch_of};
use crate::multi_broker::Brokers;

const SIDES: [&str; 2] = ["leader", "follower"];
/// The throttle lets four batches through in a second.
const BATCH_BYTES: usize = 5000;

/// Returns three brokers, and a throttled topic whose partitions have `replicas`.
fn throttled(side: &'static str, shards: u16, partitions: i32, replicas: &[i32]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.nodes().for_each(|node| brokers.set_shards(node, shards));
    brokers.start();
    brokers.client(async move |mut client| {
        let rate = format!("{side}.replication.throttled.rate");
        crate::multi_broker::balancing::set(&mut client, &rate, "20000").await.unwrap();
        client.create_topic(&TopicSpec::durable(TOPIC, partitions)).await.unwrap();
    });
    assign(&mut brokers, partitions, replicas);
    brokers.client(async move |mut client| {
        let key = format!("{side}.replication.throttled.replicas");
        admin::configure(&mut client, TOPIC, &[(&key, "*")]).await.unwrap();
    });
    brokers
}

/// Returns how many seconds the reassignment takes.
fn assign(brokers: &mut Brokers, partitions: i32, replicas: &[i32]) -> u64 {
    let (began, replicas) = (brokers.simulation.now(), replicas.to_vec());
    brokers.client_of(1, async move |mut client| {
        let all = Vec::from_iter((0..partitions).map(|it| (TOPIC, it, Some(replicas.clone()))));
        insist(&mut client, async |client| admin::reassign(client, &all).await).await;
        loop {
            let mut all = client.partitions().await.unwrap().into_iter();
            if all.all(|it| it.topic != TOPIC || it.is_whole() && it.replicas == replicas) {
                return;
            }
            client.reactor().sleep(Duration::from_millis(100)).await;
        }
    });
    (brokers.simulation.now() - began).as_secs()
}

fn fill(brokers: &mut Brokers, partitions: i32, batches: i32) {
    brokers.client(async move |mut client| {
        for partition in (0..batches).map(|index| index % partitions) {
            let batch = batch_of(&[vec![b'x'; BATCH_BYTES]], Codec::None, None);
            let spec = ProduceSpec { topic: TOPIC, partition, acks: Acks::All, batch };
            insist(&mut client, async |client| client.produce(&spec).await).await;
        }
    });
}

#[test]
fn a_dead_broker_takes_nothing_from_the_rate_of_a_move() {
    let mut brokers = throttled("leader", 4, 1, &[1]);
    let others = TopicSpec { replicas: 3, ..TopicSpec::durable("others", 12) };
    brokers.client(async move |mut client| client.create_topic(&others).await).unwrap();
    fill(&mut brokers, 1, 40);
    brokers.crash(3, CrashKind::Process);
    brokers.wait_without(3);
    let seconds = assign(&mut brokers, 1, &[1, 2]);
    assert!((7..12).contains(&seconds), "{seconds} s");
}

#[test]
fn the_shards_of_a_broker_together_keep_to_its_rate() {
    for side in SIDES {
        let mut brokers = throttled(side, 4, 4, &[1]);
        fill(&mut brokers, 4, 160);
        let seconds = assign(&mut brokers, 4, &[1, 2]);
        // The last reads of the shards are paid for after the move.
        assert!((30..44).contains(&seconds), "{side}: {seconds} s");
    }
}

#[test]
fn the_traffic_of_the_isr_delays_a_later_copy_by_seconds() {
    for side in SIDES {
        let mut brokers = throttled(side, 1, 1, &[1, 2]);
        fill(&mut brokers, 1, 240);
        let began = brokers.simulation.now();
        brokers.client(async |mut client| {
            admin::configure(&mut client, TOPIC, &[("min.insync.replicas", "1")]).await.unwrap();
        });
        brokers.isolate(2);
        brokers.simulation.run_for(Duration::from_secs(5));
        // The follower misses four seconds of the rate.
        fill(&mut brokers, 1, 16);
        brokers.heal();
        brokers.wait_in_sync();
        let seconds = (brokers.simulation.now() - began).as_secs();
        assert!(seconds < 20, "{side}: {seconds} s");
    }
}
