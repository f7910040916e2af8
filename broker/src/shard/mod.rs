//! A shard: one pinned core and all that it owns, each part in a file of this folder. Tasks share
//! it through an `Rc`; other shards reach it through the router only. Tasks import this folder,
//! which names none of them.

mod client_quotas;
mod colleagues;
mod connections;
mod disks;
mod doubted;
mod fetch_sessions;
mod gate;
mod isolation;
mod joins;
mod liveness;
mod partitions;
mod producer_ids;
mod published;
mod refused_producers;
mod relocations;
mod router;
mod shares;
mod shown;
pub(crate) mod streams;
mod turns;

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use ringlane_controller::{BrokerId, ClusterImage, Controller};
use ringlane_reactor::{Mesh, Notify, Reactor, ShardId};
use ringlane_storage::Cleaner;
use tracing::warn;

use crate::client_metrics::Instances;
use crate::config::{BrokerConfig, stored_names};
use crate::coordinator::Coordinators;
use crate::descriptors::Descriptors;
use crate::group::Groups;
use crate::log_dirs::LogDirs;
use crate::loggers::LogFilter;
use crate::memory::Ledger;
use crate::metrics::Metrics;
use crate::partition::FullDisks;
use crate::transaction::Transactions;

use client_quotas::ClientQuotas;
pub(crate) use client_quotas::home_of;
pub(crate) use colleagues::Colleagues;
use connections::Connections;
pub(crate) use connections::Seat;
use disks::Disks;
pub(crate) use disks::Health;
use doubted::Doubted;
use fetch_sessions::FetchSessions;
pub(crate) use fetch_sessions::{AskedPartition, FoundPartition, SessionUse};
use gate::Gate;
use isolation::Isolation;
use joins::Joins;
pub(crate) use joins::WaitingJoin;
pub(crate) use liveness::Liveness;
use partitions::Partitions;
use producer_ids::ProducerIds;
use published::Published;
use refused_producers::RefusedProducers;
pub(crate) use relocations::Move;
use relocations::Relocations;
use router::Router;
pub(crate) use router::{Job, MAILBOX_JOBS_MAX, Reply, run_jobs};
pub(crate) use shares::cleaner_config;
use shares::held_bytes_share;
pub(crate) use shown::Marks;
use shown::Shown;
use streams::feeds::Feeds;
use streams::followings::Followings;
use streams::throttles::Throttles;
pub(crate) use turns::Turn;
use turns::Turns;

/// The shard that runs the controller and speaks for the broker.
pub(crate) const CONTROLLER_SHARD: ShardId = ShardId(0);

/// Everything that one shard owns.
pub(crate) struct Shard {
    /// The way to the outside.
    pub(crate) reactor: Reactor,
    /// The settings that the broker was started with.
    pub(crate) config: Arc<BrokerConfig>,
    /// What logs and connections may have open, of the whole process.
    pub(crate) descriptors: Descriptors,
    /// What the process logs, if it does.
    pub(crate) log_filter: Option<LogFilter>,
    /// The way to the other shards.
    pub(crate) router: Router,
    /// The cluster image, as far as this shard has applied it.
    pub(crate) image: Published,
    /// On the controller's shard: where logs live.
    pub(crate) log_dirs: RefCell<LogDirs>,
    /// On the controller's shard: rings when the broker cannot go on.
    pub(crate) has_failed: Notify,
    /// On the controller's shard: what the cluster is told of this broker.
    pub(crate) liveness: Liveness,
    /// The partitions that this shard owns.
    pub(crate) partitions: Partitions,
    /// Those that are to live in other log directories.
    pub(crate) relocations: Relocations,
    /// What followers copy from the partitions that it leads.
    pub(crate) feeds: Feeds,
    /// What it copies from other brokers.
    pub(crate) followings: Followings,
    /// How fast it copies both.
    pub(crate) throttles: Throttles,
    /// Rings when a follower has caught up that is not in sync, or brokers have changed.
    pub(crate) may_join: Notify,
    /// What partitions showed before the start.
    pub(crate) shown: Shown,
    /// Other brokers that may have ended.
    pub(crate) doubted: Doubted,
    /// Whether this broker is cut off from its cluster.
    pub(crate) isolation: Isolation,
    /// Opens when clients may be served.
    pub(crate) gate: Gate,
    /// Holds back what other brokers send for the logs. A start that finds records without a
    /// journal takes it for lost.
    pub(crate) journal_gate: Gate,
    /// Where there is no space for their records.
    pub(crate) full_disks: Rc<FullDisks>,
    /// The replicas that had disk faults.
    pub(crate) disks: Disks,
    /// Compacts their logs.
    pub(crate) cleaner: Cleaner,
    /// The group coordinators of the `__consumer_offsets` partitions among them.
    pub(crate) coordinators: Coordinators<Groups>,
    /// The transaction coordinators of the `__transaction_state` partitions among them.
    pub(crate) transactions: Coordinators<Transactions>,
    /// What waits for the coordinators of transactions.
    pub(crate) joins: Joins,
    /// Producers that have to retry their first batch.
    pub(crate) refused_producers: RefusedProducers,
    /// The order of transactional batches.
    pub(crate) turns: Turns,
    /// Connections for requests to other brokers.
    pub(crate) colleagues: Colleagues,
    /// Producer ids to give out.
    pub(crate) producer_ids: ProducerIds,
    /// What connections hold.
    pub(crate) memory: Rc<Ledger>,
    /// What consumers on its connections fetch again and again.
    pub(crate) fetch_sessions: RefCell<FetchSessions>,
    /// Who is connected to the broker, on the shard that counts them.
    pub(crate) connections: Connections,
    /// How much clients may use.
    pub(crate) client_quotas: ClientQuotas,
    /// The metrics of the client instances whose home is this shard.
    pub(crate) client_metrics: RefCell<Instances>,
    /// What was counted.
    pub(crate) metrics: Metrics,
    /// Rings when the shard is to accept no more connections.
    pub(crate) closing: Notify,
    /// Rings when the shard is to end.
    pub(crate) ending: Notify,
    controller: OnceCell<Controller>,
}

