//! Logs with an `IoConfig`: a journal that grows, a reserve, writes by workers, and interruption.

use std::path::Path;
use std::time::Duration;

use crate::common::*;
use ringlane_batch::Offset;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_reactor::{Lane, OpenOptions, Reactor, first_of};
use ringlane_storage::inspect::verify_log;
use ringlane_storage::{AppendError, IoConfig, Log, LogConfig, LogManager, Origin};

async fn create_with(
    reactor: &Reactor,
    config: LogConfig,
    change: fn(&mut IoConfig),
) -> (LogManager, Log) {
    let mut io = IoConfig::MINIMAL;
    change(&mut io);
    let manager = manager_with(reactor, io).await;
    let log = Log::create(&manager, &dir(), KEY, config).await.expect("a new log");
    begin(&manager).await;
    (manager, log)
}

async fn journal_files(reactor: &Reactor) -> usize {
    let names = reactor.disk().list(Path::new("/data/journal")).await.expect("it exists");
    names.iter().filter(|entry| entry.name.ends_with(".journal")).count()
}

#[test]
fn a_journal_grows_on_demand_and_loses_nothing_at_any_moment() {
    for operations in (0..120).step_by(2) {
        let (mut simulation, host) = world(Options::seed(operations));
        simulation.create_dir(host, "/data").unwrap();
        let (_manager, log) = simulation.block_on(host, |reactor| async move {
            let created = create_with(&reactor, small(), |io| io.grows_journal = true).await;
            assert_eq!(journal_files(&reactor).await, 1);
            created
        });
        simulation.crash_at(host, operations, CrashKind::Power);
        let acknowledged = std::rc::Rc::new(std::cell::Cell::new(0));
        let count = acknowledged.clone();
        let _ = simulation.try_block_on(host, |reactor| async move {
            for n in 1..=30 {
                append(&log, batch(n)).await;
                durable(&log).await;
                count.set(n);
            }
            assert!(journal_files(&reactor).await > 1);
        });
        simulation.crash(host, CrashKind::Power);
        let end = simulation.block_on(host, |reactor| async move {
            open(&reactor, small()).await.log_end().offset()
        });
        assert!(end >= Offset(acknowledged.get()), "after {operations} operations");
    }
}

#[test]
fn records_leave_the_reserve_and_a_checkpoint_takes_it_when_others_have_filled_the_disk() {
    let (mut simulation, host) = world(Options::seed(1));
    let faults = DiskFaults { capacity_bytes: 2 << 20, ..DiskFaults::default() };
    simulation.set_disk_faults(host, faults);
    simulation.block_on(host, |reactor| async move {
        let config = LogConfig::default();
        let (_, log) = create_with(&reactor, config, |io| io.reserve_bytes = 48 << 10).await;
        let large = || batch_of(&[1], 3000, None);
        while log.append(&mut large(), EPOCH, Origin::Client, 0).await.is_ok() {
            durable(&log).await;
        }
        log.checkpoint().await.expect("the reserve is free");
        let disk = reactor.disk();
        let free = disk.space(&dir()).unwrap().free_bytes;
        assert!((24 << 10..=56 << 10).contains(&free), "{free}");
        let other = disk.open(Path::new("/other"), OpenOptions::CREATE).await.unwrap();
        let mut at = 0;
        while other.write_at(&[1; 4096], at).is_ok() {
            at += 4096;
        }
        log.checkpoint().await.expect("the reserve file is released");
        assert!(disk.metadata(Path::new("/data/.reserve")).await.is_err());
    });
}

#[test]
fn on_a_stuck_device_a_log_without_journal_acknowledges_only_what_a_worker_has_written() {
    run(|reactor| async move {
        let config = LogConfig { durable: false, ..LogConfig::default() };
        let (manager, log) = create_with(&reactor, config, |io| io.avoids_blocking = true).await;
        append(&log, batch(1)).await;
        assert_eq!(log.acknowledgeable_end(), Offset(1));
        let _stuck = manager.device().begin(Lane::Flush);
        reactor.sleep(Duration::from_secs(1)).await;
        append(&log, batch(2)).await;
        append(&log, batch(3)).await;
        assert_eq!(log.acknowledgeable_end(), Offset(1));
        acknowledged(&log, Offset(3)).await;
        let file = dir().join("00000000000000000000.log");
        assert_eq!(reactor.disk().metadata(&file).await.unwrap().len, log.size_bytes());
    });
}

