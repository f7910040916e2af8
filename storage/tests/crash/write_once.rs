//! Loads under which logs switch between the journal and their segments all the time, and a disk
//! whose writes and syncs fail under such a load.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_storage::{IoConfig, LogConfig, SegmentWriter, WriteOnceConfig, WriteOnceStats};

use crate::common::{each_seed, seeds};
use crate::process::Process;
use crate::roles::Role;
use crate::world::{Life, World};

/// Batches span up to four blocks then, and the largest still fits the journal.
const SCALE: u64 = 14;

/// The size of a run's records, and how they are written. The default never bypasses the journal.
#[derive(Clone)]
pub(crate) struct Load {
    pub(crate) config: WriteOnceConfig,
    pub(crate) io: IoConfig,
    /// Multiplies the sizes of values and segments.
    pub(crate) scale: u64,
    /// Whether the run had a sync entry, and a direct write.
    reached: Rc<Cell<(bool, bool)>>,
}

impl Default for Load {
    fn default() -> Self {
        let (config, io) = (WriteOnceConfig::default(), IoConfig::MINIMAL);
        Self { config, io, scale: 1, reached: Rc::default() }
    }
}

impl Load {
    fn draw(seed: u64) -> Self {
        use SegmentWriter::{Adaptive, Cached, Direct};
        let (mut rng, mut config) = (Rng::new(seed ^ 0x0ce), WriteOnceConfig::default());
        config.writer = [Direct, Cached, Direct, Adaptive][seed as usize % 4];
        config.pending_bytes_min = rng.below(5000);
        config.pending_bytes_max = 4000 + rng.below(40_000);
        config.direct_memory_bytes = 16_000 + rng.below(80_000);
        config.direct_write_bytes = 4096 << rng.below(2);
        config.busy_bytes_per_second = [0, 10_000, u64::MAX][rng.below(3) as usize];
        config.shared_sync_logs_min = 1 + rng.below(3) as usize;
        config.follows_device = true;
        if rng.one_in(4) {
            // The larger batches do not fit the queue, and go through the page cache.
            config.direct_memory_bytes /= 6;
        }
        if config.busy_bytes_per_second == 0 {
            // More batches are both journaled and queued.
            config.pending_bytes_min *= 3;
        }
        Self { config, scale: SCALE, ..Self::default() }
    }

    /// Returns this load with a broker's use of the device. Its sizes shrink as the journal's have.
    pub(crate) fn on_broker(self, seed: u64) -> Self {
        let (mut rng, mut io) = (Rng::new(seed ^ 0xb20c), IoConfig::default());
        (io.reserve_bytes, io.journal_files_max) = (4 << 10, 6);
        io.checkpoint_base_bytes = 1 + rng.below(200);
        // As in a directory that is not the shard's home.
        io.defers_journal = rng.one_in(3);
        io.erase_interval = Some(std::time::Duration::from_millis(5 << rng.below(8)));
        Self { io, ..self }
    }

    pub(crate) fn scaled(&self, config: LogConfig) -> LogConfig {
        let segment_bytes = config.segment_bytes * self.scale;
        let retention_bytes = (config.retention_bytes * self.scale as i64).max(-1);
        LogConfig { segment_bytes, retention_bytes, ..config }
    }

    pub(crate) fn note(&self, stats: WriteOnceStats) {
        let (synced, direct) = self.reached.get();
        self.reached.set((synced || stats.syncs > 0, direct || stats.direct_bytes > 0));
    }
}

/// Calls `run` with the load of each seed, and checks that enough runs reach both writers.
pub(crate) fn each_load(seeds: Range<u64>, run: impl Fn(u64, Load)) {
    let (count, synced, direct) = (seeds.end - seeds.start, Cell::new(0), Cell::new(0));
    each_seed("crash", seeds, |seed| {
        let load = Load::draw(seed);
        run(seed, load.clone());
        synced.set(synced.get() + u64::from(load.reached.get().0));
        direct.set(direct.get() + u64::from(load.reached.get().1));
    });
    assert!(synced.get() >= count / 2, "{synced:?} of {count} runs had a sync entry");
    assert!(direct.get() >= count / 4, "{direct:?} of {count} runs had a direct write");
}

/// Calls `run` with a broker's use of the device: for each seed with small batches, and with the
/// load of [`each_load`].
pub(crate) fn each_broker_load(seeds: Range<u64>, run: impl Fn(u64, Load)) {
    each_seed("crash", seeds.clone(), |seed| run(seed, Load::default().on_broker(seed)));
    each_load(seeds, |seed, load| run(seed, load.on_broker(seed)));
}

/// Appends until a log is offline, and lets the checkpoint run that follows that.
async fn append_until_failure(process: &mut Process) {
    for _ in 0..60 {
        let number = process.rng.below(3) as usize;
        if process.try_append(number).await.is_err() {
            break;
        }
        if process.rng.one_in(4) {
            process.pass_time().await;
        }
        (0..3).for_each(|number| process.look(number));
    }
    process.pass_time().await;
}

/// After a failed sync, the next process finds pages in the cache that the disk does not have.
fn fail_syncs(seed: u64, load: Load) {
    let mut world = World::new(Options::seed(seed), vec![Role::Kept; 3], 8);
    world.load = load;
    let mut process = world.boot(1, seed, Process::start).expect("nothing interrupts it");
    let faults = DiskFaults { sync_error_one_in: 20, ..DiskFaults::default() };
    world.simulation.set_disk_faults(world.host, faults);
    let work = move |_| async move { append_until_failure(&mut process).await };
    world.simulation.block_on(world.host, work);
    world.simulation.crash(world.host, CrashKind::Process);
    world.simulation.set_disk_faults(world.host, DiskFaults::default());
    world.live(Life { seed, shards: 1, steps: 5, closes: false, kind: CrashKind::Power }, None);
    world.finish(1);
}

#[test]
fn a_failed_sync_takes_nothing_that_was_acknowledged_before_or_after_the_restart() {
    each_load(seeds(80), fail_syncs);
}

#[test]
fn a_failed_sync_takes_nothing_from_a_broker() {
    each_broker_load(seeds(40), fail_syncs);
}
