//! Tests a partition that leaves the broker and returns, again and again, to any shard. The process
//! may crash at any moment. The partition's log never gets a record of an earlier life, and loses
//! none of its own.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crate::common::*;
use ringlane_batch::{PartitionIndex, batches};
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_reactor::{Queue, Reactor, Rng};
use ringlane_storage::{
    Handover, Log, LogConfig, LogDirectory, LogManager, NewLog, PartitionDirectory, Recovered,
    replay, replay_salvaged,
};

const DATA: &str = "/data";
const SEEDS: u64 = 150;
const PROCESSES: usize = 6;
const SHARDS: u16 = 2;
const STEPS: usize = 40;
/// A crash comes at one of this many operations of a process.
const CUT_MAX: u64 = 120;
/// The records of a life are numbered from a multiple of this.
const LIFE: i64 = 1000;
/// Enough logs to be created together.
const TOGETHER: i32 = 16;

/// What the processes told of the log.
#[derive(Clone, Copy, Debug, Default)]
struct Acknowledged {
    life: i64,
    /// How many records of this life are durable.
    durable: i64,
    /// The log is being deleted, or created anew.
    is_changing: bool,
}

/// A process with a manager for each shard.
struct Process {
    reactor: Reactor,
    _directory: LogDirectory,
    managers: Vec<LogManager>,
    told: Rc<Cell<Acknowledged>>,
    config: Rc<LogConfig>,
    rng: Rng,
    changes_shards: bool,
}

impl Process {
    /// Replays the journals. No log is open yet.
    async fn start(
        reactors: Vec<Reactor>,
        told: Rc<Cell<Acknowledged>>,
        rng: Rng,
    ) -> (Self, Arc<Recovered>) {
        let (data, disk) = (Path::new(DATA), reactors[0].disk());
        let directory = LogDirectory::open(&reactors[0], data, 1, None).await.expect("its own");
        let mut partitions = directory.partitions().await.expect("a good disk");
        let is_unfinished = |partition: &mut PartitionDirectory| partition.topic_id.is_none();
        for unfinished in partitions.extract_if(.., is_unfinished) {
            directory.remove(&unfinished.path).await.expect("a good disk");
        }
        let mut recovered = Recovered::read(&disk, data).await.expect("whole checkpoints");
        for journal in recovered.journals_for(0, 1, false) {
            let shard = &reactors[usize::from(journal % SHARDS)];
            let replayed = replay(shard, data, &recovered, &partitions, journal, 3).await;
            recovered.merge(replayed.expect("a good disk"));
        }
        replay_salvaged(&disk, &mut recovered, &partitions).await.expect("whole files");
        let recovered = Arc::new(recovered);
        let manager = |reactor| {
            LogManager::new(reactor, data, recovered.clone(), manager_config(), Default::default())
        };
        let managers = reactors.iter().map(manager).collect();
        let (reactor, _directory) = (reactors[0].clone(), directory);
        let config = Rc::new(small());
        (
            Self { reactor, _directory, managers, told, config, rng, changes_shards: false },
            recovered,
        )
    }

    /// Opens the log and compares it with what was told, or has it return at once.
    async fn take_up(&mut self) -> Log {
        let told = self.told.get();
        if names(&self.reactor, Path::new(DATA)).await.iter().any(|name| name == "orders-0") {
            let (manager, leaves) = (self.draw_manager(), self.rng.one_in(2));
            match Log::open(&manager, &dir(), KEY, self.config.clone()).await {
                Ok((log, _)) if !leaves => {
                    self.told.set(check(&log, told).await);
                    return log;
                }
                Ok((log, _)) => return self.leave_and_return(log).await,
                // A checkpoint may have forgotten it before its directory was gone.
                Err(error) => assert!(told.is_changing, "{error}: {told:?}"),
            }
            Log::delete_unopened(&manager, &dir(), KEY).await.expect("a good disk");
        } else {
            assert!(told.is_changing || told.life == 0, "the log is gone: {told:?}");
        }
        self.begin_life().await
    }

