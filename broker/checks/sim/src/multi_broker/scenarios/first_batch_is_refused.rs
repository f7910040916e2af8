//! A batch is refused or goes to another leader, and the next one arrives. That must neither
//! overtake the first nor get an error that makes its producer bump the epoch.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_wire::ErrorCode;

use super::{TOPIC, all, create, insist, leader_and_follower};
use crate::client::{Acks, ProduceSpec, TopicSpec, admin, batch_of};
use crate::multi_broker::Brokers;

const RETRY: Result<i64, ErrorCode> = Err(ErrorCode::NOT_ENOUGH_REPLICAS);

/// A producer's id and epoch.
type Identity = (i64, i16);

fn new_producer(brokers: &mut Brokers) -> Identity {
    brokers.client(async |mut it| insist(&mut it, async |it| it.init_producer_id().await).await)
}

/// Sends a batch once, on a new connection.
fn send(
    brokers: &mut Brokers,
    node: i32,
    (id, epoch): Identity,
    sequence: i32,
) -> Result<i64, ErrorCode> {
    let values = [sequence.to_string().into_bytes()];
    let batch = batch_of(&values, Codec::None, Some((id, epoch, sequence)));
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
    let result = brokers.client_of(node, async move |mut client| client.produce(&spec).await);
    result.map_err(|failure| failure.code().expect("a response"))
}

/// Returns a cluster in which a producer that is silent for 5 s expires, and the topic's leader.
fn forgetful(replicas: i16) -> (Brokers, i32) {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.set("producer.id.expiration.ms=5000");
    brokers.set("producer.id.expiration.check.interval.ms=500");
    brokers.start();
    create(&mut brokers, replicas);
    let leader = brokers.wait_in_sync().into_iter().find(|it| it.topic == TOPIC);
    (brokers, leader.and_then(|it| it.leader).expect("it is in sync"))
}

fn expire(brokers: &mut Brokers) {
    brokers.simulation.run_for(Duration::from_secs(8));
}

/// Kills the leader, and returns its successor.
fn fail_over(brokers: &mut Brokers, leader: i32) -> i32 {
    brokers.crash(leader, CrashKind::Process);
    brokers.wait_without(leader);
    let found =
        brokers.client(async |mut it| insist(&mut it, async |it| it.leader(TOPIC, 0).await).await);
    brokers.node_at(found.address)
}

#[test]
fn a_new_producer_begins_at_0_however_late_and_often_its_next_batch_comes() {
    let (mut brokers, leader) = forgetful(2);
    let (producer, (_, follower)) = (new_producer(&mut brokers), leader_and_follower(&mut brokers));
    brokers.stop([follower]);
    brokers.wait_without(follower);
    assert_eq!(send(&mut brokers, leader, producer, 0), RETRY);
    brokers.start();
    brokers.wait_in_sync();
    brokers.simulation.run_for(Duration::from_secs(30));
    assert_eq!(send(&mut brokers, leader, producer, 1), RETRY);
    let results = [0, 1].map(|sequence| send(&mut brokers, leader, producer, sequence));
    assert_eq!(results, [Ok(0), Ok(1)]);
}

#[test]
fn a_first_batch_that_meets_a_full_disk_is_not_overtaken() {
    for first in [0, 1] {
        let (mut brokers, leader) = forgetful(1);
        let (producer, host) = (new_producer(&mut brokers), brokers.member(leader).host);
        if first > 0 {
            assert_eq!(send(&mut brokers, leader, producer, 0), Ok(0));
            expire(&mut brokers);
        }
        let capacity_bytes = brokers.simulation.disk_bytes(host);
        let full = DiskFaults { capacity_bytes, ..DiskFaults::default() };
        brokers.simulation.set_disk_faults(host, full);
        for len in [2000, 1] {
            let batch = batch_of(&[vec![0; len]], Codec::None, None);
            let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
            brokers.client_of(leader, async move |mut it| while it.produce(&spec).await.is_ok() {});
        }
        let refused = send(&mut brokers, leader, producer, first);
        assert_eq!(refused, Err(ErrorCode::KAFKA_STORAGE_ERROR));
        brokers.simulation.set_disk_faults(host, DiskFaults::default());
        brokers.simulation.run_for(Duration::from_secs(2));
        assert_eq!(send(&mut brokers, leader, producer, first + 1), RETRY);
        let [retried, next] = [first, first + 1].map(|it| send(&mut brokers, leader, producer, it));
        assert_eq!(next, Ok(retried.expect("there is room") + 1));
    }
}

#[test]
fn a_new_leader_takes_no_later_batch_for_the_first() {
    let (mut brokers, leader) = forgetful(3);
    let producer = new_producer(&mut brokers);
    let leader = fail_over(&mut brokers, leader);
    let results = [2, 2, 2, 0, 1, 2].map(|sequence| send(&mut brokers, leader, producer, sequence));
    let gap = Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(results, [RETRY, gap, gap, Ok(0), Ok(1), Ok(2)]);
}

