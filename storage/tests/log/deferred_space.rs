//! A journal that has left its space to the first log, on a disk that has filled up since.

use std::path::Path;
use std::sync::Arc;

use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_storage::{IoConfig, Log, LogConfig, LogManager};

use crate::common::{KEY, append, batch, begin, dir, durable, manager_config, open, world};

const MIB: u64 = 1 << 20;

#[test]
fn a_full_disk_refuses_the_first_log_until_the_journal_has_its_space() {
    // Without a reserve, nothing checks the free space before `fallocate` fails.
    for reserve_bytes in [0, MIB] {
        let (mut simulation, host) = world(Options::seed(1));
        let capacity = |capacity_bytes| DiskFaults { capacity_bytes, ..DiskFaults::default() };
        simulation.set_disk_faults(host, capacity(100 * MIB));
        let manager = simulation.block_on(host, move |reactor| async move {
            let (mut config, mut io) = (manager_config(), IoConfig::default());
            (config.journal.file_bytes, io.reserve_bytes) = (2 * MIB, reserve_bytes);
            let data = Path::new("/data");
            reactor.disk().create_dir_all(data).await.unwrap();
            reactor.disk().sync_dir(Path::new("/")).await.unwrap();
            config.io = io;
            let manager =
                LogManager::new(&reactor, data, Arc::default(), config, Default::default());
            begin(&manager).await;
            manager
        });
        let used = simulation.disk_bytes(host);
        simulation.set_disk_faults(host, capacity(used + MIB));
        let manager = simulation.block_on(host, |_| async move {
            let refused = Log::create(&manager, &dir(), KEY, LogConfig::default()).await;
            let error = refused.expect_err("the journal has no space");
            assert!(error.is_shortage() && manager.is_online(), "{error}");
            manager
        });
        if reserve_bytes > 0 {
            assert_eq!(simulation.disk_bytes(host), used, "deletions need what is free");
        }
        simulation.set_disk_faults(host, capacity(100 * MIB));
        simulation.block_on(host, move |reactor| async move {
            let log = Log::create(&manager, &dir(), KEY, LogConfig::default()).await.unwrap();
            let free = reactor.disk().space(&dir()).unwrap().free_bytes;
            assert!(free <= 98 * MIB - reserve_bytes, "{free} bytes are free");
            append(&log, batch(1)).await;
            durable(&log).await;
        });
        simulation.crash(host, CrashKind::Power);
        simulation.block_on(host, |reactor| async move {
            assert_eq!(open(&reactor, LogConfig::default()).await.log_end().0, 1);
        });
    }
}
