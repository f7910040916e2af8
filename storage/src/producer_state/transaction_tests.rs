//! What a log takes of a transactional producer, and of the coordinators that end its transactions
//! (KIP-98, KIP-890, KIP-1228).

use ringlane_batch::{BatchBuilder, BatchFields, Codec};

use super::*;
use crate::kafka_files::producer_snapshot::{decode, encode};

const ID: i64 = 7;
const V1: TransactionVersion = TransactionVersion::V1;
const V2: TransactionVersion = TransactionVersion::V2;

fn batch(epoch: i16, sequence: i32, base: i64, is_transactional: bool) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(TimestampMs(1000), None, Some(b"v"), &[]);
    let bytes = builder.finish(&BatchFields {
        base_offset: Offset(base),
        producer: Some((ProducerId(ID), ProducerEpoch(epoch), Sequence(sequence))),
        is_transactional,
        ..BatchFields::default()
    });
    bytes.into()
}

fn view(bytes: &[u8]) -> BatchView<'_> {
    BatchView::parse(bytes).unwrap()
}

fn judge(
    state: &ProducerState,
    epoch: i16,
    sequence: i32,
    guard: Option<VerificationGuard>,
) -> Verdict {
    state.judge(&view(&batch(epoch, sequence, 0, true)), guard)
}

fn write(state: &mut ProducerState, epoch: i16, sequence: i32, base: i64) {
    state.observe(&view(&batch(epoch, sequence, base, true)), 1000);
}

fn verify(
    state: &mut ProducerState,
    epoch: i16,
    sequence: i32,
    version: TransactionVersion,
) -> Verification {
    let pending = Pending {
        guard: VerificationGuard(100 + epoch as u64),
        epoch: ProducerEpoch(epoch),
        lowest_sequence: Sequence(sequence),
        version,
        since_ms: 1000,
    };
    state.begin_verification(ProducerId(ID), pending)
}

fn guard(verification: Verification) -> Option<VerificationGuard> {
    match verification {
        Verification::Ongoing => panic!("no transaction is open"),
        Verification::Needed(guard) => Some(guard),
    }
}

fn marker(state: &ProducerState, epoch: i16, coordinator: i32, of: TransactionVersion) -> Verdict {
    let marker = EndMarker { committed: true, coordinator_epoch: coordinator };
    let bytes = marker.encode(ProducerId(ID), ProducerEpoch(epoch), TimestampMs(1000));
    state.judge_marker(&view(&bytes), marker, of)
}

fn end(state: &mut ProducerState, epoch: i16, coordinator_epoch: i32, at: i64) {
    let marker = EndMarker { committed: false, coordinator_epoch };
    let mut bytes = marker.encode(ProducerId(ID), ProducerEpoch(epoch), TimestampMs(1000));
    ringlane_batch::stamp(&mut bytes, Offset(at), ringlane_batch::LeaderEpoch(0));
    state.observe(&view(&bytes), 1000);
}

#[test]
fn only_a_confirmed_transaction_begins() {
    let mut state = ProducerState::default();
    assert_eq!(judge(&state, 0, 0, None), Verdict::NotInTransaction);
    let guard = guard(verify(&mut state, 0, 0, V1));
    assert_eq!(judge(&state, 0, 0, None), Verdict::NotInTransaction);
    assert_eq!(judge(&state, 0, 0, Some(VerificationGuard(1))), Verdict::NotInTransaction);
    assert_eq!(judge(&state, 0, 0, guard), Verdict::Next);
    write(&mut state, 0, 0, 10);
    assert_eq!(verify(&mut state, 0, 1, V1), Verification::Ongoing);
    assert_eq!(judge(&state, 0, 1, None), Verdict::Next);
    let open = state.transaction_of(ProducerId(ID)).expect("it is open");
    assert_eq!((open.producer_epoch.0, open.first_offset.0), (0, 10));
}

#[test]
fn a_marker_outdates_the_guard() {
    let mut state = ProducerState::default();
    let first = guard(verify(&mut state, 0, 0, V1));
    end(&mut state, 0, 3, 10);
    assert_eq!(judge(&state, 0, 0, first), Verdict::NotInTransaction, "nobody would end it");
    let second = guard(verify(&mut state, 0, 0, V1));
    assert_eq!(judge(&state, 0, 0, second), Verdict::Next);
}

