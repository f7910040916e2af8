//! A drive whose durable write takes 20 µs. Sizes and rates are a thousandth of a real host's.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_reactor::sim::{CrashKind, DiskFaults, HostId, Options, Simulation};
use ringlane_reactor::{Queue, Reactor};
use ringlane_storage::journal::JournalConfig;
use ringlane_storage::{
    IoConfig, Log, LogConfig, LogManager, LogManagerConfig, Origin, SegmentWriter, WriteOnceConfig,
};

use crate::common::{EPOCH, KEY, append, batch, batch_of, begin, dir, durable, open, world};

const FAST: Duration = Duration::from_micros(20);
const SLOW: Duration = Duration::from_millis(2);

fn host_with(latency_max: Duration) -> (Simulation, HostId) {
    world(Options { disk: DiskFaults { latency_max, ..DiskFaults::default() }, ..Options::seed(1) })
}

async fn create(reactor: &Reactor, once: WriteOnceConfig) -> (LogManager, Log) {
    let journal = JournalConfig { file_bytes: 64 << 10, files: 4, group_bytes_max: 16 << 10 };
    let (config, data) = (LogManagerConfig { journal, ..Default::default() }, Path::new("/data"));
    reactor.disk().create_dir_all(data).await.unwrap();
    let io = IoConfig { paces_commits: true, grows_journal: true, ..IoConfig::MINIMAL };
    let io = IoConfig { journal_files_max: 16, direct_cache_bytes_max: 512 << 10, ..io };
    let config = LogManagerConfig { write_once: once, io, ..config };
    let manager = LogManager::new(reactor, data, Arc::default(), config, Default::default());
    let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
    begin(&manager).await;
    (manager, log)
}

/// Appends 8 KB after each `pause_ms`.
async fn load(log: &Log, pause_ms: u64, seconds: u64) {
    for _ in 0..seconds * 1000 / pause_ms {
        let mut bytes = batch_of(&[1], 7800, None);
        log.append_and_cache(&mut bytes, EPOCH, Origin::Client, 0).await.unwrap();
        Reactor::current().sleep(Duration::from_millis(pause_ms)).await;
    }
    durable(log).await;
}

#[test]
fn a_busy_shard_takes_only_a_fast_drive_for_fast_and_paces_no_commit_there() {
    for latency in [FAST, SLOW] {
        let (mut simulation, host) = host_with(latency);
        let (manager, log) = simulation.block_on(host, |reactor| async move {
            let created = create(&reactor, WriteOnceConfig::default()).await;
            load(&created.1, 500, 1).await;
            created
        });
        simulation.set_step_time(host, Duration::from_micros(60));
        let (is_fast, paced) = simulation.block_on(host, |reactor| async move {
            let produce = async |log: Log| {
                for _ in 0..300 {
                    append(&log, batch(1)).await;
                    durable(&log).await;
                }
            };
            reactor.for_each(Queue::Client, 4, vec![log; 4], produce).await;
            (manager.device().is_fast(), manager.device().stats().paced_commits)
        });
        assert_eq!(is_fast, latency == FAST);
        assert!(!is_fast || paced == 0, "{paced} commits were paced");
    }
}

#[test]
fn the_journal_follows_the_rate_up_to_its_limit_and_a_crash_loses_nothing() {
    // 3 MB/s, 260 KB/s and 40 KB/s.
    let cases = [(FAST, 3, 9..=16), (FAST, 30, 9..=16), (FAST, 200, 2..=4), (SLOW, 30, 2..=4)];
    for (latency, pause_ms, files) in cases {
        let (mut simulation, host) = host_with(latency);
        let end = simulation.block_on(host, move |reactor| async move {
            let (manager, log) = create(&reactor, WriteOnceConfig::default()).await;
            load(&log, pause_ms, pause_ms.min(12)).await;
            let before = manager.round_stats().rounds;
            load(&log, pause_ms.max(30), 10).await;
            let rounds = manager.round_stats().rounds - before;
            assert_eq!(rounds <= 6, latency == FAST, "{rounds} checkpoints in 10 s");
            let names = reactor.disk().list(Path::new("/data/journal")).await.unwrap();
            let count = names.iter().filter(|entry| entry.name.ends_with(".journal")).count();
            assert!(files.contains(&count), "{count} files at {latency:?} and {pause_ms} ms");
            log.log_end()
        });
        simulation.crash(host, CrashKind::Power);
        let reopen = |reactor| async move { open(&reactor, LogConfig::default()).await.log_end() };
        assert_eq!(simulation.block_on(host, reopen), end);
    }
}

#[test]
fn the_cache_follows_the_rate_once_a_reader_has_missed_it() {
    let (mut simulation, host) = host_with(FAST);
    simulation.block_on(host, |reactor| async move {
        let mut once = WriteOnceConfig::default();
        (once.pending_bytes_min, once.writer) = (5000, SegmentWriter::Direct);
        (once.direct_memory_bytes, once.direct_write_bytes) = (64 << 10, 4096);
        let (manager, log) = create(&reactor, once).await;
        let (lagging, end) = (|| log.log_end().offset().plus(-30), Offset(i64::MAX));
        load(&log, 30, 12).await;
        assert!(log.read_cached(lagging(), 1, end, true).is_none());
        log.read(lagging(), 1, end, true).await.unwrap();
        load(&log, 30, 12).await;
        assert!(log.read_cached(lagging(), 1, end, true).is_some());
        assert!(manager.buffer_memory().batch_cache_bytes <= 512 << 10);
        load(&log, 1000, 20).await;
        assert!(manager.buffer_memory().batch_cache_bytes <= 64 << 10);
    });
}
