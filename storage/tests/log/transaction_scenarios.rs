//! What becomes of a log's transactions: their files, what a start makes of them when they are
//! damaged, late records, deleted records and replicas.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use crate::common::*;
use ringlane_batch::{
    BatchBuilder, BatchFields, Codec, EndMarker, HighWatermark, Offset, ProducerEpoch, ProducerId,
    Sequence, TimestampMs, batches,
};
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_reactor::{OpenOptions, Queue, Reactor};
use ringlane_storage::{
    AppendError, Cleanable, Cleaner, CleanerConfig, CompactionConfig, Log, LogConfig, Origin,
    Scrubber, TransactionVersion, Verification, VerificationGuard,
};

const V1: TransactionVersion = TransactionVersion::V1;

fn record(id: i64, sequence: i32) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(TimestampMs(1), Some(b"txn"), Some(&[7; 100]), &[]);
    let producer = Some((ProducerId(id), ProducerEpoch(0), Sequence(sequence)));
    let fields = BatchFields { producer, is_transactional: true, ..BatchFields::default() };
    builder.finish(&fields).into()
}

fn guard(log: &Log, id: i64, sequence: i32) -> VerificationGuard {
    let (id, epoch, first) = (ProducerId(id), ProducerEpoch(0), Sequence(sequence));
    match log.begin_verification(id, epoch, first, V1) {
        Verification::Ongoing => panic!("it has not begun"),
        Verification::Needed(guard) => guard,
    }
}

async fn write(log: &Log, id: i64, sequence: i32, origin: Origin) -> Result<i64, AppendError> {
    let appended = log.append(&mut record(id, sequence), EPOCH, origin, 0).await;
    appended.map(|appended| appended.base_offset.0)
}

pub(crate) async fn begin_transaction(log: &Log, id: i64, sequence: i32) -> i64 {
    let origin = Origin::Verified(guard(log, id, sequence));
    write(log, id, sequence, origin).await.expect("it is confirmed")
}

pub(crate) async fn end_transaction(log: &Log, id: i64, committed: bool) -> i64 {
    let marker = EndMarker { committed, coordinator_epoch: 3 };
    let mut batch = marker.encode(ProducerId(id), ProducerEpoch(0), TimestampMs(1));
    let appended = log.append(&mut batch, EPOCH, Origin::Coordinator(V1), 0).await;
    appended.expect("the log takes it").base_offset.0
}

pub(crate) fn index(base: i64) -> PathBuf {
    dir().join(format!("{base:020}.txnindex"))
}

/// Returns producer, first offset, marker and last stable offset of all aborted transactions.
pub(crate) async fn aborted(log: &Log) -> Vec<[i64; 4]> {
    let all = log.aborted_transactions(Offset(0), log.log_end().offset()).await;
    let fields = all.expect("a good disk").into_iter().map(|found| {
        [found.producer_id.0, found.first_offset.0, found.last_offset.0, found.last_stable_offset.0]
    });
    fields.collect()
}

/// Aborts many transactions, over several segments.
async fn abort_many(log: &Log) {
    for n in 0..40 {
        let id = 1 + i64::from(n % 3);
        begin_transaction(log, id, n / 3).await;
        end_transaction(log, id, n % 4 == 3).await;
    }
}

#[test]
fn only_aborted_transactions_have_entries_and_kafkas_tools_read_them() {
    run(|reactor| async move {
        let log = create(&reactor, small()).await;
        append(&log, batch(1)).await;
        begin_transaction(&log, 5, 0).await;
        end_transaction(&log, 5, true).await;
        let has_index =
            async || names(&reactor, &dir()).await.iter().any(|n| n.ends_with("txnindex"));
        assert!(!has_index().await, "nothing was aborted");
        let [first, other] =
            [begin_transaction(&log, 5, 1).await, begin_transaction(&log, 6, 0).await];
        let marker = end_transaction(&log, 5, false).await;
        assert_eq!(aborted(&log).await, [[5, first, marker, other]]);
        let bytes = reactor.disk().read(&index(0), 1000).await.expect("it is there");
        let fields = [5, first, marker, other].map(i64::to_be_bytes).concat();
        assert_eq!(bytes, [&[0, 0][..], &fields].concat());
    });
}

