//! One broker's host, and how its process starts and ends. A cluster has several of them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ringlane::descriptors::Descriptors;
use ringlane::server::{Broker, ListenerAddresses};
use ringlane_reactor::AddressReservation;
use ringlane_reactor::sim::{CrashKind, HostId, Simulation};

/// Where a standalone broker listens.
pub const BROKER: SocketAddr = address(1, CLIENT_PORT);
/// Where a broker's data is.
pub const DATA: &str = "/data";
/// The suffix of a broker's second log directory.
pub(crate) const SECOND: &str = "-second";

/// Where brokers speak with clients and with each other.
pub(crate) const CLIENT_PORT: u16 = 9092;
/// Where controllers speak.
pub(crate) const CONTROLLER_PORT: u16 = 9093;
/// The port of the inter-broker listener, where brokers have host names.
pub(crate) const INTERNAL_PORT: u16 = 9094;
/// The port of shard 0 with `ringlane.core.endpoints`. Those of the other shards follow it.
const FIRST_SHARD_PORT: u16 = 9100;

/// The virtual time that a start may take.
pub(crate) const START_MAX: Duration = Duration::from_secs(120);
/// The virtual time that a stop may take.
pub(crate) const STOP_MAX: Duration = Duration::from_secs(120);

/// So few logs may have open files that they close theirs for each other.
pub(crate) const DESCRIPTORS: Descriptors = Descriptors { logs_max: 6, connections_max: 1000 };

/// Small files, so that a short run rolls them and the journal turns over every few dozen batches,
/// and few partitions for the groups' offsets.
const SETTINGS: &[&str] = &[
    "log.segment.bytes=8192",
    "log.index.interval.bytes=512",
    // The clients' records are of 1970.
    "log.retention.ms=-1",
    "ringlane.journal.file.bytes=65536",
    "ringlane.journal.files=2",
    // `writing.rs` draws the others.
    "ringlane.journal.bypass.drive=slow",
    // Stories reach the errors of a disk that is really full.
    "ringlane.disk.reserve.bytes=0",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    // Clocks jump.
    "transaction.max.timeout.ms=2000000000",
    "group.initial.rebalance.delay.ms=0",
    "ringlane.receive.buffer.bytes=65536",
];

pub(crate) const fn address(node: i32, port: u16) -> SocketAddr {
    assert!(0 < node && node < 256, "a few brokers");
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, node as u8)), port)
}

/// One broker.
pub(crate) struct Member {
    pub(crate) host: HostId,
    pub(crate) address: SocketAddr,
    /// The host name by which other brokers reach it, if not by its address.
    pub(crate) name: Option<String>,
    /// Another host's address that it advertises, as with a copied file of settings.
    pub(crate) advertised_ip: Option<IpAddr>,
    /// Whether it runs as a broker does by default: without voters or a controller listener.
    pub(crate) is_standalone: bool,
    /// Whether it is a controller of a cluster, too.
    pub(crate) is_controller: bool,
    shards: u16,
    /// Where its data is. A broker that lost its disk gets an empty one elsewhere.
    pub(crate) data: String,
    /// Whether it has a second log directory.
    pub(crate) has_second: bool,
    /// Whether `auto.create.topics.enable` is unset. Otherwise it is false.
    pub(crate) creates_topics: bool,
    /// Whether the process that ran last has said that it serves.
    ready: Arc<AtomicBool>,
    /// Whether a fault entitles its process to exit with an error.
    pub(crate) may_fail: bool,
}

impl Member {
    /// Adds the host of the cluster's broker `node`, or of a standalone broker.
    pub(crate) fn new(simulation: &mut Simulation, node: Option<i32>, shards: u16) -> Self {
        let address = node.map_or(BROKER, |node| address(node, CLIENT_PORT));
        let name = node.map_or("broker".to_owned(), |node| format!("broker-{node}"));
        let host = simulation.host(&name, address.ip(), shards);
        simulation.create_dir(host, DATA).expect("an empty disk");
        Self {
            host,
            address,
            name: None,
            advertised_ip: None,
            is_standalone: node.is_none(),
            is_controller: node.is_some(),
            shards,
            data: DATA.to_owned(),
            has_second: false,
            creates_topics: false,
            ready: Arc::default(),
            may_fail: false,
        }
    }

    pub(crate) fn second(&self) -> String {
        format!("{}{SECOND}", self.data)
    }

    fn log_dirs(&self) -> String {
        match self.has_second {
            true => format!("{},{}", self.data, self.second()),
            false => self.data.clone(),
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Relaxed)
    }

