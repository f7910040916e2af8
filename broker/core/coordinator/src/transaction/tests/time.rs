//! Timeouts of transactions, and the expiry of transactional ids.

use super::*;

const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

#[test]
fn an_open_transaction_times_out_and_its_producer_is_fenced() {
    for version in [TransactionVersion::V0, TransactionVersion::V1, TransactionVersion::V2] {
        let mut shell = Shell::with_version(version);
        let producer = shell.open(&["orders/0"]);
        shell.advance(TIMEOUT_MS as u64 - 1);
        assert_eq!(shell.add(producer, &["orders/1"]), Ok(()), "this does not renew it");
        shell.advance(1);
        shell.settle();
        assert_eq!(shell.markers[0].result, TransactionResult::Abort);
        assert_eq!(shell.markers[0].producer, producer.bumped());
        shell.complete();
        assert_eq!(shell.add(producer, &["orders/0"]), Err(TransactionError::ProducerFenced));
        assert_eq!(shell.commit(producer), Err(TransactionError::ProducerFenced));
    }
}

#[test]
fn a_timeout_counts_from_the_beginning_also_after_a_restart() {
    let mut shell = Shell::new();
    shell.open(&["orders/0"]);
    shell.advance(TIMEOUT_MS as u64 - 1);
    shell.restart();
    assert!(shell.appends.is_empty());
    shell.advance(1);
    shell.settle();
    assert_eq!(shell.state(), TransactionState::PrepareAbort);
}

/// Another broker takes over whose clock is an hour behind, or the clock is set back.
#[test]
fn a_clock_that_goes_back_does_not_keep_a_transaction_open() {
    let mut shell = Shell::new();
    shell.open(&["orders/0"]);
    shell.now.wall_clock_ms -= 60 * 60 * 1_000;
    shell.restart();
    shell.advance(TIMEOUT_MS as u64);
    shell.settle();
    assert_eq!(shell.state(), TransactionState::PrepareAbort);
}

#[test]
fn steps_of_the_clock_that_never_end_do_not_keep_a_transaction_open() {
    let mut shell = Shell::new();
    shell.open(&["orders/0"]);
    shell.now.wall_clock_ms -= 60 * 60 * 1_000;
    shell.restart();
    for _ in 0..2 {
        let (now, kind) = (shell.now, ringlane_reactor::StepKind::Forward.name());
        let saved = format!("{} 0\n{kind} 5000 0\n", now.wall_clock_ms);
        let steps = ringlane_reactor::ClockSteps::resume(&saved, now.instant, now.wall_clock_ms);
        shell.transactions.hold_back(steps.expect("one step, just now"));
        shell.advance(TIMEOUT_MS as u64 / 2);
    }
    shell.settle();
    assert_eq!(shell.state(), TransactionState::PrepareAbort);
}

#[test]
fn a_timeout_that_could_not_be_stored_is_tried_again() {
    let mut shell = Shell::new();
    shell.open(&["orders/0"]);
    shell.advance(TIMEOUT_MS as u64);
    shell.fail(AppendError::Unavailable);
    assert_eq!(shell.state(), TransactionState::Ongoing);
    shell.advance(999);
    assert!(shell.appends.is_empty(), "not at once");
    shell.advance(1);
    shell.settle();
    assert_eq!(shell.state(), TransactionState::PrepareAbort);
}

#[test]
fn a_timeout_that_gets_no_producer_id_is_tried_again() {
    let mut shell = Shell::new();
    let mut producer = shell.init().unwrap();
    while !producer.is_exhausted() {
        producer = shell.init().unwrap();
    }
    shell.add(producer, &["orders/0"]).unwrap();
    shell.advance(TIMEOUT_MS as u64);
    let wish = shell.producer_ids.pop_front().unwrap();
    let effects = shell.transactions.allocated(wish, None, shell.now);
    shell.take(effects);
    assert_eq!(shell.state(), TransactionState::Ongoing);
    shell.advance(1_000);
    shell.complete();
    assert_eq!(shell.state(), TransactionState::CompleteAbort);
}

