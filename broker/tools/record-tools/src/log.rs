//! `ringlane log`: looks at a data directory offline. Each subcommand is a file; what is found comes from
//! `ringlane_storage::inspect`, here it is printed.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_reactor::Reactor;
use ringlane_storage::StorageError;
use ringlane_storage::inspect::{self, PartitionPath, Target};

mod claimed_log;
mod completeness;
mod dump;
mod end;
mod export;
mod index;
mod marker;
mod progress;
mod recovery;
mod row;
mod verify;

/// Inspect, verify and repair the log files of a stopped broker.
///
/// These commands read the files directly, and connect to no broker. Only `index --rebuild` changes
/// them. The others also work while the broker runs, but its newest writes may then look
/// incomplete.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane log dump ringlane-data/orders-0/00000000000000000000.log --records
  ringlane log dump ringlane-data --topic orders --partition 3 --json
  ringlane log dump backup --topic orders --export > orders.jsonl
  ringlane log dump ringlane-data --topic orders --export --deleted > orders.jsonl
  ringlane log verify ringlane-data
  ringlane log recovery ringlane-data
  ringlane log index ringlane-data
  ringlane log index --rebuild ringlane-data")]
pub struct Log {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Dump(dump::Dump),
    Verify(verify::Verify),
    Recovery(recovery::Recovery),
    Index(index::Index),
}

impl Log {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Dump(dump) => dump.run(),
            Command::Verify(verify) => verify.run(),
            Command::Recovery(recovery) => recovery.run(),
            Command::Index(index) => index.run(),
        }
    }
}

/// Where a path leads to that may be "." or go through links; itself where nothing is there.
fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_path_buf())
}

/// The partitions at `path`: itself, or those of a data directory.
async fn partitions(reactor: &Reactor, path: &Path) -> Result<Vec<PartitionPath>, Failure> {
    match Target::of(&reactor.disk(), path).await? {
        Target::DataDirectory(partitions) => Ok(partitions),
        Target::Partition(partition) => Ok(vec![partition]),
        Target::File(..) => Err(Failure::Usage(format!(
            "{} is a file; specify a partition directory or a data directory",
            path.display()
        ))),
    }
}

/// Says on standard error which directories in the data directory `dir` hold logs that no start serves.
async fn tell_unserved(reactor: &Reactor, dir: &Path) -> Result<(), Failure> {
    for (path, why) in inspect::unserved(&reactor.disk(), dir).await? {
        eprint_line(format!("ringlane: {}: {why}", path.display()));
    }
    Ok(())
}

/// Says on standard error that a broker runs on the directory, if one does: its files change meanwhile. Gives back whether one does.
async fn warn_if_in_use(reactor: &Reactor, dir: &Path) -> bool {
    // Other errors do not matter: a directory of someone else's, or read-only, can be looked at all the same.
    let locked = inspect::lock(&reactor.disk(), dir).await;
    if let Err(StorageError::InUse(dir)) = &locked {
        eprint_line(format!(
            "ringlane: a broker is running on {}, so the newest batches and index entries may \
             look incomplete",
            dir.display()
        ));
    }
    matches!(locked, Err(StorageError::InUse(_)))
}
