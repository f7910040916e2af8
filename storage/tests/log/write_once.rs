//! Large appends bypass the journal: when they do, who serves their readers, and what a start makes
//! of them. The crash tests have the switches between both paths.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{BatchHeader, Offset, PartitionIndex};
use ringlane_reactor::sim::{CrashKind, DiskFaults, HostId, Options, Simulation};
use ringlane_reactor::{OpenOptions, Queue, Reactor};
use ringlane_storage::inspect::{LogRecovery, PartitionPath, log_recoveries};
use ringlane_storage::{
    AppendError, IoConfig, Log, LogConfig, LogManager, LogManagerConfig, Origin, SegmentWriter,
    WriteOnceConfig,
};

use crate::common::{
    EPOCH, KEY, acknowledged, append, batch, batch_of, begin, dir, durable, manager,
    manager_config, manager_with, open, read_all, run, world,
};

const DATA: &str = "/data";
const SEGMENT: &str = "/data/orders-0/00000000000000000000.log";
const END: Offset = Offset(i64::MAX);
/// After this time the journal has the entry of a sync.
const RECORDED: Duration = Duration::from_millis(10);
const WRITERS: [SegmentWriter; 2] = [SegmentWriter::Cached, SegmentWriter::Direct];

async fn append_large(log: &Log) {
    let mut bytes = batch_of(&[1], 10_000, None);
    log.append_and_cache(&mut bytes, EPOCH, Origin::Client, 0).await.expect("the log takes it");
}

/// Returns a log with one checkpointed batch. Its next large batches bypass the journal.
async fn create(reactor: &Reactor, writer: SegmentWriter) -> (LogManager, Log) {
    let mut once = WriteOnceConfig::default();
    (once.pending_bytes_min, once.pending_bytes_max) = (5000, 40_000);
    (once.writer, once.direct_memory_bytes, once.direct_write_bytes) = (writer, 70_000, 4096);
    let mut config = LogManagerConfig { checkpoint_interval_bytes: u64::MAX, ..manager_config() };
    config.journal.file_bytes = 256 << 10;
    reactor.disk().create_dir_all(Path::new(DATA)).await.unwrap();
    let config = LogManagerConfig { write_once: once, io: IoConfig::MINIMAL, ..config };
    let manager =
        LogManager::new(reactor, Path::new(DATA), Arc::default(), config, Default::default());
    let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
    begin(&manager).await;
    append_large(&log).await;
    durable(&log).await;
    log.checkpoint().await.unwrap();
    (manager, log)
}

/// Returns a host that lost power after three more batches were acknowledged, and their sync was
/// recorded.
fn crashed(writer: SegmentWriter) -> (Simulation, HostId) {
    crashed_after(writer, Options::seed(1), RECORDED)
}

fn crashed_after(writer: SegmentWriter, options: Options, delay: Duration) -> (Simulation, HostId) {
    let (mut simulation, host) = world(options);
    simulation.block_on(host, move |reactor| async move {
        let (_, log) = create(&reactor, writer).await;
        for _ in 0..3 {
            append_large(&log).await;
        }
        durable(&log).await;
        reactor.sleep(delay).await;
    });
    simulation.crash(host, CrashKind::Power);
    (simulation, host)
}

async fn planned(reactor: &Reactor) -> LogRecovery {
    let logs = [PartitionPath { topic: "orders".into(), partition: KEY.1, path: dir() }];
    let (disk, data) = (reactor.disk(), Path::new(DATA));
    log_recoveries(&disk, data, &logs, &|_| true, &|_, _| true, &|_| ()).await.unwrap().remove(0)
}

#[test]
fn only_many_pending_bytes_bypass_the_journal() {
    for writer in WRITERS {
        run(move |reactor| async move {
            let (manager, log) = create(&reactor, writer).await;
            let journaled = manager.journal_stats().bytes;
            append_large(&log).await;
            durable(&log).await;
            reactor.sleep(RECORDED).await;
            let journaled = manager.journal_stats().bytes - journaled;
            assert!((4096..=8192).contains(&journaled), "the remainder and the sync entry");
            let stats = manager.write_once_stats();
            assert_eq!(stats.direct_bytes > 0, writer == SegmentWriter::Direct);
            append(&log, batch(1)).await;
            durable(&log).await;
            assert_eq!(manager.write_once_stats(), stats, "a small batch keeps the journal");
            for _ in 0..60 {
                append(&log, batch(1)).await;
            }
            assert!(manager.write_once_stats().bytes > stats.bytes, "many small ones do not");
            let all = read_all(&log).await;
            log.close().await.unwrap();
            let file = reactor.disk().read(Path::new(SEGMENT), 1 << 20).await.unwrap();
            assert!(file == all, "the file has the batches and no padding");
        });
    }
}