#[test]
fn an_index_that_is_missing_or_wrong_is_built_anew() {
    run(|reactor| async move {
        let config = LogConfig { segment_bytes: 1500, ..small() };
        let mut log = create(&reactor, config.clone()).await;
        abort_many(&log).await;
        let expected = aborted(&log).await;
        assert_eq!(expected.len(), 30);
        let indexes: Vec<PathBuf> = names(&reactor, &dir())
            .await
            .into_iter()
            .filter(|name| name.ends_with("txnindex"))
            .map(|name| dir().join(name))
            .collect();
        assert!(indexes.len() > 3, "{indexes:?}");
        for damage in 0..4 {
            log.close().await.expect("a good disk");
            for path in &indexes {
                damage_index(&reactor, path, damage).await;
            }
            log = open(&reactor, config.clone()).await;
            assert_eq!(aborted(&log).await, expected, "after damage {damage}");
        }
    });
}

pub(crate) async fn damage_index(reactor: &Reactor, path: &Path, damage: u32) {
    let disk = reactor.disk();
    let file = disk.open(path, OpenOptions::WRITE).await.expect("it is there");
    let len = file.len().expect("a good disk");
    match damage {
        0 => disk.remove_file(path).await.expect("a good disk"),
        1 => file.set_len(len - 34).expect("a good disk"),
        2 => file.write_at(&vec![0; len as usize], 0).expect("a good disk"),
        _ => file.write_at(&[0; 34], len).expect("a good disk"),
    }
}

#[test]
fn a_record_that_comes_late_does_not_begin_a_transaction() {
    run(|reactor| async move {
        let log = create(&reactor, small()).await;
        let unconfirmed = write(&log, 5, 0, Origin::Client).await;
        assert_eq!(unconfirmed, Err(AppendError::NotInTransaction(ProducerId(5))));
        let late = Origin::Verified(guard(&log, 5, 0));
        end_transaction(&log, 5, false).await;
        let refused = write(&log, 5, 0, late).await;
        assert_eq!(refused, Err(AppendError::NotInTransaction(ProducerId(5))));
        assert_eq!(aborted(&log).await.len(), 0, "the marker ended nothing");
        let first = begin_transaction(&log, 5, 0).await;
        assert_eq!(write(&log, 5, 1, Origin::Client).await, Ok(first + 1));
        let mut plain = batch_of(&[1], 1, Some((5, 0, 2)));
        let refused = log.append(&mut plain, EPOCH, Origin::Client, 0).await;
        assert_eq!(refused, Err(AppendError::InTransaction(ProducerId(5))));
        let control = end_as_client(&log).await;
        assert!(matches!(control, AppendError::Malformed(_)), "{control}");
        let entry = log.producers().into_iter().find(|entry| entry.producer_id == ProducerId(5));
        let entry = entry.expect("it is known");
        assert_eq!((entry.coordinator_epoch, entry.last_sequence.0), (3, 1));
        assert_eq!(entry.transaction_start, Some(Offset(first)));
    });
}

async fn end_as_client(log: &Log) -> AppendError {
    let marker = EndMarker { committed: true, coordinator_epoch: 3 };
    let mut batch = marker.encode(ProducerId(5), ProducerEpoch(0), TimestampMs(1));
    log.append(&mut batch, EPOCH, Origin::Client, 0).await.expect_err("only coordinators may")
}

#[test]
fn records_of_an_open_transaction_may_be_deleted() {
    run(|reactor| async move {
        let config = LogConfig { segment_bytes: 1000, ..small() };
        let log = create(&reactor, config.clone()).await;
        begin_transaction(&log, 5, 0).await;
        end_transaction(&log, 5, false).await;
        begin_transaction(&log, 5, 1).await;
        for _ in 0..20 {
            append(&log, batch(1)).await;
        }
        let end = HighWatermark::at(log.log_end().offset());
        assert_eq!(log.last_stable_offset(end).0, 2);
        log.delete_records_before(Offset(15), end).await.expect("a good disk");
        assert_eq!(log.last_stable_offset(end).0, 15);
        let names = names(&reactor, &dir()).await;
        assert!(!names.iter().any(|name| name.ends_with(".txnindex")), "{names:?}");
        log.close().await.expect("a good disk");
        let log = open(&reactor, config).await;
        assert_eq!(log.last_stable_offset(end).0, 15, "silence does not end it");
        let marker = end_transaction(&log, 5, false).await;
        assert_eq!(aborted(&log).await, [[5, 2, marker, marker + 1]]);
        assert_eq!(log.last_stable_offset(HighWatermark(marker)).0, 15);
        assert_eq!(log.last_stable_offset(HighWatermark(marker + 1)).0, marker + 1);
    });
}

