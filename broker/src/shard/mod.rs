//! A shard: one pinned core and all that it owns, each part in a file of this folder. Tasks share
//! it through an `Rc`; other shards reach it through the router only. Tasks import this folder,
//! which names none of them.

mod append_order;
pub(crate) mod clients;
mod cluster;
pub mod descriptors;
mod lifecycle;
pub(crate) mod limits;
pub(crate) mod load;
pub(crate) mod log_dirs;
mod logs;
pub(crate) mod memory;
pub(crate) mod metrics;
mod mirrors;
mod partitions;
pub(crate) mod process;
mod published;
mod registry;
pub(crate) mod replication;
mod replies;
mod rest;
mod router;
mod settings;
pub(crate) mod share;
pub(crate) mod tiering;
mod transactions;
mod transport;

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use append_order::Turn;
use bytes::Bytes;
use clients::ClientsState;
pub(crate) use clients::connections::{ConnectionPermit, NODE_CLIENT_ID};
pub(crate) use clients::fetch_sessions::{
    AskedPartition, Basis, DetachedSession, FetchKind, Plan, Route, SessionUse,
};
pub(crate) use clients::quotas::home_of;
pub(crate) use clients::refused_producers::Predecessor;
use cluster::ClusterState;
pub(crate) use cluster::client::InterBrokerClient;
pub(crate) use cluster::liveness::{Liveness, MetadataFault};
pub(crate) use cluster::{clock, peer};
use descriptors::Descriptors;
use lifecycle::Lifecycle;
pub(crate) use limits::{Pools, cleaner_config};
use logs::LogsState;
pub(crate) use logs::disks::Health;
pub(crate) use logs::handovers::Departing;
pub(crate) use logs::hangs::DiskState;
pub(crate) use logs::high_watermarks::HighWatermarks;
pub(crate) use logs::relocations::{Move, RequestedMove};
use metrics::Metrics;
pub(crate) use partitions::{Partitions, Retry};
use process::Process;
use published::Published;
use replication::ReplicationState;
pub(crate) use replies::Reply;
use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::{BrokerId, ClusterImage, Controller, Topic};
use ringlane_coordinator::group::Groups;
use ringlane_reactor::{LocalFuture, Queue, Reactor, ShardId};
use ringlane_storage::Cleaner;
use router::Router;
pub(crate) use router::{Forwarded, Meshes, detach, run_jobs};
use settings::Settings;
use share::ShareState;
use tiering::TieringState;
use transactions::TransactionsState;
pub(crate) use transactions::joins::WaitingJoin;
use transport::Transport;
pub(crate) use transport::{CallbackRoute, CallingProcess, TlsStatus};

use crate::coordinator::Coordinators;
use crate::partition::Partition;
use crate::security::sasl::Sasl;
use crate::security::{Audit, Authorizer};

/// The shard that runs the controller and speaks for the broker.
pub(crate) const CONTROLLER_SHARD: ShardId = ShardId(0);

type MetricsPage = fn(Rc<Shard>) -> LocalFuture<'static, String>;
type LocalCall = fn(Rc<Shard>, Bytes) -> LocalFuture<'static, Option<Bytes>>;

/// Everything that one shard owns. A subsystem has one field.
pub(crate) struct Shard {
    pub(crate) reactor: Reactor,
    /// The settings that the broker was started with. Dynamic ones come from [`Self::settings`].
    pub(crate) config: Arc<BrokerConfig>,
    settings: Settings,
    /// How many files and connections the process may have open.
    pub(crate) descriptors: Descriptors,
    /// `None` in tests and in the simulation.
    pub(crate) process: Option<Process>,
    /// The commit that the binary was built from.
    pub(crate) commit: &'static str,
    pub(crate) lifecycle: Lifecycle,
    /// Runs jobs on other shards.
    pub(crate) router: Router,
    /// Set by the server, because the handlers import the tasks that call them.
    pub(crate) local_call: OnceCell<LocalCall>,
    /// Returns all metrics. The server sets it on the controller's shard.
    pub(crate) metrics_page: OnceCell<MetricsPage>,
    /// The cluster image, as far as this shard has applied it.
    pub(crate) image: Published,
    pub(crate) cluster: ClusterState,
    pub(crate) clients: ClientsState,
    pub(crate) authorizer: Authorizer,
    pub(crate) audit: Audit,
    /// What SASL logins are checked against.
    pub(crate) sasl: Sasl,
    /// The replicas that this shard owns.
    pub(crate) partitions: Partitions,
    pub(crate) logs: LogsState,
    pub(crate) replication: ReplicationState,
    pub(crate) mirrors: mirrors::Mirrors,
    pub(crate) registry: registry::RegistryState,
    pub(crate) rest: rest::RestState,
    pub(crate) tiering: TieringState,
    /// One group coordinator for each partition of `__consumer_offsets` that the shard leads.
    pub(crate) groups: Coordinators<Groups>,
    pub(crate) share: ShareState,
    pub(crate) transactions: TransactionsState,
    /// The TLS keys and the logins of the listeners.
    pub(crate) transport: Transport,
    pub(crate) metrics: Metrics,
    /// The traffic of topics and clients.
    pub(crate) load: load::LoadState,
}