#[test]
fn a_commit_that_is_written_once_costs_its_new_blocks_and_one_group_of_the_journal() {
    run(|reactor| async move {
        let (manager, log) = create(&reactor, SegmentWriter::Direct).await;
        let segment = async || reactor.disk().read(Path::new(SEGMENT), 1 << 20).await.unwrap();
        append_large(&log).await;
        durable(&log).await;
        let (groups, len) = (manager.journal_stats().groups, segment().await.len());
        let direct_bytes = manager.write_once_stats().direct_bytes;
        for _ in 0..10 {
            append_large(&log).await;
            durable(&log).await;
        }
        assert_eq!(manager.journal_stats().groups - groups, 10, "sync entries ride along");
        let (written, all) = (segment().await, read_all(&log).await);
        assert_eq!(written.len(), all.len() / 4096 * 4096);
        let direct_bytes = manager.write_once_stats().direct_bytes - direct_bytes;
        assert_eq!(direct_bytes as usize, written.len() - len, "none through the page cache");
        reactor.sleep(Duration::from_secs(3)).await;
        assert!(segment().await == all, "a log that falls idle gets its remainder");
    });
}

#[test]
fn a_power_cut_right_after_the_acknowledgement_takes_neither_blocks_nor_remainder() {
    for seed in 0..120 {
        let (writer, mut options) = (WRITERS[seed as usize % 2], Options::seed(seed));
        // Sometimes the remainder's write takes longer than the sync, and sometimes the reverse.
        options.disk.slow_one_in = 6;
        let (mut simulation, host) = crashed_after(writer, options, Duration::ZERO);
        simulation.block_on(host, move |reactor| async move {
            assert_eq!(planned(&reactor).await.reach.unwrap().log_end_offset.0, 4, "seed {seed}");
            assert_eq!(open(&reactor, LogConfig::default()).await.log_end().0, 4, "seed {seed}");
        });
    }
}

#[test]
fn a_replay_skips_the_remainders_whose_blocks_were_synced_later() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let (_, log) = create(&reactor, SegmentWriter::Direct).await;
        for _ in 0..20 {
            append_large(&log).await;
            durable(&log).await;
        }
        reactor.sleep(RECORDED).await;
    });
    simulation.crash(host, CrashKind::Power);
    simulation.block_on(host, |reactor| async move {
        let reach = planned(&reactor).await.reach.unwrap();
        let log = open(&reactor, LogConfig::default()).await;
        assert_eq!((reach.journal_bytes, log.log_end().0), (log.size_bytes() % 4096, 21));
    });
}

#[test]
fn logs_that_are_synced_together_keep_their_remainders_out_of_the_page_cache() {
    run(|reactor| async move {
        let mut once = WriteOnceConfig::default();
        (once.pending_bytes_min, once.direct_write_bytes) = (0, 4096);
        once.writer = SegmentWriter::Direct;
        let (data, mut config) = (Path::new(DATA), LogManagerConfig::default());
        config.journal.file_bytes = 1 << 20;
        reactor.disk().create_dir_all(data).await.unwrap();
        let config = LogManagerConfig { write_once: once, io: IoConfig::MINIMAL, ..config };
        let manager = LogManager::new(&reactor, data, Arc::default(), config, Default::default());
        let mut logs = Vec::new();
        for index in 0..6 {
            let (dir, key) = (data.join(format!("orders-{index}")), (KEY.0, PartitionIndex(index)));
            logs.push(Log::create(&manager, &dir, key, LogConfig::default()).await.unwrap());
        }
        begin(&manager).await;
        append_large(&logs[0]).await;
        logs[0].checkpoint().await.unwrap();
        let busy = &logs[1..];
        for log in busy.iter().cycle().take(100) {
            append_large(log).await;
            reactor.sleep(Duration::from_micros(30)).await;
        }
        reactor.sleep(RECORDED).await;
        let whole_blocks: u64 = busy.iter().map(|log| log.size_bytes() / 4096 * 4096).sum();
        assert_eq!(manager.write_once_stats().direct_bytes, whole_blocks);
    });
}