#[test]
fn a_replica_knows_the_transactions_of_its_leader() {
    run(|reactor| async move {
        let config = LogConfig { segment_bytes: 1500, ..small() };
        let log = create(&reactor, config.clone()).await;
        abort_many(&log).await;
        let open = begin_transaction(&log, 9, 0).await;
        let (expected, bytes) = (aborted(&log).await, read_all(&log).await);
        log.delete().await.expect("a good disk");
        let replica = create(&reactor, config).await;
        for batch in batches(&bytes) {
            let mut batch = batch.expect("whole batches").as_bytes().to_vec();
            let appended = replica.append(&mut batch, EPOCH, Origin::Replication, 0).await;
            appended.expect("the log takes it");
        }
        assert_eq!(aborted(&replica).await, expected);
        let end = HighWatermark::at(replica.log_end().offset());
        assert_eq!(replica.last_stable_offset(end).0, open);
    });
}

fn compacted() -> LogConfig {
    let compaction = CompactionConfig {
        min_cleanable_dirty_ratio: 0.0,
        min_compaction_lag_ms: 0,
        max_compaction_lag_ms: i64::MAX,
        delete_retention_ms: 0,
    };
    LogConfig { compaction: Some(compaction), segment_bytes: 500, ..small() }
}

/// Compacts often enough to remove aborted records, then their index entry, then their marker.
async fn compact_fully(reactor: &Reactor, log: &Log) {
    for _ in 0..4 {
        compact_once(reactor, log).await;
    }
}

async fn compact_once(reactor: &Reactor, log: &Log) {
    for _ in 0..8 {
        let appended = log.append_and_cache(&mut batch(1), EPOCH, Origin::Client, 0).await;
        appended.expect("the log takes it");
    }
    log.checkpoint().await.expect("a good disk");
    let cleanable = Cleanable { log: log.clone(), last_stable: log.log_end().offset() };
    let cleaner = Cleaner::new(reactor, CleanerConfig::default());
    cleaner.clean_dirtiest(vec![cleanable]).await.expect("it is due");
}

/// Aborts a transaction at offsets 0 and 1, and commits another of the same producer.
async fn abort_then_commit(log: &Log) {
    for (sequence, committed) in [(0, false), (1, true)] {
        begin_transaction(log, 5, sequence).await;
        end_transaction(log, 5, committed).await;
    }
}

#[test]
fn compaction_invalidates_the_aborted_list_and_the_batch_cache() {
    run(|reactor| async move {
        let log = create(&reactor, compacted()).await;
        abort_then_commit(&log).await;
        log.enable_batch_cache();
        let appended = log.append_and_cache(&mut batch(1), EPOCH, Origin::Client, 0).await;
        let offset = appended.expect("the log takes it").base_offset;
        let is_cached = || log.read_cached(offset, 1 << 20, offset.plus(1), true).is_some();
        assert_eq!((aborted(&log).await.len(), is_cached()), (1, true));
        compact_fully(&reactor, &log).await;
        assert_eq!((aborted(&log).await.len(), is_cached()), (0, false));
    });
}

#[test]
fn a_marker_stays_for_a_follower_and_its_purge_is_remembered() {
    run(|reactor| async move {
        let log = create(&reactor, compacted()).await;
        let has_marker = async |log: &Log| {
            batches(&read_all(log).await).flatten().any(|batch| batch.base_offset() == Offset(1))
        };
        abort_then_commit(&log).await;
        log.set_purge_limit(Some(Offset(1)));
        compact_fully(&reactor, &log).await;
        assert_eq!((has_marker(&log).await, log.purged_end()), (true, Offset(0)));
        log.set_purge_limit(Some(Offset(2)));
        compact_fully(&reactor, &log).await;
        log.close().await.expect("a good disk");
        let log = open(&reactor, compacted()).await;
        assert_eq!((has_marker(&log).await, log.purged_end()), (false, Offset(2)));
        assert!(log.compacted_end() > Offset(20), "{}", log.compacted_end());
        log.reset_to(Offset(0)).await.expect("a good disk");
        abort_then_commit(&log).await;
        log.close().await.expect("a good disk");
        let log = open(&reactor, compacted()).await;
        assert_eq!([log.compacted_end(), log.purged_end()], [Offset(0); 2]);
    });
}

/// A rebuild would read the segments, where the aborted records are gone, and find fewer entries.
#[test]
fn indexes_that_were_compacted_after_the_last_checkpoint_are_not_rebuilt() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.create_dir(host, "/data").expect("an empty disk");
    let before = simulation.block_on(host, |reactor| async move {
        let log = create(&reactor, compacted()).await;
        abort_many(&log).await;
        // The cleaner merges the segments, so that the first index gets all entries.
        log.set_config(LogConfig { segment_bytes: 1 << 20, ..compacted() });
        compact_once(&reactor, &log).await;
        aborted(&log).await
    });
    simulation.crash(host, CrashKind::Power);
    let after = simulation
        .block_on(host, |reactor| async move { aborted(&open(&reactor, compacted()).await).await });
    assert_eq!((before.len(), after), (30, before));
}