#[test]
fn a_forgotten_producer_goes_on_without_an_error() {
    let (mut brokers, leader) = forgetful(3);
    let producer = new_producer(&mut brokers);
    assert_eq!(send(&mut brokers, leader, producer, 0), Ok(0));
    expire(&mut brokers);
    assert_eq!(send(&mut brokers, leader, producer, 1), Ok(1));
    brokers.client(async |mut it| admin::delete_records(&mut it, TOPIC, 0, 2).await).unwrap();
    expire(&mut brokers);
    assert_eq!(send(&mut brokers, leader, producer, 2), Ok(2));
    brokers.client(async |mut client| client.delete_topic(TOPIC).await).unwrap();
    create(&mut brokers, 3);
    let (leader, _) = leader_and_follower(&mut brokers);
    let results = [4, 3, 4].map(|sequence| send(&mut brokers, leader, producer, sequence));
    assert_eq!(results, [RETRY, Ok(0), Ok(1)], "3 may have been on its way to the old leader");
}

#[test]
fn a_first_batch_that_is_too_large_may_be_split_or_skipped() {
    let (mut brokers, leader) = forgetful(3);
    for (retries, wanted) in [([0, 1], [Ok(0), Ok(1)]), ([1, 1], [RETRY, Ok(2)])] {
        let (id, epoch) = new_producer(&mut brokers);
        let batch = batch_of(&[vec![0; 2 << 20]], Codec::None, Some((id, epoch, 0)));
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        let large = brokers.client_of(leader, async move |mut it| it.produce(&spec).await);
        assert_eq!(large.unwrap_err().code(), Some(ErrorCode::MESSAGE_TOO_LARGE));
        assert_eq!(send(&mut brokers, leader, (id, epoch), 1), RETRY);
        assert_eq!(retries.map(|it| send(&mut brokers, leader, (id, epoch), it)), wanted);
    }
}

#[test]
fn a_forgotten_producer_is_not_overtaken_after_a_refusal_in_any_epoch() {
    for (epoch, first) in [(0, 1), (1, 0)] {
        let (mut brokers, leader) = forgetful(2);
        let ((id, _), (_, follower)) =
            (new_producer(&mut brokers), leader_and_follower(&mut brokers));
        assert_eq!(send(&mut brokers, leader, (id, 0), 0), Ok(0));
        expire(&mut brokers);
        brokers.stop([follower]);
        brokers.wait_without(follower);
        assert_eq!(send(&mut brokers, leader, (id, epoch), first), RETRY);
        brokers.start();
        brokers.wait_in_sync();
        brokers.simulation.run_for(Duration::from_secs(30));
        let results = [1, 2, 0, 1, 2].map(|it| send(&mut brokers, leader, (id, epoch), first + it));
        assert_eq!(results, [RETRY, RETRY, Ok(1), Ok(2), Ok(3)]);
    }
}

#[test]
fn a_forgotten_producer_is_not_overtaken_after_an_election() {
    let (mut brokers, leader) = forgetful(3);
    let producer = new_producer(&mut brokers);
    assert_eq!(send(&mut brokers, leader, producer, 0), Ok(0));
    expire(&mut brokers);
    let leader = fail_over(&mut brokers, leader);
    let results = [3, 1, 2, 3].map(|sequence| send(&mut brokers, leader, producer, sequence));
    assert_eq!(results, [RETRY, Ok(1), Ok(2), Ok(3)]);
}

#[test]
fn later_batches_wait_for_the_retry_of_the_first() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    brokers.client_of(1, |mut client| async move {
        let (id, epoch) = insist(&mut client, async |client| client.init_producer_id().await).await;
        let [first, second] = [0, 1].map(|sequence: i32| {
            let values = [sequence.to_string().into_bytes()];
            let batch = batch_of(&values, Codec::None, Some((id, epoch, sequence)));
            ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
        });
        client.produce(&first).await.expect_err("the topic does not exist");
        client.create_topic(&TopicSpec::durable(TOPIC, 1)).await.expect("created");
        let refusal = client.produce(&second).await.expect_err("out of order");
        assert!(refusal.code().is_some_and(|code| code.is_retriable()));
        client.produce(&first).await.expect("the retry");
        client.produce(&second).await.expect("in order");
    });
    assert_eq!(all(&mut brokers), ["0", "1"]);
}

#[test]
fn a_gap_that_the_broker_caused_is_retriable() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 2);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let (id, epoch) = brokers.client(async |mut client| {
        insist(&mut client, async |client| client.init_producer_id().await).await
    });
    let produce = |brokers: &mut Brokers, sequence: i32| {
        let batch = batch_of(&[b"value".to_vec()], Codec::None, Some((id, epoch, sequence)));
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        let result = brokers.client_of(leader, async move |mut client| client.produce(&spec).await);
        result.map_err(|failure| failure.code().expect("a response"))
    };
    assert_eq!(produce(&mut brokers, 0), Ok(0));
    assert_eq!(produce(&mut brokers, 2), Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
    brokers.stop([follower]);
    brokers.wait_without(follower);
    assert_eq!(produce(&mut brokers, 1), Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!(produce(&mut brokers, 2), Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!([1, 2].map(|sequence| produce(&mut brokers, sequence)), [Ok(1), Ok(2)]);
}