#[test]
fn a_span_of_a_file_that_ends_within_a_batch_has_whole_batches() {
    run(|reactor| async move {
        let (_, log) = create(&reactor, SegmentWriter::Direct).await;
        let (len, mut spans) = (batch_of(&[1], 10_000, None).len(), 0);
        for _ in 0..20 {
            append_large(&log).await;
            durable(&log).await;
            if let Some(span) = log.span(Offset(0), 1..=1 << 20, END).await {
                assert_eq!(span.range.len(), span.next_offset.0 as usize * len);
                spans += 1;
            }
        }
        assert!(spans >= 10, "{spans}");
    });
}

#[test]
fn a_busy_log_is_acknowledged_by_the_journal_and_reaches_its_segment_by_direct_writes() {
    run(|reactor| async move {
        let (disk, data) = (reactor.disk(), Path::new(DATA));
        disk.create_dir_all(data).await.unwrap();
        let (mut config, mut once) = (LogManagerConfig::default(), WriteOnceConfig::default());
        (config.journal.file_bytes, once.writer) = (4 << 20, SegmentWriter::Adaptive);
        let config = LogManagerConfig { write_once: once, io: IoConfig::MINIMAL, ..config };
        let manager = LogManager::new(&reactor, data, Arc::default(), config, Default::default());
        let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        begin(&manager).await;
        for _ in 0..60 {
            append_large(&log).await;
            durable(&log).await;
        }
        assert!(manager.journal_stats().bytes > 600_000);
        assert_eq!(manager.write_once_stats().bytes, 0, "nothing has bypassed the journal");
        let segment = async || disk.read(Path::new(SEGMENT), 1 << 20).await.unwrap();
        let (early, all) = (segment().await, read_all(&log).await);
        assert!(early.len() < all.len(), "the last batches are queued, and readers get them");
        reactor.sleep(Duration::from_secs(2)).await;
        assert!(segment().await == all, "a log that falls idle is written");
        assert!(manager.write_once_stats().direct_bytes > 0);
    });
}

#[test]
fn a_burst_after_a_pause_stays_cached_whenever_it_begins() {
    // The shard looks for idleness every 5 s, and some of these bursts are still queued then.
    for pause_ms in (12_000..17_000).step_by(250) {
        run(move |reactor| async move {
            let (disk, data) = (reactor.disk(), Path::new(DATA));
            disk.create_dir_all(data).await.unwrap();
            let (mut config, mut once) = (LogManagerConfig::default(), WriteOnceConfig::default());
            (config.journal.file_bytes, once.writer) = (4 << 20, SegmentWriter::Adaptive);
            let config = LogManagerConfig { write_once: once, io: IoConfig::MINIMAL, ..config };
            let manager =
                LogManager::new(&reactor, data, Arc::default(), config, Default::default());
            let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
            begin(&manager).await;
            let is_last_cached = || {
                let last = log.log_end().offset().plus(-1);
                log.read_cached(last, 1, END, true).is_some()
            };
            // All batches have one timestamp, so the log stays busy.
            for _ in 0..60 {
                append_large(&log).await;
                durable(&log).await;
            }
            reactor.sleep(Duration::from_millis(pause_ms)).await;
            assert!(!is_last_cached(), "an idle shard frees the cache");
            append_large(&log).await;
            reactor.sleep(Duration::from_secs(2)).await;
            assert!(is_last_cached(), "after a pause of {pause_ms} ms");
        });
    }
}

#[test]
fn the_remainder_of_a_log_that_falls_idle_reaches_its_segment() {
    run(|reactor| async move {
        let (_, log) = create(&reactor, SegmentWriter::Direct).await;
        append_large(&log).await;
        durable(&log).await;
        let segment = async || reactor.disk().read(Path::new(SEGMENT), 1 << 20).await.unwrap();
        let (early, all) = (segment().await, read_all(&log).await);
        assert!(early.len() < all.len(), "the remainder is queued, and readers get it");
        reactor.sleep(Duration::from_secs(3)).await;
        assert!(segment().await == all);
    });
}