#[test]
fn an_interruption_releases_an_append_that_waits_for_a_hung_journal() {
    let (mut simulation, host) = world(Options::seed(1));
    let log = simulation.block_on(host, |reactor| async move {
        let log = create(&reactor, LogConfig::default()).await;
        append(&log, batch(1)).await;
        log
    });
    simulation.hang_directory(host, "/data/journal").unwrap();
    let log = simulation.block_on(host, |reactor| async move {
        let appends = async {
            loop {
                if let Err(error) = log.append(&mut batch(2), EPOCH, Origin::Client, 0).await {
                    return error;
                }
            }
        };
        let interrupt = async {
            reactor.sleep(Duration::from_secs(1)).await;
            log.set_interrupted(true);
            std::future::pending().await
        };
        let error = first_of(vec![
            Box::pin(appends) as ringlane_reactor::LocalFuture<'_, AppendError>,
            Box::pin(interrupt),
        ]);
        assert!(matches!(error.await, AppendError::Offline(_)));
        log
    });
    simulation.resume_directories(host);
    simulation.block_on(host, |_| async move {
        log.set_interrupted(false);
        append(&log, batch(3)).await;
        durable(&log).await;
    });
}

#[test]
fn workers_make_every_write_of_indexes_rolls_checkpoints_and_idle_logs() {
    let (mut simulation, host) = world(Options::seed(1));
    let written = simulation.block_on(host, |reactor| async move {
        let config =
            LogConfig { index_interval_bytes: 0, segment_bytes: 30_000, ..LogConfig::default() };
        let (manager, log) = create_with(&reactor, config, |io| io.avoids_blocking = true).await;
        for n in 0..500 {
            append(&log, batch(n)).await;
            durable(&log).await;
        }
        assert!(log.segment_end(Offset(0)) < Offset(500), "it has rolled");
        reactor.sleep(Duration::from_secs(70)).await;
        assert_eq!(manager.open_log_count(), 0);
        append(&log, batch(500)).await;
        let written = read_all(&log).await;
        log.close().await.unwrap();
        written
    });
    assert_eq!(simulation.inline_writes(host), 0);
    simulation.crash(host, CrashKind::Power);
    simulation.block_on(host, |reactor| async move {
        let report = verify_log(&reactor.disk(), &dir(), None, &|_| ()).await;
        assert_eq!(report.problems, []);
        assert_eq!(read_all(&open(&reactor, LogConfig::default()).await).await, written);
    });
}

#[test]
fn a_roll_that_is_cancelled_at_any_moment_cuts_off_no_later_batch() {
    for micros in (0..1500).step_by(10) {
        let (mut simulation, host) = world(Options::seed(micros));
        simulation.block_on(host, move |reactor| async move {
            let config = LogConfig { segment_bytes: 60_000, ..LogConfig::default() };
            let (_manager, log) =
                create_with(&reactor, config, |io| io.avoids_blocking = true).await;
            for n in 0..5 {
                append(&log, batch_of(&[n], 9000, None)).await;
            }
            in_its_file(&reactor, 0, log.size_bytes()).await;
            let rolling = append(&log, batch_of(&[5], 15_000, None));
            _ = reactor.timeout(Duration::from_micros(micros), rolling).await;
            append(&log, batch(6)).await;
            reactor.timeout(Duration::from_secs(1), log.close()).await.unwrap().unwrap();
            let report = verify_log(&reactor.disk(), &dir(), None, &|_| ()).await;
            assert_eq!(report.problems, [], "after {micros} µs");
            let segment = dir().join("00000000000000000000.log");
            let first_len = reactor.disk().metadata(&segment).await.unwrap().len;
            assert!(
                log.segment_end(Offset(0)) < log.log_end().offset()
                    || first_len == log.size_bytes()
            );
        });
    }
}
