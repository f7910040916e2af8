//! The command line of `ringlane-iceberg`.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::eprint_line;
use ringlane_command::registry::RegistryUrl;
use ringlane_properties::Properties;
use ringlane_remote::{Location, StoreConfig};
use tracing_subscriber::EnvFilter;

use crate::settings::{self, Settings};
use crate::{status, worker};

const EXAMPLES: &str = "\
Examples:
  ringlane-iceberg run orders --catalog http://127.0.0.1:8181 --table shop.orders
  ringlane-iceberg run clicks --catalog http://127.0.0.1:8181 --namespace web --json-columns infer
  ringlane-iceberg run --config tables.properties
  ringlane-iceberg status

The manual's pages are docs/iceberg.md and docs/reference/iceberg.md.";

/// Loads the topics of Ringlane or Kafka into Iceberg tables, each committed record exactly once.
#[derive(Parser)]
#[command(name = "ringlane-iceberg", version, after_help = EXAMPLES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// A properties file with the worker's settings and, optionally, client properties. Flags
    /// override it.
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    /// The consumer group through which workers share partitions (group.id). The default begins
    /// with iceberg- and names the catalog and the table or namespace.
    #[arg(long, value_name = "ID", global = true)]
    group: Option<String>,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand)]
enum Command {
    /// Load topics into tables from their earliest offsets, and keep loading new records
    ///
    /// The worker keeps no local state: each table stores its own offsets. Start more copies of the
    /// same command to share the partitions. Values with a registered schema become columns. A
    /// single record that cannot be converted goes to the table TABLE_dead_letters. A schema that
    /// is incompatible with its table stops that table until you resolve the conflict.
    #[command(after_help = EXAMPLES)]
    Run(Box<Run>),
    /// Show each table's state, rows and lag
    ///
    /// It reads what the workers have reported to their consumer groups, so it needs no catalog.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args)]
struct Run {
    /// The topics to load (topics).
    topics: Vec<String>,
    /// Also load every topic whose whole name matches, now or later (topics.regex).
    #[arg(long, value_name = "REGEX")]
    pattern: Option<String>,
    /// The URL of the REST catalog, without /v1 (catalog.uri).
    #[arg(long, value_name = "URL")]
    catalog: Option<String>,
    /// The catalog's warehouse, if it has several (catalog.warehouse).
    #[arg(long, value_name = "NAME")]
    warehouse: Option<String>,
    /// The table of a single topic. It is created if it is missing (table).
    #[arg(long, value_name = "NAMESPACE.NAME")]
    table: Option<String>,
    /// The namespace for tables that are named after their topics (namespace).
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// How a new table is partitioned: hour, day, month or year of the record's timestamp, none,
    /// or a list such as "day(created), region, bucket(16, id)" (partition.by) [default: hour]
    #[arg(long, value_name = "FIELDS")]
    partition_by: Option<String>,
    /// How record values are stored. auto: values with a schema become columns, and others are
    /// stored as bytes. schema: values without a schema go to the dead-letter table. bytes: all
    /// values are stored as bytes (values) [default: auto]
    #[arg(long, value_name = "MODE", value_parser = ["auto", "schema", "bytes"])]
    #[arg(hide_possible_values = true)]
    values: Option<String>,
    /// Store JSON values that have no schema id in columns. infer: infer the columns from the
    /// records. table: use the table's existing columns. subject: use the schema of TOPIC-value or
    /// json.subject. Data that matches no column is kept in _undeclared (json.columns).
    #[arg(long, value_name = "SOURCE", value_parser = ["infer", "table", "subject"])]
    #[arg(hide_possible_values = true)]
    json_columns: Option<String>,
    /// How long a record may wait for its commit (commit.interval.ms) [default: 60]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    commit_interval: Option<u64>,
    /// Continue if records were deleted before they were loaded, or if the topic was recreated.
    /// Those records are then permanently missing from the table (accept.gaps).
    #[arg(long)]
    accept_gaps: bool,
    /// Exit once the tables contain all records that existed at startup (until.end).
    #[arg(long)]
    until_end: bool,
    /// Serve /metrics for Prometheus here (metrics.listener).
    #[arg(long, value_name = "HOST:PORT")]
    metrics: Option<String>,
    /// Any setting, such as catalog.s3.endpoint=URL. Keep secrets in --config.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, String)>,
    #[command(flatten)]
    registry: RegistryUrl,
}

/// Runs the command of this process's arguments.
pub fn main() -> ExitCode {
    match Cli::parse().run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

impl Cli {
    fn run(mut self) -> Result<(), Failure> {
        let file = self.config.as_deref().map(Properties::read).transpose();
        let mut properties =
            file.map_err(|error| format!("--config: {error}"))?.unwrap_or_default();
        if let Command::Run(run) = &self.command {
            run.set.iter().for_each(|(key, value)| properties.insert(key, value));
            run.flags().for_each(|(key, value)| properties.insert(key, value));
        }
        self.group.iter().for_each(|group| properties.insert("group.id", group));
        if properties.keys().any(settings::is_for_client) {
            self.connect.default_to(properties.clone());
        }
        let parse =
            || Settings::parse(&properties).map_err(|error| Failure::Usage(error.to_string()));
        match self.command {
            Command::Run(run) => run.run(parse()?, self.connect),
            Command::Status { json } => {
                let group = if self.config.is_some() { Some(parse()?.group) } else { self.group };
                self.connect.run(move |client| {
                    let group = group.clone();
                    async move { status::show(&client, group, json).await }
                })
            }
        }
    }
}

impl Run {
    fn flags(&self) -> impl Iterator<Item = (&'static str, String)> {
        let switch = |is_on: bool| is_on.then(|| "true".to_owned());
        let flags = [
            ("topics", Some(self.topics.join(",")).filter(|topics| !topics.is_empty())),
            ("topics.regex", self.pattern.clone()),
            ("catalog.uri", self.catalog.clone()),
            ("catalog.warehouse", self.warehouse.clone()),
            ("table", self.table.clone()),
            ("namespace", self.namespace.clone()),
            ("partition.by", self.partition_by.clone()),
            ("values", self.values.clone()),
            ("json.columns", self.json_columns.clone()),
            ("commit.interval.ms", self.commit_interval.map(|seconds| format!("{seconds}000"))),
            ("accept.gaps", switch(self.accept_gaps)),
            ("until.end", switch(self.until_end)),
            ("metrics.listener", self.metrics.clone()),
        ];
        flags.into_iter().filter_map(|(key, value)| Some((key, value?)))
    }

    fn run(self, mut settings: Settings, connect: Connect) -> Result<(), Failure> {
        let mut store = StoreConfig::new(Location::File(PathBuf::new()));
        store.read_environment();
        settings.environment = store.environment;
        let filter = EnvFilter::try_from_default_env()
            .unwrap_or_else(|_| EnvFilter::new("warn,ringlane_iceberg=info"));
        let log =
            tracing_subscriber::fmt().with_env_filter(filter).with_target(false).with_ansi(false);
        log.with_writer(|| LogLine).init();
        let (registry, own) = (self.registry, connect.clone());
        let name = |config: &mut ringlane_client::ClientConfig| {
            config.client_id = "ringlane-iceberg".into()
        };
        connect.run_with(name, move |client| {
            let (settings, registry, connect) = (settings.clone(), registry.clone(), own.clone());
            async move {
                let reactor = client.reactor().clone();
                let registry = registry.client(&reactor, &connect).await?;
                let running =
                    Box::pin(worker::run(client, registry, settings, reactor.terminated()));
                running.await.map_err(|error| Failure::Failed(error.to_string()))
            }
        })
    }
}

/// Writes a line of the log over the progress, with its control characters escaped.
struct LogLine;

impl io::Write for LogLine {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        eprint_line(String::from_utf8_lossy(line).trim_end());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
