//! The load generator: one shard a core, each with its own producers, readers and connections. The conductor, on the first
//! shard, prepares the target, starts all at one moment, gathers what they report and decides when it is over.

mod backlog;
mod breakdown;
mod clean_up;
mod completion;
mod conduct;
mod desk;
mod drain;
mod history;
mod kept;
mod outgoing;
mod plan;
mod read;
mod remote;
mod requests;
mod route;
mod send;
mod setup;
mod shard_job;
mod steady_state;
mod streams;
mod survey;
mod tally;
mod transact;
mod worker;

use std::io;
use std::sync::mpsc;
use std::time::Duration;

use ringlane_properties::Properties;
use ringlane_reactor::{
    Instant, Mesh, Queue, Reactor, ShardConfig, ShardId, open_files_max, run_shards,
};
use serde::{Deserialize, Serialize};

use crate::brokers::{Fault, Sleeper, Window};
use crate::extras::Extras;
use crate::percentiles::Latencies;
use crate::proc::HostCpu;
use crate::scenario::Scenario;
use crate::server::Sample;
use crate::terminal::Live;
use crate::verify::Faults;
use crate::workload::Durability;

pub use breakdown::{Breakdown, Kind, Layout, Leader, Share};
pub(crate) use clean_up::remaining_topics;
pub(crate) use completion::{Completion, Ending, Totals};
pub use drain::Drain;
pub(crate) use kept::KeptTopics;
pub(crate) use plan::{Part, Role, Slot, history_topic};
pub(crate) use remote::Remote;
pub(crate) use requests::Requests;
pub(crate) use setup::{ADD_CLIENT_FILE, UNKNOWN_DRIVER, topic_settings};
pub(crate) use streams::Streams;
pub use tally::{Counts, Interval, Stage};

/// What is to be measured, where, and how it is shown meanwhile.
#[derive(Clone, Debug)]
pub struct Job {
    /// `host:port` of brokers, with commas between them, as `bootstrap.servers` has them.
    pub target: String,
    /// What is sent.
    pub scenario: Scenario,
    /// The content of the scenario's sample file, if it names one.
    pub sample: Option<Vec<u8>>,
    /// A pinned shard on each of these CPUs; one shard that is not pinned when there are none.
    pub cpus: Vec<usize>,
    /// The process that serves the target, if it is on this host.
    pub server_pid: Option<u32>,
    /// Progress on standard error.
    pub live: Live,
}

/// The optional parts of a [`Job`].
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Further settings of the scenario.
    pub extras: Extras,
    /// Kafka's client properties for TLS and SASL.
    pub client: Properties,
    /// The target's other brokers on this host. Their costs are added to those of `server_pid`.
    pub other_pids: Vec<u32>,
    /// Receives the topics of a run that was not stopped, which then does not delete them.
    pub(crate) keeper: Option<mpsc::Sender<KeptTopics>>,
    /// The topics of an earlier run of the same load. This run appends to them, and creates none.
    pub(crate) reused: Option<KeptTopics>,
}

/// Returns the addresses in a target: spaces around them and empty places do not count, as in Kafka's clients.
pub(crate) fn addresses(target: &str) -> impl Iterator<Item = &str> {
    target.split(',').map(str::trim).filter(|address| !address.is_empty())
}

/// The state of everything at one moment of the measured time.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// When.
    #[serde(with = "crate::serial::instant")]
    pub at: Instant,
    /// Records so far.
    pub counts: Counts,
    /// The server's use of its host, if it can be seen.
    pub server: Option<Sample>,
    /// The host's CPUs.
    pub host: Option<HostCpu>,
    /// The wall clock less the monotonic clock, in ms: it moves when the wall clock is set.
    pub clock_offset_ms: i64,
}