#[test]
fn an_interrupted_swap_leaves_no_entry_without_its_marker() {
    run(|reactor| async move {
        let (log, disk) = (create(&reactor, compacted()).await, reactor.disk());
        abort_then_commit(&log).await;
        let old_index = disk.read(&index(0), 1000).await.expect("it is there");
        compact_fully(&reactor, &log).await;
        log.close().await.expect("a good disk");
        let [segment, swap] = ["log", "log.swap"].map(|end| index(0).with_extension(end));
        disk.rename(&segment, &swap).await.expect("a good disk");
        disk.replace(&index(0), &old_index).await.expect("a good disk");
        assert_eq!(aborted(&open(&reactor, compacted()).await).await.len(), 0);
    });
}

/// A truncation reads the log again, and rewrites the index of aborted transactions.
#[test]
fn a_truncation_waits_out_a_shortage_that_begins_at_any_step() {
    let no_space = DiskFaults { capacity_bytes: 0, ..DiskFaults::default() };
    let no_descriptors = DiskFaults { no_descriptors: true, ..DiskFaults::default() };
    for shortage in [no_space, no_descriptors] {
        let met = (0..).take_while(|steps| truncate_with_shortage_after(*steps, shortage)).count();
        assert!(met > 10, "{met}");
    }
}

/// Returns whether the truncation was still running when the shortage began.
#[expect(clippy::async_yields_async, reason = "it ends after the shortage")]
fn truncate_with_shortage_after(steps: u64, shortage: DiskFaults) -> bool {
    const CUT: Offset = Offset(4);
    let (mut simulation, host) = world(Options::seed(1));
    let (manager, log) = simulation.block_on(host, |reactor| async move {
        create(&reactor, small()).await.close().await.expect("a good disk");
        let (manager, log) = open_with_manager(&reactor, small()).await;
        for id in 0..12 {
            begin_transaction(&log, id, 0).await;
            end_transaction(&log, id, false).await;
        }
        log.checkpoint().await.expect("a good disk");
        (manager, log)
    });
    let (cut, has_ended) = (log.clone(), Rc::new(Cell::new(false)));
    let ended = has_ended.clone();
    let truncation = simulation.block_on(host, |reactor| async move {
        reactor.spawn(Queue::Client, async move {
            let outcome = cut.truncate_to(CUT).await;
            ended.set(true);
            outcome
        })
    });
    let due = simulation.steps() + steps;
    simulation.run_until(|it| it.steps() >= due || has_ended.get(), Duration::from_secs(1));
    let was_running = !has_ended.get();
    simulation.set_disk_faults(host, shortage);
    let waiting = log.clone();
    simulation.block_on(host, move |reactor| async move {
        reactor.sleep(Duration::from_millis(300)).await;
        // Retention frees space only after the round that it has asked for has ended.
        let round = reactor.timeout(Duration::from_secs(1), manager.checkpoint()).await;
        assert!(round.is_ok(), "a round hangs after {steps} steps");
        assert_eq!(waiting.offline_reason(), None, "after {steps} steps");
    });
    simulation.set_disk_faults(host, DiskFaults::default());
    simulation.block_on(host, |reactor| async move {
        if truncation.await.is_err() {
            log.truncate_to(CUT).await.expect("the shortage has ended");
        }
        let expected = [[0, 0, 1, 2], [1, 2, 3, 4]];
        assert_eq!((log.log_end().offset(), aborted(&log).await), (CUT, expected.into()));
        log.close().await.expect("a good disk");
        let log = open(&reactor, small()).await;
        assert_eq!((log.log_end().offset(), aborted(&log).await), (CUT, expected.into()));
    });
    was_running
}

/// Returns a log in which producer 5 commits a key twice and then aborts it, after a bit of
/// its index was flipped.
async fn with_flipped_index(reactor: &Reactor, byte: u64, bit: u8) -> Log {
    let log = create(reactor, LogConfig { segment_bytes: 1000, ..compacted() }).await;
    for (sequence, committed) in [(0, true), (1, true), (2, false)] {
        begin_transaction(&log, 5, sequence).await;
        end_transaction(&log, 5, committed).await;
    }
    for _ in 0..8 {
        append(&log, batch(1)).await;
    }
    reopen_with_flipped_index(reactor, log, byte, bit).await
}

