//! Measures the durable rate of a drive through the journal, written once, and as the broker
//! chooses. The load is that of four producers with Kafka's defaults: each has five requests of up
//! to 1 MiB in flight, with one batch for each log.
//!
//! Usage: `write_routes [--heuristics] DIR [SHARDS [SECONDS [LOGS ...]]]`
//!
//! `--heuristics` compares the last with runs that each lack one heuristic.

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use ringlane_batch::{
    BatchBuilder, BatchFields, Codec, LeaderEpoch, PartitionIndex, TimestampMs, TopicId,
};
use ringlane_reactor::{Queue, Reactor, ShardConfig, allowed_cpus, read_to_string, run_shards};
use ringlane_storage::{
    IoConfig, Log, LogConfig, LogManager, LogManagerConfig, Origin, SegmentWriter, WriteOnceConfig,
};

const REQUESTS_IN_FLIGHT: usize = 20;
const BATCHES_IN_REQUEST_MAX: usize = 64;
const RECORDS_IN_BATCH: usize = 15;
const RECORD_BYTES: usize = 1024;

#[derive(Clone, Copy)]
enum Route {
    Journal,
    Once,
    Auto,
}

type SwitchOff = fn(&mut WriteOnceConfig);

const HEURISTICS: [(&str, SwitchOff); 4] = [
    ("large appends bypass", |once| once.pending_bytes_min = u64::MAX),
    ("busy logs write directly", |once| once.busy_bytes_per_second = u64::MAX),
    ("one sync for many logs", |once| once.shared_sync_logs_min = usize::MAX),
    ("the direct writer", |once| once.writer = SegmentWriter::Cached),
];

#[derive(Clone)]
struct Trial {
    directory: PathBuf,
    shards: usize,
    logs: usize,
    route: Route,
    switch_off: SwitchOff,
    /// The measured time. As long again comes before it.
    duration: Duration,
}

/// What one shard did in the measured time.
#[derive(Clone, Copy, Default)]
struct Counts {
    durable_bytes: u64,
    once_bytes: u64,
    /// Of the whole process.
    device_bytes: u64,
    /// When the route of most bytes last changed, from the beginning of the load.
    last_change: Duration,
}

