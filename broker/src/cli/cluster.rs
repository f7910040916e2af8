//! `ringlane cluster`: whether a cluster is well, and if not, what is wrong with it.

mod recover;
mod state;

use clap::{Args, Subcommand};
use ringlane_client::{Client, Error, cluster};

use super::connect::Connect;
use super::failure::Failure;
use super::output::{print, print_json};
use state::State;

/// Look at the brokers of a cluster, or recover its controller quorum.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster status
  ringlane cluster status --bootstrap-server kafka1:9092,kafka2:9092
  ringlane cluster status --json | jq '.partitions.without_leader'")]
pub(crate) struct Cluster {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Status(Status),
    Recover(recover::Recover),
}

/// Show brokers, controllers, what is moved, and the partitions that need attention.
///
/// A cluster is well when every broker is live, one controller is active, and the last line says that all replicas are in
/// sync. A broker that was stopped is fenced until it is back. Its replicas are then out of sync for a moment.
#[derive(Args, Clone)]
#[command(after_help = "What partitions need:
  no leader                  start the brokers that have it: nobody can use it until then
  below min.insync.replicas  start the missing brokers: writes with acks=all are refused
  out of sync                wait for those brokers to catch up, or start them

Examples:
  ringlane cluster status
  ringlane cluster status --all                     every partition that needs attention
  ringlane cluster status --json | jq '.brokers[] | select(.fenced)'")]
struct Status {
    /// Show every partition that needs attention, not just the first.
    #[arg(long)]
    all: bool,
    /// As JSON, with every partition that needs attention.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Cluster {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Recover(args) => args.run(),
            Command::Status(args) => args.connect.clone().run(move |c| status(c, args.clone())),
        }
    }
}

async fn status(client: Client, args: Status) -> Result<(), Failure> {
    let state = look(&client).await?;
    if args.json {
        return print_json(&state.json());
    }
    print(state.text(args.all))
}

/// Asks for everything. An older cluster does not know all of it.
async fn look(client: &Client) -> Result<State, Error> {
    let cluster = cluster::describe(client).await?;
    let partitions = cluster::partitions(client).await?;
    let shrunk = partitions.iter().filter(|(_, info)| info.isr.len() < info.replicas.len());
    let mut topics: Vec<&str> = shrunk.map(|((topic, _), _)| topic.as_str()).collect();
    topics.dedup();
    let min_in_sync = cluster::min_in_sync(client, &topics).await?;
    let quorum = known(cluster::quorum(client).await)?;
    let moving = known(cluster::reassignments(client).await)?.unwrap_or_default();
    Ok(State { cluster, partitions, min_in_sync, quorum, moving })
}

fn known<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Err(Error::Unsupported { .. }) => Ok(None),
        answer => answer.map(Some),
    }
}