#[test]
fn a_deferred_journal_is_created_for_the_first_log_and_protects_it() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let manager =
            manager_with(&reactor, IoConfig { defers_journal: true, ..IoConfig::MINIMAL }).await;
        reactor.disk().sync_dir(Path::new("/")).await.unwrap();
        begin(&manager).await;
        let first_file = Path::new("/data/journal/shard-0-0.journal");
        let has_journal = async || reactor.disk().read(first_file, 1 << 20).await.is_ok();
        assert!(!has_journal().await);
        let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        append(&log, batch(1)).await;
        durable(&log).await;
        assert!(has_journal().await);
    });
    simulation.crash(host, CrashKind::Power);
    simulation.block_on(host, |reactor| async move {
        assert_eq!(open(&reactor, LogConfig::default()).await.log_end().0, 1);
    });
}

#[test]
fn a_journal_and_the_reserve_take_their_space_for_the_first_log() {
    const MIB: u64 = 1 << 20;
    let (mut simulation, host) = world(Options::seed(1));
    let disk = DiskFaults { capacity_bytes: 100 * MIB, ..DiskFaults::default() };
    simulation.set_disk_faults(host, disk);
    simulation.block_on(host, |reactor| async move {
        let (mut config, mut io) = (manager_config(), IoConfig::MINIMAL);
        (config.journal.file_bytes, io.reserve_bytes) = (2 * MIB, MIB);
        (io.defers_space, io.grows_journal) = (true, true);
        let (data, once) = (Path::new(DATA), WriteOnceConfig::default());
        reactor.disk().create_dir_all(data).await.unwrap();
        reactor.disk().sync_dir(Path::new("/")).await.unwrap();
        let config = LogManagerConfig { write_once: once, io, ..config };
        let manager = LogManager::new(&reactor, data, Arc::default(), config, Default::default());
        begin(&manager).await;
        reactor.sleep(Duration::from_secs(600)).await;
        let used = || 100 * MIB - reactor.disk().space(data).unwrap().free_bytes;
        assert!(used() < MIB / 4, "{} bytes", used());
        let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        assert!(used() >= 3 * MIB, "{} bytes", used());
        append(&log, batch(1)).await;
        durable(&log).await;
    });
    simulation.crash(host, CrashKind::Power);
    simulation.block_on(host, |reactor| async move {
        assert_eq!(open(&reactor, LogConfig::default()).await.log_end().0, 1);
    });
}

#[test]
fn a_log_that_is_being_created_while_its_journal_is_deferred_takes_appends() {
    for seed in 0..20 {
        let (mut simulation, host) = world(Options::seed(seed));
        simulation.block_on(host, |reactor| async move {
            let manager =
                manager_with(&reactor, IoConfig { defers_journal: true, ..IoConfig::MINIMAL })
                    .await;
            manager.checkpoint_recovered_logs().await.unwrap();
            let starting = manager.clone();
            let startup = async move { starting.open_journal().await.unwrap() };
            let _startup = reactor.spawn(Queue::Client, startup);
            let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
            let appended = reactor.timeout(Duration::from_secs(60), append(&log, batch(1))).await;
            assert!(appended.is_ok(), "the journal was never opened");
            durable(&log).await;
        });
    }
}

