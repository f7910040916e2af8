//! `ringlane client-metrics`: the subscriptions that make clients push metrics (KIP-714).

use clap::{Args, Subcommand};
use ringlane_client::Client;
use ringlane_client::configs::{self, CLIENT_METRICS, Resource};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::print_line;
use ringlane_properties::Unit;
use serde_json::json;

use crate::rows::Rows;

const KEYS: [&str; 3] = ["metrics", "interval.ms", "match"];

/// Choose the metrics that clients push to the brokers.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane client-metrics set producers --metrics org.apache.kafka.producer. --interval-ms 10000
  ringlane client-metrics list
  ringlane client-metrics delete producers")]
pub struct ClientMetrics {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// List the subscriptions.
    List(Rows),
    /// Create or replace a subscription.
    Set {
        /// The subscription's name.
        name: String,
        /// Comma-separated prefixes of metric names, or * for all.
        #[arg(long, value_name = "PREFIXES")]
        metrics: String,
        /// The interval at which clients push their metrics.
        #[arg(long, value_name = "MS", default_value_t = 300_000)]
        #[arg(value_parser = amount::<u32>(Unit::MS, 0..=u32::MAX.into()))]
        interval_ms: u32,
        /// Only clients that match, as in client_id=etl.*. May be given more than once.
        #[arg(long = "match", value_name = "KEY=PATTERN")]
        matches: Vec<String>,
    },
    /// Delete a subscription.
    Delete {
        /// The subscription's name.
        name: String,
    },
}

impl ClientMetrics {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    let keys = KEYS.map(String::from);
    match command {
        Command::List(rows) => list(&client, rows).await,
        Command::Set { name, metrics, interval_ms, matches } => {
            let values = [metrics, interval_ms.to_string(), matches.join(",")];
            let set: Vec<_> = keys.into_iter().zip(values).collect();
            Resource::subscription(&name).alter(&client, &set, &[]).await?;
            print_line(format!("set {name}"))
        }
        Command::Delete { name } => {
            if !configs::names(&client, CLIENT_METRICS).await?.contains(&name) {
                let advice = "see `ringlane client-metrics list`";
                return Err(format!("there is no subscription {name}; {advice}").into());
            }
            Resource::subscription(&name).alter(&client, &[], &keys).await?;
            print_line(format!("deleted {name}"))
        }
    }
}

async fn list(client: &Client, rows: Rows) -> Result<(), Failure> {
    let mut all = Vec::new();
    for name in configs::names(client, CLIENT_METRICS).await? {
        let settings = Resource::subscription(&name).describe(client).await?;
        let [metrics, interval, matches] =
            KEYS.map(|key| settings.iter().find(|row| row["name"] == key)?["value"].as_str());
        let interval = interval.and_then(|ms| ms.parse::<u64>().ok());
        all.push(json!({
            "name": name, "metrics": metrics, "interval_ms": interval, "match": matches,
        }));
    }
    rows.print("name interval_ms metrics match", all)
}
