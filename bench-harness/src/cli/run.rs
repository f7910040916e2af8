//! `ringlane-bench run`: one scenario against one target.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use ringlane_reactor::resolve;

use super::agent::Agents;
use super::failure::Failure;
use super::host::{check_cpus, read_client};
use super::producer;
use super::scenario::{Load, complete};
use crate::agents::{Fleet, Outcome};
use crate::brokers::{is_local, listening_pid, log_directories, read_file, remove_files};
use crate::cores::Cores;
use crate::generator::{Job, Options, addresses};
use crate::host::HostFacts;
use crate::output;
use crate::page::watch::{self, watch};
use crate::page::{run_page, run_png};
use crate::report::{Colors, report};
use crate::result::RunResult;
use crate::scenario::Scenario;
use crate::settings::Settings;
use crate::terminal::Live;
use crate::units::Rate;

/// Measure one target with one scenario.
///
/// The result is a directory: `index.html`, a self-contained page, `result.json` with every figure,
/// `result.csv`, `intervals.csv` (second by second), `produce.hlog`, `end-to-end.hlog` and
/// `fetch.hlog` (HDR interval logs, version 2, in ns; with transactions also `commit.hlog`),
/// `machine.hlog` with the machine's own pauses, and `scenario.toml`, which repeats the run.
///
/// A run of over a minute rewrites `index.html` and `progress.csv` as it goes, with its rate and
/// p99 over time.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane-bench run --target 127.0.0.1:9092 --rate 1000 --record-size 1KiB --partitions 4 --warm-up 3s --duration 15s --out steady
  ringlane-bench run --target 127.0.0.1:9092 --rate 50k --arrival poisson --linger 5ms --cpus 2,3 --out random
  ringlane-bench run --target 127.0.0.1:9092 --arrival bursts:500 --durability page-cache --out bursts
  ringlane-bench run --target 127.0.0.1:9092 --rate max --batch-size 128KiB --linger 5ms --out flat-out
  ringlane-bench run --target 127.0.0.1:9092 --rate 5000 --linger 5ms --transaction-duration 100ms --out transactions
  ringlane-bench run --target 127.0.0.1:9092 --scenario steady/scenario.toml --out again
  ringlane-bench run --target 127.0.0.1:9092 --replicas 3 --workload workload.yaml --out replicated
  ringlane-bench run --target localhost:9092 --command-config admin.properties --out secured
  ringlane-bench run --agents a:7000,b:7000 --token-file token --target r1:9092 --rate 2M --out hosts

Reading the table (p99 is the latency that 99 % of the records stayed below):
  produce      from a record's scheduled send time to its acknowledgement
  end to end   from a record's scheduled send time until a reader has it
  fetch        how long a reader waited for a response with records, from its request or,
               if later, from the scheduled send time of the first record
  commit       from a transaction's scheduled commit time until it was committed
  own lag      how late the load generator itself was
  machine      how long the whole machine paused")]
pub(super) struct Run {
    #[command(flatten)]
    target: Target,
}

/// What is measured, from where, and where the result goes.
#[derive(Args)]
pub(super) struct Target {
    /// The bootstrap servers of the cluster to measure. The other brokers are discovered from the
    /// first one that responds.
    #[arg(long, value_name = "HOST:PORT,...")]
    target: String,
    /// Kafka client properties for TLS and SASL: security.protocol, ssl.* and sasl.*.
    ///
    /// acks, batch.size, buffer.memory, compression.type, enable.idempotence and linger.ms apply
    /// where no flag or scenario sets them. A note names the properties that are ignored.
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// The directory for the result. An earlier result in it is replaced.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Run the generator on these CPUs, with one pinned thread on each.
    ///
    /// By default there is one thread for each physical core, but no more than --producers. If a
    /// broker runs on this host, the first half of the cores is left to it. A single default thread
    /// is not pinned.
    #[arg(long, value_name = "LIST", value_delimiter = ',', conflicts_with = "agents")]
    cpus: Vec<usize>,
    /// The broker's process ID, for sampling its CPU and memory use. A broker on this host is found
    /// by its port.
    ///
    /// Without this flag, the resource use of all local brokers in --target is summed. It is not
    /// reported if the cluster has other brokers too.
    #[arg(long, value_name = "PID", conflicts_with_all = ["agents", "broker_agents"])]
    server_pid: Option<u32>,
    #[command(flatten)]
    agents: Agents,
    /// The agents connect with the file that they were given as `--command-config NAME=FILE`.
    #[arg(long, value_name = "NAME", requires = "agents")]
    agent_config: Option<String>,
    /// The agents on the brokers' hosts. Their CPU, memory and disk figures are summed.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', requires = "token_file")]
    broker_agents: Vec<String>,
    /// Print the result as JSON on standard output, instead of a table.
    #[arg(long)]
    pub(super) json: bool,
    /// Also write the result page's latency curves to `curves.png`, for a README.
    #[arg(long, value_parser = super::png_flag)]
    pub(super) png: bool,
    /// Print only errors on standard error.
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    load: Load,
}