#[test]
fn a_deferred_journal_that_a_log_needs_is_opened_when_the_disk_has_space_again() {
    let (mut simulation, host) = world(Options::seed(1));
    let small = DiskFaults { capacity_bytes: 1 << 20, ..DiskFaults::default() };
    simulation.set_disk_faults(host, small);
    let (_manager, log) = simulation.block_on(host, |reactor| async move {
        let (mut config, mut io) = (manager_config(), IoConfig::MINIMAL);
        (config.journal.file_bytes, io.defers_journal) = (2 << 20, true);
        reactor.disk().create_dir_all(Path::new(DATA)).await.unwrap();
        let (data, once) = (Path::new(DATA), WriteOnceConfig::default());
        let config = LogManagerConfig { write_once: once, io, ..config };
        let manager = LogManager::new(&reactor, data, Arc::default(), config, Default::default());
        manager.checkpoint_recovered_logs().await.unwrap();
        let starting = manager.clone();
        let startup = reactor.spawn(Queue::Client, async move { starting.open_journal().await });
        let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        startup.await.expect("a full disk does not fail the directory");
        let refused = log.append(&mut batch(1), EPOCH, Origin::Client, 0).await;
        assert!(matches!(refused, Err(AppendError::StorageFull)), "{refused:?}");
        (manager, log)
    });
    simulation.set_disk_faults(host, DiskFaults::default());
    simulation.block_on(host, |reactor| async move {
        // Truncations and checkpoints need the journal too, so it must not wait for an append.
        reactor.sleep(Duration::from_secs(60)).await;
        let file = reactor.disk().read(Path::new("/data/journal/shard-0-0.journal"), 4 << 20).await;
        assert_eq!(file.ok().map(|bytes| bytes.len()), Some(2 << 20));
        append(&log, batch(1)).await;
        durable(&log).await;
    });
}

#[test]
fn appends_wait_for_the_disk_and_checkpoints_follow_them() {
    run(|reactor| async move {
        let (_, log) = create(&reactor, SegmentWriter::Cached).await;
        for _ in 0..150 {
            append_large(&log).await;
            assert!(log.log_end().0 - log.durable_end().0 <= 5);
        }
        assert!(log.recovery_point().0 > 1);
    });
}

#[test]
fn the_adaptive_writer_serves_the_tail_from_memory_and_yields_to_a_lagging_reader() {
    run(|reactor| async move {
        let (manager, log) = create(&reactor, SegmentWriter::Adaptive).await;
        let is_next_direct = async || {
            let before = manager.write_once_stats().direct_bytes;
            append_large(&log).await;
            durable(&log).await;
            manager.write_once_stats().direct_bytes > before
        };
        for offset in 1..10 {
            assert!(is_next_direct().await);
            assert!(log.read_cached(Offset(offset), 1, END, true).is_some());
        }
        assert!(log.read_cached(Offset(1), 1, END, true).is_none(), "the memory is bounded");
        log.read(Offset(1), 1, END, true).await.unwrap();
        assert!(log.read_cached(Offset(9), 1, END, true).is_some(), "the tail stays");
        for _ in 0..28 {
            assert!(!is_next_direct().await);
        }
        assert!(is_next_direct().await, "four times the memory later");
    });
}

#[test]
fn a_follower_caches_directly_written_batches_only_while_it_has_a_reader() {
    run(|reactor| async move {
        let (manager, log) = create(&reactor, SegmentWriter::Direct).await;
        let is_last_cached_after = async |count| {
            for _ in 0..count {
                let mut bytes = batch_of(&[1], 10_000, None);
                ringlane_batch::stamp(&mut bytes, log.log_end().offset(), EPOCH);
                log.append_and_cache(&mut bytes, EPOCH, Origin::Replication, 0).await.unwrap();
                durable(&log).await;
            }
            log.read_cached(log.log_end().offset().plus(-1), 1, END, true).is_some()
        };
        assert!(!is_last_cached_after(10).await && manager.write_once_stats().direct_bytes > 0);
        log.enable_batch_cache();
        for _ in 0..10 {
            assert!(is_last_cached_after(1).await);
        }
        assert!(!is_last_cached_after(10).await, "the reader has left");
    });
}

#[test]
fn log_recovery_counts_the_bytes_of_a_sync_entry_as_synced() {
    for writer in WRITERS {
        let (mut simulation, host) = crashed(writer);
        simulation.block_on(host, move |reactor| async move {
            let reach = planned(&reactor).await.reach.unwrap();
            let log = open(&reactor, LogConfig::default()).await;
            let remainder = log.size_bytes() % 4096 * u64::from(writer == SegmentWriter::Direct);
            assert_eq!(reach.position, log.size_bytes() - remainder);
            assert_eq!(reach.journal_bytes, remainder);
            assert_eq!((reach.log_end_offset.0, log.log_end().0), (4, 4));
        });
    }
}

/// Returns the last of the four batches that [`crashed`] has written.
fn last_batch(segment: &mut [u8]) -> &mut [u8] {
    let len = batch_of(&[1], 10_000, None).len();
    &mut segment[3 * len..]
}

