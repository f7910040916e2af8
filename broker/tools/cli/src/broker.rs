//! `ringlane broker`: the settings, loggers, disks and registration of brokers.

mod controller;
mod disks;
mod settings;

use clap::{Args, Subcommand};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, NodeId, cluster};
use ringlane_command::connect::{self, Connect};
use ringlane_command::failure::Failure;
use ringlane_command::output::print_line;
use ringlane_wire::messages::UnregisterBrokerRequest;

/// Show and change the settings, log levels and disks of running brokers.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane broker config                                   what differs from the defaults
  ringlane broker config --set log.retention.ms=86400000   on all brokers
  ringlane broker config --unset max.connections --bootstrap-controller host1:9093
  ringlane broker loggers --broker 2 --set root=DEBUG
  ringlane broker disks --by topic
  ringlane broker move-log orders --partition 0 --broker 1 --to /disk2/ringlane")]
pub struct Broker {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    Config(settings::Config),
    Loggers(settings::Loggers),
    Disks(disks::Disks),
    MoveLog(disks::MoveLog),
    /// Remove a stopped broker from the cluster's metadata.
    ///
    /// `ringlane cluster decommission` moves its replicas away first.
    Unregister {
        /// The broker's node.id.
        id: NodeId,
        /// On an Apache Kafka cluster, unregister the broker even if it is running or still has
        /// replicas. A Ringlane cluster always rejects that.
        #[arg(long)]
        force: bool,
    },
}

impl Broker {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        if let Command::Config(config) = &self.command
            && let Some(list) = &config.bootstrap_controller
        {
            let (config, addresses) = (config.clone(), connect::addresses(list)?);
            let run = move |client| config.clone().run_at_controller(client, addresses.clone());
            return self.connect.run_unconnected(run);
        }
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    match command {
        Command::Config(args) => args.run(&client).await,
        Command::Loggers(args) => args.run(&client).await,
        Command::Disks(args) => args.run(&client).await,
        Command::MoveLog(args) => args.run(&client).await,
        Command::Unregister { id, force } => {
            if !force {
                check_unused(&client, id).await?;
            }
            unregister(&client, id).await
        }
    }
}

async fn check_unused(client: &Client, id: NodeId) -> Result<(), Failure> {
    let partitions = cluster::partitions(client).await?;
    if partitions.values().any(|partition| partition.replicas.contains(&id)) {
        let remedy = format!("move them with `ringlane cluster decommission {id}`");
        return Err(format!("broker {id} still has replicas; {remedy}").into());
    }
    if route::live_brokers(client).await?.contains(&id) {
        return Err(format!("broker {id} is running; stop it first").into());
    }
    Ok(())
}

async fn unregister(client: &Client, broker_id: NodeId) -> Result<(), Failure> {
    let request = UnregisterBrokerRequest { broker_id };
    let frame = route::call_once(client, Target::Any, &request).await?;
    let response = frame.decode::<UnregisterBrokerRequest>()?;
    frame.check(response.error_code, &format!("broker {broker_id}"), response.error_message)?;
    print_line(format!("unregistered broker {broker_id}"))
}