fn main() -> ExitCode {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    let heuristics = arguments.extract_if(.., |it| it == "--heuristics").count() > 0;
    let numbers: Option<Vec<usize>> =
        arguments.iter().skip(1).map(|text| text.parse().ok().filter(|n| *n > 0)).collect();
    let (Some(root), Some(numbers)) = (arguments.first(), numbers) else {
        eprintln!("usage: write_routes [--heuristics] DIR [SHARDS [SECONDS [LOGS ...]]]");
        return ExitCode::from(2);
    };
    let counts = numbers.get(2..).filter(|rest| !rest.is_empty()).unwrap_or(&[12, 100, 1000]);
    let trial = |logs: &usize| Trial {
        directory: Path::new(root).join(format!("write-routes-{}", std::process::id())),
        shards: numbers.first().copied().unwrap_or(1),
        logs: *logs,
        route: Route::Auto,
        switch_off: |_| (),
        duration: Duration::from_secs(numbers.get(1).map_or(8, |seconds| *seconds as u64)),
    };
    let trials: Vec<Trial> = counts.iter().map(trial).collect();
    match if heuristics { compare_heuristics(&trials) } else { compare_routes(&trials) } {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot write to {root}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn compare_routes(trials: &[Trial]) -> io::Result<()> {
    println!("MB/s, and bytes to the device for each byte of records");
    println!(
        "{:>6}{:>16}{:>16}{:>16}  written once  last change  auto / best",
        "logs", "journal", "once", "auto"
    );
    for trial in trials {
        let by = |route| measure(&Trial { route, ..trial.clone() });
        let (journal, once, auto) = (by(Route::Journal)?, by(Route::Once)?, by(Route::Auto)?);
        let cell = |counts: Counts| {
            let bytes = counts.durable_bytes as f64;
            let rate = bytes / trial.duration.as_secs_f64() / 1e6;
            format!("{rate:>10.1}{:>6.2}", counts.device_bytes as f64 / bytes)
        };
        let best = journal.durable_bytes.max(once.durable_bytes) as f64;
        println!(
            "{:>6}{}{:>12.0} %{:>11.1} s{:>14.2}",
            trial.logs,
            [journal, once, auto].map(cell).concat(),
            100.0 * auto.once_bytes as f64 / auto.durable_bytes as f64,
            auto.last_change.as_secs_f64(),
            auto.durable_bytes as f64 / best,
        );
    }
    Ok(())
}

fn compare_heuristics(trials: &[Trial]) -> io::Result<()> {
    println!("{:>6}  {:<26}rate with it / without it", "logs", "heuristic");
    for trial in trials {
        for (name, switch_off) in HEURISTICS {
            let (with, without) =
                (measure(trial)?, measure(&Trial { switch_off, ..trial.clone() }));
            let ratio = with.durable_bytes as f64 / without?.durable_bytes as f64;
            println!("{:>6}  {name:<26}{ratio:.2}", trial.logs);
        }
    }
    Ok(())
}

fn measure(trial: &Trial) -> io::Result<Counts> {
    let (sender, results) = mpsc::channel();
    let cpus = allowed_cpus().into_iter().cycle().take(trial.shards.min(trial.logs)).collect();
    let own = trial.clone();
    let ran = run_shards(&ShardConfig::on(cpus), move |reactor| {
        let (trial, sender) = (own.clone(), sender.clone());
        async move { sender.send(run_shard(reactor, trial).await?).map_err(io::Error::other) }
    });
    let directory = trial.directory.clone();
    let removed = run_shards(&ShardConfig::single(), move |reactor| {
        let directory = directory.clone();
        async move {
            reactor.disk().remove_dir_all(&directory).await?;
            reactor.disk().sync_file_system(directory.parent().expect("it was joined")).await
        }
    });
    ran.and(removed)?;
    Ok(results.try_iter().fold(Counts::default(), |sum, shard: Counts| Counts {
        durable_bytes: sum.durable_bytes + shard.durable_bytes,
        once_bytes: sum.once_bytes + shard.once_bytes,
        device_bytes: sum.device_bytes.max(shard.device_bytes),
        last_change: sum.last_change.max(shard.last_change),
    }))
}

/// Returns a manager with the broker's defaults, except for the route.
fn manager(reactor: &Reactor, trial: &Trial) -> LogManager {
    let (mut once, mut io) = (WriteOnceConfig::default(), IoConfig::MINIMAL);
    once.writer = SegmentWriter::Adaptive;
    match trial.route {
        Route::Journal => once.pending_bytes_min = u64::MAX,
        Route::Once => once.pending_bytes_min = 0,
        Route::Auto => once.follows_device = true,
    }
    (io.avoids_blocking, io.paces_commits, io.grows_journal) = (true, true, true);
    (trial.switch_off)(&mut once);
    let mut config = LogManagerConfig::default();
    config.journal.file_bytes = (config.journal.file_bytes >> trial.shards.ilog2()).max(8 << 20);
    let config = LogManagerConfig { write_once: once, io, ..config };
    LogManager::new(reactor, &trial.directory, Arc::default(), config, Default::default())
}

async fn run_shard(reactor: Reactor, trial: Trial) -> io::Result<Counts> {
    reactor.disk().create_dir_all(&trial.directory).await?;
    let (manager, mut logs) = (manager(&reactor, &trial), Vec::new());
    let (shard, shards) = (usize::from(reactor.shard().0), usize::from(reactor.shard_count()));
    for index in (shard..trial.logs).step_by(shards) {
        let path = trial.directory.join(format!("bench-{index}"));
        let key = (TopicId([1; 16]), PartitionIndex(index as i32));
        let log = Log::create(&manager, &path, key, LogConfig::default()).await;
        logs.push(log.map_err(io::Error::other)?);
    }
    manager.checkpoint_recovered_logs().await.map_err(io::Error::other)?;
    manager.open_journal().await.map_err(io::Error::other)?;
    let load = Rc::new(Load { logs, ..Load::default() });
    let start = |_| reactor.spawn(Queue::Client, load.clone().send_requests(reactor.clone()));
    let senders: Vec<_> = (0..REQUESTS_IN_FLIGHT).map(start).collect();
    let counts = || [load.durable_bytes.get(), manager.write_once_stats().bytes, device_bytes()];
    let changed = Rc::new(Cell::default());
    let watch = watch_route(reactor.clone(), manager.clone(), load.clone(), changed.clone());
    reactor.spawn(Queue::Background, watch).detach();
    reactor.sleep(trial.duration).await;
    let before = counts();
    reactor.sleep(trial.duration).await;
    let after = counts();
    load.has_ended.set(true);
    for sender in senders {
        sender.await?;
    }
    manager.close().await;
    let [durable_bytes, once_bytes, device_bytes] = [0, 1, 2].map(|at| after[at] - before[at]);
    Ok(Counts { durable_bytes, once_bytes, device_bytes, last_change: changed.get() })
}

/// Notes in `changed` when the route of most appended bytes last changed.
async fn watch_route(
    reactor: Reactor,
    manager: LogManager,
    load: Rc<Load>,
    changed: Rc<Cell<Duration>>,
) {
    let (began, mut before, mut was_once) = (reactor.now(), [0, 0], false);
    while !load.has_ended.get() {
        let now = [load.logs.iter().map(Log::size_bytes).sum(), manager.write_once_stats().bytes];
        let is_once = 2 * (now[1] - before[1]) > now[0] - before[0];
        if now[0] > before[0] && is_once != was_once {
            changed.set(reactor.now() - began);
            was_once = is_once;
        }
        before = now;
        reactor.sleep(Duration::from_millis(250)).await;
    }
}

/// What this process has caused to be written, as in proc_pid_io(5).
fn device_bytes() -> u64 {
    let text = read_to_string(Path::new("/proc/self/io")).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix("write_bytes: ")?.parse().ok()).unwrap_or(0)
}

#[derive(Default)]
struct Load {
    logs: Vec<Log>,
    next_log: Cell<usize>,
    durable_bytes: Cell<u64>,
    has_ended: Cell<bool>,
}

impl Load {
    /// Sends this shard's part of one request after another.
    async fn send_requests(self: Rc<Self>, reactor: Reactor) -> io::Result<()> {
        let mut builder = BatchBuilder::new(Codec::None);
        for _ in 0..RECORDS_IN_BATCH {
            builder.append(TimestampMs(1), None, Some(&[7; RECORD_BYTES]), &[]);
        }
        let mut batch = builder.finish(&BatchFields::default()).to_vec();
        let shards = usize::from(reactor.shard_count());
        let count = self.logs.len().min(BATCHES_IN_REQUEST_MAX.div_ceil(shards));
        while !self.has_ended.get() {
            let first = self.next_log.replace(self.next_log.get() + count);
            let mut waiting = Vec::new();
            for log in (first..first + count).map(|at| &self.logs[at % self.logs.len()]) {
                let now_ms = reactor.wall_clock_ms();
                let appended = log.append(&mut batch, LeaderEpoch(1), Origin::Client, now_ms).await;
                waiting.push((log, appended.map_err(io::Error::other)?.last_offset));
            }
            for (log, last_offset) in waiting {
                while log.durable_end().offset() <= last_offset {
                    if let Some(reason) = log.offline_reason() {
                        return Err(io::Error::other(reason));
                    }
                    log.durable_changed().await;
                }
                self.durable_bytes.set(self.durable_bytes.get() + batch.len() as u64);
            }
        }
        Ok(())
    }
}
