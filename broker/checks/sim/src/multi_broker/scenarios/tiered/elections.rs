//! Uploaded records, producer state and leader epochs survive every change of leader.

use ringlane_batch::Codec;
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::messages::OffsetForLeaderEpochRequest;
use ringlane_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::*;
use crate::client::{Acks, ProduceSpec, batch_of};
use crate::multi_broker::object_store::audit;
use crate::multi_broker::operator::lead_everything;
use crate::multi_broker::scenarios::{leader_and_follower, put};

fn epoch_end(brokers: &mut Brokers, leader: i32, leader_epoch: i32) -> (i32, i64) {
    brokers.client_of(leader, move |mut client| async move {
        let partitions = vec![OffsetForLeaderPartition { leader_epoch, ..Default::default() }];
        let topics = vec![OffsetForLeaderTopic { topic: TOPIC, partitions }];
        let request = OffsetForLeaderEpochRequest { topics, ..Default::default() };
        let frame = client.ask(&request).await.expect("a good network");
        let response = decode::<OffsetForLeaderEpochRequest<'_>>(&frame);
        let found = &response.topics[0].partitions[0];
        (found.leader_epoch, found.end_offset)
    })
}

#[test]
fn a_replica_that_copied_only_the_tail_knows_retries_and_aborted_transactions() {
    let (mut brokers, store) = cluster(3, 3, &[]);
    let send = |mut client: Client| async move {
        let batch = batch_of(&[b"once".to_vec()], Codec::None, Some((1 << 40, 0, 0)));
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        insist(&mut client, async |client| client.produce(&spec).await).await
    };
    assert_eq!(brokers.client(send), 0);
    let open = upload_half_of_an_abort(&mut brokers);
    let (_, new) = leader_and_follower(&mut brokers);
    store.is_down.set(true);
    brokers.crash(new, CrashKind::Power);
    brokers.lose_disk(new);
    for _ in 0..2 {
        brokers.crash(new, CrashKind::Power);
        brokers.start();
        brokers.wait_in_sync();
    }
    lead_everything(&mut brokers, new);
    assert_eq!(brokers.client(send), 0, "the retry was appended again");
    assert_eq!([EARLIEST, EARLIEST_LOCAL].map(|at| offset(&mut brokers, at)), [0, 2]);
    store.is_down.set(false);
    end(&mut brokers, open, true);
    assert_eq!(committed(&mut brokers), ["once", "late"]);
}

#[test]
fn a_deposed_leader_harms_nothing_of_its_successor() {
    let slow = ["ringlane.remote.request.timeout.ms=60000", "ringlane.remote.sweep.interval.ms=1"];
    let (mut brokers, store) = cluster(3, 3, &slow);
    put(&mut brokers, "one");
    evict(&mut brokers, 1);
    let (old, _) = leader_and_follower(&mut brokers);
    // The names of objects hold their writer's epoch.
    store.held.set(Some("-0000000000-"));
    put(&mut brokers, "two");
    rounds(&mut brokers);
    brokers.stall(old);
    store.held.set(Some("segments/00000000000000000001-000000000003-0000000000-"));
    put(&mut brokers, "three");
    evict(&mut brokers, 3);
    store.held.set(None);
    rounds(&mut brokers);
    brokers.heal();
    assert_eq!(audit(&mut brokers)[0].end_offset, 3);
    lead_everything(&mut brokers, old);
    assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
    assert_eq!(epoch_end(&mut brokers, old, 0), (0, 2));
}

#[test]
fn an_unclean_leader_continues_after_the_uploaded_records() {
    let unclean = ["min.insync.replicas=1", "unclean.leader.election.enable=true"];
    let (mut brokers, store) = cluster(3, 2, &unclean);
    put(&mut brokers, "one");
    let (leader, stale) = leader_and_follower(&mut brokers);
    brokers.stop([stale]);
    put(&mut brokers, "two");
    evict(&mut brokers, 2);
    store.is_down.set(true);
    put(&mut brokers, "lost");
    brokers.crash(leader, CrashKind::Power);
    brokers.boot(stale);
    assert_eq!(put(&mut brokers, "three"), 2);
    store.is_down.set(false);
    brokers.start();
    evict(&mut brokers, 3);
    audit(&mut brokers);
    lead_everything(&mut brokers, leader);
    assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
}

#[test]
fn an_unclean_leader_ends_uploaded_transactions_as_they_ended() {
    for (commits, expected) in [(false, &["late"][..]), (true, &["early", "late"])] {
        let unclean = ["min.insync.replicas=1", "unclean.leader.election.enable=true"];
        let (mut brokers, _store) = cluster(3, 2, &unclean);
        let early = begin(&mut brokers, "first", "early");
        rounds(&mut brokers);
        let late = begin(&mut brokers, "second", "late");
        let (leader, stale) = leader_and_follower(&mut brokers);
        brokers.stop([stale]);
        end(&mut brokers, early, commits);
        evict(&mut brokers, 1);
        brokers.crash(leader, CrashKind::Power);
        brokers.boot(stale);
        end(&mut brokers, late, true);
        evict(&mut brokers, 4);
        assert_eq!(committed(&mut brokers), expected);
    }
}
