//! `ringlane tune`: what the host offers a broker, what of it is not as it should be, and how fast its disk is.

mod apply;
mod disk;
mod scope;

use clap::{Args, Subcommand};
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json};
use scope::{HostRoot, Scope};

/// Check and change the settings of this host, show its topology, measure its disk.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane tune check
  ringlane tune check --data /disk1/ringlane,/disk2/ringlane --json
  ringlane tune apply --dry-run
  ringlane tune apply --except cpu_idle
  ringlane tune revert
  ringlane tune host
  ringlane tune disk /var/lib/ringlane/data")]
pub struct Tune {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Check(Check),
    Apply(apply::Apply),
    Revert(apply::Revert),
    Host(Host),
    Disk(disk::Disk),
}

/// Compare each host setting with its recommended value. The exit code is 1 if one should change.
#[derive(Args)]
struct Check {
    #[command(flatten)]
    scope: Scope,
    /// As JSON, with reasons and sources.
    #[arg(long)]
    json: bool,
}

/// Show cores, NUMA nodes, network cards and NVMe devices with their interrupts, and the placement
/// of shards.
#[derive(Args)]
struct Host {
    #[command(flatten)]
    root: HostRoot,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

impl Tune {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Check(check) => check.run(),
            Command::Apply(apply) => apply.run(),
            Command::Revert(revert) => revert.run(),
            Command::Host(host) => host.run(),
            Command::Disk(disk) => disk.run(),
        }
    }
}

impl Check {
    fn run(&self) -> Result<(), Failure> {
        let report = self.scope.check(&self.scope.root.open()?)?;
        if self.json {
            print_json(&report.json())?;
        } else {
            print(report.to_string())?;
        }
        match report.to_change().count() {
            0 => Ok(()),
            1 => Err(Failure::Failed("1 setting should change".into())),
            count => Err(Failure::Failed(format!("{count} settings should change"))),
        }
    }
}

impl Host {
    fn run(&self) -> Result<(), Failure> {
        let host = ringlane_tuning::Host::read(&self.root.open()?);
        if self.json { print_json(&host.json()) } else { print(host.to_string()) }
    }
}
