//! `ringlane start`: from settings to a running broker.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use ringlane::descriptors::Descriptors;
use ringlane::server::{Broker, Process, RecentWarnings};
use ringlane_client::support::Host;
use ringlane_command::failure::Failure;
use ringlane_command::output;
use ringlane_config::{BrokerConfig, Loaded, SECURITY_SETTINGS, Setting};
use ringlane_reactor::requirements::{kernel_release, untested_kernel_warning};
use ringlane_reactor::{
    Driver, Severity, ShardConfig, allowed_cpus, choose_driver, cpu_quota, memory_limit,
    open_files_max, read_to_string, run_shards_with_workers, termination_requested,
};
use ringlane_tuning::{Root, numa_node_of};
use tracing::{debug, info, warn};

mod checks;
mod directories;
mod exposure;
mod listening;
mod logging;
mod placement;
mod preflight;
pub(super) mod sources;
mod supervisors;

use placement::Placement;

/// With no more open files than this, even a broker for this host alone may run out of them.
const FEW_FILES: u64 = 1024;

/// Run a broker, a controller, or both.
///
/// Without arguments it listens on localhost:9092, keeps its data in ./ringlane-data and runs
/// one shard on each physical core that it may use (in a container, up to its CPU quota).
/// Settings have Kafka's names; Ringlane's own begin with `ringlane.`.
///
/// With RINGLANE_FROM_ENV=1 it also reads KAFKA_* and CLUSTER_ID, as the apache/kafka image does.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane start
  ringlane start server.properties
  ringlane start --set listeners=PLAINTEXT://0.0.0.0:9092 --set log.dirs=/var/lib/ringlane
  ringlane start --config server.properties --check
  ringlane start --list-settings")]
pub(crate) struct Start {
    /// Settings in Kafka's server.properties format.
    #[arg(value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,
    /// The same as FILE.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// One setting, such as log.retention.ms=7d; overrides the file. May be given more than once.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Show every setting with its default and meaning, and exit.
    #[arg(long)]
    list_settings: bool,
    /// Check that the node would start on this host and join its cluster, and exit.
    ///
    /// This covers the settings, the files that they name, the data directories and their ids, the
    /// addresses, the certificates, and a handshake with the other controllers. Unknown names are
    /// errors here. It writes nothing, and the node may be running.
    #[arg(long, conflicts_with = "list_settings")]
    check: bool,
    /// With --check: the user who runs the node. Root checks as that user [default: the owner of
    /// the data, or `ringlane` for settings in /etc/ringlane]
    #[arg(long, value_name = "NAME|ID", requires = "check")]
    user: Option<String>,
    /// With --check: check only the settings and the files that they name. Use this on a host
    /// where the node will not run.
    #[arg(long, requires = "check", conflicts_with = "user")]
    settings_only: bool,
}

impl Start {
    pub(crate) fn run(self) -> Result<(), Failure> {
        if self.list_settings {
            return output::print(list_settings());
        }
        if !self.check {
            // From here on a request to end is kept until the broker can follow it.
            let _ = termination_requested();
        }
        let warnings = RecentWarnings::default();
        let (last_lines, log_filter) = logging::log_to_stderr(warnings.clone())?;
        let host = Host {
            kernel: kernel_release(),
            architecture: std::env::consts::ARCH.into(),
            cpus: allowed_cpus().len(),
            cpu_quota: cpu_quota(),
            memory_bytes: memory_limit(),
        };
        // Each invalid setting has a line of its own.
        logging::finish(last_lines, self.serve(Process { log_filter, warnings, host }))
            .map_err(|reason| Failure::Lines(reason.lines().map(String::from).collect()))
    }

