//! A producer's next transaction, which arrives while its last one is being completed.

use super::*;

const TOO_EARLY: Result<(), TransactionError> = Err(TransactionError::ConcurrentTransactions);

impl Shell {
    fn await_turn(&mut self) -> RequestToken {
        let token = self.token();
        let effects = self.transactions.await_turn(token, ID, self.now);
        self.take(effects);
        token
    }

    /// Writes the markers, and leaves the record of the completion under way.
    fn mark_all(&mut self) {
        let markers = self.markers.pop().expect("a transaction is prepared");
        let effects = self.transactions.marked(markers.id, &markers.partitions, self.now);
        self.take(effects);
    }
}

/// Returns a coordinator with a prepared commit, and the producer of the next transaction.
fn prepared() -> (Shell, Producer) {
    let mut shell = Shell::new();
    let producer = shell.open(&["orders/0"]);
    let next = shell.commit(producer).unwrap();
    (shell, next)
}

#[test]
fn the_last_marker_wakes_the_next_transaction() {
    let (mut shell, _) = prepared();
    let turn = shell.await_turn();
    assert!(!shell.answers.contains_key(&turn));
    shell.mark_all();
    assert_eq!(shell.added(turn), Ok(()));
}

#[test]
fn nobody_waits_for_stalled_markers() {
    let (mut shell, _) = prepared();
    shell.advance(TURN_WAIT_MAX.as_millis() as u64);
    let turn = shell.await_turn();
    assert_eq!(shell.added(turn), TOO_EARLY);
}

#[test]
fn a_producer_does_not_wait_again_until_its_markers_have_been_prompt() {
    let (mut shell, mut producer) = prepared();
    for (markers_ms, waits) in [(20, false), (1, true)] {
        shell.advance(markers_ms);
        shell.complete();
        shell.add(producer, &["orders/0"]).unwrap();
        producer = shell.commit(producer).unwrap();
        let turn = shell.await_turn();
        assert_eq!(shell.answers.contains_key(&turn), !waits);
    }
}

/// With CONCURRENT_TRANSACTIONS, it would be told to repeat its request at once, without end.
#[test]
fn a_fenced_producer_learns_that_while_the_completion_is_written() {
    let mut shell = Shell::new();
    let old = shell.open(&["orders/0"]);
    shell.commit(old).unwrap();
    shell.mark_all();
    let token = shell.send_add(old, &["orders/0"]);
    assert_eq!(shell.added(token), Err(TransactionError::ProducerFenced));
    shell.settle();
    assert_eq!(shell.state(), TransactionState::CompleteCommit);
}

#[test]
fn a_waiting_request_learns_that_the_coordinator_has_moved() {
    let (mut shell, _) = prepared();
    let turn = shell.await_turn();
    let moved = Response::Add(turn, Err(TransactionError::NotCoordinator));
    assert_eq!(shell.transactions.unload(), [moved]);
}

#[test]
fn the_next_transaction_is_written_together_with_the_completion() {
    let (mut shell, next) = prepared();
    shell.mark_all();
    let token = shell.send_add(next, &["orders/1"]);
    assert_eq!(shell.appends.len(), 2);
    shell.settle();
    assert_eq!(shell.added(token), Ok(()));
    shell.restart();
    assert_eq!(shell.state(), TransactionState::Ongoing);
    assert_eq!(shell.transactions.describe(ID).unwrap().partitions, partitions(&["orders/1"]));
}

#[test]
fn the_next_transaction_does_not_need_the_record_of_the_completion() {
    let (mut shell, next) = prepared();
    shell.mark_all();
    let token = shell.send_add(next, &["orders/1"]);
    shell.fail(AppendError::Unavailable);
    shell.settle();
    assert_eq!(shell.added(token), Ok(()));
    shell.restart();
    assert_eq!(shell.state(), TransactionState::Ongoing);
    assert!(shell.markers.is_empty(), "no marker ends the new transaction");
}

#[test]
fn a_commit_is_completed_again_if_the_next_transaction_could_not_be_stored() {
    let (mut shell, next) = prepared();
    shell.mark_all();
    let token = shell.send_add(next, &["orders/1"]);
    shell.fail(AppendError::Unavailable);
    shell.fail(AppendError::Unavailable);
    assert_eq!(shell.added(token), Err(TransactionError::CoordinatorNotAvailable));
    assert_eq!(shell.add(next, &["orders/1"]), TOO_EARLY);
    shell.advance(1);
    shell.complete();
    assert_eq!(shell.state(), TransactionState::CompleteCommit);
    assert_eq!(shell.add(next, &["orders/1"]), Ok(()));
}