async fn reopen_with_flipped_index(reactor: &Reactor, log: Log, byte: u64, bit: u8) -> Log {
    log.close().await.expect("a good disk");
    let disk = reactor.disk();
    let bytes = disk.read(&index(0), 4096).await.expect("it has entries");
    let file = disk.open(&index(0), OpenOptions::WRITE).await.expect("a good disk");
    file.write_at(&[bytes[byte as usize] ^ bit], byte).expect("a good disk");
    open(reactor, compacted()).await
}

/// The last byte of the producer id, the first offset and the marker's offset, each with a bit.
const FLIPS: [(u64, u8); 3] = [(9, 2), (17, 4), (25, 2)];

#[test]
fn compaction_does_not_trust_a_damaged_index() {
    for (byte, bit) in FLIPS {
        run(move |reactor| async move {
            let log = with_flipped_index(&reactor, byte, bit).await;
            compact_once(&reactor, &log).await;
            let all = read_all(&log).await;
            let data =
                batches(&all).flatten().filter(|it| it.is_transactional() && !it.is_control());
            let data = data.filter(|batch| batch.record_count() > 0);
            let offsets = Vec::from_iter(data.map(|batch| batch.base_offset().0));
            assert_eq!(offsets, [2], "only the last committed record stays, byte {byte}");
        });
    }
}

#[test]
fn the_scrubber_rebuilds_a_damaged_index() {
    for (byte, bit) in FLIPS {
        run(move |reactor| async move {
            let log = with_flipped_index(&reactor, byte, bit).await;
            scrub(&log).await;
            assert_eq!(aborted(&log).await, [[5, 4, 5, 6]], "byte {byte}");
        });
    }
}

/// Neither field changes which batches a query for the whole segment finds aborted.
#[test]
fn the_scrubber_finds_offsets_that_mislead_shorter_fetches_and_clients() {
    // A later last stable offset in the first entry, and an earlier first offset in the last.
    for (byte, bit) in [(33, 4), (2 * 34 + 17, 4)] {
        run(move |reactor| async move {
            let log = create(&reactor, LogConfig { segment_bytes: 1200, ..small() }).await;
            begin_transaction(&log, 5, 0).await;
            begin_transaction(&log, 6, 0).await;
            end_transaction(&log, 5, false).await;
            end_transaction(&log, 6, false).await;
            for _ in 0..2 {
                append(&log, batch(1)).await;
            }
            begin_transaction(&log, 6, 1).await;
            end_transaction(&log, 6, false).await;
            for _ in 0..8 {
                append(&log, batch(1)).await;
            }
            let expected = aborted(&log).await;
            let log = reopen_with_flipped_index(&reactor, log, byte, bit).await;
            assert_ne!(aborted(&log).await, expected);
            scrub(&log).await;
            assert_eq!(aborted(&log).await, expected, "byte {byte}");
        });
    }
}

pub(crate) async fn scrub(log: &Log) {
    Scrubber::new(1 << 20).scrub(log).await;
}

#[test]
fn the_scrubber_checks_an_entry_against_a_transaction_of_an_earlier_segment() {
    run(|reactor| async move {
        let log = create(&reactor, LogConfig { segment_bytes: 1000, ..small() }).await;
        begin_transaction(&log, 5, 0).await;
        while log.segment_count() < 2 {
            append(&log, batch(1)).await;
        }
        let base = log.log_end().0 - 1;
        begin_transaction(&log, 6, 0).await;
        end_transaction(&log, 6, false).await;
        end_transaction(&log, 5, false).await;
        while log.segment_count() < 3 {
            append(&log, batch(1)).await;
        }
        log.close().await.expect("a good disk");
        let file = reactor.disk().open(&index(base), OpenOptions::WRITE).await.expect("it exists");
        // The first entry's last stable offset, which was 0.
        file.write_at(&[1], 33).expect("a good disk");
        let log = open(&reactor, small()).await;
        scrub(&log).await;
        let found = log.aborted_transactions(Offset(0), Offset(1)).await.expect("a good disk");
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.producer_id.0)), [5]);
    });
}

#[test]
fn checking_the_segments_of_a_long_transaction_reads_it_a_bounded_number_of_times() {
    const RATE: u64 = 10_000;
    run(|reactor| async move {
        let log = create(&reactor, small()).await;
        begin_transaction(&log, 5, 0).await;
        for sequence in 1..400 {
            write(&log, 5, sequence, Origin::Client).await.expect("it is open");
        }
        end_transaction(&log, 5, false).await;
        log.checkpoint().await.expect("a good disk");
        let began = reactor.now();
        let once = Scrubber::new(RATE).scrub(&log).await.bytes;
        let read = (reactor.now() - began).as_secs() * RATE;
        assert!(log.segment_count() > 30 && read < 4 * once, "{read} bytes for {once}");
    });
}