#[test]
fn the_marker_of_the_transaction_before_leaves_the_next_ones_guard() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    let next = guard(verify(&mut state, 1, 0, V2));
    end(&mut state, 1, 3, 11);
    assert_eq!(judge(&state, 1, 0, next), Verdict::Next);
    end(&mut state, 2, 3, 12);
    assert_eq!(judge(&state, 1, 0, next), Verdict::Fenced(ProducerEpoch(2)));
    let next = guard(verify(&mut state, 2, 0, V1));
    end(&mut state, 2, 3, 13);
    assert_eq!(judge(&state, 2, 0, next), Verdict::NotInTransaction, "epochs tell nothing here");
}

#[test]
fn batches_on_their_way_keep_their_order() {
    let mut state = ProducerState::default();
    verify(&mut state, 0, 5, V1);
    let guard_of =
        |state: &mut ProducerState, sequence, version| guard(verify(state, 0, sequence, version));
    let guard = guard_of(&mut state, 6, V1);
    assert_eq!(judge(&state, 0, 6, guard), Verdict::OutOfOrder(Sequence::NONE));
    assert_eq!(judge(&state, 0, 5, guard), Verdict::Next);
    let mut state = ProducerState::default();
    let guard = guard_of(&mut state, 6, V2);
    assert_eq!(judge(&state, 0, 6, guard), Verdict::OutOfOrder(Sequence::NONE), "each begins at 0");
    let offsets = Sequence::NONE.0;
    assert_eq!(judge(&state, 0, offsets, guard), Verdict::Next, "a group coordinator counts none");
}

#[test]
fn a_producer_does_not_leave_its_transaction() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    let plain = batch(0, 1, 0, false);
    assert_eq!(state.judge(&view(&plain), None), Verdict::InTransaction);
    end(&mut state, 0, 3, 11);
    assert_eq!(state.judge(&view(&plain), None), Verdict::Next);
}

#[test]
fn replaced_producers_and_coordinators_are_fenced() {
    let mut state = ProducerState::default();
    assert_eq!(marker(&state, 0, 0, V1), Verdict::Next, "of an unknown producer");
    write(&mut state, 4, 0, 10);
    end(&mut state, 4, 3, 11);
    assert_eq!(marker(&state, 3, 3, V1), Verdict::Fenced(ProducerEpoch(4)));
    let fenced = Verdict::FencedCoordinator { found: 2, current: 3 };
    assert_eq!(marker(&state, 4, 2, V1), fenced);
    assert_eq!(marker(&state, 4, 3, V1), Verdict::Next);
    assert_eq!(marker(&state, 5, 4, V1), Verdict::Next);
    let restored = decode(&encode(&state), 0).unwrap();
    assert_eq!(marker(&restored, 4, 2, V1), fenced, "a restart remembers");
}

#[test]
fn a_late_marker_does_not_end_the_next_transaction() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    assert_eq!(marker(&state, 1, 3, V2), Verdict::Next);
    end(&mut state, 1, 3, 11);
    assert_eq!(marker(&state, 1, 3, V2), Verdict::Next, "a repetition ends nothing");
    write(&mut state, 1, 0, 12);
    assert_eq!(marker(&state, 1, 3, V2), Verdict::Fenced(ProducerEpoch(1)));
    assert_eq!(marker(&state, 1, 3, V1), Verdict::Next, "epochs tell nothing there");
    write(&mut state, i16::MAX, 0, 13);
    assert_eq!(marker(&state, i16::MAX, 3, V2), Verdict::Next, "no epoch comes behind it");
}

#[test]
fn a_snapshot_and_silence_keep_the_open_transaction() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    let mut restored = decode(&encode(&state), 0).unwrap();
    restored.expire(i64::MAX, 100);
    assert_eq!(restored.first_open_transaction(), Some(Offset(10)));
    end(&mut restored, 0, 3, 11);
    assert_eq!(restored.first_unstable(Offset(11)), Some(Offset(10)));
    assert_eq!(restored.first_unstable(Offset(12)), None);
    restored.forget_stable_transactions(Offset(12));
    restored.expire(i64::MAX, 100);
    assert_eq!(restored, ProducerState::default(), "nothing is left");
}

/// Returns a transactional batch of epoch 0 with these sequences, at offset 20.
fn records(sequences: std::ops::Range<i32>, timestamp: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    for _ in sequences.clone() {
        builder.append(TimestampMs(timestamp), None, Some(b"v"), &[]);
    }
    let bytes = builder.finish(&BatchFields {
        base_offset: Offset(20),
        producer: Some((ProducerId(ID), ProducerEpoch(0), Sequence(sequences.start))),
        is_transactional: true,
        ..BatchFields::default()
    });
    bytes.into()
}

