//! `ringlane-bench queue`: what a delivered and acknowledged record costs.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use ringlane_properties::Properties;
use ringlane_reactor::allowed_cpus;

use super::failure::Failure;
use super::host::read_connection;
use super::run::pid_of;
use crate::brokers::{Kind, Scratch};
use crate::compare::Placement;
use crate::generator::addresses;
use crate::paper::kafka_protocol::on_shard;
use crate::queue::{self, Load, Row, Target};
use crate::terminal::{columns, micros, thousands};

/// Measure a topic as a queue, with a share group (KIP-932).
///
/// The members receive, verify and accept every record. The result is their throughput, and the
/// broker's CPU time for a delivered and acknowledged record. Without --target, Ringlane and stock
/// Kafka are started one after the other on the same CPUs. Ringlane runs twice: with its default,
/// which syncs acknowledgements to disk, and in the page cache like Kafka.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane-bench queue                                    drain a backlog, beside Kafka
  ringlane-bench queue --records 20000 --rate 5000        latency at a steady rate
  ringlane-bench queue --target a:9092 --target b:9092    two running clusters")]
pub(super) struct Queue {
    /// A running cluster. Repeat the option to compare several. CPU time is reported only for the
    /// listed brokers that run on this host.
    #[arg(long, value_name = "HOST:PORT,...")]
    target: Vec<String>,
    /// A client properties file with the TLS and SASL settings of the targets.
    #[arg(long, value_name = "FILE", requires = "target")]
    command_config: Option<PathBuf>,
    /// The directory in which the brokers that this command starts keep their temporary data.
    #[arg(long, value_name = "DIR", default_value = ".", conflicts_with = "target")]
    data: PathBuf,
    #[command(flatten)]
    load: Load,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
}

impl Queue {
    pub(super) fn run(self) -> Result<(), Failure> {
        let client = read_connection(self.command_config.as_deref())?;
        let placement = Placement::of(&allowed_cpus());
        let running = self.target.iter().map(|address| {
            let pids = Vec::from_iter(BTreeSet::from_iter(addresses(address).filter_map(pid_of)));
            let (name, client) = (address.clone(), client.clone());
            self.measure(Target { name, address: address.clone(), pids, client }, &placement)
        });
        let rows =
            if self.target.is_empty() { self.compare(&placement) } else { running.collect() };
        let rows = rows.map_err(Failure::Failed)?;
        if self.json {
            println!("{:#}", serde_json::json!({ "load": self.load, "results": rows }));
        } else {
            print_table(&rows);
        }
        let Some(row) = rows.iter().find(|row| row.faulty_records > 0) else { return Ok(()) };
        let problem = "records were lost, duplicated, corrupted or not acknowledged";
        Err(Failure::Invalid(format!("{}: {} {problem}", row.name, row.faulty_records)))
    }

    fn compare(&self, placement: &Placement) -> Result<Vec<Row>, String> {
        Kind::Kafka.check()?;
        [Kind::Ringlane, Kind::Kafka].iter().try_for_each(Kind::prepare)?;
        let brokers: [(Kind, &str, &[&str]); 3] = [
            (Kind::Ringlane, "disk", &[]),
            (Kind::Ringlane, "page cache", &["ringlane.durable=false"]),
            (Kind::Kafka, "page cache", &[]),
        ];
        let rows = brokers.iter().map(|(kind, durability, settings)| {
            let scratch = Scratch::below(&self.data, "ringlane-bench-queue")?;
            let directory = scratch.path().join(kind.name());
            let broker = kind.start(&directory, &placement.brokers, settings)?;
            let name = format!("{}, {durability}", broker.name);
            let (address, client) = (broker.address.clone(), Properties::default());
            self.measure(Target { name, address, pids: vec![broker.pid], client }, placement)
        });
        rows.collect()
    }

    fn measure(&self, target: Target, placement: &Placement) -> Result<Row, String> {
        eprintln!("measuring {}", target.name);
        let load = self.load.clone();
        let work = move |reactor| queue::measure(reactor, target.clone(), load.clone());
        on_shard(placement.generator[0], work)
    }
}

/// The CPU ratio is to the last row.
fn print_table(rows: &[Row]) {
    let head = ["", "records/s", "CPU µs/record", "CPU ratio", "p50", "p99"];
    let mut lines = vec![head.map(str::to_owned)];
    let base = rows.last().and_then(|row| row.cpu_us_per_record).filter(|cpu| *cpu > 0.0);
    for row in rows {
        let cells = [
            Some(row.name.clone()),
            Some(thousands(row.records_per_second)),
            row.cpu_us_per_record.map(|cpu| format!("{cpu:.3}")),
            row.cpu_us_per_record.zip(base).map(|(cpu, base)| format!("{:.2}", cpu / base)),
            row.latency_us.map(|latency| micros(latency.p50)),
            row.latency_us.map(|latency| micros(latency.p99)),
        ];
        lines.push(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    print!("{}", columns(lines, 1..));
}