/// The name of a picture of the page's curves.
pub(super) const PICTURE: &str = "curves.png";

/// A job with all that belongs to it.
pub(super) struct Setup {
    pub(super) job: Job,
    pub(super) options: Options,
    pub(super) fleet: Fleet,
    /// The directory for the result, which holds the scenario.
    pub(super) out: PathBuf,
    /// How many of the brokers' processes were found by their ports.
    found_processes: usize,
}

impl Setup {
    pub(super) fn measure(&self) -> Result<(RunResult, Outcome), Failure> {
        let Self { job, options, fleet, out, found_processes } = self;
        let host = fleet.broker_host().unwrap_or_else(|| HostFacts::read(out));
        let outcome = fleet.measure(job, options).map_err(Failure::Failed)?;
        let mut result = outcome.result(&job.target, (job, options), host);
        result.drop_partial_costs(*found_processes, outcome.measured.breakdown.layout().brokers());
        Ok((result, outcome))
    }
}

impl Target {
    /// The generator's CPUs on this host. None stands for one thread that is not pinned.
    fn cpus(&self, producers: Option<u32>) -> Result<Vec<usize>, Failure> {
        if !self.cpus.is_empty() || self.agents.has_loaders() {
            return check_cpus(self.cpus.clone());
        }
        let mut cpus = Cores::of_this_host().generator_threads(is_on_this_host(&self.target));
        cpus.truncate(producers.map_or(usize::MAX, |producers| producers as usize));
        Ok(if cpus.len() > 1 { cpus } else { Vec::new() })
    }

    fn fleet(&self) -> Result<Fleet, Failure> {
        let mut fleet = self.agents.fleet()?;
        if let Some(name) = &self.agent_config {
            if let Some(agent) = fleet.loader_without_client(name) {
                return Err(Failure::Usage(format!(
                    "--agent-config: start agent {agent} with --command-config {name}=FILE"
                )));
            }
            fleet = fleet.for_cluster(name);
        }
        self.agents.with_brokers(fleet, &self.broker_agents)
    }

    /// `seek_from` replaces the rate of a workload that asks for the highest sustainable one.
    pub(super) fn setup(&self, seek_from: Rate) -> Result<Setup, Failure> {
        let mut file = self.load.read(Settings::default(), self.quiet)?;
        if file.seeks_rate {
            file.settings.rate = Some(seek_from);
        }
        self.agents.refuse_client(self.command_config.is_some())?;
        let client = read_client(self.command_config.as_deref())?;
        file.settings = producer::apply(file.settings, &client)?;
        let fleet = self.fleet()?;
        let cpus = self.cpus(file.settings.producers)?;
        let settings = file.settings.or(fleet.default_load(cpus.len()));
        let (extras, scenario) = (file.extras, complete(settings, &file.extras)?);
        fleet.check(&scenario, &extras).map_err(Failure::Usage)?;
        let server_pid = self.server_pid.or_else(|| pid_of(&self.target));
        let mut options = Options { extras, client, ..Options::default() };
        if self.server_pid.is_none() {
            let pids: BTreeSet<u32> = addresses(&self.target).filter_map(pid_of).collect();
            options.other_pids.extend(pids.into_iter().filter(|pid| Some(*pid) != server_pid));
        }
        let sample = read_sample(&scenario)?;
        let live = if self.quiet { Live::quiet() } else { Live::new(&self.target) };
        let text = extras.write_with(&scenario).into_bytes();
        output::write(&self.out, vec![("scenario.toml".into(), text)]).map_err(Failure::Failed)?;
        let job = Job { target: self.target.clone(), scenario, sample, cpus, server_pid, live };
        let is_found = self.server_pid.is_none() && fleet.broker_count() == 0;
        let found_processes =
            if is_found { server_pid.iter().chain(&options.other_pids).count() } else { 0 };
        Ok(Setup { job, options, fleet, out: self.out.clone(), found_processes })
    }
}