#[test]
fn a_transaction_of_two_phases_never_times_out() {
    let two_phase_commit = true;
    let mut shell = Shell::with(TransactionConfig { two_phase_commit, ..Default::default() });
    let request = InitRequest { two_phase_commit, ..shell.init_request(None) };
    let token = shell.send_init(request);
    shell.settle();
    let producer = shell.initialized(token).unwrap();
    shell.add(producer, &["orders/0"]).unwrap();
    shell.restart();
    assert_eq!(shell.transactions.next_deadline(), None);
}

#[test]
fn a_transactional_id_that_was_loaded_with_a_wrong_clock_stays() {
    let mut shell = Shell::new();
    shell.init().unwrap();
    shell.now.wall_clock_ms += 2 * WEEK_MS as i64;
    shell.restart();
    shell.transactions.pause_expiry(true);
    shell.advance(2_000);
    shell.now.wall_clock_ms -= 2 * WEEK_MS as i64;
    shell.transactions.pause_expiry(false);
    shell.advance(2_000);
    assert!(shell.appends.is_empty());
    shell.advance(WEEK_MS);
    assert_eq!(shell.appends.len(), 1);
}

#[test]
fn an_unused_transactional_id_expires() {
    let mut shell = Shell::new();
    let producer = shell.open(&["orders/0"]);
    shell.commit(producer).unwrap();
    shell.complete();
    shell.advance(WEEK_MS - 1);
    assert!(shell.appends.is_empty());
    shell.advance(1);
    assert_eq!(shell.init(), Err(TransactionError::ConcurrentTransactions), "it is on its way out");
    assert!(shell.transactions.entries.is_empty());
    assert_eq!(shell.log.last().unwrap().value, None, "a tombstone");
    assert_eq!(shell.init(), Ok(super::producer(1, 0)), "a new one");
}

#[test]
fn what_is_not_complete_does_not_expire() {
    let mut shell = Shell::new();
    let producer = shell.open(&["orders/0"]);
    shell.commit(producer).unwrap();
    shell.advance(2 * WEEK_MS);
    assert_eq!(shell.state(), TransactionState::PrepareCommit);
}

#[test]
fn an_expiry_that_could_not_be_stored_is_tried_again() {
    let mut shell = Shell::new();
    let producer = shell.init().unwrap();
    shell.advance(WEEK_MS);
    shell.fail(AppendError::Unavailable);
    assert_eq!(shell.add(producer, &["orders/0"]), Ok(()), "it is still there");
    shell.complete();
    assert_eq!(shell.state(), TransactionState::Ongoing);
}

#[test]
fn many_ids_expire_a_few_at_a_time() {
    let mut shell = Shell::new();
    for number in 0..250 {
        let transactional_id = format!("t{number}");
        let request = InitRequest { transactional_id, ..shell.init_request(None) };
        shell.send_init(request);
    }
    shell.settle();
    shell.advance(WEEK_MS);
    while shell.transactions.next_deadline().is_some_and(|at| at <= shell.now.instant) {
        let effects = shell.transactions.tick(shell.now);
        shell.take(effects);
    }
    let tombstones: Vec<usize> = shell.appends.iter().map(|append| append.records.len()).collect();
    assert_eq!(tombstones, [100, 100, 50]);
    shell.settle();
    assert!(shell.transactions.entries.is_empty());
}

#[test]
fn new_settings_count_from_now_on() {
    let mut shell = Shell::new();
    let id_expiration_ms = 1_000;
    shell.transactions.configure(TransactionConfig { id_expiration_ms, ..Default::default() });
    shell.init().unwrap();
    shell.advance(1_000);
    shell.settle();
    assert!(shell.transactions.entries.is_empty());
}
