//! A topic becomes durable after a power cut has cost its last in-sync replica some records. The
//! new setting must not make the controller trust that replica.

use std::time::Duration;

use ringlane_controller::{BrokerId, unsynced_topics};
use ringlane_reactor::sim::{CrashKind, Options};

use super::{TOPIC, all, insist, leader_and_follower, put};
use crate::client::{TopicSpec, admin};
use crate::multi_broker::Brokers;

const SETTLE: Duration = Duration::from_secs(5);

/// Returns five voters, of which the leader and the follower have one acknowledged record.
fn start() -> (Brokers, i32, i32) {
    let mut brokers = Brokers::new(Options::seed(0), 5);
    brokers.start();
    let topic = TopicSpec { replicas: 2, durable: false, ..TopicSpec::durable(TOPIC, 1) };
    brokers.client(async move |mut client| client.create_topic(&topic).await).expect("no faults");
    let (leader, follower) = leader_and_follower(&mut brokers);
    put(&mut brokers, "one");
    (brokers, leader, follower)
}

fn make_durable(brokers: &mut Brokers) {
    brokers.client(async |mut client| {
        let settings = [("ringlane.durable", "true")];
        insist(&mut client, async |client| admin::configure(client, TOPIC, &settings).await).await;
    });
    brokers.simulation.run_for(SETTLE);
}

fn leader_of(brokers: &mut Brokers) -> Option<i32> {
    let all = brokers.client(async |mut client| {
        insist(&mut client, async |client| client.partitions().await).await
    });
    all.into_iter().find(|partition| partition.topic == TOPIC)?.leader
}

#[test]
fn the_partition_waits_for_the_replica_that_has_not_crashed() {
    for returns_first in [false, true] {
        let (mut brokers, leader, follower) = start();
        brokers.stop([follower]);
        brokers.crash(leader, CrashKind::Power);
        if returns_first {
            brokers.boot(leader);
        }
        brokers.simulation.run_for(SETTLE);
        make_durable(&mut brokers);
        if !returns_first {
            brokers.boot(leader);
            brokers.simulation.run_for(SETTLE);
        }
        assert_eq!(leader_of(&mut brokers), None, "returns first: {returns_first}");
        brokers.start();
        assert_eq!(all(&mut brokers), ["one"]);
        brokers.simulation.run_for(SETTLE);
        brokers.stop(brokers.nodes());
        let image = brokers.image(leader);
        assert!(brokers.nodes().all(|node| unsynced_topics(&image, BrokerId(node)).is_empty()));
    }
}

#[test]
fn a_replica_that_has_synced_leads_again_after_a_crash() {
    let (mut brokers, leader, follower) = start();
    brokers.stop([follower]);
    make_durable(&mut brokers);
    brokers.crash(leader, CrashKind::Power);
    brokers.boot(leader);
    brokers.simulation.run_for(SETTLE);
    assert_eq!(leader_of(&mut brokers), Some(leader));
    brokers.start();
    assert_eq!(all(&mut brokers), ["one"]);
}
