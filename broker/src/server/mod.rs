//! Starts and stops a broker. Shard 0 locks the data directories, runs the controller, and founds
//! or joins a cluster. Every shard opens its partitions, then serves clients. A stop lets other
//! brokers take over first. Then it closes the connections, and the logs last.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_config::BrokerConfig;
use ringlane_controller::Endpoint;
use ringlane_reactor::{Either, Queue, Reactor, race};
use ringlane_transport::Dialer;
use tracing::info;

use crate::apis::local::call_locally;
use crate::cluster::credentials;
use crate::logs::metadata_dir;
use crate::peers::{Links, is_rejection};
use crate::shard::descriptors::Descriptors;
use crate::shard::log_dirs::NumaNodes;
pub use crate::shard::process::{Process, RecentWarnings};
use crate::shard::{self, CONTROLLER_SHARD, Meshes, Pools, Shard};
use crate::start_error::failed;

mod audit_log;
mod closing;
mod group_metrics;
mod latency_metrics;
mod limit_usage;
mod listeners;
mod load_metrics;
mod memory;
mod metrics;
mod metrics_endpoint;
mod mirror_metrics;
mod offset_expiry;
mod preflight;
mod probes;
mod progress_metrics;
mod registry_metrics;
mod remote_metrics;
mod rest_metrics;
mod scrapers;
mod services;
mod share_metrics;
mod shutdown;
mod startup;
mod tasks;
mod tls_metrics;
mod transaction_metrics;
mod transport;

pub use listeners::ListenerAddresses;
pub use preflight::{Prospect, check_startup};
use tasks::Stop;
pub use transport::check_security;

pub use crate::start_error::StartError;

/// A broker that is about to run: what its shards share before they start.
#[derive(Clone)]
pub struct Broker {
    config: Arc<BrokerConfig>,
    listeners: Arc<[ListenerAddresses]>,
    meshes: Meshes,
    pools: Pools,
    descriptors: Descriptors,
    process: Option<Process>,
    commit: &'static str,
    numa_nodes: NumaNodes,
    on_ready: Arc<dyn Fn(SocketAddr) + Send + Sync>,
}

impl Broker {
    /// A broker of `shards` shards, whose logs and connections have these descriptors. `on_ready`
    /// is told the address of its first listener once it answers requests.
    pub fn new(
        config: BrokerConfig,
        listeners: Vec<ListenerAddresses>,
        shards: u16,
        descriptors: Descriptors,
        on_ready: impl Fn(SocketAddr) + Send + Sync + 'static,
    ) -> Self {
        Self {
            config: Arc::new(config),
            listeners: listeners.into(),
            meshes: Meshes::new(shards),
            pools: Pools::default(),
            descriptors,
            process: None,
            commit: "unknown",
            numa_nodes: NumaNodes::default(),
            on_ready: Arc::new(on_ready),
        }
    }

    /// Lets clients see and change what the process logs, and describe its host.
    #[must_use]
    pub fn with_process(self, process: Process) -> Self {
        Self { process: Some(process), ..self }
    }

    /// Names the commit of this build, for the metrics, the console and `ringlane cluster status`.
    #[must_use]
    pub fn with_commit(self, commit: &'static str) -> Self {
        Self { commit, ..self }
    }

    /// Sets the NUMA node of each shard and of each entry of `log.dirs`, so that a new log prefers
    /// a drive on its shard's node. A missing entry is an unknown node.
    #[must_use]
    pub fn with_numa_nodes(self, shards: &[Option<usize>], directories: &[Option<usize>]) -> Self {
        let numa_nodes = NumaNodes { shards: shards.into(), directories: directories.into() };
        Self { numa_nodes, ..self }
    }

    /// Runs one shard of the broker until the process is asked to end. Every shard of the reactor
    /// runs this.
    ///
    /// # Errors
    /// On the controller's shard, why the broker did not start or did not stop in order.
    pub async fn run_shard(self, reactor: Reactor) -> io::Result<()> {
        self.run_boxed(reactor).await
    }

