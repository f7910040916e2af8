//! Acknowledgements outlive leaders and coordinators.

use ringlane_reactor::sim::CrashKind;

use super::protocol::Session;
use super::*;
use crate::client::admin;
use crate::multi_broker::operator;
use crate::multi_broker::scenarios::balancing::{ask, assign, set_core};
use crate::multi_broker::scenarios::{describe_quorum, leader_and_follower};

#[test]
fn acknowledgements_and_delivery_counts_survive_a_power_cut_everywhere() {
    let mut brokers = start(&["errors.deadletterqueue.topic.name="], &[]);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["a", "b", "c", "d"]).await;
        let mut consumer = join(client);
        let records = consumer.poll().await.unwrap();
        consumer.acknowledge(&records, 0..1, Acknowledge::Accept).await.unwrap();
        consumer.acknowledge(&records, 1..2, Acknowledge::Release).await.unwrap();
        consumer.acknowledge(&records, 2..4, Acknowledge::Reject).await.unwrap();
    });
    brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!(run(&mut brokers, progress), (Some(1), Some(1)));
    assert_eq!(run(&mut brokers, drain), ["b/2"]);
}

#[test]
fn a_leader_that_is_cut_off_delivers_nothing_that_its_successor_could_settle() {
    let mut brokers = start(&[], &[]);
    run(&mut brokers, async |client| reset(client, 0).await.unwrap());
    let (leader, _) = leader_and_follower(&mut brokers);
    operator::lead_everything(&mut brokers, leader);
    let mut session = brokers.client_of(leader, Session::open);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["a"]).await;
        produce(client, (TOPIC, 0), &["b"]).await;
    });
    let mut session = brokers.client(|_| async move {
        assert_eq!(session.fetch(|request| request.max_records = 1).await.records, 1);
        session
    });
    brokers.isolate(leader);
    let fetched = brokers.client(|_| async move { session.try_fetch(|_| {}).await });
    assert_eq!(fetched.map_or(0, |fetched| fetched.records), 0);
    brokers.heal();
    brokers.wait_in_sync();
    assert_eq!(run(&mut brokers, drain).len(), 2);
}

#[test]
fn the_records_of_a_crashed_member_are_released_before_their_locks_expire() {
    run(&mut start(&[], &[]), async |client| {
        produce(client, (TOPIC, 0), &["a"]).await;
        join(client).poll().await.unwrap();
        assert_eq!(drain(client).await, ["a/2"]);
    });
}

#[test]
fn an_unclean_election_neither_skips_new_records_nor_repeats_settled_ones() {
    let cases: [(&[&str], &[&str]); 2] = [(&[], &[]), (&["c", "d"], &["c/1", "d/1"])];
    for (produced, expected) in cases {
        let settings = [
            "default.replication.factor=2",
            "min.insync.replicas=1",
            "unclean.leader.election.enable=true",
        ];
        let mut brokers = start(&["ringlane.share.delay.max.ms=3600000"], &settings);
        let (leader, follower) = leader_and_follower(&mut brokers);
        run(&mut brokers, async |client| {
            produce(client, (TOPIC, 0), &["waits+3600000", "a"]).await;
            assert_eq!(drain(client).await, ["a/1"]);
        });
        brokers.wait_in_sync();
        brokers.stop([follower]);
        brokers.wait_without(follower);
        run(&mut brokers, async |client| {
            produce(client, (TOPIC, 0), &["b"]).await;
            assert_eq!(drain(client).await, ["b/1"]);
        });
        brokers.crash(leader, CrashKind::Power);
        brokers.lose_disk(leader);
        brokers.start();
        brokers.wait_in_sync();
        run(&mut brokers, async move |client| {
            produce(client, (TOPIC, 0), produced).await;
            assert_eq!(drain(client).await, expected);
        });
    }
}

#[test]
fn locks_outlive_the_moves_of_followers_and_of_the_leaders_core() {
    let mut brokers = start(&[], &[]);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let mut held = run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["a"; 4]).await;
        let mut consumer = join(client);
        let records = consumer.poll().await.unwrap();
        (consumer, records)
    });
    for step in 0..4 {
        match step {
            0 => assign(&mut brokers, &[leader, follower]),
            1 => assign(&mut brokers, &[leader, 6 - leader - follower]),
            // The acknowledgement comes while the partition is between its cores.
            _ => _ = ask(&mut brokers, set_core(leader, step as u16 % 2)),
        }
        held = run(&mut brokers, async move |_| {
            let accepted = held.0.acknowledge(&held.1, step..step + 1, Acknowledge::Accept);
            assert!(accepted.await.is_ok(), "step {step}");
            held
        });
    }
    run(&mut brokers, async move |client| {
        held.0.close().await.unwrap();
        produce(client, (TOPIC, 0), &["b"]).await;
        assert_eq!(drain(client).await, ["b/1"]);
    });
    // The next leader must not take the records of the later epochs for truncated ones.
    brokers.stop([leader]);
    assert_eq!(run(&mut brokers, drain), NOTHING);
}

#[test]
fn a_leader_that_has_missed_another_leader_delivers_nothing_that_the_other_has_settled() {
    let mut brokers = start(&[], &["min.insync.replicas=2"]);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    let (old, third) = (active % 3 + 1, (active + 1) % 3 + 1);
    assert_eq!(run(&mut brokers, drain), NOTHING);
    operator::lead_everything(&mut brokers, active);
    // Writes of the state must not wait for the broker that is cut off.
    let state = [0, 1].map(|index| ("__share_group_state", index, Some(vec![active, third])));
    brokers.client(async move |mut client| admin::reassign(&mut client, &state).await).unwrap();
    let lead = move |brokers: &mut Brokers, replicas: [i32; 3]| {
        brokers.client_of(active, async move |mut client| {
            admin::reassign(&mut client, &[(TOPIC, 0, Some(replicas.into()))]).await.unwrap();
            admin::elect_preferred_leaders(&mut client).await.unwrap();
        });
    };
    lead(&mut brokers, [old, active, third]);
    assert_eq!(run(&mut brokers, drain), NOTHING);
    run(&mut brokers, async |client| produce(client, (TOPIC, 0), &["a"]).await);
    brokers.simulation.run_for(SECOND);
    brokers.isolate(old);
    lead(&mut brokers, [active, old, third]);
    brokers.client_of(active, Session::accept_first);
    lead(&mut brokers, [old, active, third]);
    brokers.heal();
    brokers.simulation.run_for(SECOND * 3);
    assert_eq!(leader_and_follower(&mut brokers).0, old);
    assert_eq!(run(&mut brokers, drain), NOTHING);
}
