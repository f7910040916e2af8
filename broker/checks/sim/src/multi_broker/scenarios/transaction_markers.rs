//! Markers reach their partitions promptly, and `read_committed` fetches see their effect.

use std::time::Duration;

use ringlane_reactor::Queue;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_producers::TopicRequest;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic};
use ringlane_wire::messages::{DescribeProducersRequest, FetchRequest, FindCoordinatorRequest};

use super::{SEEDS, TOPIC, create, describe_quorum, insist, leader_and_follower};
use crate::client::{Client, Dialect, Isolation, TransactionalProducer, admin, decode};
use crate::multi_broker::Brokers;
use crate::multi_broker::operator::lead_everything;

/// Returns a cluster with the topic and `__transaction_state`, and the topic's leader.
fn cluster(seed: u64) -> (Brokers, i32) {
    let mut brokers = Brokers::serving(seed);
    create(&mut brokers, 3);
    brokers.client(|client| async move { drop(producer(&client, "first").await) });
    let (leader, _) = leader_and_follower(&mut brokers);
    (brokers, leader)
}

async fn producer(client: &Client, id: &str) -> TransactionalProducer {
    let mut client = client.restarted();
    let begin = async |client: &mut Client| TransactionalProducer::begin(client, id, 600_000).await;
    let identity = insist(&mut client, begin).await;
    TransactionalProducer::new(client, id, Dialect::Old, identity)
}

/// Adds a record of 500 bytes to the producer's transaction.
async fn write(producer: &mut TransactionalProducer) {
    while producer.add_partition(TOPIC, 0).await.is_err() {
        producer.client.back_off().await;
    }
    let batch = [producer.batch(TOPIC, 0, &[vec![b'x'; 500]])];
    let results = producer.produce(TOPIC, 0, &batch).await.expect("a good network");
    assert!(results[0].is_ok(), "{results:?}");
}

/// Opens `count` transactions whose coordinators are not on the broker `leader`.
async fn open_remotely(
    client: &mut Client,
    leader: i32,
    count: usize,
) -> Vec<TransactionalProducer> {
    let mut producers = Vec::new();
    for id in (0..10 * count).map(|number| format!("id-{number}")) {
        let coordinator_keys = vec![id.as_str()];
        let request =
            FindCoordinatorRequest { key_type: 1, coordinator_keys, ..Default::default() };
        let frame = client.ask(&request).await.expect("a good network");
        if decode::<FindCoordinatorRequest<'_>>(&frame).coordinators[0].node_id != leader {
            let mut producer = producer(client, &id).await;
            write(&mut producer).await;
            producers.push(producer);
        }
        if producers.len() == count {
            return producers;
        }
    }
    panic!("one broker coordinates all transactions")
}

async fn wait_until_stable(client: &mut Client, offset: i64) {
    loop {
        let fetched = client.fetch_with(Isolation::ReadCommitted, TOPIC, 0, 0, 0).await;
        if fetched.is_ok_and(|fetched| fetched.last_stable_offset >= offset) {
            return;
        }
        client.back_off().await;
    }
}

/// Fetches from offset 0, waiting up to 10 s. Returns the last stable offset and the number of
/// aborted transactions in the response.
async fn fetch_committed(mut client: Client, min_bytes: i32, max_bytes: i32) -> (i64, usize) {
    let leader = client.leader(TOPIC, 0).await.expect("a leader");
    let partitions = vec![FetchPartition { partition_max_bytes: max_bytes, ..Default::default() }];
    let topics = vec![FetchTopic { topic: TOPIC, partitions, ..Default::default() }];
    let request = FetchRequest {
        max_wait_ms: 10_000,
        min_bytes,
        max_bytes,
        isolation_level: 1,
        topics,
        ..Default::default()
    };
    let frame = client.ask_at(leader.address, &request).await.expect("a good network");
    let data = &decode::<FetchRequest<'_>>(&frame).responses[0].partitions[0];
    (data.last_stable_offset, data.aborted_transactions.as_ref().map_or(0, Vec::len))
}

#[test]
fn offsets_can_be_added_before_any_group_exists() {
    cluster(0).0.client(|client| async move {
        producer(&client, "id").await.add_offsets("group").await.expect("at the first attempt");
    });
}

#[test]
fn a_fetch_lists_only_the_aborted_transactions_among_its_records() {
    cluster(0).0.client(|mut client| async move {
        let mut producer = producer(&client, "id").await;
        for _ in 0..10 {
            write(&mut producer).await;
            producer.end(false).await.expect("aborted");
        }
        wait_until_stable(&mut client, 20).await;
        assert_eq!(fetch_committed(client, 1, 700).await, (20, 1));
    });
}

#[test]
fn a_fetch_waits_through_an_open_transaction_and_returns_at_its_commit() {
    for (min_bytes, written_later) in [(400, 0), (1, 12)] {
        cluster(0).0.client(move |client| async move {
            let reactor = client.reactor().clone();
            let mut producer = producer(&client, "id").await;
            write(&mut producer).await;
            let fetch = reactor.spawn(Queue::Client, fetch_committed(client, min_bytes, 1 << 20));
            reactor.sleep(Duration::from_secs(1)).await;
            for _ in 0..written_later {
                write(&mut producer).await;
            }
            producer.end(true).await.expect("committed");
            let fetched = reactor.timeout(Duration::from_secs(1), fetch).await;
            assert_eq!(fetched.ok(), Some((written_later + 2, 0)));
        });
    }
}

