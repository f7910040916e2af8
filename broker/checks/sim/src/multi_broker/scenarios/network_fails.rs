//! Connections between brokers go silent, a broker is cut off, or the controllers die.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::InitProducerIdRequest;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower, put};
use crate::client::{Acks, Client, Member, ProduceSpec, TransactionalProducer, batch_of, decode};
use crate::multi_broker::Brokers;

/// A broker notices a silent network within this time.
const DETECTION_MAX: Duration = Duration::from_secs(12);

fn produce_at(brokers: &mut Brokers, node: i32, acks: Acks) -> Result<i64, Option<ErrorCode>> {
    brokers.client_of(node, move |mut client| async move {
        let batch = batch_of(&[b"direct".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks, batch };
        client.produce(&spec).await.map_err(|failure| failure.code())
    })
}

#[test]
fn replication_resumes_after_all_connections_went_silent() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        for (a, b) in [(1, 2), (1, 3), (2, 3)] {
            let (a, b) = (brokers.member(a).host, brokers.member(b).host);
            assert!(brokers.simulation.silence(a, b) > 0);
        }
        brokers.simulation.run_for(DETECTION_MAX);
        let (leader, _) = leader_and_follower(&mut brokers);
        assert_eq!(produce_at(&mut brokers, leader, Acks::All), Ok(1), "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn an_isolated_leader_sends_its_clients_away_until_it_is_back() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        let (leader, _) = leader_and_follower(&mut brokers);
        brokers.isolate(leader);
        brokers.simulation.run_for(DETECTION_MAX);
        let produced = produce_at(&mut brokers, leader, Acks::All);
        assert_eq!(produced, Err(Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)), "seed {seed}");
        brokers.client_of(leader, |mut client| async move {
            assert_eq!(client.partitions().await.expect("one response")[0].leader, None);
            assert!(client.partitions().await.is_err(), "the client must ask another broker");
        });
        brokers.heal();
        brokers.wait_in_sync();
        assert_eq!(all(&mut brokers), ["one"], "seed {seed}");
    }
}

#[test]
fn isolated_coordinators_send_their_clients_away() {
    let mut brokers = Brokers::serving(0);
    brokers.client(|mut client| async move {
        insist(&mut client, async |client| client.find_coordinator("g").await).await;
        insist(&mut client, async |client| TransactionalProducer::begin(client, "t", 60_000).await)
            .await;
    });
    brokers.wait_in_sync();
    brokers.nodes().for_each(|node| brokers.isolate(node));
    brokers.simulation.run_for(DETECTION_MAX);
    let ask = |mut client: Client| async move {
        let request = InitProducerIdRequest { transactional_id: Some("t"), ..Default::default() };
        let frame = client.ask(&request).await.expect("a response");
        let member = Member { group: "g".to_owned(), id: "m".to_owned(), generation: 1 };
        let heartbeat = client.heartbeat(&member).await.expect_err("no such member");
        [Some(decode::<InitProducerIdRequest<'_>>(&frame).error_code), heartbeat.code()]
    };
    for node in brokers.nodes() {
        assert_eq!(brokers.client_of(node, ask), [Some(ErrorCode::NOT_COORDINATOR); 2]);
    }
}

#[test]
fn a_partition_with_all_its_replicas_outlives_the_controller_majority() {
    for kind in [CrashKind::Process, CrashKind::Power] {
        let mut brokers = Brokers::new(Options::seed(0), 5);
        brokers.start();
        create(&mut brokers, 2);
        put(&mut brokers, "one");
        let (leader, follower) = leader_and_follower(&mut brokers);
        for node in brokers.nodes().filter(|node| ![leader, follower].contains(node)) {
            brokers.crash(node, kind);
        }
        brokers.simulation.run_for(DETECTION_MAX * 2);
        assert_eq!(produce_at(&mut brokers, leader, Acks::All), Ok(1), "{kind:?}");
    }
}
