//! What the erasure of the journal costs, and how a shutdown empties large files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, HostId, Options, Simulation};
use ringlane_storage::{IoConfig, Log, LogConfig, LogManager};

use crate::common::{KEY, append, batch_of, begin, dir, durable, manager_config, open, world};

const INTERVAL: Duration = Duration::from_secs(10);

async fn create(reactor: &Reactor, file_bytes: u64, erases: bool) -> (LogManager, Log) {
    let (mut config, mut io) = (manager_config(), IoConfig::MINIMAL);
    (config.journal.file_bytes, config.journal.files) = (file_bytes, 2);
    config.checkpoint_interval_bytes = u64::MAX;
    io.erase_interval = erases.then_some(INTERVAL);
    reactor.disk().create_dir_all(Path::new("/data")).await.unwrap();
    reactor.disk().sync_dir(Path::new("/")).await.unwrap();
    config.io = io;
    let manager =
        LogManager::new(reactor, Path::new("/data"), Arc::default(), config, Default::default());
    let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
    begin(&manager).await;
    (manager, log)
}

fn journals(simulation: &Simulation, host: HostId) -> Vec<Vec<u8>> {
    simulation.disk_view(host).read_files(|path| path.ends_with(".journal"))
}

#[test]
fn a_shard_that_overwrites_its_journal_erases_nothing() {
    let reads = [false, true].map(|erases| {
        let (mut simulation, host) = world(Options::seed(1));
        simulation.block_on(host, move |reactor| async move {
            let (_manager, log) = create(&reactor, 32 << 10, erases).await;
            for _ in 0..200 {
                append(&log, batch_of(&[1], 50, None)).await;
                durable(&log).await;
                reactor.sleep(INTERVAL / 40).await;
            }
        });
        simulation.disk_reads(host)
    });
    assert_eq!(reads[0], reads[1], "each erasure begins with a read");
}

#[test]
fn a_shutdown_leaves_only_zeros_in_files_of_their_length() {
    // The second file is too large to be overwritten.
    for (file_bytes, value_bytes) in [(32 << 10, 50), (8 << 20, 500_000)] {
        let (mut simulation, host) = world(Options::seed(1));
        simulation.block_on(host, move |reactor| async move {
            let (manager, log) = create(&reactor, file_bytes, true).await;
            for _ in 0..20 {
                append(&log, batch_of(&[1, 1], value_bytes / 2, None)).await;
                durable(&log).await;
            }
            assert!(manager.close().await);
        });
        let zeros = vec![0; file_bytes as usize];
        assert!(journals(&simulation, host) == [&zeros[..]; 2]);
        simulation.crash(host, CrashKind::Power);
        simulation.block_on(host, |reactor| async move {
            assert_eq!(open(&reactor, LogConfig::default()).await.log_end().offset().0, 40);
        });
    }
}

#[test]
fn a_round_that_ends_during_the_shutdown_does_not_ask_for_the_erased_journal() {
    for seed in 0..100 {
        let mut options = Options::seed(seed);
        options.disk.slow_one_in = 4;
        let (mut simulation, host) = world(options);
        simulation.block_on(host, |reactor| async move {
            let (manager, log) = create(&reactor, 32 << 10, true).await;
            append(&log, batch_of(&[1], 50, None)).await;
            log.close().await.unwrap();
            manager.suspect_device();
            assert!(manager.close().await);
            reactor.sleep(INTERVAL).await;
        });
        simulation.crash(host, CrashKind::Power);
        simulation.block_on(host, move |reactor| async move {
            let log = open(&reactor, LogConfig::default()).await;
            assert_eq!(log.log_end().offset().0, 1, "seed {seed}");
        });
    }
}
