//! `ringlane cluster`: whether a cluster is healthy, and if not, what is wrong with it.

pub(super) mod balance;
mod clock;
mod detach;
mod elect;
mod features;
pub(super) mod quorum;
mod racks;
mod recover;
mod restart;
mod state;
mod survey;
mod voters;

use clap::{Args, Subcommand};
use ringlane_client::Client;
use ringlane_command::connect::Connect;
use ringlane_command::escape;
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json};

use crate::linked::BrokerLibrary;

/// Check, balance and restart a cluster, or recover its controller quorum.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster status
  ringlane cluster status --bootstrap-server kafka1:9092,kafka2:9092
  ringlane cluster status --json | jq '.partitions.without_leader'")]
pub struct Cluster {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Status(Status),
    #[command(flatten)]
    Balance(balance::Command),
    Recover(recover::Recover),
    Detach(detach::Detach),
    Restart(restart::Restart),
    Elect(elect::Elect),
    Clock(clock::Clock),
    Voters(voters::Voters),
    Features(features::Features),
}

/// Show brokers, controllers, running moves, and the partitions that need attention.
///
/// A cluster is healthy when every broker and voter is live, one controller is active, and the last
/// line says that all replicas are in sync. A stopped broker is fenced until it restarts, and its
/// replicas are then out of sync until they catch up. The exit code is 1 if no controller is
/// active.
#[derive(Args, Clone)]
#[command(after_help = "What to do about a partition:
  no leader                  start the brokers with its replicas: it is offline until then
  below min.insync.replicas  start the missing brokers: writes with acks=all are refused
  below the majority         the same; ringlane.commit=quorum needs more than half in sync
  out of sync                wait for those brokers to catch up, or start them

Examples:
  ringlane cluster status
  ringlane cluster status --all                     every partition that needs attention
  ringlane cluster status --json | jq '.brokers[] | select(.fenced)'")]
struct Status {
    /// Show every partition that needs attention, not just the first few.
    #[arg(long)]
    all: bool,
    /// Exit with 1 unless every broker and voter is live and healthy, every replica is in sync and
    /// not lagging, the remote data of tiered topics is readable, and the cluster owns its remote
    /// store or was detached from it.
    #[arg(long)]
    check: bool,
    /// As JSON, with every partition that needs attention.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Cluster {
    /// Runs the command.
    pub fn run(self, broker: &'static dyn BrokerLibrary) -> Result<(), Failure> {
        match self.command {
            Command::Restart(args) => args.run(),
            Command::Elect(args) => args.run(),
            Command::Clock(args) => args.run(),
            Command::Voters(args) => args.run(),
            Command::Features(args) => args.run(),
            Command::Balance(command) => command.run(),
            Command::Recover(args) => args.run(broker),
            Command::Detach(args) => args.run(broker),
            Command::Status(args) => args.connect.clone().run(move |c| status(c, args.clone())),
        }
    }
}

/// What `status --json` prints, without tiered storage.
pub(crate) async fn status_json(client: &Client) -> Result<serde_json::Value, Failure> {
    Ok(survey::survey_with_modes(client).await?.json())
}

async fn status(client: Client, args: Status) -> Result<(), Failure> {
    let state = survey::survey_with_modes(&client).await?;
    let (remote, claimants) =
        (survey::remote_status(&client, &state).await, survey::claimants(&client).await);
    let faults = [state.faults(), remote.faults()].concat();
    let (remote, clocks) = (remote.problems(), survey::clock_notices(&client, &state).await);
    let printed = if args.json {
        let mut json = state.json();
        if !remote.is_empty() {
            json["tiered_storage_problems"] = remote.into();
        }
        if !clocks.is_empty() {
            json["clock_steps"] = clocks.into();
        }
        json["healthy"] = faults.is_empty().into();
        json["second_claimants"] = serde_json::json!(claimants);
        print_json(&json)
    } else {
        let remote =
            remote.iter().map(|problem| format!("Tiered storage, {}\n", escape::line(problem)));
        let claimants = claimants.iter().map(|it| {
            let (node, address) = (it.node, escape::line(&it.address));
            format!("A second process at {address} has claimed node.id={node}, and is ignored.\n")
        });
        let clocks = clocks.iter().map(|notice| format!("{notice}.\n"));
        print(
            remote.chain(claimants).chain(clocks).chain([state.text(args.all)]).collect::<String>(),
        )
    };
    if state.lacks_controller() || args.check && !faults.is_empty() {
        return Err(format!("the cluster is not healthy: {}", faults.join(", ")).into());
    }
    printed
}