#[test]
fn a_start_refuses_a_log_that_lost_synced_batches_and_leaves_it_as_it_is() {
    let faults: [fn(&mut Vec<u8>); 5] = [
        |bytes| bytes.truncate(bytes.len() / 4),
        |bytes| bytes.truncate(bytes.len() / 4 * 3),
        |bytes| *bytes.last_mut().unwrap() ^= 1,
        // The checksum covers neither, and no batch follows that would contradict them.
        |bytes| last_batch(bytes)[BatchHeader::BASE_OFFSET + 7] ^= 4,
        |bytes| last_batch(bytes)[BatchHeader::LEADER_EPOCH + 2] ^= 1,
    ];
    for fault in faults {
        let (mut simulation, host) = crashed(SegmentWriter::Cached);
        let mut bytes = simulation.read_file(host, SEGMENT).unwrap();
        fault(&mut bytes);
        simulation.write_file(host, SEGMENT, &bytes).unwrap();
        simulation.block_on(host, |reactor| async move {
            let problem = planned(&reactor).await.problem.expect("a problem");
            assert!(problem.contains("synced up to offset 4"), "{problem}");
            let opened =
                Log::open(&manager(&reactor).await, &dir(), KEY, LogConfig::default()).await;
            assert!(opened.unwrap_err().to_string().contains(&problem));
        });
        assert!(simulation.read_file(host, SEGMENT).unwrap() == bytes);
    }
}

#[test]
fn a_remainder_does_not_hide_the_loss_of_the_blocks_before_it() {
    let faults: [fn(&mut Vec<u8>); 2] =
        [|bytes| *bytes.last_mut().unwrap() ^= 1, |bytes| bytes.truncate(bytes.len() - 4096)];
    for fault in faults {
        let (mut simulation, host) = crashed(SegmentWriter::Direct);
        let mut bytes = simulation.read_file(host, SEGMENT).unwrap();
        assert_eq!(bytes.len() % 4096, 0);
        fault(&mut bytes);
        simulation.write_file(host, SEGMENT, &bytes).unwrap();
        simulation.block_on(host, |reactor| async move {
            let problem = planned(&reactor).await.problem.expect("a problem");
            assert!(problem.contains("synced up to offset 4"), "{problem}");
            let opened =
                Log::open(&manager(&reactor).await, &dir(), KEY, LogConfig::default()).await;
            assert!(opened.unwrap_err().to_string().contains(&problem));
        });
        let after = simulation.read_file(host, SEGMENT).unwrap();
        assert!(after.starts_with(&bytes) && after.len() < bytes.len() + 4096, "it has no hole");
    }
}

