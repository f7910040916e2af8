//! `ringlane top`: the busiest topics, partitions, clients and shards, live.

use std::time::Duration;

use clap::{Args, value_parser};
use ringlane_client::load::{self, DescribeLoad, Load, ROWS_MAX, Rates};
use ringlane_client::{Client, Error};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::escape;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, print_while_read, redraw, screen_size};
use ringlane_properties::Unit;
use ringlane_properties::rounded::size;
use ringlane_reactor::{Either, Keyboard, Reactor, race, termination_requested};
use ringlane_wire::ErrorCode;
use serde_json::json;

const DEFAULT_ROWS: usize = 10;
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Findings are sought among at least this many clients, also where fewer are shown.
const CLIENTS_MIN: usize = 100;

/// Show the busiest topics, partitions, clients and shards, live.
///
/// It also names producers with tiny batches and consumers that read from disk. On a terminal it
/// runs until q or Ctrl-C; otherwise it prints one report. It needs Describe on the cluster.
#[derive(Args, Clone)]
#[command(
    after_help = "All figures are per second, except BATCH, which is the mean size of a batch:
  IN, OUT     bytes of records that were produced and fetched
  COLD        the part of OUT that came from a disk or from the remote store
  BYPASSED    bytes that were written only to their segments, and not also to the journal
  THROTTLED   the pauses that quotas imposed, summed over the client's responses

Examples:
  ringlane top
  ringlane top --topic orders               the partitions of one topic
  ringlane top --json --count 30            one line of JSON for each report"
)]
pub struct Top {
    /// Show only this topic and its partitions. Clients and shards are not filtered.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Rows of each table. The default is what fits the terminal, or 10.
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(1..=ROWS_MAX as u64))]
    rows: Option<u64>,
    /// Time between reports.
    #[arg(long, value_name = "SECONDS", default_value_t = 2)]
    #[arg(value_parser = amount::<u64>(Unit::SECONDS, 1..=3600))]
    interval: u64,
    /// Print this many reports, one below the other, and exit.
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Print each report as one line of JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Top {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| self.clone().watch_until_quit(client))
    }

    fn is_live(&self) -> bool {
        self.count.is_none() && !self.json && screen_size().is_some()
    }

    async fn watch_until_quit(self, client: Client) -> Result<(), Failure> {
        if !self.is_live() {
            return self.watch(client).await;
        }
        let reactor = client.reactor().clone();
        match race(self.watch(client), quit_requested(&reactor)).await {
            Either::First(result) => result,
            Either::Second(()) => Ok(()),
        }
    }

    async fn watch(self, client: Client) -> Result<(), Failure> {
        if let Some(topic) = &self.topic {
            client.topic(topic).await?;
        }
        let is_live = self.is_live();
        let count = self.count.unwrap_or(if is_live { u64::MAX } else { 1 });
        let rows = self.rows.map(|rows| rows as usize);
        let mut call = DescribeLoad::new(rows.unwrap_or(0).max(CLIENTS_MIN));
        call.topic.clone_from(&self.topic);
        for report in 0..count {
            if report > 0 {
                client.reactor().sleep(Duration::from_secs(self.interval)).await;
            }
            let load = load::describe(&client, &call).await;
            match (load, screen_size().filter(|_| is_live)) {
                (Ok(load), Some(screen)) => {
                    let rows = rows.unwrap_or_else(|| rows_that_fit(&load, screen.1));
                    redraw(&text(&load, rows), screen)?;
                }
                (Ok(load), None) => self.print(load, rows.unwrap_or(DEFAULT_ROWS), report > 0)?,
                // An outage is when people watch, so the display waits for its end.
                (Err(error), Some(screen)) if report > 0 => {
                    redraw(&format!("no report: {}", escape::line(&error.to_string())), screen)?;
                }
                (Err(error), _) => return Err(failure(error)),
            }
        }
        Ok(())
    }

    fn print(&self, mut load: Load, rows: usize, follows_another: bool) -> Result<(), Failure> {
        if !self.json {
            let gap = if follows_another { "\n" } else { "" };
            return print_while_read(format!("{gap}{}", text(&load, rows)));
        }
        let findings = load.findings();
        load.rank(rows);
        let mut report = json!(load);
        report["findings"] = json!(findings);
        print_while_read(format!("{report}\n"))
    }
}

async fn quit_requested(reactor: &Reactor) {
    // Installs the signal handlers first, so that Ctrl-C restores the terminal too.
    let _ = termination_requested();
    let keyboard = Keyboard::open();
    let next_key = || keyboard.as_ref()?.next_key();
    while !termination_requested() && !std::iter::from_fn(next_key).any(|key| key == b'q') {
        reactor.sleep(KEY_POLL_INTERVAL).await;
    }
}

fn failure(error: Error) -> Failure {
    let is_unknown_call = match &error {
        Error::Refused(refusal) => refusal.code == ErrorCode::UNSUPPORTED_VERSION,
        error => matches!(error, Error::Unsupported { .. }),
    };
    if !is_unknown_call {
        return error.into();
    }
    "the brokers do not report load: they run Apache Kafka, or an older release of Ringlane"
        .to_owned()
        .into()
}

fn rows_that_fit(load: &Load, height: usize) -> usize {
    (2..=CLIENTS_MIN)
        .take_while(|rows| text(load, *rows).lines().count() < height)
        .last()
        .unwrap_or(1)
}