    /// An `async fn` is compiled in each crate that awaits it. Behind this box, the broker's tasks
    /// are compiled once, here.
    #[inline(never)]
    fn run_boxed(self, reactor: Reactor) -> Pin<Box<dyn Future<Output = io::Result<()>>>> {
        Box::pin(self.run(reactor))
    }

    async fn run(self, reactor: Reactor) -> io::Result<()> {
        let shard = Shard::new(
            &reactor,
            self.config.clone(),
            self.descriptors,
            self.process.clone(),
            self.commit,
            &self.meshes,
            self.pools.clone(),
        );
        shard.local_call.get_or_init(|| call_locally);
        shard.logs.numa_nodes.replace(self.numa_nodes.clone());
        let _jobs = shard::run_jobs(&shard, &self.meshes);
        // A shutdown must hand its partitions over, however busy the clients keep this shard.
        Queue::Controller.adopt();
        if reactor.shard() != CONTROLLER_SHARD {
            shard.lifecycle.ending.notified().await;
            tasks::stop(&shard, Stop::AtExit);
            return Ok(());
        }
        let outcome = audit_log::record_during(&shard, Box::pin(self.lead(&shard))).await;
        let end = |shard: &Rc<Shard>| {
            // This job's answer must leave before the shard does.
            let shard = shard.clone();
            let reactor = shard.reactor.clone();
            let bell = async move { shard.lifecycle.ending.notify_all() };
            reactor.spawn(Queue::Controller, bell).detach();
            std::future::ready(())
        };
        shard.router.call_all(&shard, end).await;
        tasks::stop(&shard, Stop::AtExit);
        outcome.map_err(io::Error::other)
    }

    /// The part of the controller's shard: start everything, wait for the end, stop everything.
    async fn lead(&self, shard: &Rc<Shard>) -> Result<(), StartError> {
        let (probes, _metrics) = metrics::start(shard, &self.listeners);
        credentials::load(shard).await.map_err(failed)?;
        let hosts = self.listeners.iter().map(|at| (at.name.clone(), at.advertised_host.clone()));
        let _reloading = Box::pin(transport::start(shard, hosts)).await.map_err(failed)?;
        let _services = Box::pin(services::start(shard, &self.listeners)).await.map_err(failed)?;
        let startup = Box::pin(startup::run(shard, &self.listeners));
        let startup = race(startup, metadata_dir::exclusion(shard));
        let outcome = race(startup, shard.reactor.terminated()).await;
        if !matches!(outcome, Either::First(Either::First(Ok(_)))) {
            tasks::stop(shard, Stop::AfterHandover);
        }
        let started = match outcome {
            Either::First(Either::First(started)) => started?,
            Either::First(Either::Second(excluded)) => return Err(excluded),
            Either::Second(()) => {
                info!(
                    "shutdown was requested before it was ready to serve: the next startup will \
                     check the logs"
                );
                return Ok(());
            }
        };
        self.listeners.iter().for_each(ListenerAddresses::log);
        (self.on_ready)(self.listeners[0].shared.address());
        let ended = match race(shutdown::requested(shard), metadata_dir::exclusion(shard)).await {
            Either::First(ended) => ended,
            Either::Second(excluded) => Err(excluded),
        };
        shutdown::run(shard, started, &probes, ended).await
    }
}

/// Returns connections to controllers, for commands that run without a broker.
pub fn controller_transport(reactor: &Reactor) -> impl ringlane_controller::Transport + use<> {
    secured_controller_transport(reactor, Dialer::default())
}

/// Like [`controller_transport`], with the TLS and SASL of `dialer`.
pub fn secured_controller_transport(
    reactor: &Reactor,
    dialer: Dialer,
) -> impl ringlane_controller::Transport + use<> {
    Links::new(reactor, move |_| Ok(dialer.clone()))
}

/// Returns the error if a process listens at `endpoint` but rejects a controller's handshake.
pub async fn controller_rejection(
    reactor: &Reactor,
    dialer: Dialer,
    endpoint: &Endpoint,
) -> Option<io::Error> {
    let error = Links::new(reactor, move |_| Ok(dialer.clone())).probe(endpoint).await.err()?;
    is_rejection(&error).then_some(error)
}
