//! A transaction coordinator has a successor, and does not know it yet. Its outdated state neither
//! fails a producer, nor acknowledges a commit, nor admits a batch.

use std::time::Duration;

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::AddPartitionsToTxnRequest;
use ringlane_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};

use super::{SEEDS, TOPIC, create, insist};
use crate::client::{Client, Dialect, Failure, Identity, TransactionalProducer, check, decode_in};
use crate::multi_broker::Brokers;
use crate::workload::passes;

const ID: &str = "billing";
/// The version of AddPartitionsToTxn in which a partition's leader asks.
const VERIFY_VERSION: i16 = 4;

fn producer(client: Client, identity: Identity) -> TransactionalProducer {
    TransactionalProducer::new(client, ID, Dialect::Old, identity)
}

/// Begins a transaction at whichever of `nodes` becomes its coordinator, and returns that one.
fn begin_at_any(brokers: &mut Brokers, nodes: &[i32], identity: Identity) -> i32 {
    let add = async move |client| producer(client, identity).add_partition(TOPIC, 0).await;
    let found = nodes.iter().cycle().take(1000).find(|node| {
        brokers.simulation.run_for(Duration::from_millis(10));
        brokers.client_of(**node, add).is_ok()
    });
    *found.expect("a coordinator is elected")
}

/// Commits one transaction, cuts its coordinator off, and begins the next one at the successor.
/// `request` then goes to the old coordinator.
fn assert_is_retried(
    request: impl AsyncFnOnce(Client, Identity) -> Result<(), Failure> + Copy + 'static,
) {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let identity = brokers.client(async |mut client| {
            insist(&mut client, async |it| TransactionalProducer::begin(it, ID, 60_000).await).await
        });
        let old = begin_at_any(&mut brokers, &[1, 2, 3], identity);
        let commit = async move |client| producer(client, identity).end(true).await;
        brokers.client_of(old, commit).expect("a good network");
        brokers.simulation.run_for(Duration::from_secs(1));
        brokers.client_of(old, commit).expect("a retry succeeds while it is the coordinator");
        brokers.isolate(old);
        let others: Vec<i32> = brokers.nodes().filter(|node| *node != old).collect();
        let successor = begin_at_any(&mut brokers, &others, identity);
        let result = brokers.client_of(old, async move |client| request(client, identity).await);
        let is_retried = result.as_ref().is_err_and(|failure| failure.code().is_none_or(passes));
        assert!(is_retried, "seed {seed}: {result:?}");
        let result =
            brokers.client_of(successor, async move |client| request(client, identity).await);
        assert!(result.is_ok(), "seed {seed}: {result:?}");
    }
}

async fn verify(mut client: Client, identity: Identity) -> Result<(), Failure> {
    let transactions = vec![AddPartitionsToTxnTransaction {
        transactional_id: ID,
        producer_id: identity.id,
        producer_epoch: identity.epoch,
        verify_only: true,
        topics: vec![AddPartitionsToTxnTopic { name: TOPIC, partitions: vec![0] }],
    }];
    let request = AddPartitionsToTxnRequest { transactions, ..Default::default() };
    let frame = client.connection().await?.call_in(VERIFY_VERSION, &request).await?;
    let response = decode_in::<AddPartitionsToTxnRequest<'_>>(&frame, VERIFY_VERSION);
    assert_eq!(response.error_code, ErrorCode::NONE);
    let topic = &response.results_by_transaction[0].topic_results[0];
    check(topic.results_by_partition[0].partition_error_code)
}

#[test]
fn it_does_not_take_the_next_commit_for_a_retry() {
    assert_is_retried(async |client, identity| producer(client, identity).end(true).await);
}

#[test]
fn it_does_not_fail_the_next_abort() {
    assert_is_retried(async |client, identity| producer(client, identity).end(false).await);
}

#[test]
fn it_does_not_deny_a_partition_that_its_successor_has_added() {
    assert_is_retried(verify);
}

#[test]
fn it_does_not_admit_a_batch_of_a_transaction_that_its_successor_has_aborted() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let identity = brokers.client(async |mut client| {
            insist(&mut client, async |it| TransactionalProducer::begin(it, ID, 60_000).await).await
        });
        let old = begin_at_any(&mut brokers, &[1, 2, 3], identity);
        let verify = async move |client| verify(client, identity).await;
        brokers.client_of(old, verify).expect("it is the coordinator");
        brokers.isolate(old);
        let others: Vec<i32> = brokers.nodes().filter(|node| *node != old).collect();
        let successor = begin_at_any(&mut brokers, &others, identity);
        let abort = async move |client| producer(client, identity).end(false).await;
        brokers.client_of(successor, abort).expect("two replicas are in sync");
        assert!(brokers.client_of(old, verify).is_err(), "seed {seed}");
    }
}