fn text(load: &Load, rows: usize) -> String {
    let mut text = summary(load);
    for (id, reason) in &load.missing {
        text += &format!("broker {id} is missing: {}\n", escape::line(reason));
    }
    for finding in load.findings().iter().take(rows.max(3)) {
        let line = format!("{} ({}) {}", name(&finding.client_id), finding.user, finding.message);
        text += &format!("! {}\n", escape::line(&line));
    }
    for table in
        [topics(load, rows), partitions(load, rows), clients(load, rows), cores(load, rows)]
    {
        text += &format!("\n{}", table.text());
    }
    text
}

fn summary(load: &Load) -> String {
    let sum = |of: fn(&load::BrokerLoad) -> f64| load.brokers.iter().map(of).sum::<f64>();
    let count = load.brokers.len();
    format!(
        "{count} broker{}, per second: {} in, {} out, {} replicated, {} requests\n",
        if count == 1 { "" } else { "s" },
        size(sum(|it| it.rates.produced_bytes) as i64),
        size(sum(|it| it.rates.fetched_bytes) as i64),
        size(sum(|it| it.replication_sent_bytes) as i64),
        number(sum(|it| it.rates.requests)),
    )
}

const TRAFFIC: [&str; 7] = ["IN", "RECORDS", "BATCH", "OUT", "COLD", "REQUESTS", "ERRORS"];

fn traffic(rates: &Rates) -> Vec<String> {
    vec![
        bytes(rates.produced_bytes),
        number(rates.produced_records),
        bytes(rates.batch_bytes().unwrap_or_default()),
        bytes(rates.fetched_bytes),
        bytes(rates.cold_bytes),
        number(rates.requests),
        number(rates.errors),
    ]
}

fn topics(load: &Load, rows: usize) -> Table {
    let mut table = Table::new(&[&["TOPIC"][..], &TRAFFIC].concat());
    for it in load.topics.iter().take(rows) {
        table.row([vec![it.topic.clone()], traffic(&it.rates)].concat());
    }
    table
}

fn partitions(load: &Load, rows: usize) -> Table {
    let mut table = Table::new(&[&["PARTITION", "BROKER", "SHARD"][..], &TRAFFIC].concat());
    for it in load.partitions.iter().take(rows) {
        let core = it.core.map_or("-".to_owned(), |core| core.to_string());
        let place = vec![format!("{}-{}", it.topic, it.partition), it.broker.to_string(), core];
        table.row([place, traffic(&it.rates)].concat());
    }
    table
}

fn clients(load: &Load, rows: usize) -> Table {
    let head = [&["CLIENT-ID", "USER", "HOST"][..], &TRAFFIC, &["THROTTLED"]];
    let mut table = Table::new(&head.concat());
    for it in load.clients.iter().take(rows) {
        let user = it.user.strip_prefix("User:").unwrap_or(&it.user);
        let who = [name(&it.client_id), user, name(&it.host)].map(str::to_owned).to_vec();
        let throttled = match it.rates.throttled_seconds {
            0.0 => "-".to_owned(),
            seconds => format!("{:.0} ms", seconds * 1000.0),
        };
        table.row([who, traffic(&it.rates), vec![throttled]].concat());
    }
    table
}

fn cores(load: &Load, rows: usize) -> Table {
    let head =
        ["BROKER", "SHARD", "CPU", "", "CONNECTIONS", "REQUESTS", "RECEIVED", "SENT", "BYPASSED"];
    let mut table = Table::new(&head);
    for it in load.cores.iter().take(rows) {
        let filled = (it.cpu * 10.0).round() as usize;
        table.row(vec![
            it.broker.to_string(),
            it.core.to_string(),
            format!("{:.0} %", it.cpu * 100.0),
            format!("{:.<10}", "#".repeat(filled.min(10))),
            it.connections.to_string(),
            number(it.requests),
            bytes(it.received_bytes),
            bytes(it.sent_bytes),
            bytes(it.written_once_bytes),
        ]);
    }
    table
}

fn name(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

fn bytes(rate: f64) -> String {
    if rate < 1.0 { "-".to_owned() } else { size(rate.round() as i64) }
}

fn number(rate: f64) -> String {
    match rate {
        0.0 => "-".to_owned(),
        ..10.0 => format!("{rate:.1}"),
        ..10_000.0 => format!("{rate:.0}"),
        ..1_000_000.0 => format!("{:.1}k", rate / 1e3),
        _ => format!("{:.2}M", rate / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(clients: usize, client_id: &str) -> Load {
        let rates = json!({ "produced_bytes": 45e3, "produced_batches": 500, "requests": 500 });
        let client = json!({ "user": "User:etl", "client_id": client_id, "rates": rates });
        serde_json::from_value(json!({ "clients": vec![client; clients] })).unwrap()
    }

    #[test]
    fn a_client_id_cannot_forge_a_line_or_move_the_cursor() {
        let text = text(&load(1, "a\nb\x1b[H"), 10);
        let finding = "\n! a\\nb\\u001b[H (User:etl) sends 500 batches/s of 90 bytes;";
        assert!(text.contains(finding) && !text.contains('\x1b'), "{text}");
    }

    #[test]
    fn the_tables_shrink_to_the_terminal() {
        let load = load(100, "a");
        for height in [24, 50] {
            let lines = text(&load, rows_that_fit(&load, height)).lines().count();
            assert!((height - 2..height).contains(&lines), "{lines} lines of {height}");
        }
    }
}
