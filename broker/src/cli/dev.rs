//! `ringlane dev`: the settings of a local cluster, whose brokers are child processes.

mod supervisor;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::{Args, value_parser};
use ringlane_cli::failure::Failure;
use ringlane_cli::output::tell;
use ringlane_reactor::host_files::{self, TemporaryDirectory};
use ringlane_reactor::{reserve_address, termination_requested};

use supervisor::{Node, Supervisor};

const DEFAULT_PORT: u16 = 9092;

/// The HTTP services of each broker, with the first broker's port.
const SERVICES: [(&str, u16); 3] = [("metrics", 9404), ("console", 9480), ("registry", 8081)];

/// Settings for a small footprint and quick feedback.
const SMALL: [&str; 7] = [
    "ringlane.shards=1",
    // Pinned, the shards of all local brokers would share the first CPU.
    "ringlane.shards.pinned=false",
    "ringlane.journal.file.bytes=16777216",
    "offsets.topic.num.partitions=6",
    "transaction.state.log.num.partitions=6",
    "group.initial.rebalance.delay.ms=0",
    // All brokers stop together, so each would wait in vain for another to take over.
    "controlled.shutdown.enable=false",
];

/// Run a local cluster in this terminal, until Ctrl-C.
///
/// Each broker is a process with one shard, a console and a schema registry, and listens on
/// localhost. Topics get up to three replicas. Kill a broker to watch a failover: it is started
/// again after ten seconds.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane dev --brokers 3
  ringlane dev --brokers 3 --data-dir cluster --set num.partitions=6")]
pub(crate) struct Dev {
    /// The number of brokers.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    #[arg(value_parser = value_parser!(u16).range(1..=16))]
    brokers: u16,
    /// The first broker's port; the others follow it. 0 chooses free ports.
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = value_parser!(u16).range(..65520))]
    port: u16,
    /// Retain the data here. Without this option, it is deleted at the end.
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// A setting for every broker. May be given more than once.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Show the brokers' whole logs, not only warnings and errors.
    #[arg(long, short)]
    verbose: bool,
}

impl Dev {
    pub(crate) fn run(self) -> Result<(), Failure> {
        // Installs the signal handlers, so that Ctrl-C leaves no directory behind.
        let _ = termination_requested();
        let addresses = self.free_addresses()?;
        if let Some(directory) = &self.data_dir {
            self.check_size(directory)?;
            let mut supervisor = self.supervisor(&addresses, directory);
            let outcome = supervisor.run();
            supervisor.shut_down();
            return outcome;
        }
        let directory = TemporaryDirectory::new("ringlane-dev")
            .map_err(|error| format!("cannot write to $TMPDIR: {error}; use --data-dir"))?;
        tell(format!("the data in {} is deleted at the end", directory.path().display()));
        let mut supervisor = self.supervisor(&addresses, directory.path());
        supervisor.run()
    }

    fn free_addresses(&self) -> Result<Vec<SocketAddr>, String> {
        let reserve = |index: u16| {
            let port = if self.port == 0 { 0 } else { self.port + index };
            reserve_address((Ipv4Addr::LOCALHOST, port).into())
                .map_err(|error| format!("cannot listen on port {port}: {error}; change --port"))
        };
        let reserved = (0..self.brokers).map(reserve).collect::<Result<Vec<_>, _>>()?;
        Ok(reserved.iter().map(|reservation| reservation.address()).collect())
    }

    /// With fewer brokers than before, the quorum or some partitions would be missing.
    fn check_size(&self, directory: &Path) -> Result<(), String> {
        let shown = directory.display();
        let names =
            host_files::list(directory).map_err(|error| format!("cannot read {shown}: {error}"))?;
        let ids = names.iter().filter_map(|name| name.strip_prefix("broker-")?.parse::<u16>().ok());
        match ids.max().filter(|count| *count > self.brokers) {
            Some(count) => Err(format!("{shown} holds a larger cluster; use --brokers {count}")),
            None => Ok(()),
        }
    }

    fn supervisor(&self, addresses: &[SocketAddr], directory: &Path) -> Supervisor {
        let node = |index: usize| {
            let mut settings = membership(addresses, index);
            settings.push(format!("log.dirs={}/broker-{}", directory.display(), index + 1));
            settings.extend(self.listener_settings(addresses[index]));
            settings.extend(SMALL.map(String::from));
            settings.extend(self.http_settings(index));
            settings.extend(self.settings.iter().cloned());
            Node::new(addresses[index], settings)
        };
        Supervisor::new((0..addresses.len()).map(node).collect(), self.verbose)
    }

    fn has_own_listeners(&self) -> bool {
        let mut given = self.settings.iter().filter_map(|setting| setting.split_once('='));
        given.any(|(name, _)| name.trim().eq_ignore_ascii_case("listeners"))
    }

    /// The name gives a broker both loopback addresses. Clients are sent to the one of every host.
    fn listener_settings(&self, address: SocketAddr) -> Vec<String> {
        if self.has_own_listeners() {
            return Vec::new();
        }
        vec![
            format!("listeners=PLAINTEXT://localhost:{}", address.port()),
            format!("advertised.listeners=PLAINTEXT://{address}"),
        ]
    }

    /// Every broker has each service, so that one remains when a broker is killed. A cluster on
    /// other ports may run beside the default one, so it takes free HTTP ports.
    fn http_settings(&self, index: usize) -> Vec<String> {
        let is_free = |port: &u16| reserve_address((Ipv4Addr::LOCALHOST, *port).into()).is_ok();
        let listener = |(service, first_port): (&str, u16)| {
            let usual = (self.port == DEFAULT_PORT).then_some(first_port + index as u16);
            format!("ringlane.{service}.listener=localhost:{}", usual.filter(is_free).unwrap_or(0))
        };
        // The registry fails the startup if it cannot use any of the listeners.
        let is_wanted =
            |service: &(&str, u16)| service.0 != "registry" || !self.has_own_listeners();
        let mut settings: Vec<_> = SERVICES.into_iter().filter(is_wanted).map(listener).collect();
        settings.push("ringlane.console.writable=true".to_owned());
        settings
    }
}

fn membership(addresses: &[SocketAddr], index: usize) -> Vec<String> {
    let voter_count = if addresses.len() < 3 { 1 } else { 3 };
    let voters = (1..=voter_count).zip(addresses).map(|(id, address)| format!("{id}@{address}"));
    let roles = if index < voter_count { "broker,controller" } else { "broker" };
    let replicas = addresses.len().min(3);
    vec![
        format!("node.id={}", index + 1),
        format!("process.roles={roles}"),
        format!("controller.quorum.voters={}", voters.collect::<Vec<_>>().join(",")),
        format!("default.replication.factor={replicas}"),
    ]
}