#[test]
fn older_releases_are_locked_out_only_while_the_journal_may_have_sync_entries() {
    let version = async |reactor: &Reactor| {
        let path = Path::new("/data/journal/shard-0.checkpoint");
        reactor.disk().read(path, 1 << 20).await.unwrap()[9]
    };
    run(move |reactor| async move {
        let (manager, _log) = create(&reactor, SegmentWriter::Cached).await;
        assert_eq!(version(&reactor).await, 7);
        assert!(manager.close().await);
        assert_eq!(version(&reactor).await, 4);
    });
    let (mut simulation, host) = crashed(SegmentWriter::Cached);
    simulation.block_on(host, move |reactor| async move {
        let manager = manager(&reactor).await;
        let _log = Log::open(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        manager.checkpoint_recovered_logs().await.unwrap();
        assert_eq!(version(&reactor).await, 7, "other shards may still need the journal");
        manager.open_journal().await.unwrap();
        assert_eq!(version(&reactor).await, 4);
    });
}

#[test]
fn a_queued_batch_is_not_acknowledged_while_the_disk_fails_or_is_full() {
    let full = DiskFaults { capacity_bytes: 0, ..DiskFaults::default() };
    for faults in [full, DiskFaults { write_error_one_in: 1, ..DiskFaults::default() }] {
        let (mut simulation, host) = world(Options::seed(1));
        let created = |reactor| async move { create(&reactor, SegmentWriter::Direct).await };
        let (manager, log) = simulation.block_on(host, created);
        let entries = manager.journal_stats().entries;
        let log = simulation.block_on(host, |_| async move {
            append_large(&log).await;
            log
        });
        simulation.set_disk_faults(host, faults);
        simulation.run_for(std::time::Duration::from_secs(1));
        assert_eq!((log.durable_end().0, log.is_online()), (1, faults == full));
        assert!(manager.journal_stats().entries <= entries + 1, "retries do not fill the journal");
        simulation.set_disk_faults(host, DiskFaults::default());
        simulation.block_on(host, move |_| async move {
            acknowledged(&log, Offset(2)).await;
            assert_eq!(log.durable_end().0 == 2, faults == full);
        });
    }
}

#[test]
fn a_disk_that_fills_refuses_batches_and_lets_the_log_be_deleted() {
    for is_idle in [true, false] {
        let (mut simulation, host) = world(Options::seed(1));
        let log = simulation.block_on(host, move |reactor| async move {
            let (_, log) = create(&reactor, SegmentWriter::Direct).await;
            if !is_idle {
                // Too large for the queue. With the next batch, enough is pending to wait.
                append(&log, batch_of(&[1], 36_000, None)).await;
            }
            append_large(&log).await;
            if is_idle {
                durable(&log).await;
            }
            log
        });
        simulation.set_disk_faults(host, DiskFaults { capacity_bytes: 0, ..DiskFaults::default() });
        simulation.block_on(host, move |reactor| async move {
            // More than the space that is reserved ahead.
            let mut bytes = batch_of(&[1], 20_000, None);
            let append = log.append(&mut bytes, EPOCH, Origin::Client, 0);
            let appended = reactor.timeout(std::time::Duration::from_secs(1), append).await;
            assert!(matches!(appended, Ok(Err(AppendError::StorageFull))), "idle: {is_idle}");
            log.delete().await.unwrap();
        });
    }
}

#[test]
fn a_journaled_batch_is_not_acknowledged_before_the_sync_of_the_batch_before_it() {
    let mut switches = 0;
    for seed in 0..60 {
        let (mut simulation, host) = world(Options::seed(seed));
        // Some syncs take much longer than the journal's writes.
        simulation.set_disk_faults(host, DiskFaults { slow_one_in: 3, ..DiskFaults::default() });
        switches += simulation.block_on(host, move |reactor| async move {
            let (manager, log) = create(&reactor, WRITERS[seed as usize % 2]).await;
            let groups = manager.journal_stats().groups;
            append(&log, batch_of(&[1], 4000, None)).await;
            append(&log, batch_of(&[1], 2000, None)).await;
            // Once the first is journaled, too little is pending for another to bypass the journal.
            while manager.journal_stats().groups == groups {
                log.durable_changed().await;
            }
            let before = manager.write_once_stats();
            append(&log, batch(1)).await;
            durable(&log).await;
            let after = manager.write_once_stats();
            u32::from(before.bytes > 0 && before.syncs == 0 && after.bytes == before.bytes)
        });
        simulation.crash(host, CrashKind::Power);
        simulation.block_on(host, move |reactor| async move {
            assert_eq!(open(&reactor, LogConfig::default()).await.log_end().0, 4, "seed {seed}");
        });
    }
    assert!(switches >= 10, "only {switches} runs returned to the journal during a sync");
}

#[test]
fn a_start_frees_the_space_that_a_killed_broker_had_reserved() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let (_, log) = create(&reactor, SegmentWriter::Direct).await;
        // Just over 1 MiB, with the next 256 KiB reserved.
        for _ in 0..106 {
            append_large(&log).await;
            durable(&log).await;
        }
    });
    simulation.crash(host, CrashKind::Process);
    let before = simulation.disk_bytes(host);
    simulation.block_on(host, |reactor| async move {
        Log::open(&manager(&reactor).await, &dir(), KEY, LogConfig::default()).await.unwrap();
    });
    assert!(simulation.disk_bytes(host) + 100_000 < before);
}

