//! A disk that stops responding costs one replica, which returns by itself.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower, put};
use crate::client::{Acks, ProduceSpec, TopicSpec, batch_of};
use crate::multi_broker::Brokers;

/// Three seconds, and the retries of a client that asks the hung broker for the leader.
const FAILOVER_MAX: Duration = Duration::from_millis(3500);
const A_WHILE: Duration = Duration::from_secs(20);

/// Returns a cluster with two disks on each broker, the first of which has the metadata.
fn cluster(seed: u64, replicas: i16) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    brokers.add_directories();
    brokers.start();
    create(&mut brokers, replicas);
    put(&mut brokers, "before");
    brokers
}

/// Returns the log directory of `node` that holds `partition`.
fn directory_of(brokers: &Brokers, node: i32, partition: &str) -> Option<String> {
    let files = brokers.simulation.files(brokers.member(node).host);
    files.iter().find_map(|path| Some(path.split_once(&format!("/{partition}/"))?.0.to_owned()))
}

fn hang(brokers: &Brokers, node: i32) -> String {
    let directory = directory_of(brokers, node, "orders-0").expect("it has a replica");
    brokers.simulation.hang_directory(brokers.member(node).host, &directory).expect("it exists");
    directory
}

#[test]
fn a_replica_on_a_hung_disk_leaves_the_isr_until_the_disk_responds() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 3);
        let (leader, follower) = leader_and_follower(&mut brokers);
        let bad = if seed % 2 == 0 { leader } else { follower };
        let active =
            brokers.client(async |mut client| super::describe_quorum(&mut client).await.active);
        hang(&brokers, bad);
        let began = brokers.simulation.now();
        brokers.client(async |mut client| {
            let batch = batch_of(&[b"during".to_vec()], Codec::None, None);
            let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
            insist(&mut client, async |client| client.produce(&spec).await).await
        });
        // An active controller whose own disk hangs has to be replaced first.
        let limit = if bad == active { 2 * FAILOVER_MAX } else { FAILOVER_MAX };
        let took = brokers.simulation.now() - began;
        assert!(took < limit, "seed {seed}: {took:?}, node {bad}, controller {active}");
        brokers.simulation.run_for(A_WHILE);
        brokers.simulation.resume_directories(brokers.member(bad).host);
        brokers.wait_in_sync();
        let mut records = all(&mut brokers);
        records.dedup();
        assert_eq!(records, ["before", "during"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn the_only_replica_keeps_its_role_and_the_other_disk_goes_on() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 1);
        let topic = TopicSpec { replicas: 1, ..TopicSpec::durable("other", 6) };
        brokers.client(async move |mut client| client.create_topic(&topic).await).expect("new");
        let partitions = brokers.wait_in_sync();
        let leader = partitions.iter().find(|it| it.topic == TOPIC).and_then(|it| it.leader);
        let leader = leader.expect("it is in sync");
        let hung = hang(&brokers, leader);
        let is_healthy = |index: &i32| {
            directory_of(&brokers, leader, &format!("other-{index}")).is_some_and(|it| it != hung)
        };
        let healthy = (0..6).find(is_healthy).expect("logs are spread over both disks");
        brokers.client(async move |mut client| {
            let batch = || batch_of(&[b"during".to_vec()], Codec::None, None);
            let spec = |topic, partition| ProduceSpec {
                topic,
                partition,
                acks: Acks::All,
                batch: batch(),
            };
            assert!(client.produce(&spec(TOPIC, 0)).await.is_err(), "nothing is durable");
            let spec = spec("other", healthy);
            insist(&mut client, async |client| client.produce(&spec).await).await
        });
        brokers.simulation.resume_directories(brokers.member(leader).host);
        assert_eq!(put(&mut brokers, "after"), 2, "seed {seed}");
    }
}

#[test]
fn a_slow_disk_moves_no_leader() {
    let mut brokers = cluster(0, 3);
    let (leader, _) = leader_and_follower(&mut brokers);
    brokers.set_disk_latency(leader, Duration::from_millis(1500));
    for _ in 0..8 {
        put(&mut brokers, "slow");
        assert_eq!(leader_and_follower(&mut brokers).0, leader);
    }
}

#[test]
fn new_logs_avoid_a_hung_disk() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    let [_, second] = brokers.add_directories();
    brokers.start();
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(TOPIC, 2) };
    brokers.client(async move |mut client| client.create_topic(&topic).await).expect("new");
    brokers.wait_in_sync();
    brokers.simulation.hang_directory(brokers.member(2).host, &second).expect("it exists");
    let produce_to_all = |brokers: &mut Brokers, topic, count| {
        brokers.client(async move |mut client| {
            for partition in 0..count {
                let batch = batch_of(&[b"during".to_vec()], Codec::None, None);
                let spec = ProduceSpec { topic, partition, acks: Acks::All, batch };
                insist(&mut client, async |client| client.produce(&spec).await).await;
            }
        });
    };
    produce_to_all(&mut brokers, TOPIC, 2);
    let (topic, began) =
        (TopicSpec { replicas: 3, ..TopicSpec::durable("new", 6) }, brokers.simulation.now());
    brokers.client(async move |mut client| client.create_topic(&topic).await).expect("new");
    produce_to_all(&mut brokers, "new", 6);
    assert!(brokers.simulation.now() - began < FAILOVER_MAX);
    for index in 0..6 {
        assert!(directory_of(&brokers, 2, &format!("new-{index}")).is_some_and(|it| it != second));
    }
}