    pub(crate) fn set_shards(&mut self, simulation: &mut Simulation, shards: u16) {
        simulation.set_shards(self.host, shards);
        self.shards = shards;
    }

    /// Starts its process with the `node.id` `node`. Later settings override earlier ones.
    pub(crate) fn boot(&mut self, simulation: &mut Simulation, node: i32, settings: &[String]) {
        let (mut listeners, urls) = self.listeners();
        let mut arguments = vec![format!("log.dirs={}", self.log_dirs())];
        if !self.is_standalone {
            arguments.extend([format!("node.id={node}"), format!("listeners={urls}")]);
        }
        arguments.extend(SETTINGS.iter().map(|setting| (*setting).to_owned()));
        if !self.creates_topics {
            arguments.push("auto.create.topics.enable=false".to_owned());
        }
        arguments.extend_from_slice(settings);
        if !self.is_standalone && !self.is_controller {
            arguments.push("process.roles=broker".to_owned());
        }
        let config = ringlane_config::load(None, &arguments).expect("good settings").config;
        if config.core_endpoints {
            let address = |shard| SocketAddr::new(self.address.ip(), FIRST_SHARD_PORT + shard);
            listeners[0].cores =
                (0..self.shards).map(address).map(AddressReservation::simulated).collect();
        }
        self.ready = Arc::default();
        let ready = self.ready.clone();
        let on_ready = move |_| ready.store(true, Ordering::Relaxed);
        // Brokers with an even id have two NUMA nodes, with a log directory on each.
        let numa_node = |shard| (node % 2 == 0).then_some(usize::from(shard * 2 / self.shards));
        let numa_nodes: Vec<_> = (0..self.shards).map(numa_node).collect();
        let broker = Broker::new(config, listeners, self.shards, DESCRIPTORS, on_ready)
            .with_numa_nodes(&numa_nodes, &[Some(0), Some(1)]);
        simulation.start(self.host, move |reactor| broker.clone().run_shard(reactor));
    }

    /// Returns its listeners, and the value of the setting that lists them.
    fn listeners(&self) -> (Vec<ListenerAddresses>, String) {
        let mut ports = vec![("PLAINTEXT", self.address.port())];
        ports.extend(self.is_controller.then_some(("CONTROLLER", CONTROLLER_PORT)));
        ports.extend(self.name.is_some().then_some(("INTERNAL", INTERNAL_PORT)));
        let (mut listeners, mut urls) = (Vec::new(), Vec::new());
        for (name, port) in ports {
            let address = SocketAddr::new(self.address.ip(), port);
            let host_name = self.name.clone().filter(|_| name != "PLAINTEXT");
            let ip = self.advertised_ip.unwrap_or(address.ip());
            listeners.push(ListenerAddresses {
                name: name.into(),
                shared: AddressReservation::simulated(address),
                cores: Vec::new(),
                advertised_host: host_name.unwrap_or_else(|| ip.to_string()),
                advertised_port: port,
            });
            urls.push(format!("{name}://{address}"));
        }
        (listeners, urls.join(","))
    }

    /// Waits at most `limit` for its process to end. Returns whether it has.
    pub(crate) fn wait_for_exit(&self, simulation: &mut Simulation, limit: Duration) -> bool {
        simulation.run_until(|simulation| !simulation.is_running(self.host), limit)
    }

    /// Ends its process after `operations` more disk operations. Waits for that, or for `limit`.
    pub(crate) fn crash_at(
        &self,
        simulation: &mut Simulation,
        operations: u64,
        kind: CrashKind,
        limit: Duration,
    ) {
        simulation.crash_at(self.host, operations, kind);
        self.wait_for_exit(simulation, limit);
    }
}

/// Waits until each of `members` serves or has exited. Returns whether that happened in time.
pub(crate) fn wait_until_ready(simulation: &mut Simulation, members: &[Member]) -> bool {
    let is_decided = |world: &Simulation| {
        members.iter().all(|member| member.is_ready() || !world.is_running(member.host))
    };
    simulation.run_until(is_decided, START_MAX)
}

/// Shuts `members` down at the same time. Returns whether all have exited within `limit`.
pub(crate) fn stop(simulation: &mut Simulation, members: &[&Member], limit: Duration) -> bool {
    members.iter().for_each(|member| simulation.stop(member.host));
    let is_over = |world: &Simulation| members.iter().all(|member| !world.is_running(member.host));
    simulation.run_until(is_over, limit)
}