    async fn begin(&self, recovered: &Recovered) {
        for manager in &self.managers {
            manager.checkpoint_recovered_logs().await.expect("a good disk");
        }
        for manager in &self.managers {
            manager.open_journal().await.expect("a good disk");
        }
        let disk = self.reactor.disk();
        recovered.remove_salvaged(&disk, &[].into()).await.expect("a good disk");
        self.turn().await;
        self.told.set(Acknowledged { is_changing: false, ..self.told.get() });
    }

    /// Appends to the log, and has it leave and return.
    async fn work(&mut self, mut log: Log) {
        for _ in 0..STEPS {
            for _ in 0..self.rng.below(20) {
                let number = self.told.get().life * LIFE + log.log_end().0;
                append(&log, batch(number)).await;
            }
            if self.rng.one_in(2) {
                match self.config.durable {
                    true => durable(&log).await,
                    false => log.checkpoint().await.expect("a good disk"),
                }
                self.turn().await;
                self.told.set(Acknowledged { durable: log.log_end().0, ..self.told.get() });
            }
            while self.changes_shards && self.rng.one_in(2) {
                log = self.hand_over(log).await;
            }
            if self.rng.one_in(3) {
                log = self.leave_and_return(log).await;
            }
        }
    }

    async fn hand_over(&mut self, log: Log) -> Log {
        let handover = Handover::release(&log).await.expect("a good disk");
        let adopted = handover.adopt(&self.draw_manager(), self.config.clone()).await;
        let adopted = adopted.expect("a good disk");
        assert_eq!(adopted.log_end(), log.log_end());
        Handover::complete(&log).await;
        adopted
    }

    async fn leave_and_return(&mut self, log: Log) -> Log {
        self.told.set(Acknowledged { is_changing: true, ..self.told.get() });
        log.delete().await.expect("a good disk");
        self.begin_life().await
    }

    /// Creates the log on any shard, alone or together with others.
    async fn begin_life(&mut self) -> Log {
        let life = self.told.get().life + 1;
        self.told.set(Acknowledged { is_changing: true, ..self.told.get() });
        let new = |n: i32| {
            let partition = if n == 0 { 0 } else { life as i32 * TOGETHER + n };
            let directory = Path::new(DATA).join(format!("orders-{partition}"));
            let key = (TOPIC, PartitionIndex(partition));
            NewLog { directory, key, config: self.config.clone() }
        };
        let count = if self.rng.one_in(3) { TOGETHER } else { 1 };
        let new = (0..count).map(new).collect();
        let created = Log::create_all(&self.draw_manager(), new).await;
        let log = created.into_iter().next().expect("as many as new ones");
        self.turn().await;
        self.told.set(Acknowledged { life, durable: 0, is_changing: false });
        log.expect("a good disk")
    }

    fn draw_manager(&mut self) -> LogManager {
        self.managers[self.rng.below(u64::from(SHARDS)) as usize].clone()
    }

    /// Lets the other tasks run. A process that crashed does not return from here.
    async fn turn(&self) {
        self.reactor.yield_now().await;
    }
}

/// Checks that the log has the records of its last life, and no others.
async fn check(log: &Log, told: Acknowledged) -> Acknowledged {
    let end = log.log_end().0;
    assert!(end >= told.durable || told.is_changing, "it ends at {end}: {told:?}");
    let bytes = read_all(log).await;
    let found = batches(&bytes).map(|batch| batch.expect("whole").max_timestamp().0);
    let own: Vec<i64> = (0..end).map(|n| told.life * LIFE + n).collect();
    assert_eq!(found.collect::<Vec<_>>(), own, "{told:?}");
    // An empty log may be a new one.
    let life = told.life + i64::from(end == 0);
    // A killed process may have left a new log's name in the page cache, until the startup's sync.
    let is_changing = told.is_changing && end == 0;
    Acknowledged { life, durable: told.durable.min(end), is_changing }
}

#[test]
fn a_log_that_returns_has_nothing_of_its_earlier_lives() {
    crash_repeatedly(SEEDS, false);
}

#[test]
fn a_log_that_changes_shards_survives_a_crash_at_any_step() {
    crash_repeatedly(SEEDS / 5, true);
}

