//! The bound on open descriptors: files that others close under an append are opened again.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::common::*;
use ringlane_batch::PartitionIndex;
use ringlane_reactor::Queue;
use ringlane_reactor::sim::Options;
use ringlane_storage::{
    Log, LogConfig, LogManager, LogManagerConfig, OpenLogs, Recovered, SharedResources,
};

/// The next append to another log closes the files of every log but one. This includes logs whose
/// append waits for the journal.
#[test]
fn an_append_that_waits_finds_its_files_closed_and_opens_them_again() {
    const LOGS: i32 = 3;
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let (disk, data) = (reactor.disk(), Path::new("/data"));
        disk.create_dir_all(data).await.expect("a good disk");
        let recovered = Recovered::read(&disk, data).await.expect("a new directory");
        let config = LogManagerConfig { open_logs_max: 1, ..manager_config() };
        let manager =
            LogManager::new(&reactor, data, Arc::new(recovered), config, Default::default());
        let mut logs = Vec::new();
        let mut appends = Vec::new();
        for n in 0..LOGS {
            let (dir, key) = (data.join(format!("orders-{n}")), (TOPIC, PartitionIndex(n)));
            let created = Log::create(&manager, &dir, key, LogConfig::default()).await;
            logs.push(created.expect("a new log"));
        }
        for log in &logs {
            let appended = log.clone();
            let append = async move { append(&appended, batch(1)).await };
            appends.push(reactor.spawn(Queue::Client, append));
            reactor.sleep(Duration::from_secs(1)).await;
        }
        // The journal opens only now.
        begin(&manager).await;
        for (log, append) in logs.iter().zip(appends) {
            assert_eq!(append.await.base_offset.0, 0);
            durable(log).await;
            assert_eq!(read_all(log).await.len(), batch(1).len());
        }
    });
}

#[test]
fn a_directory_uses_the_open_files_that_the_others_leave_and_gives_them_back() {
    run(|reactor| async move {
        let shared = SharedResources { open_logs: Some(OpenLogs::new(4)), ..Default::default() };
        let mut managers = Vec::new();
        for data in ["/busy", "/quiet"].map(Path::new) {
            reactor.disk().create_dir_all(data).await.expect("a good disk");
            let recovered = Recovered::read(&reactor.disk(), data).await.expect("a new directory");
            let config = LogManagerConfig { open_logs_max: 2, ..manager_config() };
            let manager =
                LogManager::new(&reactor, data, Arc::new(recovered), config, shared.clone());
            begin(&manager).await;
            managers.push(manager);
        }
        let mut logs = Vec::new();
        for n in 0..6 {
            let manager = &managers[usize::from(n >= 4)];
            let dir = manager.directory().join(format!("orders-{n}"));
            let key = (TOPIC, PartitionIndex(n));
            logs.push(Log::create(manager, &dir, key, LogConfig::default()).await.expect("a log"));
        }
        for (at, log) in logs.iter().enumerate() {
            append(log, batch(1)).await;
            assert_eq!(managers[0].open_log_count(), (at + 1).min(4));
        }
        for log in &logs {
            assert_eq!(read_all(log).await.len(), batch(1).len());
        }
    });
}