/// What came of a run. Raw: judged and told elsewhere.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measured {
    /// When the measured time began, in ms since the epoch.
    pub started_ms: i64,
    /// How long it was: shorter than the scenario's when the run was stopped.
    pub window: Duration,
    /// Records at the end.
    pub counts: Counts,
    /// What verification found.
    pub faults: Faults,
    /// Latencies over all.
    pub total: Interval,
    /// Latencies of each interval of the measured time, and of what came after it in the last. An
    /// interval is a second, or a minute in a run of over an hour.
    pub intervals: Vec<Interval>,
    /// Latencies by partition and leader.
    pub breakdown: Breakdown,
    /// What late readers found when they began.
    pub backlog: Drain,
    /// What was read of the history.
    pub history: Drain,
    /// Records that retention deleted, where that was asked for and the target tells.
    pub deleted_records: Option<u64>,
    /// At the start of the measured time, after each interval, and at its end.
    pub snapshots: Vec<Snapshot>,
    /// The busiest shard's time on a CPU over elapsed time.
    pub busiest_core: Option<f64>,
    /// Where acknowledged records are, as the target says.
    pub durability: Option<Durability>,
    /// What carries the input and output of the target's shards, where it is Ringlane.
    /// `unknown` if the user may not describe the broker.
    pub driver: Option<String>,
    /// Why it ended before its time.
    pub stopped: Option<String>,
    /// It has failed because the drive of a broker that the comparison started was full.
    #[serde(skip)]
    pub is_disk_full: bool,
    /// The first error of a producer or reader, followed by that of deleting the run's topics.
    pub first_error: Option<String>,
}

/// Messages that wait between the shards.
const MAILBOX_CAPACITY: usize = 1024;

/// Memory for receive buffers of a shard: a reader that catches up receives as fast as the network delivers.
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;
const UNREAD_BYTES_MAX: usize = 2 << 20;

/// Measures. Blocks until it is over.
///
/// # Errors
/// A sentence, when nothing was measured: the target cannot be reached or prepared, or no shard can be had.
pub fn measure(job: &Job) -> Result<Measured, String> {
    measure_with(job, &Options::default())
}

/// Like [`measure`], with options.
///
/// # Errors
/// As [`measure`].
pub(crate) fn measure_with(job: &Job, options: &Options) -> Result<Measured, String> {
    let (ensemble, outcome) = ensemble(job, options)?;
    run(ensemble, &outcome)
}

/// Like `measure_with`, while `fault` happens to the process `pid`.
pub(crate) fn measure_through(
    job: &Job,
    options: &Options,
    fault: Fault,
    pid: u32,
) -> Result<Measured, String> {
    let (mut ensemble, outcome) = ensemble(job, options)?;
    let (injector, window) = fault.schedule(pid);
    ensemble.watchers.push(window);
    let measured = run(ensemble, &outcome);
    injector.end().and(measured)
}

/// Returns the remote control of `job` as `part` of a schedule, and the call that measures it.
pub(crate) fn controlled(
    job: &Job,
    options: &Options,
    part: Part,
    role: Option<Role>,
) -> Result<(Remote, impl FnOnce() -> Result<Measured, String> + Send + use<>), String> {
    let (mut ensemble, outcome) = ensemble(job, options)?;
    let remote = Remote::new(part, role, ensemble.reports.sender(ShardId(0)));
    ensemble.remote = Some(remote.clone());
    Ok((remote, move || run(ensemble, &outcome)))
}

type Outcome = mpsc::Receiver<Result<Measured, String>>;

fn ensemble(job: &Job, options: &Options) -> Result<(Ensemble, Outcome), String> {
    let shards = u16::try_from(job.cpus.len().max(1)).map_err(|_| "too many CPUs".to_owned())?;
    let (mut ensemble, outcome) = Ensemble::new(job.clone(), shards);
    ensemble.open_files_max = open_files_max();
    Ok((ensemble.with_options(options.clone()), outcome))
}

