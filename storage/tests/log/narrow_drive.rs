//! Loads in an open loop on a drive that lacks bandwidth or IOPS: which route they take, and how
//! long they wait.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_reactor::sim::{HostId, Options, Simulation};
use ringlane_reactor::{Queue, Reactor};
use ringlane_storage::{
    IoConfig, Log, LogConfig, LogManager, LogManagerConfig, Origin, SegmentWriter, WriteOnceConfig,
};

use crate::common::{EPOCH, KEY, batch_of, begin, world};

const BANDWIDTH: u64 = 4_000_000;
const BATCH_BYTES: usize = 30_000;
const MANY_IOPS: u64 = 100_000;
/// A few batches in a row take the drive this long.
const FLAT: Duration = Duration::from_millis(100);

struct Drive {
    simulation: Simulation,
    host: HostId,
    manager: LogManager,
    logs: Vec<Log>,
    batch_bytes: usize,
}

/// What the batches of a load have met.
#[derive(Debug)]
struct Outcome {
    slowest: Duration,
    p99: Duration,
    percent_written_once: u64,
}

impl Drive {
    fn new(logs: i32) -> Self {
        Self::with(logs, true)
    }

    fn with(logs: i32, follows_device: bool) -> Self {
        let (mut simulation, host) = world(Options::seed(1));
        let (manager, logs) =
            simulation.block_on(host, move |reactor| create(reactor, logs, follows_device));
        simulation.narrow_disk(host, BANDWIDTH, MANY_IOPS);
        Self { simulation, host, manager, logs, batch_bytes: BATCH_BYTES }
    }

    /// Appends `percent` of [`BANDWIDTH`] to the logs in turn, and waits until that is durable.
    fn load(&mut self, percent: u64, seconds: u64) -> Outcome {
        let (logs, batch) = (self.logs.clone(), batch_of(&[1], self.batch_bytes, None));
        let count = seconds * BANDWIDTH * percent / 100 / batch.len() as u64;
        let (bytes, before) = (count * batch.len() as u64, self.manager.write_once_stats().bytes);
        let mut waits = self.simulation.block_on(self.host, move |reactor| async move {
            let (mut tasks, mut waits) = (Vec::new(), Vec::new());
            for log in logs.iter().cycle().take(count as usize) {
                tasks.push(reactor.spawn(Queue::Client, commit(log.clone(), batch.clone())));
                reactor.sleep(Duration::from_secs(seconds) / count as u32).await;
            }
            for task in tasks {
                waits.push(task.await);
            }
            waits
        });
        waits.sort();
        Outcome {
            slowest: waits[waits.len() - 1],
            p99: waits[waits.len() * 99 / 100],
            percent_written_once: 100 * (self.manager.write_once_stats().bytes - before) / bytes,
        }
    }
}

pub(crate) async fn create(
    reactor: Reactor,
    count: i32,
    follows_device: bool,
) -> (LogManager, Vec<Log>) {
    let (mut once, mut io, data) = (WriteOnceConfig::default(), IoConfig::MINIMAL, Path::new("/"));
    (once.follows_device, once.writer) = (follows_device, SegmentWriter::Adaptive);
    (io.avoids_blocking, io.paces_commits, io.keeps_journal_sparse) = (true, true, true);
    let mut config = LogManagerConfig::default();
    config.journal.file_bytes = 4 << 20;
    let config = LogManagerConfig { write_once: once, io, ..config };
    let manager = LogManager::new(&reactor, data, Arc::default(), config, Default::default());
    let mut logs = Vec::new();
    for index in 0..count {
        let (dir, key) = (data.join(format!("orders-{index}")), (KEY.0, PartitionIndex(index)));
        let config = LogConfig { segment_bytes: 2 << 20, ..LogConfig::default() };
        logs.push(Log::create(&manager, &dir, key, config).await.unwrap());
    }
    begin(&manager).await;
    (manager, logs)
}

/// Returns how long it takes until `batch` is durable.
pub(crate) async fn commit(log: Log, mut batch: Vec<u8>) -> Duration {
    let reactor = Reactor::current();
    let began = reactor.now();
    let appended = log.append(&mut batch, EPOCH, Origin::Client, reactor.wall_clock_ms()).await;
    let last = appended.unwrap().last_offset;
    while log.durable_end().offset() <= last {
        log.durable_changed().await;
    }
    reactor.now() - began
}

#[test]
fn a_steady_load_of_two_thirds_of_the_drive_never_returns_to_the_journal() {
    let mut drive = Drive::new(4);
    let first = drive.load(65, 3);
    assert!(first.slowest < 5 * FLAT, "{first:?}");
    let later = drive.load(65, 30);
    assert!(later.slowest < FLAT && later.percent_written_once == 100, "{later:?}");
}

#[test]
fn an_alternating_load_leaves_the_journal_before_a_queue_stands() {
    let mut drive = Drive::new(4);
    drive.load(80, 4);
    for _ in 0..3 {
        drive.load(20, 3);
        let (low, high) = (drive.load(20, 2), drive.load(80, 3));
        assert!(low.percent_written_once == 0 && low.slowest < FLAT, "{low:?}");
        assert!(high.percent_written_once > 90 && high.slowest < 2 * FLAT, "{high:?}");
    }
}

#[test]
fn a_load_that_the_journal_has_carried_returns_to_it_after_a_slow_period() {
    let mut drive = Drive::new(4);
    let before = drive.load(20, 6);
    assert!(before.percent_written_once == 0 && before.slowest < FLAT, "{before:?}");
    drive.simulation.narrow_disk(drive.host, BANDWIDTH / 4, MANY_IOPS);
    assert!(drive.load(20, 2).percent_written_once > 0);
    drive.simulation.narrow_disk(drive.host, BANDWIDTH, MANY_IOPS);
    drive.load(20, 4);
    assert_eq!(drive.load(35, 5).percent_written_once, 0, "a higher load fits, too");
}

#[test]
fn a_drive_that_lacks_iops_keeps_the_journal() {
    let [chosen, fixed] = [true, false].map(|follows_device| {
        let mut drive = Drive { batch_bytes: 6000, ..Drive::with(100, follows_device) };
        drive.simulation.narrow_disk(drive.host, 100 * BANDWIDTH, 150);
        drive.manager.device().assume_bandwidth(100 * BANDWIDTH);
        drive.load(16, 50);
        drive.load(16, 20)
    });
    assert!(chosen.percent_written_once < 5, "{chosen:?}");
    assert!(chosen.p99 < fixed.p99 * 3 / 2, "{chosen:?}, and with only the journal {fixed:?}");
}

#[test]
fn no_share_of_a_drive_whose_limit_is_known_builds_a_queue() {
    let mut drive = Drive::new(12);
    drive.load(80, 4);
    for percent in [30, 50, 65, 80] {
        drive.simulation.run_for(Duration::from_secs(40));
        let outcome = drive.load(percent, 8);
        assert!(outcome.slowest < 2 * FLAT, "{percent} %: {outcome:?}");
    }
}