#[test]
fn markers_for_another_broker_are_written_concurrently() {
    let (mut brokers, leader) = cluster(0);
    let open = move |mut client| async move { open_remotely(&mut client, leader, 100).await };
    let producers = brokers.client(open);
    brokers.set_disk_latency(leader, Duration::from_millis(50));
    let took = brokers.client(|mut client| async move {
        let reactor = client.reactor().clone();
        let began = reactor.now();
        for mut producer in producers {
            let commit = async move { producer.end(true).await.expect("committed") };
            reactor.spawn(Queue::Client, commit).detach();
        }
        wait_until_stable(&mut client, 200).await;
        reactor.now() - began
    });
    assert!(took < Duration::from_millis(800), "{took:?}");
}

#[test]
fn a_marker_follows_the_election_that_replaces_a_hung_leader() {
    for seed in SEEDS {
        let (mut brokers, leader) = cluster(seed);
        let open = move |mut client| async move { open_remotely(&mut client, leader, 1).await };
        let mut producer = brokers.client(open).remove(0);
        // The response leaves with the marker, so the isolation catches that unreplicated.
        brokers.client(|_| async move { producer.end(true).await.expect("committed") });
        brokers.isolate(leader);
        brokers.simulation.run_for(Duration::from_secs(8));
        let fetch = |mut client: Client| async move {
            client.fetch_with(Isolation::ReadCommitted, TOPIC, 0, 0, 0).await
        };
        let fetched = brokers.client_of(leader % 3 + 1, fetch).expect("any replica serves it");
        assert_eq!(fetched.records.len(), 1, "seed {seed}");
    }
}

/// The leader in between may have written markers. Partitions would then fence those of the old
/// epoch, and their transactions would stay open for ever.
#[test]
fn a_coordinator_that_has_missed_another_leader_writes_markers_in_its_new_epoch() {
    const STATE: (&str, i32) = ("__transaction_state", 2);
    let (mut brokers, _) = cluster(0);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    let (old, third) = (active % 3 + 1, (active + 1) % 3 + 1);
    lead_everything(&mut brokers, old);
    brokers.isolate(old);
    brokers.client_of(active, async move |mut client| {
        for replicas in [vec![active, old, third], vec![old, active, third]] {
            admin::reassign(&mut client, &[(STATE.0, STATE.1, Some(replicas))]).await.unwrap();
            admin::elect_preferred_leaders(&mut client).await.unwrap();
        }
    });
    brokers.heal();
    brokers.simulation.run_for(Duration::from_secs(3));
    let mut all = brokers.wait_in_sync().into_iter();
    let state = all.find(|it| (it.topic.as_str(), it.partition) == STATE).unwrap();
    let marked_in = brokers.client_of(old, async |mut client| {
        // This id belongs to the partition `STATE`.
        let mut producer = producer(&client, "till-0").await;
        write(&mut producer).await;
        producer.end(true).await.expect("committed");
        wait_until_stable(&mut client, 2).await;
        let topics = vec![TopicRequest { name: TOPIC, partition_indexes: vec![0] }];
        let frame = client.ask(&DescribeProducersRequest { topics }).await.expect("it serves");
        let found = &decode::<DescribeProducersRequest<'_>>(&frame).topics[0].partitions[0];
        found.active_producers[0].coordinator_epoch
    });
    assert_eq!((state.leader, marked_in), (Some(old), state.epoch));
}

#[test]
fn every_replica_describes_its_producers() {
    let (mut brokers, _) = cluster(0);
    brokers.client(|client| async move { write(&mut producer(&client, "id").await).await });
    for node in brokers.nodes() {
        brokers.client_of(node, |mut client| async move {
            let topics = vec![TopicRequest { name: TOPIC, partition_indexes: vec![0] }];
            let frame = client.ask(&DescribeProducersRequest { topics }).await.expect("it serves");
            let found = &decode::<DescribeProducersRequest<'_>>(&frame).topics[0].partitions[0];
            assert_eq!(found.error_code, ErrorCode::NONE);
            assert_eq!(found.active_producers[0].current_txn_start_offset, 0);
        });
    }
}

#[test]
fn markers_pass_the_clients_of_a_saturated_leader() {
    let (mut brokers, leader) = cluster(0);
    let mut producer = brokers
        .client(async move |mut client| open_remotely(&mut client, leader, 1).await)
        .remove(0);
    brokers.set_crowd(leader, Duration::from_secs(3600));
    brokers.client(async move |client| {
        let next_transaction = async {
            producer.end(true).await.expect("committed");
            // The coordinator refuses this until the marker is written. A client that backs off
            // would ask any broker for its coordinator, perhaps the saturated one.
            while producer.add_partition(TOPIC, 0).await.is_err() {
                client.reactor().sleep(Duration::from_millis(10)).await;
            }
        };
        assert!(client.reactor().timeout(Duration::from_secs(1), next_transaction).await.is_ok());
    });
}