    fn serve(&self, process: Process) -> Result<(), String> {
        if self.check {
            return preflight::run(self).map_err(|failure| failure.to_string());
        }
        let mut config = self.load()?.config;
        checks::mounts(&config).map_err(|failure| failure.to_string())?;
        checks::fast_commit(&config, true).map_err(|failure| failure.to_string())?;
        // Not fatal: some platforms give a container another user id at each start.
        if let Err(warning) = ringlane_command::owner::keep(&config.metadata_directory()) {
            warn!("{warning}");
        }
        let placement = Arc::new(Placement::of(&config));
        let shards = placement.shard_count();
        info!("{placement}");
        let (driver, mut low_limits) = check_host(shards, config.reactor)?;
        // The check touches 16 MiB. Long-lived allocations would reuse it and keep it resident.
        super::allocator::release();
        // So that clients who ask for the settings learn what `auto` has become.
        config.reactor = Some(driver);
        let listeners = listening::reserve(&config, shards)?;
        let is_container = sources::environment()?.is_enabled();
        for listener in &listeners {
            let warning = |at| exposure::warning(&config, &listener.name, at, is_container);
            listener.shared.addresses().filter_map(warning).for_each(|text| warn!("{text}"));
        }
        let is_local = listeners
            .iter()
            .flat_map(|listener| listener.shared.addresses())
            .all(|address| address.ip().to_canonical().is_loopback());
        // A shell's default limits are enough for a first look, which no other host can reach.
        if !is_local {
            low_limits.drain(..).for_each(|text| warn!("{text}"));
        } else if open_files_max() > FEW_FILES {
            low_limits.drain(..).for_each(|text| debug!("{text}"));
        }
        let shard_config = ShardConfig {
            driver: Some(driver),
            spin: Duration::from_micros(config.spin_us.unsigned_abs()),
            receive_buffer_bytes: config.receive_buffer_bytes as usize,
            pinned: placement.is_pinned(),
            ..ShardConfig::on(placement.plan.cpus.clone())
        };
        let descriptors = Descriptors::within(open_files_max());
        let on_ready = {
            let config = config.clone();
            move |address| {
                introduce(&config);
                low_limits.iter().for_each(|text| info!("{text}"));
                tell_ready(listening::shown(address, &config), config.node_id);
            }
        };
        let (directory_nodes, memory_limit) = (directory_nodes(&config), memory_budget(&config));
        let nodes = placement.nodes();
        let heaps = super::allocator::reserve_heaps(&nodes, memory_limit);
        let broker = Broker::new(config, listeners, shards, descriptors, on_ready)
            .with_process(process)
            .with_numa_nodes(&nodes, &directory_nodes)
            .with_commit(super::version::COMMIT);
        let worker_cpus = placement.plan.worker_cpus.clone();
        let outcome = run_shards_with_workers(&shard_config, &worker_cpus, move |reactor| {
            if let Some(Some(node)) = nodes.get(usize::from(reactor.shard().0)) {
                heaps.enter(*node);
            }
            placement.follow_cpuset(&reactor);
            super::allocator::release_periodically(&reactor, memory_limit);
            supervisors::report_shutdown(&reactor);
            broker.clone().run_shard(reactor)
        });
        outcome.map_err(|error| error.to_string())
    }

    fn path(&self) -> Option<&Path> {
        self.file.as_deref().or(self.config.as_deref())
    }

    fn load(&self) -> Result<Loaded, String> {
        let mut loaded = sources::load(self.path(), &self.settings)?;
        let java_options = ringlane_transport::JavaOptions::from_environment();
        loaded.apply_java_options(&java_options).map_err(|error| error.to_string())?;
        take_disk_profile(&mut loaded);
        fit_into_memory(&mut loaded);
        for warning in &loaded.warnings {
            warn!("{warning}");
        }
        Ok(loaded)
    }
}

/// The journal sizes for the disks of the data directories, where they were measured (`ringlane tune disk`).
fn take_disk_profile(loaded: &mut Loaded) {
    let found = loaded.config.log_directories().into_iter().filter_map(|directory| {
        let path = ringlane_tuning::disk::profile_path(&directory);
        match read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            text => Some((path.display().to_string(), text.map_err(|error| error.to_string()))),
        }
    });
    let places = loaded.take_disk_profiles(found.collect());
    if !places.is_empty() {
        let config = &loaded.config;
        info!(
            file_bytes = config.journal_file_bytes,
            files = config.journal_files,
            "the journal of each shard is sized according to the disk profile in {}",
            places.join(", "),
        );
    }
}