fn commit(state: &mut ProducerState, at: i64) {
    let marker = EndMarker { committed: true, coordinator_epoch: 3 };
    let mut bytes = marker.encode(ProducerId(ID), ProducerEpoch(0), TimestampMs(1000));
    ringlane_batch::stamp(&mut bytes, Offset(at), ringlane_batch::LeaderEpoch(0));
    state.observe(&view(&bytes), 1000);
}

fn is_refused_as_reused(state: &ProducerState, batch: &[u8]) -> bool {
    let verdict = state.judge(&view(batch), None);
    matches!(verdict, Verdict::OutOfOrder(_)) && state.has_reused_sequence(&view(batch))
}

#[test]
fn sequences_of_an_aborted_transaction_are_never_acknowledged_again() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    write(&mut state, 0, 1, 11);
    end(&mut state, 0, 3, 12);
    // A transaction without records in this log does not bring the two sides together again.
    commit(&mut state, 13);
    let restarted = decode(&encode(&state), 0).unwrap();
    for mut state in [state, restarted] {
        for sequences in [0..1, 1..2, 0..2, 1..4] {
            assert!(is_refused_as_reused(&state, &records(sequences, 1000)));
        }
        assert!(!state.has_reused_sequence(&view(&records(3..4, 1000))), "a gap");
        // A later batch in flight happens to follow, and opens the next transaction.
        state.observe(&view(&records(2..3, 1000)), 1000);
        assert!(is_refused_as_reused(&state, &records(1..2, 1000)));
        assert!(matches!(judge(&state, 0, 2, None), Verdict::Duplicate(_)), "a true retry");
    }
}

#[test]
fn reused_sequences_are_found_across_the_wraparound() {
    let mut state = ProducerState::default();
    write(&mut state, 0, i32::MAX, 10);
    write(&mut state, 0, 0, 11);
    end(&mut state, 0, 3, 12);
    assert!(is_refused_as_reused(&state, &batch(0, i32::MAX, 0, true)));
    assert!(!state.has_reused_sequence(&view(&batch(0, 1, 0, true))));
}

#[test]
fn a_retry_of_a_committed_batch_is_a_duplicate_as_in_kafka() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    end(&mut state, 0, 3, 11);
    write(&mut state, 0, 1, 12);
    commit(&mut state, 13);
    assert!(matches!(judge(&state, 0, 1, None), Verdict::Duplicate(_)));
}

#[test]
fn a_batch_that_was_delayed_past_its_abort_is_not_the_original_of_the_next() {
    let mut state = ProducerState::default();
    end(&mut state, 0, 3, 10);
    state.observe(&view(&records(0..1, 900)), 1000);
    assert!(is_refused_as_reused(&state, &records(0..1, 1100)));
    assert!(!is_refused_as_reused(&state, &records(0..1, 900)), "a retry of old records");
    state.observe(&view(&records(1..2, 1100)), 1000);
    assert!(!is_refused_as_reused(&state, &records(1..2, 1200)), "a retry with a new timestamp");
}

/// Either of the first two batches may be the delayed one, and so may the third.
#[test]
fn other_records_under_the_same_sequences_end_the_epoch_whatever_their_timestamps() {
    let other = |sequence| {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(TimestampMs(1100), None, Some(b"other"), &[]);
        let producer = Some((ProducerId(ID), ProducerEpoch(0), Sequence(sequence)));
        builder.finish(&BatchFields { producer, is_transactional: true, ..BatchFields::default() })
    };
    let mut state = ProducerState::default();
    end(&mut state, 0, 3, 10);
    state.observe(&view(&records(0..1, 1100)), 1000);
    assert!(is_refused_as_reused(&state, &other(0)) && !is_refused_as_reused(&state, &other(1)));
    assert!(state.refuse_reused_sequence(&view(&other(0))));
    commit(&mut state, 21);
    assert!(is_refused_as_reused(&state, &other(1)));
    let guard = guard(verify(&mut state, 1, 0, V1));
    assert_eq!(judge(&state, 1, 0, guard), Verdict::Next);
}

#[test]
fn a_late_copy_does_not_hold_up_the_next_transaction() {
    let mut state = ProducerState::default();
    write(&mut state, 0, 0, 10);
    commit(&mut state, 11);
    // The coordinator does not confirm it, so its verification stays pending.
    verify(&mut state, 0, 0, V1);
    let guard = guard(verify(&mut state, 0, 1, V1));
    assert_eq!(judge(&state, 0, 1, guard), Verdict::Next);
    assert_eq!(judge(&state, 0, 2, guard), Verdict::OutOfOrder(Sequence(0)));
}
