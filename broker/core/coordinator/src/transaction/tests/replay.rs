//! A coordinator that comes after another.

use super::*;

#[test]
fn a_restart_changes_nothing_for_the_producer() {
    let mut shell = Shell::new();
    let producer = shell.open(&["orders/0"]);
    let before = shell.transactions.describe(ID);
    shell.restart();
    assert_eq!(shell.transactions.describe(ID), before);
    assert_eq!(shell.add(producer, &["orders/1"]), Ok(()));
    assert!(shell.commit(producer).is_ok());
}

#[test]
fn markers_of_a_prepared_transaction_are_sent_again() {
    let mut shell = Shell::new();
    let producer = shell.open(&["orders/0", "orders/1"]);
    shell.commit(producer).unwrap();
    let before = shell.markers[0].clone();
    let effects = shell.transactions.marked(before.id, &partitions(&["orders/0"]), shell.now);
    shell.take(effects);
    shell.restart();
    let again = &shell.markers[0];
    assert_eq!(again.coordinator_epoch, LeaderEpoch(1), "the old coordinator is fenced");
    assert_eq!((again.producer, again.result), (before.producer, before.result));
    assert_eq!(again.partitions, before.partitions, "nobody knows which were written");
    shell.complete();
    assert_eq!(shell.state(), TransactionState::CompleteCommit);
}

#[test]
fn a_prepared_transaction_without_partitions_completes_after_a_restart() {
    let mut shell = Shell::new();
    let producer = shell.init().unwrap();
    shell.send_end(producer, TransactionResult::Abort);
    let prepared = shell.appends.pop_front().unwrap();
    shell.log.extend(prepared.records);
    shell.restart();
    shell.settle();
    assert_eq!(shell.state(), TransactionState::CompleteAbort);
}

#[test]
fn whoever_waits_is_told_to_look_for_the_coordinator() {
    let mut shell = Shell::new();
    let producer = shell.init().unwrap();
    let waits = shell.send_add(producer, &["orders/0"]);
    let other = InitRequest { transactional_id: "bills".to_owned(), ..shell.init_request(None) };
    let also_waits = shell.send_init(other);
    let answers = shell.transactions.unload();
    let refusal = TransactionError::NotCoordinator;
    let expected = [Response::Init(also_waits, Err(refusal)), Response::Add(waits, Err(refusal))];
    assert_eq!(answers, expected);
}
