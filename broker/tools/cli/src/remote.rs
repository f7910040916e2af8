//! `ringlane remote`: the status of tiered storage, and its subcommands.

mod restore;
mod verify;

use clap::{Args, Subcommand};
use ringlane_client::{Client, remote};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, print, print_json};
use ringlane_command::progress::in_units;
use serde_json::json;

use crate::linked::BrokerLibrary;

/// Watch tiered storage, check a bucket, or restore topics from it.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane remote status
  ringlane remote verify server.properties
  ringlane remote restore --take-over

Tiered storage needs these broker settings, and remote.storage.enable=true on a topic:
  remote.log.storage.system.enable=true
  ringlane.remote.url=s3://BUCKET/PREFIX      or file:///PATH")]
pub struct Remote {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Status(Status),
    Verify(verify::Verify),
    Restore(restore::Restore),
}

/// Show whether each broker reaches the store, and how much each topic has uploaded.
#[derive(Args, Clone)]
#[command(after_help = "PENDING is the size of the closed segments that are not uploaded yet.

Examples:
  ringlane remote status --check
  ringlane remote status --json | jq '.topics.orders.pending_bytes'")]
struct Status {
    /// Exit with 1 if a broker or a partition has an error.
    #[arg(long)]
    check: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Remote {
    /// Runs the command.
    pub fn run(self, broker: &'static dyn BrokerLibrary) -> Result<(), Failure> {
        match self.command {
            Command::Status(args) => args.connect.clone().run(move |c| status(c, args.clone())),
            Command::Verify(args) => args.run(broker),
            Command::Restore(args) => args.run(),
        }
    }
}

async fn status(client: Client, args: Status) -> Result<(), Failure> {
    let status = remote::status(&client).await?;
    let printed = if args.json { print_json(&json!(status)) } else { print(text(&status)) };
    if args.check && !(status.problems().is_empty() && status.unreachable.is_empty()) {
        return Err("tiered storage is not healthy".to_owned().into());
    }
    printed
}

fn text(status: &remote::Status) -> String {
    let mut brokers = Table::new(&["BROKER", "STORE", "STATE"]);
    for broker in &status.brokers {
        let (url, state) = broker.url.as_deref().map_or(("-", "off"), |url| (url, "ok"));
        let state = if broker.error.is_some() { "failing" } else { state };
        brokers.row(vec![broker.id.to_string(), url.into(), state.into()]);
    }
    for id in &status.unreachable {
        brokers.row(vec![id.to_string(), "-".into(), "no response".into()]);
    }
    let mut topics = Table::new(&["TOPIC", "REMOTE", "SEGMENTS", "LOCAL", "PENDING"]);
    for (name, topic) in &status.topics {
        let [remote, local, pending] =
            [topic.remote_bytes, topic.local_bytes, topic.pending_bytes].map(in_units);
        topics.row(vec![name.clone(), remote, topic.remote_segments.to_string(), local, pending]);
    }
    let none = "No topic has remote.storage.enable=true.\n";
    let topics = if status.topics.is_empty() { none.to_owned() } else { topics.text() };
    let problems = status
        .problems()
        .into_iter()
        .map(|problem| ringlane_command::escape::line(&problem) + "\n");
    [brokers.text(), topics].into_iter().chain(problems).collect::<Vec<_>>().join("\n")
}