impl Shard {
    /// The shard that `reactor` runs, over the mesh that joins all of its broker's.
    pub(crate) fn new(
        reactor: &Reactor,
        config: Arc<BrokerConfig>,
        descriptors: Descriptors,
        log_filter: Option<LogFilter>,
        mesh: &Mesh<Job>,
    ) -> Rc<Self> {
        let shards = reactor.shard_count();
        let share = held_bytes_share(&config, shards);
        let session_slots = config.max_incremental_fetch_session_cache_slots;
        let fetch_sessions = FetchSessions::new(reactor.shard(), shards, session_slots);
        Rc::new(Self {
            reactor: reactor.clone(),
            descriptors,
            log_filter,
            router: Router::new(mesh, reactor.shard(), shards),
            image: Published::default(),
            log_dirs: RefCell::default(),
            has_failed: Notify::new(),
            liveness: Liveness::default(),
            partitions: Partitions::default(),
            relocations: Relocations::default(),
            feeds: Feeds::default(),
            followings: Followings::default(),
            throttles: Throttles::default(),
            may_join: Notify::new(),
            shown: Shown::default(),
            doubted: Doubted::default(),
            isolation: Isolation::default(),
            gate: Gate::default(),
            journal_gate: Gate::default(),
            full_disks: Rc::default(),
            disks: Disks::default(),
            cleaner: Cleaner::new(reactor, cleaner_config(&config, shards)),
            coordinators: Coordinators::default(),
            transactions: Coordinators::default(),
            joins: Joins::default(),
            refused_producers: RefusedProducers::default(),
            turns: Turns::default(),
            colleagues: Colleagues::default(),
            producer_ids: ProducerIds::default(),
            memory: Ledger::new(usize::try_from(share).unwrap_or(usize::MAX)),
            fetch_sessions: RefCell::new(fetch_sessions),
            connections: Connections::default(),
            client_quotas: ClientQuotas::new(&config),
            client_metrics: RefCell::default(),
            metrics: Metrics::default(),
            closing: Notify::new(),
            ending: Notify::new(),
            controller: OnceCell::new(),
            config,
        })
    }

    /// This broker's number.
    pub(crate) fn broker(&self) -> BrokerId {
        BrokerId(self.config.node_id)
    }

    /// Returns the broker's settings under what was altered while it ran.
    pub(crate) fn settings(&self, image: &ClusterImage) -> BrokerConfig {
        let mut settings = (*self.config).clone();
        for scope in [None, Some(self.broker())] {
            let configs = image.broker_configs(scope).iter();
            for (key, value) in configs.filter(|(key, _)| stored_names::is_setting(key)) {
                if let Err(problem) = settings.set(key, value) {
                    warn!(key, value, ?problem, "a stored broker setting is not understood");
                }
            }
        }
        settings
    }

    /// Puts the controller on this shard.
    ///
    /// # Panics
    /// On any shard but the controller's, or the second time.
    pub(crate) fn run_controller(&self, controller: Controller) {
        assert_eq!(self.reactor.shard(), CONTROLLER_SHARD, "the controller has its shard");
        assert!(self.controller.set(controller).is_ok(), "a broker runs one controller");
    }

    /// Returns the controller, if it runs on this shard and has started.
    pub(crate) fn controller_if_running(&self) -> Option<&Controller> {
        self.controller.get()
    }

    /// The controller, on its shard.
    ///
    /// # Panics
    /// On any other shard, or before it started.
    pub(crate) fn controller(&self) -> &Controller {
        self.controller.get().expect("the controller runs on its shard")
    }
}
