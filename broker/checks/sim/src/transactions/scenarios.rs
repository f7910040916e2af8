//! A broker dies at any turn of a transaction: between two steps of the coordinator, of the markers
//! or of anything else. The client goes on, and all of the transaction counts in the end.

use std::cell::Cell;
use std::env;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Simulation};
use ringlane_wire::ErrorCode;

use super::Shop;
use crate::client::{Client, Dialect, TransactionalProducer};
use crate::cluster::{Cluster, World, run_process};
use crate::multi_broker::Brokers;

/// What the client may take, with a start of the broker.
const LIMIT: Duration = Duration::from_secs(60);
/// Transactions that the client commits while the broker dies.
const TRANSACTIONS: u32 = 2;

/// Commits the first transaction, which has to wait for the internal topics.
async fn open(shop: Shop, mut client: Client, dialect: Dialect) {
    client.create_topic(shop.topic()).await.expect("nothing keeps it from being created");
    shop.serve(client, "till", dialect, 1).await;
}

/// Begins some transactions, and stops the world at that turn. Returns whether they have ended.
fn run_to(world: &mut impl World, shop: &Shop, dialect: Dialect, turn: u64) -> Rc<Cell<bool>> {
    let (own, is_done) = (shop.clone(), Rc::new(Cell::new(false)));
    let (host, bootstrap, done) = (world.client_host(), world.bootstrap(), is_done.clone());
    run_process(world.simulation(), host, move |reactor| {
        let (own, done, client) = (own.clone(), done.clone(), Client::of(&reactor, &bootstrap));
        async move {
            own.serve(client, "till", dialect, TRANSACTIONS).await;
            done.set(true);
        }
    });
    let end = world.simulation().steps() + turn;
    let has_come = |simulation: &Simulation| simulation.steps() >= end || is_done.get();
    assert!(world.simulation().run_until(has_come, LIMIT), "turn {turn} does not come");
    is_done
}

fn assert_ends(simulation: &mut Simulation, is_done: &Cell<bool>, turn: u64) {
    let has_ended = simulation.run_until(|_| is_done.get(), LIMIT);
    assert!(has_ended, "turn {turn}: the client does not come to its end");
}

/// Calls `dies_at` for each turn, or for one in `stride`, until the transactions have ended before.
/// `RINGLANE_TURNS=1` tries all.
fn at_any_turn(stride: usize, dies_at: impl Fn(u64) -> bool) {
    let wanted = env::var("RINGLANE_TURNS").ok().and_then(|stride| stride.parse().ok());
    let turns = (0..).step_by(wanted.unwrap_or(stride));
    let tried = turns.take_while(|turn| dies_at(*turn)).count();
    println!("the broker died at {tried} turns");
    assert!(tried > 1, "a transaction takes some turns");
}

/// Returns whether the transactions had not ended by then.
fn the_broker_dies(turn: u64, kind: CrashKind, dialect: Dialect) -> bool {
    let mut cluster = Cluster::serving(turn);
    let shop = Shop::new(2, 1);
    let own = shop.clone();
    cluster.client(move |client| open(own, client, dialect));
    let is_done = run_to(&mut cluster, &shop, dialect, turn);
    if is_done.get() {
        return false;
    }
    cluster.restart(kind);
    assert_ends(&mut cluster.simulation, &is_done, turn);
    let audited = cluster.client(|mut client| async move { shop.audit(&mut client).await });
    audited.unwrap_or_else(|violation| panic!("turn {turn}: {violation}"));
    true
}

/// One of three brokers dies. The others take over. It may lead anything, or nothing.
fn one_of_three_dies(turn: u64) -> bool {
    let mut brokers = Brokers::serving(turn);
    let shop = Shop::new(2, 3);
    let own = shop.clone();
    brokers.client(move |client| open(own, client, Dialect::New));
    brokers.wait_in_sync();
    let is_done = run_to(&mut brokers, &shop, Dialect::New, turn);
    if is_done.get() {
        return false;
    }
    brokers.crash(1 + (turn % 3) as i32, CrashKind::Process);
    assert_ends(&mut brokers.simulation, &is_done, turn);
    let audited = brokers.client(|mut client| async move { shop.audit(&mut client).await });
    audited.unwrap_or_else(|violation| panic!("turn {turn}: {violation}"));
    true
}

#[test]
fn a_transaction_is_whole_after_a_kill_at_any_turn() {
    at_any_turn(13, |turn| the_broker_dies(turn, CrashKind::Process, Dialect::New));
}

#[test]
fn a_transaction_is_whole_after_a_power_cut_at_any_turn() {
    at_any_turn(11, |turn| the_broker_dies(turn, CrashKind::Power, Dialect::New));
}

#[test]
fn a_transaction_of_an_older_client_is_whole_after_a_power_cut_at_any_turn() {
    at_any_turn(17, |turn| the_broker_dies(turn, CrashKind::Power, Dialect::Old));
}

#[test]
fn a_transaction_is_whole_after_one_of_three_brokers_dies_at_any_turn() {
    at_any_turn(199, one_of_three_dies);
}

#[test]
fn a_batch_with_the_sequences_of_an_aborted_one_is_refused_also_after_a_power_cut() {
    for (records, restarts) in [(1, false), (2, false), (1, true)] {
        let mut cluster = Cluster::serving(1);
        let shop = Shop::new(1, 1);
        let own = shop.clone();
        cluster.client(move |client| open(own, client, Dialect::Old));
        let identity = cluster.client(async |mut client| {
            let identity = TransactionalProducer::begin(&mut client, "other", 60_000).await;
            let identity = identity.expect("the coordinator is loaded");
            let mut producer = TransactionalProducer::new(client, "other", Dialect::Old, identity);
            produce(&mut producer, 1).await.expect("the first batch");
            producer.end(false).await.expect("the transaction is open");
            identity
        });
        if restarts {
            // After a checkpoint, the startup does not read the marker.
            cluster.simulation.run_for(Duration::from_secs(70));
            cluster.restart(CrashKind::Power);
        }
        let result = cluster.client(async move |client| {
            let mut producer = TransactionalProducer::new(client, "other", Dialect::Old, identity);
            produce(&mut producer, records).await
        });
        assert_eq!(result, Err(ErrorCode::UNKNOWN_PRODUCER_ID), "{records} records, {restarts}");
    }
}

/// Sends the next batch until its result is final.
async fn produce(producer: &mut TransactionalProducer, records: usize) -> Result<i64, ErrorCode> {
    let batches = [producer.batch("receipts", 0, &vec![b"paid".to_vec(); records])];
    loop {
        if producer.add_partition("receipts", 0).await.is_ok()
            && let Ok(results) = producer.produce("receipts", 0, &batches).await
            && let Some(result) = results.first()
            && !result.is_err_and(ErrorCode::is_retriable)
        {
            return *result;
        }
        producer.client.back_off().await;
    }
}
