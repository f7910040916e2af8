//! Tests which records the journal and the syncs of one log prove to be durable.

use super::*;

/// Returns a log whose batches of 100 bytes end at `ends`. They are its journal entries from 1 on.
fn in_journal(ends: &[i64]) -> Durability {
    let mut log = Durability::new();
    for (end, entry) in ends.iter().zip(1..) {
        assert_eq!(log.add_entry(Offset(*end), 100), entry);
    }
    log
}

#[test]
fn a_batch_is_proven_when_its_journal_entry_is_durable() {
    let mut log = in_journal(&[5, 9]);
    assert_eq!((log.last_entry(), log.pending_bytes()), (2, 200));
    assert_eq!(log.proven_end(Offset(0)), Offset(0));
    assert_eq!(log.journaled(1), None);
    assert_eq!((log.proven_end(Offset(0)), log.pending_bytes()), (Offset(5), 100));
    assert!(log.is_entry_durable(1) && !log.is_entry_durable(2) && !log.is_journaled());
    log.journaled(2);
    assert_eq!((log.proven_end(Offset(5)), log.pending_bytes()), (Offset(9), 0));
    assert!(log.is_journaled());
}

#[test]
fn the_journal_proves_nothing_after_a_batch_that_is_neither_in_it_nor_synced() {
    let bypass = |log: &mut Durability| log.add_bypassing(Offset(5), 100);
    let not_durable = |log: &mut Durability| log.add_unjournaled(Offset(0), Offset(5), u64::MAX);
    let recovered = |log: &mut Durability| log.restart(0, Offset(5));
    for add_first_batch in [bypass, not_durable, recovered] {
        let mut log = Durability::new();
        add_first_batch(&mut log);
        let entry = log.add_entry(Offset(9), 100);
        log.journaled(entry);
        assert_eq!((log.proven_end(Offset(4)), log.proven_end(Offset(5))), (Offset(4), Offset(9)));
    }
}

#[test]
fn a_sync_that_left_out_a_remainder_counts_once_the_journal_has_that_too() {
    let mut log = Durability::new();
    log.add_bypassing(Offset(5), 100);
    let (remainder, began_at) = (log.add_remainder_entry(Offset(5)), log.appended_bytes());
    log.add_entry(Offset(9), 30);
    assert_eq!(log.synced_end(Offset(2)), Offset(2));
    assert!(!log.sync_completed(began_at, Some(remainder)));
    assert_eq!((log.synced_end(Offset(2)), log.pending_bytes()), (Offset(5), 130));
    assert_eq!((log.journaled(remainder), log.pending_bytes()), (Some(Offset(5)), 30));
}

#[test]
fn a_durable_remainder_proves_nothing_before_its_sync_has_completed() {
    let mut log = Durability::new();
    log.add_bypassing(Offset(5), 100);
    let remainder = log.add_remainder_entry(Offset(5));
    assert_eq!(log.journaled(remainder), None);
    assert_eq!((log.proven_end(Offset(0)), log.pending_bytes()), (Offset(0), 100));
    assert!(log.sync_completed(log.appended_bytes(), Some(remainder)));
    assert_eq!(log.pending_bytes(), 0);
}

#[test]
fn a_late_sync_does_not_make_proven_bytes_pending_again() {
    let mut log = in_journal(&[5, 9, 12]);
    log.journaled(2);
    assert!(log.sync_completed(100, None));
    assert_eq!(log.pending_bytes(), 100);
}

#[test]
fn no_bytes_are_pending_once_the_log_end_is_synced() {
    let mut log = in_journal(&[5, 9]);
    log.synced(Offset(5), Offset(9));
    assert_eq!(log.pending_bytes(), 200);
    log.synced(Offset(9), Offset(9));
    assert_eq!(log.pending_bytes(), 0);
}

#[test]
fn the_entries_of_truncated_batches_do_not_prove_those_that_replace_them() {
    let mut log = in_journal(&[5, 9]);
    log.journaled(2);
    log.cut(Offset(5));
    log.add_entry(Offset(8), 100);
    assert_eq!(log.proven_end(Offset(5)), Offset(5));
}

#[test]
fn a_recovery_forgets_the_entries_in_flight_and_continues_their_numbers() {
    let mut log = in_journal(&[5, 9]);
    log.restart(7, Offset(5));
    assert!(log.is_journaled());
    assert_eq!((log.next_entry(), log.pending_bytes()), (8, 0));
    log.journaled(8);
    assert_eq!(log.proven_end(Offset(5)), Offset(5));
}

#[test]
fn names_are_synced_only_by_a_sync_that_began_after_their_last_change() {
    let recover = |log: &mut Durability| log.restart(0, Offset(0));
    for change in [Durability::change_names, recover] {
        let mut log = Durability::new();
        assert!(log.are_names_synced());
        change(&mut log);
        let began_at = log.names_changed();
        change(&mut log);
        log.names_synced(began_at);
        assert!(!log.are_names_synced());
        log.names_synced(log.names_changed());
        assert!(log.are_names_synced());
    }
}

/// Returns a log that is not durable, in which the batch from 5 to 9 has reached `flush.messages`.
fn with_flush_due() -> Durability {
    let mut log = Durability::new();
    log.add_unjournaled(Offset(0), Offset(5), 9);
    assert_eq!(log.acknowledgeable_end(Offset(5)), Offset(5));
    log.add_unjournaled(Offset(5), Offset(9), 9);
    log
}

#[test]
fn the_batch_that_reaches_flush_messages_is_acknowledged_as_far_as_it_is_synced() {
    let mut log = with_flush_due();
    assert!(log.is_flush_due(Offset(8)) && !log.is_flush_due(Offset(9)));
    for (synced, acknowledgeable) in [(2, 5), (7, 7), (9, 12)] {
        log.synced(Offset(synced), Offset(12));
        assert_eq!(log.acknowledgeable_end(Offset(12)), Offset(acknowledgeable));
    }
}

#[test]
fn a_truncation_limits_the_sync_that_is_due_to_the_new_log_end() {
    let mut log = with_flush_due();
    log.cut(Offset(7));
    assert!(log.is_flush_due(Offset(6)) && !log.is_flush_due(Offset(7)));
    log.cut(Offset(5));
    assert!(!log.is_flush_due(Offset(0)), "no request waits for the records that are left");
}

#[test]
fn no_acknowledgement_waits_for_the_sync_of_flush_ms() {
    let mut log = Durability::new();
    log.flush_soon(Offset(9));
    assert!(log.is_flush_due(Offset(8)));
    assert_eq!(log.acknowledgeable_end(Offset(12)), Offset(12));
}

#[test]
fn an_idle_log_frees_the_memory_of_its_entries() {
    let mut log = in_journal(&[5, 9]);
    log.journaled(2);
    log.shrink();
    assert_eq!(log.in_flight.capacity(), 0);
}
