//! Which retries are recognised after a change of the leader, and which never are.

use std::ops::Range;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, LeaderEpoch, stamp, stamp_log_append_time};

use super::*;
use crate::kafka_files::producer_snapshot::{decode, encode};

const ID: ProducerId = ProducerId(7);

/// One producer and its log. Each batch has one record, whose value is its sequence.
#[derive(Clone, Default)]
struct Scene {
    state: ProducerState,
    end: i64,
    now_ms: i64,
    leader_epoch: i32,
    epoch: i16,
    is_transactional: bool,
    has_log_append_time: bool,
}

impl Scene {
    /// Has the sequences 0 to 9 of one leader, and 10 to 19 of the next.
    fn after_handover(mut self) -> Self {
        self.write(0..10);
        self.leader_epoch += 1;
        self.write(10..20);
        self
    }

    fn batch(&self, sequence: i32, values: &[i32], timestamp: i64) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Codec::None);
        for value in values {
            builder.append(TimestampMs(timestamp), None, Some(&value.to_be_bytes()), &[]);
        }
        let producer = Some((ID, ProducerEpoch(self.epoch), Sequence(sequence)));
        let is_transactional = self.is_transactional;
        builder.finish(&BatchFields { producer, is_transactional, ..Default::default() }).to_vec()
    }

    fn append(&mut self, bytes: &mut [u8]) {
        stamp(bytes, Offset(self.end), LeaderEpoch(self.leader_epoch));
        self.state.observe(&BatchView::parse(bytes).unwrap(), self.now_ms);
        self.end += 1;
    }

    fn write(&mut self, sequences: impl IntoIterator<Item = i32>) {
        for sequence in sequences {
            let mut bytes = self.batch(sequence, &[sequence], 1000);
            if self.has_log_append_time {
                stamp_log_append_time(&mut bytes, TimestampMs(5000));
            }
            self.append(&mut bytes);
        }
    }

    fn end_transaction(&mut self, committed: bool) {
        let marker = EndMarker { committed, coordinator_epoch: 3 };
        self.append(&mut marker.encode(ID, ProducerEpoch(self.epoch), TimestampMs(1000)));
    }

    /// Returns the offset of the batch that this one is taken for.
    fn original(&self, sequence: i32, values: &[i32], timestamp: i64) -> Option<i64> {
        let bytes = self.batch(sequence, values, timestamp);
        match self.state.judge(&BatchView::parse(&bytes).unwrap(), None) {
            Verdict::Duplicate(seen) => Some(seen.base_offset().0),
            _ => None,
        }
    }

    /// Returns the sequences whose retries are duplicates.
    fn duplicates(&self, sequences: Range<i32>) -> Vec<i32> {
        sequences.filter(|it| self.original(*it, &[*it], 1000).is_some()).collect()
    }
}

#[test]
fn the_last_five_batches_of_the_old_leader_keep_their_offsets() {
    for (is_transactional, has_log_append_time) in [(false, false), (true, false), (false, true)] {
        let scene = Scene { end: 100, is_transactional, has_log_append_time, ..Scene::default() };
        let scene = scene.after_handover();
        assert_eq!(scene.duplicates(0..30), [5, 6, 7, 8, 9, 15, 16, 17, 18, 19]);
        assert_eq!(scene.original(6, &[6], 1000), Some(106));
        assert_eq!(scene.original(6, &[6], 2000), None, "the same value was sent again later");
    }
}

#[test]
fn other_records_under_the_same_sequences_are_no_retry() {
    let scene = Scene::default().after_handover();
    assert_eq!(scene.original(6, &[60], 1000), None);
    assert_eq!(scene.original(6, &[6, 7], 1000), None);
}

#[test]
fn a_producer_that_began_anywhere_has_no_earlier_batches() {
    let mut scene = Scene::default();
    scene.write(3..5);
    scene.leader_epoch += 1;
    scene.write(5..12);
    assert_eq!(scene.duplicates(0..7), [3, 4]);
}

#[test]
fn the_batches_of_eight_leaders_are_kept_for_a_quarter_of_an_hour() {
    let mut scene = Scene::default();
    for leader in 0..10 {
        scene.leader_epoch = leader;
        scene.write(leader * 10..leader * 10 + 10);
    }
    assert_eq!(scene.duplicates(0..20), [15, 16, 17, 18, 19]);
    scene.now_ms = 15 * 60_000 - 1;
    scene.write([100]);
    assert_eq!(scene.duplicates(0..90).len(), 40);
    scene.now_ms += 1;
    scene.write([101]);
    assert_eq!(scene.duplicates(0..90), [0; 0]);
}

#[test]
fn leaders_in_quick_succession_keep_each_batch_once() {
    let mut scene = Scene::default();
    for sequence in 0..45 {
        scene.leader_epoch = sequence;
        scene.write([sequence]);
    }
    assert_eq!(scene.duplicates(0..45), Vec::from_iter(4..45));
}

#[test]
fn a_new_epoch_has_no_earlier_batches() {
    let mut scene = Scene::default().after_handover();
    (scene.epoch, scene.leader_epoch) = (1, 2);
    scene.write(0..2);
    assert_eq!(scene.duplicates(0..30), [0, 1]);
    scene.epoch = 0;
    assert_eq!(scene.duplicates(0..30), [0; 0]);
}

#[test]
fn no_batch_of_an_ended_transaction_is_kept() {
    for committed in [false, true] {
        let mut scene = Scene { is_transactional: true, ..Scene::default() }.after_handover();
        scene.end_transaction(committed);
        scene.write([20]);
        scene.end_transaction(true);
        scene.write([21]);
        scene.leader_epoch += 1;
        scene.write(22..30);
        assert_eq!(scene.duplicates(0..25), [21]);
    }
}

#[test]
fn a_producer_that_expired_on_the_leader_begins_afresh() {
    // This replica still knows it when it copies the new sequences.
    let mut scene = Scene::default().after_handover();
    scene.write(0..2);
    scene.leader_epoch += 1;
    scene.write(2..7);
    assert_eq!(scene.duplicates(0..30), Vec::from_iter(0..7));
    scene.state.expire(1000, 1000);
    assert_eq!(scene.duplicates(0..30), [0; 0]);
}

#[test]
fn a_batch_is_forgotten_before_its_sequences_come_round_again() {
    let mut scene = Scene::default();
    scene.write([i32::MAX - 1, i32::MAX, 0]);
    scene.leader_epoch += 1;
    scene.write(1..10);
    assert_eq!(scene.original(i32::MAX, &[i32::MAX], 1000), Some(1));
    // The offsets advance at least as far as the sequences.
    scene.end += 1 << 30;
    scene.write([10]);
    assert_eq!(scene.original(i32::MAX, &[i32::MAX], 1000), None);
}

#[test]
fn a_snapshot_vouches_for_its_own_batches_by_their_timestamps() {
    let mut scene = Scene::default().after_handover();
    scene.state = decode(&encode(&scene.state), 0).unwrap();
    scene.leader_epoch += 1;
    scene.write(20..30);
    assert_eq!(scene.duplicates(0..25), [15, 16, 17, 18, 19]);
    assert_eq!(scene.original(16, &[60], 2000), None);
}
