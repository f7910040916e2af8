//! A Java producer limits its requests for each connection. So it sends further batches to a new
//! leader while five are unanswered at the old one, and retries those five later (KAFKA-9199).

use std::ops::Range;

use ringlane_batch::Codec;
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::ErrorCode;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower};
use crate::client::{Acks, Client, ProduceSpec, admin, batch_of};
use crate::multi_broker::Brokers;

/// A producer's id and epoch.
type Identity = (i64, i16);

fn spec((id, epoch): Identity, sequence: i32, value: &str) -> ProduceSpec<'static> {
    let batch = batch_of(&[value.into()], Codec::None, Some((id, epoch, sequence)));
    ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
}

/// Returns a producer whose sequences 0 to 4 are committed, and which has read no response.
fn with_five_in_flight(brokers: &mut Brokers) -> Identity {
    brokers.client(async |mut client| {
        let producer = insist(&mut client, async |it| it.init_producer_id().await).await;
        let leader = insist(&mut client, async |it| it.leader(TOPIC, 0).await).await;
        let mut sender = Client::new(client.reactor(), leader.address);
        let connection = sender.connection().await.expect("a good network");
        for sequence in 0..5 {
            let spec = spec(producer, sequence, &sequence.to_string());
            connection.send_produce(&spec).await.expect("a good network");
        }
        while insist(&mut client, async |it| it.end_offset(TOPIC, 0).await).await < 5 {
            client.back_off().await;
        }
        producer
    })
}

/// Each batch must be acknowledged with its sequence as its offset.
fn produce(brokers: &mut Brokers, producer: Identity, sequences: Range<i32>) {
    brokers.client(async move |mut client| {
        for sequence in sequences {
            let spec = spec(producer, sequence, &sequence.to_string());
            let offset = insist(&mut client, async |it| it.produce(&spec).await).await;
            assert_eq!(offset, i64::from(sequence));
        }
    });
}

fn assert_stored_once(brokers: &mut Brokers, count: i32) {
    assert_eq!(all(brokers), Vec::from_iter((0..count).map(|it| it.to_string())));
}

#[test]
fn the_batches_that_a_dead_leader_stored_are_acknowledged_by_its_successor() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let (leader, _) = leader_and_follower(&mut brokers);
        let producer = with_five_in_flight(&mut brokers);
        brokers.crash(leader, CrashKind::Process);
        produce(&mut brokers, producer, 5..30);
        produce(&mut brokers, producer, 0..5);
        let reused = spec(producer, 2, "other records");
        let refused = brokers.client(async move |mut client| client.produce(&reused).await);
        assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
        assert_stored_once(&mut brokers, 30);
        brokers.start();
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_replica_that_has_only_copied_them_acknowledges_them_after_two_reassignments() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 1);
        let first = brokers.wait_in_sync()[0].leader.expect("it is in sync");
        let producer = with_five_in_flight(&mut brokers);
        let others = Vec::from_iter(brokers.nodes().filter(|node| *node != first));
        for (leader, sequences) in others.into_iter().zip([5..15, 15..25]) {
            brokers.client(async move |mut client| {
                admin::reassign(&mut client, &[(TOPIC, 0, Some(vec![leader]))]).await.unwrap();
                while client.partitions().await.unwrap()[0].replicas != [leader] {
                    client.back_off().await;
                }
            });
            produce(&mut brokers, producer, sequences);
        }
        produce(&mut brokers, producer, 0..5);
        produce(&mut brokers, producer, 10..15);
        assert_stored_once(&mut brokers, 25);
    }
}