impl Shard {
    /// The shard that `reactor` runs, over the meshes that join all of its broker's.
    pub(crate) fn new(
        reactor: &Reactor,
        config: Arc<BrokerConfig>,
        descriptors: Descriptors,
        process: Option<Process>,
        commit: &'static str,
        meshes: &Meshes,
        pools: Pools,
    ) -> Rc<Self> {
        let shards = reactor.shard_count();
        let cleaner = Cleaner::sharing(reactor, cleaner_config(&config), pools.compaction)
            .decompressing_within(
                pools.decompression[1].clone(),
                limits::decompression_memory(&config)[1],
            );
        Rc::new(Self {
            reactor: reactor.clone(),
            descriptors,
            process,
            commit,
            router: Router::new(meshes, reactor.shard(), shards),
            local_call: OnceCell::new(),
            metrics_page: OnceCell::new(),
            image: Published::default(),
            lifecycle: Lifecycle::default(),
            cluster: ClusterState::default(),
            clients: ClientsState::new(reactor, &config, pools.requests, pools.decompression),
            authorizer: Authorizer::new(&config),
            sasl: Sasl::default(),
            audit: Audit::new(reactor, &config),
            partitions: Partitions::default(),
            logs: LogsState::new(cleaner, pools.relocation, pools.log_buffers, pools.cold_pages),
            replication: ReplicationState {
                follower_links: pools.follower_links,
                throttles: replication::throttles::Throttles {
                    sent: pools.sent,
                    received: pools.received,
                    ..Default::default()
                },
                ..ReplicationState::default()
            },
            mirrors: mirrors::Mirrors::default(),
            registry: registry::RegistryState::default(),
            rest: rest::RestState::default(),
            tiering: TieringState::new(reactor, &config, pools.tiering),
            groups: Coordinators::default(),
            share: ShareState::new(&config),
            transactions: TransactionsState::default(),
            transport: Transport::new(pools.addresses),
            metrics: Metrics::default(),
            load: load::LoadState::default(),
            settings: Settings::new(config.clone()),
            config,
        })
    }

    /// This broker's number.
    pub(crate) fn broker(&self) -> BrokerId {
        BrokerId(self.config.node_id)
    }

    /// Returns the time for a record that is stored now: that of most brokers, if it differs.
    pub(crate) fn timestamp_ms(&self) -> i64 {
        self.cluster.clock.get().timestamp_ms(&self.reactor, clock::Bias::None)
    }

    /// Serves a request frame without a connection, as `apis::local` does.
    pub(crate) fn call_locally(
        self: &Rc<Self>,
        frame: Bytes,
    ) -> LocalFuture<'static, Option<Bytes>> {
        self.local_call.get().expect("the server sets it before any task runs")(self.clone(), frame)
    }

    /// Returns the broker's settings with the dynamic overrides of `image`.
    pub(crate) fn settings(&self, image: &ClusterImage) -> Arc<BrokerConfig> {
        self.settings.of(image)
    }

    /// Returns the settings of the newest image.
    pub(crate) fn current_settings(&self) -> Arc<BrokerConfig> {
        self.settings.of(&self.image.current())
    }

    /// Returns whether the newest image has settings that `partition` has not taken yet. They wait
    /// for earlier creations and deletions of logs, and may retain more records than the old ones.
    pub(crate) fn has_pending_settings(&self, partition: &Partition) -> bool {
        let image = self.image.current();
        let differ = |topic: &Arc<Topic>| {
            TopicConfig::resolve(&self.settings(&image), &topic.configs) != *partition.config()
        };
        image.version() != self.image.settled().version()
            && image.topic_by_id(partition.key.0).is_some_and(differ)
    }

    /// Puts the controller on this shard.
    ///
    /// # Panics
    /// On any shard but the controller's, or the second time.
    pub(crate) fn run_controller(&self, controller: Controller) {
        assert_eq!(self.reactor.shard(), CONTROLLER_SHARD, "the controller has its shard");
        assert!(self.cluster.controller.set(controller).is_ok(), "a broker runs one controller");
    }

    /// Returns the controller, if it runs on this shard and has started.
    pub(crate) fn controller_if_running(&self) -> Option<&Controller> {
        self.cluster.controller.get()
    }

    /// The controller, on its shard.
    ///
    /// # Panics
    /// On any other shard, or before it started.
    pub(crate) fn controller(&self) -> &Controller {
        self.cluster.controller.get().expect("the controller runs on its shard")
    }

    /// Returns when the clients that are ready now have had a turn, or after `timeout`.
    pub(crate) async fn let_clients_run(&self, timeout: Duration) {
        let own = self.reactor.clone();
        let turn = self.reactor.spawn(Queue::Client, async move { own.yield_now().await });
        let _ = self.reactor.timeout(timeout, turn).await;
    }
}