impl Run {
    pub(super) fn run(self) -> Result<(), Failure> {
        let mut setup = self.target.setup(Rate::Max)?;
        let watching = watch(&mut setup.job, &self.target.target, &setup.out);
        let (result, Outcome { measured, agents, .. }) = setup.measure()?;
        let was_watched = watching.map(drop).is_some();
        let directory = setup.out;
        match self.target.json {
            true => print_json(&result),
            false => {
                let colors = Colors(io::stdout().is_terminal());
                print!("{}", report(&result, &measured.total.produce, colors));
            }
        }
        let mut files = output::files(&result, &measured);
        files.push(("index.html".into(), run_page(&result, &agents).into_bytes()));
        // An empty list replaces that of an earlier result.
        if !agents.is_empty() || directory.join("agents.json").exists() {
            let json = serde_json::to_vec_pretty(&agents).expect("plain values");
            files.push(("agents.json".into(), json));
        }
        output::write(&directory, files).map_err(Failure::Failed)?;
        if was_watched {
            remove_files(&directory, &[watch::FIGURES]);
        }
        if self.target.png {
            let png = run_png(&result).map_err(Failure::Failed)?;
            output::write(&directory, vec![(PICTURE.into(), png)]).map_err(Failure::Failed)?;
        }
        let out = directory.display();
        match result.judgement.invalid.len() {
            0 => Ok(()),
            1 => Err(Failure::Invalid(format!("the result in {out} is invalid"))),
            count => Err(Failure::Invalid(format!(
                "the result in {out} is invalid, for {count} reasons"
            ))),
        }
    }
}

/// Writes a result for programs to standard output.
pub(super) fn print_json(result: &impl serde::Serialize) {
    println!("{}", serde_json::to_string_pretty(result).expect("plain values"));
}

const SAMPLE_BYTES_MAX: usize = 1 << 30;

/// The content of the scenario's sample file.
pub(super) fn read_sample(scenario: &Scenario) -> Result<Option<Vec<u8>>, Failure> {
    let Some(path) = &scenario.sample else { return Ok(None) };
    let bytes = read_file(path, SAMPLE_BYTES_MAX).map_err(|error| {
        Failure::Usage(format!("the --sample file {} cannot be read: {error}", path.display()))
    })?;
    match bytes.is_empty() {
        true => Err(Failure::Usage(format!("the --sample file {} is empty", path.display()))),
        false => Ok(Some(bytes)),
    }
}

fn resolved(target: &str) -> impl Iterator<Item = SocketAddr> {
    addresses(target).filter_map(|address| {
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        resolve(host, port.parse().ok()?).ok()
    })
}

/// Whether one of the target's addresses is this host's.
pub(super) fn is_on_this_host(target: &str) -> bool {
    resolved(target).any(|address| is_local(address.ip()))
}

/// Returns the process behind the first address where something may answer, if it is on this host.
/// A process without a log directory is taken for a proxy, whose costs are not the broker's.
pub(super) fn pid_of(target: &str) -> Option<u32> {
    for address in resolved(target) {
        let pid = listening_pid(address.ip(), address.port());
        // Where nobody listens on this host nobody answers; another host is not looked into.
        if pid.is_some() || !is_local(address.ip()) {
            return pid.filter(|&pid| !log_directories(pid).is_empty());
        }
    }
    None
}