fn run(mut ensemble: Ensemble, outcome: &Outcome) -> Result<Measured, String> {
    let job = &ensemble.job;
    let mut config = match job.cpus.is_empty() {
        true => ShardConfig::single(),
        false => ShardConfig::on(job.cpus.clone()),
    };
    config.gives_way = true;
    config.receive_buffer_bytes = RECEIVE_BUFFER_BYTES;
    config.unread_bytes_max = UNREAD_BYTES_MAX;
    let (sleeper, window) = Sleeper::start();
    ensemble.watchers.push(window);
    let ended = run_shards(&config, move |reactor| ensemble.clone().run_shard(reactor));
    let pauses = sleeper.end();
    ended.map_err(|error| format!("the load generator cannot run: {error}"))?;
    let none = Err("the load generator ended without a result".into());
    let mut measured = outcome.try_recv().unwrap_or(none)?;
    measured.add_pauses(pauses);
    Ok(measured)
}

impl Measured {
    /// Takes in how late each moment was, second by second.
    fn add_pauses(&mut self, seconds: Vec<Latencies>) {
        let grows = "a histogram that resizes takes any other";
        let last = self.intervals.len().saturating_sub(1);
        for (second, pauses) in seconds.iter().enumerate() {
            self.total.pauses.add(pauses).expect(grows);
            // What is left of the last second is part of the last interval, as with latencies.
            if let Some(interval) = self.intervals.get_mut(second.min(last)) {
                interval.pauses.add(pauses).expect(grows);
            }
        }
    }
}

/// The shards of a generator, to be run by whatever has reactors for them.
#[derive(Clone)]
pub struct Ensemble {
    job: Job,
    options: Options,
    orders: Mesh<worker::Order>,
    reports: Mesh<(u16, worker::Report)>,
    outcome: mpsc::Sender<Result<Measured, String>>,
    /// Are told the measured time; none in the simulation, where the machine does not pause.
    watchers: Vec<mpsc::Sender<Window>>,
    remote: Option<Remote>,
    /// The process's limit, which does not apply in the simulation.
    open_files_max: u64,
}

impl Ensemble {
    /// So many shards that carry out `job`; the first of them sends what comes of it.
    pub fn new(job: Job, shards: u16) -> (Self, mpsc::Receiver<Result<Measured, String>>) {
        let orders = Mesh::new(shards, MAILBOX_CAPACITY);
        let reports = Mesh::new(1, MAILBOX_CAPACITY);
        let (sender, outcome) = mpsc::channel();
        let options = Options::default();
        (
            Self {
                job,
                options,
                orders,
                reports,
                outcome: sender,
                watchers: Vec::new(),
                remote: None,
                open_files_max: u64::MAX,
            },
            outcome,
        )
    }

    /// Sets the job's options.
    #[must_use]
    pub fn with_options(self, options: Options) -> Self {
        Self { options, ..self }
    }

    /// Runs the part of the reactor's shard.
    ///
    /// # Errors
    /// The client properties are invalid. Other failures are reported in the outcome.
    pub async fn run_shard(self, reactor: Reactor) -> io::Result<()> {
        let Self { job, options, orders, reports, outcome, watchers, remote, open_files_max } =
            self;
        let mut job = shard_job::ShardJob::new(&reactor, job, options).await?;
        job.open_files_max = open_files_max;
        job.part = remote.as_ref().map(|remote| remote.part);
        job.role = remote.as_ref().and_then(|remote| remote.role);
        let (shard, first) = (reactor.shard(), ShardId(0));
        let to_conductor = reports.sender(first);
        let worker =
            worker::run(job.clone(), reactor.clone(), orders.mailbox(shard), to_conductor.clone());
        if shard != first {
            return worker.await;
        }
        let worker = reactor.spawn(Queue::Client, worker);
        let shards = (0..reactor.shard_count()).map(|shard| orders.sender(ShardId(shard)));
        let inbox = reports.mailbox(first);
        let orders = shards.collect();
        let measured =
            conduct::run(&job, &reactor, inbox, to_conductor, orders, watchers, remote).await;
        let _ = outcome.send(measured);
        worker.await
    }
}