fn crash_repeatedly(seed_count: u64, changes_shards: bool) {
    each_seed("returning", seeds(seed_count), |seed| {
        let (mut simulation, host) = world(Options::seed(seed));
        let (told, mut rng) =
            (Rc::new(Cell::new(Acknowledged::default())), Rng::new(seed ^ 0x1eaf));
        for process in 1..=PROCESSES {
            let kind = if rng.one_in(2) { CrashKind::Process } else { CrashKind::Power };
            let cut = if process < PROCESSES { rng.below(CUT_MAX) } else { u64::MAX / 2 };
            simulation.crash_at(host, cut, kind);
            let (told, own_rng) = (told.clone(), Rng::new(rng.next_u64()));
            let ended = boot(&mut simulation, host, SHARDS, move |reactors| async move {
                let (mut process, recovered) = Process::start(reactors, told, own_rng).await;
                process.config = LogConfig { durable: seed % 3 > 0, ..small() }.into();
                process.changes_shards = changes_shards;
                let log = process.take_up().await;
                process.begin(&recovered).await;
                process.work(log).await;
            });
            assert!(ended.is_some() || process < PROCESSES, "nothing interrupts the last one");
            simulation.crash(host, kind);
        }
    });
}

/// A round has planned the record of the old log when that is deleted. It ends when the new one is
/// there.
#[test]
fn a_round_that_began_before_says_nothing_of_the_new_log() {
    each_seed("returning", seeds(300), |seed| {
        let (mut simulation, host) = world(Options::seed(seed));
        let slow = DiskFaults { slow_one_in: 12, ..DiskFaults::default() };
        simulation.set_disk_faults(host, slow);
        simulation.block_on(host, move |reactor| async move {
            let manager = manager(&reactor).await;
            let log = Log::create(&manager, &dir(), KEY, small()).await.expect("a new log");
            begin(&manager).await;
            for n in 0..5 {
                append(&log, batch(n)).await;
            }
            let rounds = manager.clone();
            let round = reactor.spawn(Queue::Background, async move { rounds.checkpoint().await });
            reactor.sleep(Duration::from_micros(seed % 50 * 10)).await;
            log.delete().await.expect("a good disk");
            let log = Log::create(&manager, &dir(), KEY, small()).await.expect("a new log");
            round.await.expect("a good disk");
            append(&log, batch(7)).await;
            durable(&log).await;
        });
        simulation.crash(host, CrashKind::Process);
        simulation.block_on(host, |reactor| async move {
            let log = open(&reactor, small()).await;
            assert_eq!(read_all(&log).await.len(), batch(7).len());
        });
    });
}

#[test]
fn only_a_log_that_vanished_has_unplaced_entries() {
    for (seed, is_deleted) in (0..10).flat_map(|seed| [(seed, true), (seed, false)]) {
        let (mut simulation, host) = world(Options::seed(seed));
        simulation.create_dir(host, "/data").expect("an empty disk");
        simulation.block_on(host, move |reactor| async move {
            let log = create(&reactor, small()).await;
            append(&log, batch(1)).await;
            durable(&log).await;
            if is_deleted {
                log.delete().await.expect("a good disk");
            }
        });
        simulation.crash(host, CrashKind::Power);
        let unplaced = simulation.block_on(host, |reactor| async move {
            let data = Path::new(DATA);
            let mut recovered = Recovered::read(&reactor.disk(), data).await.expect("a good disk");
            let replayed = replay(&reactor, data, &recovered, &[], 0, 3).await;
            recovered.merge(replayed.expect("a good disk"));
            recovered.unplaced().count()
        });
        assert_eq!(unplaced, usize::from(!is_deleted), "seed {seed}");
    }
}

/// The startup drops the record of a log that no shard opens.
#[test]
fn a_log_that_is_opened_after_the_startup_survives_a_crash() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let log = create(&reactor, small()).await;
        append(&log, batch(1)).await;
        log.close().await.expect("a good disk");
    });
    simulation.crash(host, CrashKind::Process);
    simulation.block_on(host, |reactor| async move {
        let manager = manager(&reactor).await;
        begin(&manager).await;
        let (log, _) = Log::open(&manager, &dir(), KEY, small()).await.expect("a good disk");
        append(&log, batch(2)).await;
        durable(&log).await;
    });
    simulation.crash(host, CrashKind::Power);
    simulation.block_on(host, |reactor| async move {
        assert_eq!(open(&reactor, small()).await.log_end().0, 2);
    });
}
