//! Acknowledgements outlive leaders and coordinators.

use ringlane_reactor::sim::CrashKind;

use super::protocol::Session;
use super::*;
use crate::several::operator;
use crate::several::stories::leader_and_follower;

#[test]
fn acknowledgements_and_delivery_counts_survive_a_power_cut_everywhere() {
    let mut brokers = start(&[], &[]);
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
