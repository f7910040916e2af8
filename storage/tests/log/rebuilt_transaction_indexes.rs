//! Tests that a transaction index is rebuilt only when it is wrong, and only from intact batches.

use std::cell::Cell;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{HighWatermark, Offset, batches};
use ringlane_reactor::{OpenOptions, Queue, Reactor};
use ringlane_storage::{Log, LogConfig, Patch, Relocation};

use crate::common::*;
use crate::relocation::other_manager;
use crate::transaction_scenarios::{
    aborted, begin_transaction, damage_index, end_transaction, index, scrub,
};

/// Producer 5 commits at offsets 0 and 1, aborts at 2 and 3, and aborts again at 4 and 5.
const ABORTED: [[i64; 4]; 2] = [[5, 2, 3, 4], [5, 4, 5, 6]];

fn config() -> LogConfig {
    LogConfig { segment_bytes: 1000, ..small() }
}

/// Writes and closes a log with [`ABORTED`] in the first of its `segments`.
async fn write_log(reactor: &Reactor, segments: usize) {
    let log = create(reactor, config()).await;
    for (sequence, committed) in [(0, true), (1, false), (2, false)] {
        begin_transaction(&log, 5, sequence).await;
        end_transaction(&log, 5, committed).await;
    }
    while log.segment_count() < segments {
        append(&log, batch(1)).await;
    }
    log.close().await.expect("a good disk");
}

async fn flip(reactor: &Reactor, path: &Path, byte: usize, bit: u8) {
    let bytes = reactor.disk().read(path, 4096).await.expect("it exists");
    let file = reactor.disk().open(path, OpenOptions::WRITE).await.expect("a good disk");
    file.write_at(&[bytes[byte] ^ bit], byte as u64).expect("a good disk");
}

/// Flips a bit in the batch at `offset`. Returns the bytes that the batch had.
async fn damage_batch(reactor: &Reactor, offset: usize) -> Vec<u8> {
    let path = index(0).with_extension("log");
    let bytes = reactor.disk().read(&path, 4096).await.expect("it exists");
    let ends = batches(&bytes).flatten().scan(0, |end, batch| {
        *end += batch.len();
        Some(*end - batch.len()..*end)
    });
    let positions: Vec<Range<usize>> = ends.collect();
    flip(reactor, &path, positions[offset].end - 2, 1).await;
    bytes[positions[offset].clone()].to_vec()
}

async fn is_refused(log: &Log) -> bool {
    log.aborted_transactions(Offset(0), log.log_end().offset()).await.is_err()
}

async fn repair(log: &Log, intact: &[u8]) {
    let [range] = &log.damaged_ranges()[..] else { panic!("the damage is not reported") };
    assert!(Patch::new(log, range).write(intact).await.expect("a good disk"));
}

#[test]
fn an_index_is_rebuilt_only_after_the_repair_of_its_segment() {
    // A commit marker, an aborted record and an abort marker.
    for offset in [1, 2, 3] {
        for (segments, damage) in [1, 2].into_iter().flat_map(|n| (0..3).map(move |d| (n, d))) {
            run(move |reactor| async move {
                write_log(&reactor, segments).await;
                let intact = damage_batch(&reactor, offset).await;
                damage_index(&reactor, &index(0), damage).await;
                let mut log = open(&reactor, config()).await;
                for _ in 0..2 {
                    assert!(is_refused(&log).await, "offset {offset}, damage {damage}");
                    append(&log, batch(1)).await;
                    log.close().await.expect("a good disk");
                    log = open(&reactor, config()).await;
                }
                assert!(is_refused(&log).await);
                repair(&log, &intact).await;
                assert_eq!(aborted(&log).await, ABORTED, "offset {offset}, damage {damage}");
            });
        }
    }
}

#[test]
fn an_index_that_contradicts_a_marker_is_not_served_while_it_waits_for_a_repair() {
    run(|reactor| async move {
        write_log(&reactor, 2).await;
        let intact = damage_batch(&reactor, 5).await;
        // The producer id of the first entry.
        flip(&reactor, &index(0), 9, 2).await;
        let log = open(&reactor, config()).await;
        assert!(log.checked_aborted_transactions(Offset(0), Offset(4)).await.is_err());
        assert!(is_refused(&log).await);
        repair(&log, &intact).await;
        assert_eq!(aborted(&log).await, ABORTED);
    });
}

