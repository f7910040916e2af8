//! `ringlane dev`: the settings of a local cluster, whose brokers are child processes.

mod addresses;
mod data;
mod parent;
mod readiness;
mod supervisor;
mod topics;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use addresses::{Addresses, DEFAULT_PORT, Plan};
use clap::{Args, value_parser};
use data::Data;
use parent::Parent;
use ringlane_command::failure::Failure;
use ringlane_reactor::termination_requested;
use supervisor::{Node, Outcome, Supervisor};
use topics::Seed;

/// Settings for a small footprint and quick feedback.
const SMALL: &[&str] = &[
    "ringlane.shards=1",
    // Pinned, the shards of all local brokers would share the first CPU.
    "ringlane.shards.pinned=false",
    "ringlane.journal.file.bytes=16777216",
    "ringlane.journal.max.bytes=0",
    "ringlane.journal.preallocate=false",
    "ringlane.disk.reserve.bytes=1048576",
    "offsets.topic.num.partitions=6",
    "transaction.state.log.num.partitions=6",
    "share.coordinator.state.topic.num.partitions=6",
    "group.initial.rebalance.delay.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    // A member whose assignment is put off gets it only at its next heartbeat, after 5 s.
    "group.consumer.assignment.interval.ms=0",
    "group.share.assignment.interval.ms=0",
    "group.streams.assignment.interval.ms=0",
    // All brokers stop together, so each would wait in vain for another to take over.
    "controlled.shutdown.enable=false",
    "ringlane.console.writable=true",
];

/// Run a local cluster in this terminal or for a test suite, until Ctrl-C.
///
/// Each broker is a process with one shard, a console, a schema registry and a REST proxy, and
/// listens on localhost. Topics get up to three replicas. Kill a broker to watch a failover: it is
/// started again after ten seconds.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane dev --brokers 3
  ringlane dev --brokers 3 --data-dir cluster --set num.partitions=6
  ringlane dev --port 0 --json --exit-with-parent --topic orders:3 --topic payments")]
pub(crate) struct Dev {
    /// The number of brokers.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    #[arg(value_parser = value_parser!(u16).range(1..=16))]
    brokers: u16,
    /// The first broker's port; the other brokers use the following ports. 0 chooses free ports.
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = value_parser!(u16).range(..65520))]
    port: u16,
    /// Create this topic before the ready line is printed. May be given more than once.
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS]", value_delimiter = ',')]
    topics: Vec<Seed>,
    /// Print the ready line as JSON, with the addresses of every broker and HTTP service.
    #[arg(long)]
    json: bool,
    /// Stop when the process that started this one ends, even if it is killed.
    #[arg(long)]
    exit_with_parent: bool,
    /// Keep the data in this directory. Without this option, the data is deleted on exit or, after
    /// a kill, by the next run.
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// A setting for every broker. May be given more than once. The port of an HTTP listener is
    /// for the first broker; the other brokers use the following ports.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Show the brokers' whole logs, not only warnings and errors.
    #[arg(long, short)]
    verbose: bool,
}

impl Dev {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let parent = self.exit_with_parent.then(Parent::of_this_process);
        // Installs the signal handlers, so that Ctrl-C leaves no directory behind.
        let _ = termination_requested();
        let topics = topics::distinct(&self.topics)?;
        let plan = Plan::new(self.port, self.brokers, &|name| self.given(name))?;
        let mut data = Data::open(self.data_dir.as_deref(), self.brokers, &self.named_paths())?;
        let nodes = (0..plan.brokers.len()).map(|index| self.node(&plan, index, data.path()));
        let mut supervisor = Supervisor::new(nodes.collect(), parent, self.verbose);
        let outcome = self.serve(&mut supervisor, &plan, &topics, &mut data);
        if self.data_dir.is_some() {
            supervisor.shut_down();
        }
        outcome
    }

    fn serve(
        &self,
        supervisor: &mut Supervisor,
        plan: &Plan,
        topics: &[Seed],
        data: &mut Data,
    ) -> Result<(), Failure> {
        let Outcome::Ready(reported) = supervisor.run()? else { return Ok(()) };
        data.remove_remaining_leftovers();
        let mut brokers = plan.brokers.clone();
        for (broker, reported) in brokers.iter_mut().zip(reported) {
            broker.follow_listeners(self.given("listeners"), reported);
        }
        readiness::complete(&brokers, topics, self.json)?;
        if termination_requested() {
            return Ok(());
        }
        readiness::announce(&brokers, &supervisor.process_ids(), data.path(), self.json)?;
        supervisor.run().map(drop)
    }

    /// Returns the value that `--set` gives a setting.
    fn given(&self, name: &str) -> Option<&str> {
        let mut given = self.settings.iter().filter_map(|setting| setting.split_once('='));
        given.rfind(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    /// Returns the places in which the user wants data to be kept.
    fn named_paths(&self) -> Vec<&Path> {
        let lists = ["log.dirs", "log.dir", "metadata.log.dir"].map(|name| self.given(name));
        let given = lists.into_iter().flatten().flat_map(|list| list.split(','));
        given.map(|path| Path::new(path.trim())).chain(self.data_dir.as_deref()).collect()
    }

    fn node(&self, plan: &Plan, index: usize, directory: &Path) -> Node {
        let own = &plan.brokers[index];
        let mut settings = membership(&plan.brokers, index);
        settings.push(format!("log.dirs={}", data::of_broker(directory, index + 1).display()));
        settings.extend(self.listener_settings(own.kafka));
        settings.extend(SMALL.iter().map(|setting| (*setting).to_owned()));
        if self
            .given("ringlane.journal.file.bytes")
            .or(self.given("ringlane.journal.files"))
            .is_none()
        {
            settings.push("ringlane.journal.auto.size=true".to_owned());
        }
        settings.extend(self.settings.iter().cloned());
        // These come last, because they replace a given port with the broker's own.
        settings.extend(own.http_settings());
        Node::new(own.kafka, self.given("listeners"), settings)
    }

    /// The name gives a broker both loopback addresses. Clients are sent to the one of every host.
    fn listener_settings(&self, address: SocketAddr) -> Vec<String> {
        if self.given("listeners").is_some() {
            return Vec::new();
        }
        vec![
            format!("listeners=PLAINTEXT://localhost:{}", address.port()),
            format!("advertised.listeners=PLAINTEXT://{address}"),
        ]
    }
}

fn membership(brokers: &[Addresses], index: usize) -> Vec<String> {
    let voter_count = if brokers.len() < 3 { 1 } else { 3 };
    let voters = (1..=voter_count).zip(brokers).map(|(id, voter)| format!("{id}@{}", voter.kafka));
    let roles = if index < voter_count { "broker,controller" } else { "broker" };
    vec![
        format!("node.id={}", index + 1),
        format!("process.roles={roles}"),
        format!("controller.quorum.voters={}", voters.collect::<Vec<_>>().join(",")),
    ]
}
