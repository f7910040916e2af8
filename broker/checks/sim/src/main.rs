//! Runs seeds of the simulated broker: `--seeds 0..10000` for many, `--seed N` to replay one, with its log.
//! `--brokers 3` runs them with a cluster of three.

use std::fmt;
use std::process::ExitCode;

use clap::Parser;
use ringlane_sim::coverage::Coverage;
use ringlane_sim::faults::Fault;
use ringlane_sim::multi_broker;
use ringlane_sim::seeds::{self, Total};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The whole broker in the deterministic simulation.
#[derive(Parser)]
struct Arguments {
    /// The seeds to run, as in 0..10000.
    #[arg(long, value_parser = range, default_value = "0..1000", conflicts_with = "seed")]
    seeds: (u64, u64),
    /// The one seed to replay, with the broker's log on standard error.
    #[arg(long)]
    seed: Option<u64>,
    /// With a cluster of that many brokers.
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..=30))]
    brokers: Option<i32>,
    /// Instead of seeds, count what a broker does for each event among 10 and 100 brokers.
    #[arg(long, exclusive = true)]
    scale: bool,
    /// Switch on exactly these kinds of faults, instead of those that each seed draws.
    #[arg(long, value_delimiter = ',', num_args = 0.., requires = "brokers")]
    faults: Option<Vec<Fault>>,
    /// Switch off these kinds of faults.
    #[arg(long, value_delimiter = ',', requires = "brokers", value_name = "FAULTS")]
    #[arg(hide_possible_values = true)]
    without: Vec<Fault>,
}

impl Arguments {
    fn faults_of(&self, seed: u64) -> Vec<Fault> {
        let mut faults = self.faults.clone().unwrap_or_else(|| Fault::of_seed(seed));
        faults.retain(|fault| !self.without.contains(fault));
        faults
    }
}

/// Begins a log line with the virtual time and the host that wrote it.
struct VirtualTime;

impl FormatTime for VirtualTime {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        let Some((host, now)) = ringlane_reactor::sim::current_host() else { return Ok(()) };
        write!(line, "{:.4} {host}", now.as_nanos() as f64 / 1e9)
    }
}

fn range(text: &str) -> Result<(u64, u64), String> {
    let parsed = text.split_once("..").and_then(|(from, to)| {
        let (from, to) = (from.parse().ok()?, to.parse().ok()?);
        (from < to).then_some((from, to))
    });
    parsed.ok_or_else(|| "must be FROM..TO, as in 0..10000".into())
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.scale {
        print!("{}", multi_broker::scale::table());
        return ExitCode::SUCCESS;
    }
    if let Some(seed) = arguments.seed {
        let filter = EnvFilter::try_from_env("RINGLANE_LOG");
        let filter = filter.unwrap_or_else(|_| EnvFilter::new("info,openraft=error"));
        let log = tracing_subscriber::fmt().with_env_filter(filter).with_timer(VirtualTime);
        log.with_writer(std::io::stderr).init();
        let outcome = match arguments.brokers {
            Some(count) => multi_broker::seeds::run_with(seed, count, &arguments.faults_of(seed)),
            None => seeds::run(seed),
        };
        println!("{outcome}");
        return ExitCode::SUCCESS;
    }
    Coverage::install();
    let mut total = Total::default();
    for seed in arguments.seeds.0..arguments.seeds.1 {
        let outcome = match arguments.brokers {
            Some(count) => {
                multi_broker::seeds::try_run_with(seed, count, &arguments.faults_of(seed))
            }
            None => seeds::try_run(seed),
        };
        total.add(seed, outcome);
    }
    if arguments.brokers.is_some() {
        print!("{}", Coverage::take());
    }
    println!("{total}");
    if total.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