#[test]
fn medium_batches_bypass_the_journal_only_while_commits_queue() {
    let (mut simulation, host) = world(Options::seed(1));
    let (manager, log) = simulation.block_on(host, |reactor| async move {
        let mut once = WriteOnceConfig::default();
        (once.follows_device, once.writer) = (true, SegmentWriter::Direct);
        let mut config = LogManagerConfig::default();
        config.journal.file_bytes = 1 << 20;
        reactor.disk().create_dir_all(Path::new(DATA)).await.unwrap();
        let config = LogManagerConfig { write_once: once, io: IoConfig::MINIMAL, ..config };
        let manager =
            LogManager::new(&reactor, Path::new(DATA), Arc::default(), config, Default::default());
        let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        begin(&manager).await;
        (manager, log)
    });
    // Appends a batch every 20 ms. Returns how many of them bypassed the journal.
    let mut load = |latency_us: u64, seconds: u32| {
        let latency_max = Duration::from_micros(latency_us);
        simulation.set_disk_faults(host, DiskFaults { latency_max, ..DiskFaults::default() });
        let (manager, log) = (manager.clone(), log.clone());
        simulation.block_on(host, move |reactor| async move {
            let before = manager.write_once_stats().bytes;
            for _ in 0..50 * seconds {
                append_large(&log).await;
                reactor.sleep(Duration::from_millis(20)).await;
            }
            (manager.write_once_stats().bytes - before) / batch_of(&[1], 10_000, None).len() as u64
        })
    };
    assert_eq!(load(200, 2), 0);
    assert!(load(100_000, 3) > 25);
    load(200, 5);
    assert_eq!(load(200, 2), 0);
}

#[test]
fn a_busy_log_writes_directly_without_opening_its_segment_again() {
    let (mut simulation, host) = world(Options::seed(1));
    let (manager, log) = simulation.block_on(host, |reactor| async move {
        let (manager, log) = create(&reactor, SegmentWriter::Direct).await;
        append_large(&log).await;
        durable(&log).await;
        (manager, log)
    });
    simulation.set_disk_faults(host, DiskFaults { no_descriptors: true, ..DiskFaults::default() });
    simulation.block_on(host, move |_| async move {
        for _ in 0..5 {
            let before = manager.write_once_stats().direct_bytes;
            append_large(&log).await;
            durable(&log).await;
            assert!(manager.write_once_stats().direct_bytes >= before + 8192);
        }
    });
}

#[test]
fn a_start_waits_for_a_direct_write_that_has_not_extended_the_segment_yet() {
    check_start_after_a_late_write(false);
}

/// Without index entries to restore, only its length makes the recovery open a segment.
#[test]
fn a_start_reads_the_length_of_a_segment_again_after_a_late_write() {
    check_start_after_a_late_write(true);
}

fn check_start_after_a_late_write(are_indexes_written: bool) {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, move |reactor| async move {
        let (_manager, log) = create(&reactor, SegmentWriter::Direct).await;
        if are_indexes_written {
            log.close().await.unwrap();
        }
    });
    simulation.crash(host, CrashKind::Process);
    simulation.block_on(host, |reactor| async move {
        let (disk, path) = (reactor.disk(), Path::new(SEGMENT));
        let in_flight = disk.open_direct(path, OpenOptions::WRITE).await.unwrap();
        in_flight.try_lock().unwrap();
        let mut opening = pin!(open(&reactor, LogConfig::default()));
        assert!(reactor.timeout(Duration::from_secs(1), &mut opening).await.is_err());
        let file = disk.open(path, OpenOptions::WRITE).await.unwrap();
        let len = file.len().unwrap();
        file.write_at(&[7; 4096], len).unwrap();
        drop(in_flight);
        assert_eq!(opening.await.log_end().0, 1);
        assert_eq!(file.len().unwrap(), len, "the torn write is truncated");
    });
}

#[test]
fn a_first_batch_that_is_too_large_for_the_journal_is_stored_and_survives_a_power_cut() {
    let (mut simulation, host) = world(Options::seed(1));
    let stored = simulation.block_on(host, |reactor| async move {
        let log = crate::common::create(&reactor, LogConfig::default()).await;
        let value_bytes = 2 * manager_config().journal.file_bytes as usize;
        append(&log, batch_of(&[1], value_bytes, None)).await;
        append(&log, batch(2)).await;
        durable(&log).await;
        read_all(&log).await
    });
    simulation.crash(host, CrashKind::Power);
    simulation.block_on(host, move |reactor| async move {
        assert_eq!(read_all(&open(&reactor, LogConfig::default()).await).await, stored);
    });
}
