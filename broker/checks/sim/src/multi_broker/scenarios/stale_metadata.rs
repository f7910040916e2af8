//! A broker's heartbeats reach the controller, but its metadata stands still. It must not lead.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;

use super::console::get;
use super::{SEEDS, TOPIC, all, assert_equal_replicas, describe_quorum, put};
use crate::client::{Acks, ProduceSpec, TopicSpec, batch_of};
use crate::member::CONTROLLER_PORT;
use crate::multi_broker::Brokers;

/// Returns a cluster, and the leader of the topic, which is not the active controller.
fn cluster(seed: u64) -> (Brokers, i32) {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    brokers.start();
    super::create(&mut brokers, 3);
    put(&mut brokers, "one");
    loop {
        let (leader, _) = super::leader_and_follower(&mut brokers);
        if brokers.client(async |mut client| describe_quorum(&mut client).await.active) != leader {
            return (brokers, leader);
        }
        brokers.stop([leader]);
        brokers.start();
    }
}

/// Keeps the other nodes from the controller listener of `node`.
fn block_controllers(brokers: &mut Brokers, node: i32) {
    for other in brokers.nodes().filter(|other| *other != node) {
        let (from, to) = (brokers.member(other).host, brokers.member(node).host);
        brokers.simulation.block_connections(from, to, Some(CONTROLLER_PORT));
    }
}

/// Appends to the metadata log through another broker than `node`, with a topic that `node` may
/// have to lead.
fn grow_log(brokers: &mut Brokers, node: i32, name: String) {
    let topic = TopicSpec::durable(&name, 3);
    let create = async move |mut client: crate::client::Client| client.create_topic(&topic).await;
    brokers.client_of(node % 3 + 1, create).expect("the quorum works");
}

fn is_live(brokers: &mut Brokers, node: i32) -> bool {
    let live = brokers.client_of(node % 3 + 1, async |mut client| client.brokers().await);
    live.expect("a response").contains(&node)
}

/// Expects that `node` is replaced within `limit`, and stays so while its metadata stands still.
fn assert_replaced(brokers: &mut Brokers, node: i32, limit: Duration) {
    brokers.simulation.run_for(limit);
    for _ in 0..30 {
        assert!(!is_live(brokers, node), "seed {}", brokers.simulation.seed());
        brokers.simulation.run_for(Duration::from_millis(500));
    }
    let produced = brokers.client_of(node, async |mut client| {
        let batch = batch_of(&[b"stale".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::One, batch };
        client.produce(&spec).await.map_err(|failure| failure.code())
    });
    assert_eq!(produced, Err(Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
    let (status, problem) = get(brokers, node, 9404, "/health");
    assert!(status == 503 && problem.to_string().contains("metadata"), "{status}: {problem}");
    assert_eq!(put(brokers, "two"), 1);
}

fn assert_back(mut brokers: Brokers, node: i32) {
    brokers.wait_in_sync();
    assert!(is_live(&mut brokers, node));
    assert_eq!(all(&mut brokers), ["one", "two"]);
    assert_equal_replicas(brokers);
}

#[test]
fn a_broker_that_the_controller_cannot_reach_is_replaced_once_the_log_grows() {
    for seed in SEEDS {
        let (mut brokers, leader) = cluster(seed);
        block_controllers(&mut brokers, leader);
        brokers.simulation.run_for(Duration::from_secs(30));
        assert!(is_live(&mut brokers, leader), "it has missed nothing");
        grow_log(&mut brokers, leader, "more".to_owned());
        assert_replaced(&mut brokers, leader, Duration::from_secs(13));
        brokers.heal();
        assert_back(brokers, leader);
    }
}

/// It applies entries before they are on its disk, but gets more only when a request times out.
#[test]
fn a_broker_whose_metadata_advances_slowly_is_left_alone() {
    for seed in SEEDS {
        let (mut brokers, leader) = cluster(seed);
        let (host, data) = (brokers.member(leader).host, &brokers.member(leader).data);
        let metadata = format!("{data}/__cluster_metadata-0");
        brokers.simulation.hang_directory(host, metadata).expect("it is there");
        for round in 0..40 {
            grow_log(&mut brokers, leader, format!("more-{round}"));
            brokers.simulation.run_for(Duration::from_secs(1));
            assert!(is_live(&mut brokers, leader), "seed {seed}, round {round}");
        }
        let known = brokers.client_of(leader, async |mut client| client.partitions().await);
        let known = known.expect("a response");
        assert!(known.iter().any(|partition| partition.topic == "more-25"), "it has advanced");
    }
}