#[test]
fn an_index_that_is_damaged_after_its_first_query_is_rebuilt() {
    run(|reactor| async move {
        write_log(&reactor, 2).await;
        let log = open(&reactor, config()).await;
        assert_eq!(aborted(&log).await, ABORTED);
        damage_index(&reactor, &index(0), 2).await;
        assert_eq!(aborted(&log).await, ABORTED);
    });
}

#[test]
fn damage_in_deleted_records_does_not_prevent_a_rebuild() {
    run(|reactor| async move {
        write_log(&reactor, 2).await;
        damage_batch(&reactor, 2).await;
        damage_index(&reactor, &index(0), 0).await;
        let log = open(&reactor, config()).await;
        assert!(is_refused(&log).await);
        let end = HighWatermark::at(log.log_end().offset());
        log.delete_records_before(Offset(4), end).await.expect("a good disk");
        assert_eq!(aborted(&log).await, ABORTED[1..]);
    });
}

#[test]
fn a_copy_inherits_no_transaction_whose_deleted_marker_is_damaged() {
    for (start, damaged, is_open) in [(1, None, true), (2, Some(1), false)] {
        run(move |reactor| async move {
            write_log(&reactor, 2).await;
            if let Some(offset) = damaged {
                damage_batch(&reactor, offset).await;
            }
            let (log, start) = (open(&reactor, config()).await, Offset(start));
            let end = HighWatermark::at(log.log_end().offset());
            log.delete_records_before(start, end).await.expect("a good disk");
            let snapshot = log.producers_at(start).await.expect("a good disk").expect("its start");
            log.reset_to(start).await.expect("a good disk");
            log.inherit_producers(start, &snapshot).await.expect("a good disk");
            assert_eq!(log.producers()[0].transaction_start.is_some(), is_open);
        });
    }
}

/// Earlier releases removed an index when its only marker was damaged.
#[test]
fn the_scrubber_rebuilds_an_index_that_the_checkpoint_no_longer_counts() {
    run(|reactor| async move {
        write_log(&reactor, 2).await;
        let log = open(&reactor, config()).await;
        begin_transaction(&log, 6, 0).await;
        end_transaction(&log, 6, false).await;
        let expected = aborted(&log).await;
        log.close().await.expect("a good disk");
        // Startup accepts that a compacted segment has no index.
        damage_index(&reactor, &index(0), 0).await;
        let checkpoint = dir().join("cleaner-offset-checkpoint");
        reactor.disk().replace(&checkpoint, b"0\n1\norders 0 1\n").await.expect("a good disk");
        let log = open(&reactor, config()).await;
        assert_eq!(aborted(&log).await, expected[2..]);
        scrub(&log).await;
        assert_eq!(aborted(&log).await, expected);
    });
}

/// Calls `read` again and again while `log` moves to another log directory.
async fn during_a_move(reactor: &Reactor, log: &Log, read: impl AsyncFn()) {
    let relocation = Relocation::new(log, &other_manager(reactor).await);
    let has_ended = Rc::new(Cell::new(false));
    let ended = has_ended.clone();
    let moved = reactor.spawn(Queue::Background, async move {
        let outcome = relocation.run(&|_| Duration::ZERO).await;
        ended.set(true);
        outcome
    });
    while !has_ended.get() {
        read().await;
        reactor.sleep(Duration::from_micros(10)).await;
    }
    assert!(moved.await.expect("a good disk"));
}

#[test]
fn a_move_to_another_directory_keeps_the_index_of_a_damaged_segment() {
    run(|reactor| async move {
        write_log(&reactor, 2).await;
        damage_batch(&reactor, 3).await;
        let log = open(&reactor, config()).await;
        during_a_move(&reactor, &log, async || assert_eq!(aborted(&log).await, ABORTED)).await;
        assert_eq!(aborted(&log).await, ABORTED);
    });
}

#[test]
fn a_scan_for_damage_during_a_move_reports_no_disk_fault() {
    run(|reactor| async move {
        write_log(&reactor, 3).await;
        let (manager, log) = open_with_manager(&reactor, config()).await;
        // The move interrupts one of these scans.
        during_a_move(&reactor, &log, async || drop(log.find_damage().await)).await;
        let faults = reactor.timeout(Duration::from_secs(1), manager.next_faults()).await;
        assert_eq!(faults.ok(), None);
    });
}
