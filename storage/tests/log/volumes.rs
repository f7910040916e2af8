//! Logs on another volume than their log directory, and files that are removed while in use.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{Offset, PartitionIndex};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_reactor::{Queue, Reactor, join_all};
use ringlane_storage::{
    AppendError, IoConfig, Log, LogConfig, LogManager, LogManagerConfig, NewLog, Origin, Recovered,
    WriteOnceConfig,
};

use crate::common::*;

const NOTICED_WITHIN: Duration = Duration::from_secs(6);

#[test]
fn a_log_on_another_volume_survives_a_power_cut_after_its_checkpoint() {
    for seed in 0..4 {
        let (mut simulation, host) = world(Options::seed(seed));
        let is_moved_later = seed % 2 == 0;
        simulation.create_dir(host, dir()).unwrap();
        if is_moved_later {
            simulation.block_on(host, async |reactor: Reactor| {
                create(&reactor, small()).await.close().await.unwrap();
            });
            simulation.crash(host, CrashKind::Process);
        }
        simulation.link_to_volume(host, dir()).unwrap();
        let written = simulation.block_on(host, async move |reactor: Reactor| {
            let log = match is_moved_later {
                true => open(&reactor, small()).await,
                false => create(&reactor, small()).await,
            };
            for n in 0..40 {
                append(&log, batch(n)).await;
            }
            log.checkpoint().await.unwrap();
            read_all(&log).await
        });
        simulation.crash(host, CrashKind::Power);
        let read = simulation.block_on(host, async |reactor: Reactor| {
            read_all(&open(&reactor, small()).await).await
        });
        assert_eq!(read, written, "seed {seed}");
    }
}

#[test]
fn a_shared_sync_proves_nothing_of_a_log_on_another_volume() {
    const LOGS: i32 = 20;
    let directory = |number| Path::new("/data").join(format!("orders-{number}"));
    let (mut simulation, host) = world(Options::seed(1));
    for number in 0..LOGS {
        simulation.create_dir(host, directory(number)).unwrap();
        simulation.link_to_volume(host, directory(number)).unwrap();
    }
    let sizes = simulation.block_on(host, async move |reactor: Reactor| {
        let data = Path::new("/data");
        let recovered = Arc::new(Recovered::read(&reactor.disk(), data).await.unwrap());
        let once = WriteOnceConfig { pending_bytes_min: 1, ..WriteOnceConfig::default() };
        let mut config = manager_config();
        config.checkpoint_interval_bytes = u64::MAX;
        config.journal.file_bytes = 1 << 20;
        let config = LogManagerConfig { write_once: once, io: IoConfig::MINIMAL, ..config };
        let manager = LogManager::new(&reactor, data, recovered, config, Default::default());
        begin(&manager).await;
        let new = (0..LOGS).map(|number| NewLog {
            directory: directory(number),
            key: (TOPIC, PartitionIndex(number)),
            config: LogConfig::default().into(),
        });
        let logs: Vec<Log> =
            Log::create_all(&manager, new.collect()).await.into_iter().flatten().collect();
        for round in 0..4 {
            let appends = logs.iter().cloned().map(|log| {
                reactor.spawn(Queue::Client, async move {
                    append(&log, batch_of(&[round], 9000, None)).await;
                    durable(&log).await;
                })
            });
            join_all(appends.collect()).await;
        }
        assert!(manager.write_once_stats().syncs > 0);
        logs.iter().map(Log::size_bytes).collect::<Vec<_>>()
    });
    let segment = |number| directory(number).join("00000000000000000000.log");
    let before: Vec<_> =
        (0..LOGS).map(|n| simulation.read_file(host, segment(n)).unwrap()).collect();
    simulation.crash(host, CrashKind::Power);
    for (number, (before, size)) in (0..LOGS).zip(before.iter().zip(sizes)) {
        // The journal has the first batch, and the bytes after the last whole block.
        let synced = size as usize / 2..size as usize / 4096 * 4096;
        let after = simulation.read_file(host, segment(number)).unwrap();
        assert!(after.get(synced.clone()) == Some(&before[synced]), "log {number}");
        let metadata = simulation.read_file(host, directory(number).join("partition.metadata"));
        assert!(metadata.unwrap().starts_with(b"version: 0"), "log {number}");
    }
}

#[test]
fn a_volume_that_fails_takes_only_its_log_offline_and_loses_nothing() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.create_dir(host, dir()).unwrap();
    simulation.link_to_volume(host, dir()).unwrap();
    let (manager, log) = simulation.block_on(host, async |reactor: Reactor| {
        let manager = manager(&reactor).await;
        let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
        begin(&manager).await;
        append(&log, batch(1)).await;
        durable(&log).await;
        in_its_file(&reactor, 0, log.size_bytes()).await;
        (manager, log)
    });
    simulation.fail_directory(host, dir()).unwrap();
    simulation.block_on(host, async move |_| {
        manager.checkpoint().await.expect("the log directory works");
        manager.checkpoint().await.expect("the log's entries are salvaged");
        assert!(log.offline_reason().is_some_and(|reason| reason.contains("repair its volume")));
    });
    simulation.crash(host, CrashKind::Power);
    simulation.repair_directories(host);
    simulation.block_on(host, async |reactor: Reactor| {
        assert_eq!(open(&reactor, LogConfig::default()).await.log_end().offset(), Offset(1));
    });
}

#[test]
fn removed_files_end_the_acknowledgements_within_seconds() {
    for (removed, is_directory_offline) in [
        ("/data", true),
        ("/data/journal", true),
        ("/data/journal/shard-0-1.journal", true),
        ("/data/orders-0", false),
        ("/data/orders-0/00000000000000000000.log", false),
    ] {
        run(async move |reactor: Reactor| {
            let manager = manager(&reactor).await;
            let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
            begin(&manager).await;
            append(&log, batch(1)).await;
            durable(&log).await;
            let (disk, path) = (reactor.disk(), Path::new(removed));
            match path.extension() {
                Some(_) => disk.remove_file(path).await.unwrap(),
                None => disk.remove_dir_all(path).await.unwrap(),
            }
            reactor.sleep(NOTICED_WITHIN).await;
            let appended = log.append(&mut batch(2), EPOCH, Origin::Client, 0).await;
            let says_why =
                |reason: &str| reason.contains(removed) && reason.contains("was removed");
            assert!(
                matches!(&appended, Err(AppendError::Offline(reason)) if says_why(reason)),
                "{removed}: {appended:?}"
            );
            assert_eq!(!manager.is_online(), is_directory_offline, "{removed}");
        });
    }
}

#[test]
fn a_new_log_creates_no_removed_directory_again_and_accepts_no_replacement() {
    for is_replaced in [false, true] {
        run(async move |reactor: Reactor| {
            let (manager, disk, data) =
                (manager(&reactor).await, reactor.disk(), Path::new("/data"));
            begin(&manager).await;
            disk.rename(data, Path::new("/elsewhere")).await.unwrap();
            if is_replaced {
                disk.create_dir_all(data).await.unwrap();
            }
            assert!(Log::create(&manager, &dir(), KEY, LogConfig::default()).await.is_err());
            assert!(!manager.is_online());
            assert!(disk.metadata(&dir()).await.is_err());
        });
    }
}