/// Returns `ringlane.memory.bytes`, or what the container or the host has.
fn memory_budget(config: &BrokerConfig) -> Option<u64> {
    u64::try_from(config.memory_bytes).ok().or_else(memory_limit)
}

/// Lowers the bounds of memory that are not set to what the budget leaves.
fn fit_into_memory(loaded: &mut Loaded) {
    let Some(memory_bytes) = memory_budget(&loaded.config) else { return };
    let lowered = loaded.fit_into(memory_bytes, Placement::of(&loaded.config).shard_count());
    if !lowered.is_empty() {
        let mib = memory_bytes >> 20;
        info!(
            "this process may use {mib} MiB of memory, so these limits were lowered: {}",
            lowered.join(", ")
        );
    }
}

fn list_settings() -> String {
    let defaults = BrokerConfig::defaults();
    let show = |setting: &Setting| {
        let default = defaults.show(setting.name).unwrap_or_default();
        let mut shown = format!("{}={default}\n    {}\n", setting.name, setting.doc);
        if setting.name == "ringlane.reactor" {
            let driver = Driver::of_this_host().name();
            shown.push_str(&format!("    auto is {driver} on this host.\n"));
        }
        shown
    };
    let security = SECURITY_SETTINGS
        .iter()
        .map(|row| format!("{}={}\n    {}\n", row.setting.name, row.default, row.setting.doc));
    BrokerConfig::SETTINGS.iter().map(show).chain(security).collect()
}

/// Logs what runs, and where its data is.
fn introduce(config: &BrokerConfig) {
    let (version, is_broker) = (super::version::text(), config.is_broker());
    let directories =
        if is_broker { config.log_directories() } else { vec![config.metadata_directory()] };
    let shown: Vec<String> = directories.iter().map(|path| path.display().to_string()).collect();
    info!("Ringlane {version} keeps its data in {}", shown.join(", "));
    match (is_broker, config.durable) {
        (false, _) => {}
        (true, true) => info!("records are synced to disk before they are acknowledged"),
        (true, false) => info!("records are acknowledged without a sync (ringlane.durable=false)"),
    }
    if cfg!(debug_assertions) {
        info!("this is a debug build, which is too slow for benchmarks: build with --release");
    }
}

/// Says where the broker listens, for those who wait for it. It serves even if nobody can be told.
fn tell_ready(address: SocketAddr, node_id: i32) {
    if let Err(failure) = output::print(format!("ringlane ready on {address}\n")) {
        warn!(
            "the broker is ready on {address}, but cannot print the ready line to standard output: \
             {failure}"
        );
    }
    supervisors::report_ready(address, node_id);
}

/// Returns the driver of the shards if the host has what it needs, and the limits that are low.
fn check_host(shards: u16, wanted: Option<Driver>) -> Result<(Driver, Vec<String>), String> {
    if let Some(warning) = untested_kernel_warning(&kernel_release()) {
        warn!("{warning}");
    }
    let (driver, findings) = choose_driver(shards, wanted);
    let mut limits = Vec::new();
    for finding in findings {
        match finding.severity {
            Severity::Prevents => return Err(finding.sentence),
            Severity::Limits => limits.push(finding.sentence),
        }
    }
    // The first finding says why the broker has fallen back to epoll.
    if wanted.is_none() && driver == Driver::Epoll && !limits.is_empty() {
        warn!("{}", limits.remove(0));
    }
    Ok((driver, limits))
}

/// Returns the NUMA node of each log directory's drives, and logs them if they differ.
fn directory_nodes(config: &BrokerConfig) -> Vec<Option<usize>> {
    let directories = config.log_directories();
    if directories.len() < 2 {
        return Vec::new();
    }
    let node = |path: &PathBuf| numa_node_of(&Root::default(), &std::path::absolute(path).ok()?);
    let nodes: Vec<Option<usize>> = directories.iter().map(node).collect();
    for (path, node) in directories.iter().zip(&nodes) {
        if let Some(number) = node.filter(|_| nodes.iter().any(|other| other != node)) {
            info!("the log directory {} is on NUMA node {number}", path.display());
        }
    }
    nodes
}
