//! Starts and stops a broker. Shard 0 locks the data directories, runs the controller, and founds
//! or joins a cluster. Every shard opens its partitions, then serves clients. A stop lets other
//! brokers take over first. Then it closes the connections, and the logs last.
//!
//! The logs are judged by an image that is at least as new as this broker's own registration: an
//! older one could lack topics, or name a leader epoch of before.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{
    AFTER_CRASH, AFTER_STOP, BEGAN, BrokerRegistration, Command, CommandError, Controller,
    ControllerError, CoreEndpoint, CoreIndex, Endpoint, Member, Options, Outcome, PartitionId,
    Quorum,
};
use ringlane_reactor::{AddressReservation, Mesh, Queue, Reactor, Task};
use ringlane_storage::LogDirectory;
use ringlane_transport::Dialer;
use tracing::{info, warn};

use crate::cluster::credentials;
use crate::cluster::liveness::{self, waiting};
use crate::cluster::{self, features, preferred_leaders};
use crate::config::BrokerConfig;
use crate::connection::{limits, listener};
use crate::logs::directories::LogDirectories;
use crate::logs::disks::{self, generations, inventory};
use crate::logs::metadata_dir::{self, refuse_a_new_place};
use crate::logs::{compaction, full_disk, high_watermarks, relocation, retention, scrub};
use crate::markers::effects;
use crate::peers::{self, Links, NodeLinks};
use crate::race::{Either, race};
use crate::replication;
use crate::shard::descriptors::Descriptors;
use crate::shard::loggers::LogFilter;
use crate::shard::{self, CONTROLLER_SHARD, Job, MAILBOX_JOBS_MAX, Shard};
use crate::start_error::failed;

mod audit_log;
mod closing;
mod deprecated;
mod metrics;
mod metrics_endpoint;
mod mirror_metrics;
mod probes;
mod registry_metrics;
mod remote_metrics;
mod services;
mod share_metrics;
mod tls_metrics;
mod transaction_metrics;
mod transport;

pub use crate::start_error::StartError;
#[allow(deprecated, reason = "keeps released names")]
pub use deprecated::Addresses;

use closing::close_logs;

/// How long a starting broker waits before it asks another time.
const SUBMIT_PAUSE: Duration = Duration::from_millis(50);

/// A listener of a broker: its addresses, and what its clients are told.
pub struct ListenerAddresses {
    /// Its name, by which brokers tell clients the addresses that they can reach.
    pub name: String,
    /// The address of all shards together.
    pub shared: AddressReservation,
    /// With `ringlane.core.endpoints`, one more for each shard, in order.
    pub cores: Vec<AddressReservation>,
    /// The host that clients are told.
    pub advertised_host: String,
    /// The port that clients are told for the shared address.
    pub advertised_port: u16,
}

impl ListenerAddresses {
    fn endpoint(&self, port: u16) -> Endpoint {
        Endpoint { listener: self.name.clone(), host: self.advertised_host.clone(), port }
    }

    fn core_endpoints(&self) -> impl Iterator<Item = CoreEndpoint> {
        let cores = (0..).map(CoreIndex).zip(&self.cores);
        cores.map(|(core, address)| CoreEndpoint {
            core,
            endpoint: self.endpoint(address.address().port()),
        })
    }
}

/// A broker that is about to run: what its shards share before they start.
#[derive(Clone)]
pub struct Broker {
    config: Arc<BrokerConfig>,
    listeners: Arc<[ListenerAddresses]>,
    mesh: Mesh<Job>,
    descriptors: Descriptors,
    log_filter: Option<LogFilter>,
    on_ready: Arc<dyn Fn(SocketAddr) + Send + Sync>,
}

/// What a broker has before it accepts connections.
struct Started {
    /// `None` in a process that is only a controller.
    directories: Option<LogDirectories>,
    /// Its directory, which it keeps locked.
    _held: Option<LogDirectories>,
    controller: Controller,
    /// They end with the broker.
    tasks: Vec<Task<()>>,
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
            mesh: Mesh::new(shards, MAILBOX_JOBS_MAX),
            descriptors,
            log_filter: None,
            on_ready: Arc::new(on_ready),
        }
    }

    /// Lets clients see and change what the process logs.
    #[must_use]
    pub fn with_log_filter(self, log_filter: LogFilter) -> Self {
        Self { log_filter: Some(log_filter), ..self }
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
            self.log_filter.clone(),
            &self.mesh,
        );
        let mailbox = self.mesh.mailbox(reactor.shard());
        let _jobs = reactor.spawn(Queue::Client, shard::run_jobs(shard.clone(), mailbox));
        if reactor.shard() != CONTROLLER_SHARD {
            shard.lifecycle.ending.notified().await;
            return Ok(());
        }
        let outcome = audit_log::record_during(&shard, Box::pin(self.lead(&shard))).await;
        let end = |shard: &Rc<Shard>| {
            // This job's answer must leave before the shard does.
            let shard = shard.clone();
            let reactor = shard.reactor.clone();
            let bell = async move { shard.lifecycle.ending.notify_all() };
            reactor.spawn(Queue::Client, bell).detach();
            std::future::ready(())
        };
        shard.router.call_all(&shard, end).await;
        outcome.map_err(io::Error::other)
    }

    /// The part of the controller's shard: start everything, wait for the end, stop everything.
    async fn lead(&self, shard: &Rc<Shard>) -> Result<(), StartError> {
        let (probes, _metrics) = metrics::start(shard);
        credentials::load(shard).await.map_err(failed)?;
        let hosts = self.listeners.iter().map(|at| (at.name.clone(), at.advertised_host.clone()));
        let _reloading = Box::pin(transport::start(shard, hosts)).await.map_err(failed)?;
        let _services = Box::pin(services::start(shard, &self.listeners)).await.map_err(failed)?;
        let preparing = race(Box::pin(self.prepare(shard)), metadata_dir::exclusion(shard));
        let started = match race(preparing, shard.reactor.terminated()).await {
            Either::First(Either::First(started)) => started?,
            Either::First(Either::Second(excluded)) => return Err(excluded),
            Either::Second(()) => {
                info!("asked to end before it was ready: the next start checks the logs");
                return Ok(());
            }
        };
        for at in &self.listeners[..] {
            info!("{} listens on {}", at.name, at.shared.address());
        }
        (self.on_ready)(self.listeners[0].shared.address());
        let ended = match race(serve(shard), metadata_dir::exclusion(shard)).await {
            Either::First(ended) => ended,
            Either::Second(excluded) => Err(excluded),
        };
        info!("stopping");
        probes.is_stopping.set(true);
        if ended.is_ok() {
            if let Some(directories) = &started.directories {
                generations::advance_at_shutdown(shard, &directories.identities()).await;
            }
            liveness::hand_over(shard).await;
        }
        probes.is_closed.set(true);
        close_doors(shard).await;
        drop(started.tasks);
        let Some(directories) = started.directories else {
            started.controller.stop().await;
            return ended;
        };
        high_watermarks::write(shard, BTreeMap::new()).await;
        let in_order = waiting::on_disks(shard, "to close the logs", close_logs(shard)).await;
        report_counters(shard).await;
        started.controller.stop().await;
        ended.and(directories.close(shard, &in_order).await)
    }

    /// Starts all that a broker has, and opens its doors. It can be given up at any point, as a
    /// crash does.
    async fn prepare(&self, shard: &Rc<Shard>) -> Result<Started, StartError> {
        let (mut directories, controller, is_cluster) = self.join(shard).await?;
        features::upgrade_at_startup(shard).await;
        credentials::store_initial_users(shard).await;
        let upkeep = shard.reactor.spawn(Queue::Background, credentials::maintain(shard.clone()));
        let upgrade =
            shard.reactor.spawn(Queue::Controller, features::finish_upgrade(shard.clone()));
        let rebalance =
            shard.reactor.spawn(Queue::Background, preferred_leaders::keep(shard.clone()));
        let publish = || shard.reactor.spawn(Queue::Controller, cluster::publish(shard.clone()));
        if !shard.config.is_broker() {
            if !is_cluster {
                self.open_doors(shard).await?;
            }
            if shard.authorizer.is_enabled() || shard.config.has_secured_listener() {
                // Stored ACLs and credentials may be outdated. Brokers catch up by registering.
                catch_up(shard, &controller).await?;
            }
            let tasks = vec![upgrade, upkeep, rebalance, publish()];
            shard.image.wait_for_logs(controller.image().version()).await;
            open_gates(shard).await;
            return Ok(Started { directories: None, _held: Some(directories), controller, tasks });
        }
        self.register(shard, &controller, is_cluster, directories.were_left_cleanly()).await?;
        if !is_cluster {
            tell_missing_brokers(shard, &controller);
        }
        let image = controller.image();
        waiting::on_disks(shard, "to recover the logs", directories.recover(shard, &image)).await?;
        high_watermarks::restore(shard, &directories.paths()).await;
        directories.tell(shard).await;
        let mut tasks = vec![upgrade, upkeep, rebalance, publish()];
        let opened = shard.image.wait_for_logs(controller.image().version());
        waiting::on_disks(shard, "to open the logs", opened).await;
        // First: the journals say to the next start that all losses of before are known.
        waiting::on_controller(shard, "to report lost logs", report_lost(shard, &controller))
            .await?;
        waiting::on_controller(shard, "to report corrupt logs", inventory::withdraw_corrupt(shard))
            .await?;
        directories.begin_writing(shard).await?;
        if !is_cluster {
            self.open_doors(shard).await?;
        }
        open_gates(shard).await;
        if is_cluster {
            disks::recall_damage(shard).await;
        }
        begin_work(shard).await;
        let generations = generations::run(shard.clone(), directories.identities());
        tasks.push(shard.reactor.spawn(Queue::Controller, generations));
        let catching_up = disks::missing::end_report_when_in_sync(shard.clone());
        tasks.push(shard.reactor.spawn(Queue::Controller, catching_up));
        tasks.push(shard.reactor.spawn(Queue::Controller, liveness::beat(shard.clone())));
        tasks.push(shard.reactor.spawn(Queue::Background, crate::balancing::run(shard.clone())));
        tasks.push(shard.reactor.spawn(Queue::Controller, peers::watch(shard.clone())));
        tasks.push(shard.reactor.spawn(Queue::Background, high_watermarks::keep(shard.clone())));
        tasks.push(
            shard.reactor.spawn(Queue::Background, cluster::grow_internal_topics(shard.clone())),
        );
        let confirm = cluster::confirm_synced_topics(shard.clone());
        tasks.push(shard.reactor.spawn(Queue::Controller, confirm));
        if is_cluster {
            waiting::on_controller(shard, "to report faults", disks::report_at_startup(shard))
                .await;
            liveness::ready(shard).await;
        }
        Ok(Started { directories: Some(directories), _held: None, controller, tasks })
    }

    /// Takes the directories, and founds a cluster, joins one or comes back to it. Returns whether
    /// it has others.
    async fn join(
        &self,
        shard: &Rc<Shard>,
    ) -> Result<(LogDirectories, Controller, bool), StartError> {
        let config = &shard.config;
        let (quorum, metadata) = (config.quorum(), config.metadata_directory());
        if quorum == Quorum::Alone {
            refuse_a_new_place(shard, &config.log_directories(), &metadata).await?;
        }
        let claimed = LogDirectory::claim(&shard.reactor, &metadata, config.node_id).await;
        let known = claimed.as_ref().ok().and_then(|claimed| claimed.cluster_id());
        let own_id = match metadata_dir::expected_cluster(shard, known)? {
            Some(id) => id.to_owned(),
            None => new_cluster_id(&shard.reactor),
        };
        let directory = claimed.as_ref().map_or([0; 16], |claimed| claimed.directory_id().0);
        let options = self.options(shard, directory, own_id.clone());
        let path = metadata.join(ringlane_controller::DIRECTORY_NAME);
        let open = async || {
            let links = Rc::new(NodeLinks::new(shard, options.member.endpoints.first()));
            let opened = Controller::open(&shard.reactor, &path, &options, links).await;
            opened.inspect(|opened| opened.advertise(features::advertised(config))).map_err(failed)
        };
        if quorum == Quorum::Alone {
            let directories = LogDirectories::open(shard, claimed, &own_id).await?;
            let controller = open().await?;
            shard.run_controller(controller.clone());
            // It may have been alone once, and found others since.
            let is_cluster = controller.quorum().members.len() > 1;
            if is_cluster {
                self.open_doors(shard).await?;
            }
            controller.join(&quorum, &options).await.map_err(failed)?;
            metadata_dir::refuse_mixed_clusters(&controller, &own_id, &metadata)?;
            return Ok((directories, controller, is_cluster));
        }
        let claimed = claimed.map_err(failed)?;
        let lacks_metadata = metadata_dir::is_empty(&shard.reactor.disk(), &path).await;
        shard.logs.disks.lacked_metadata.set(lacks_metadata);
        let controller = open().await?;
        shard.logs.disks.image_at_startup.replace(Some(controller.image()));
        let log = metadata_dir::declare_cluster(shard, &controller, claimed.cluster_id()).await?;
        shard.run_controller(controller.clone());
        self.open_doors(shard).await?;
        controller.join(&quorum, &options).await.map_err(failed)?;
        if log.is_some() && controller.image().broker(shard.broker()).is_none() {
            catch_up(shard, &controller).await?;
        }
        let image = controller.image();
        metadata_dir::refuse_an_empty_cluster(shard, &image, log)?;
        let directories = LogDirectories::open(shard, Ok(claimed), image.cluster_id()).await?;
        Ok((directories, controller, true))
    }

    fn options(&self, shard: &Shard, directory: [u8; 16], cluster_id: String) -> Options {
        let config = &shard.config;
        let find = |name: &String| self.listeners.iter().find(|at| at.name == *name);
        let own = config.node_listeners().iter().find_map(find);
        let endpoints = own.iter().map(|at| at.endpoint(at.advertised_port)).collect();
        Options {
            member: Member { node: config.node_id, directory, endpoints },
            votes: config.is_controller(),
            session_timeout: Duration::from_millis(config.broker_session_timeout_ms.max(1) as u64),
            cluster_id: Some(cluster_id),
            ..Options::new(shard.broker())
        }
    }

    /// Tells the controller that this broker is here, with as many cores as it has now. It is
    /// fenced until its logs are open, where others can lead meanwhile.
    async fn register(
        &self,
        shard: &Shard,
        controller: &Controller,
        fenced: bool,
        is_clean: bool,
    ) -> Result<(), StartError> {
        let config = &shard.config;
        let served = config.served_listeners();
        let is_clients = |at: &&ListenerAddresses| {
            !served.iter().any(|s| s.is_controllers && s.endpoint.name == at.name)
        };
        let listeners = self.listeners.iter().filter(is_clients);
        let setting = |key: &str| Some((key.to_owned(), config.show(key)?));
        let deciding =
            ["min.insync.replicas", "unclean.leader.election.enable", "ringlane.durable"];
        let began = if is_clean { AFTER_STOP } else { AFTER_CRASH };
        let began = (BEGAN.to_owned(), began.to_owned());
        let declared = [began].into_iter().chain(peers::declared_listener(config));
        let registration = BrokerRegistration {
            broker: shard.broker(),
            core_count: shard.reactor.shard_count(),
            endpoints: listeners.clone().map(|at| at.endpoint(at.advertised_port)).collect(),
            core_endpoints: listeners.flat_map(ListenerAddresses::core_endpoints).collect(),
            rack: (!config.broker_rack.is_empty()).then(|| config.broker_rack.clone()),
            fenced,
            is_clean,
            settings: deciding.into_iter().filter_map(setting).chain(declared).collect(),
        };
        let command = Command::RegisterBroker(registration.clone());
        let registered = insist(shard, controller, command);
        match waiting::on_controller(shard, "to register", registered).await? {
            Outcome::BrokerRegistered { epoch } => {
                shard.cluster.liveness.registered(registration, epoch);
                Ok(())
            }
            other => Err(failed(format!("the controller did not take this broker: {other}"))),
        }
    }

    /// Every shard begins to accept.
    async fn open_doors(&self, shard: &Rc<Shard>) -> Result<(), StartError> {
        let listeners = self.listeners.clone();
        let open = move |shard: &Rc<Shard>| {
            let opened = open_here(shard, &listeners).map_err(|error| error.to_string());
            std::future::ready(opened)
        };
        for opened in shard.router.call_all(shard, open).await {
            opened.map_err(failed)?;
        }
        Ok(())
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
    use io::ErrorKind as Kind;
    let error = Links::new(reactor, move |_| Ok(dialer.clone())).probe(endpoint).await.err()?;
    let rejections = [
        Kind::PermissionDenied,
        Kind::InvalidData,
        Kind::UnexpectedEof,
        Kind::ConnectionReset,
        Kind::BrokenPipe,
    ];
    rejections.contains(&error.kind()).then_some(error)
}

/// Returns a random id, in the form that Kafka gives it.
fn new_cluster_id(reactor: &Reactor) -> String {
    loop {
        let halves = [reactor.random_u64().to_be_bytes(), reactor.random_u64().to_be_bytes()];
        let bytes = std::array::from_fn(|at| halves[at / 8][at % 8]);
        if let Some(id) = TopicId::from_random(bytes) {
            return id.to_string();
        }
    }
}

/// Tells the controller which replicas have lost their records with a disk, before this broker
/// counts as alive.
async fn report_lost(shard: &Rc<Shard>, controller: &Controller) -> Result<(), StartError> {
    let take = |shard: &Rc<Shard>| std::future::ready(shard.partitions.take_lost());
    let lost = shard.router.call_all(shard, take).await.into_iter().flatten();
    let partitions: Vec<PartitionId> =
        lost.map(|(topic, partition)| PartitionId { topic, partition }).collect();
    if partitions.is_empty() {
        return Ok(());
    }
    // They may only have been moved away.
    disks::missing::report(shard).await?;
    loop {
        let image = controller.image();
        let Some(own) = image.broker(shard.broker()) else { return Ok(()) };
        let (broker, epoch, partitions) = (own.id, own.epoch, partitions.clone());
        let command = Command::ReportLostReplicas { broker, epoch, partitions };
        // A registration that arrives late must not keep the loss from being known.
        match insist(shard, controller, command).await? {
            Outcome::Refused(CommandError::StaleBrokerEpoch(_)) => {}
            _ => return Ok(()),
        }
    }
}

/// Waits until the image has all committed metadata, by submitting a command that changes nothing.
async fn catch_up(shard: &Shard, controller: &Controller) -> Result<(), StartError> {
    let command = Command::SetClusterId { cluster_id: controller.image().cluster_id().to_owned() };
    let applied = insist(shard, controller, command);
    waiting::on_controller(shard, "to read the metadata", applied).await.map(drop)
}

/// Submits a command that may be done twice until it is answered: the active controller may be
/// replaced meanwhile.
async fn insist(
    shard: &Shard,
    controller: &Controller,
    command: Command,
) -> Result<Outcome, StartError> {
    loop {
        match controller.submit(command.clone()).await {
            Err(ControllerError::NoQuorum | ControllerError::Unanswered(_)) => {
                shard.reactor.sleep(SUBMIT_PAUSE).await;
            }
            submitted => return submitted.map_err(failed),
        }
    }
}

/// Lets clients in, on every shard.
async fn open_gates(shard: &Rc<Shard>) {
    let open = |shard: &Rc<Shard>| {
        shard.lifecycle.serving_gate.open();
        std::future::ready(())
    };
    shard.router.call_all(shard, open).await;
}

/// Has every shard begin what it does without being asked.
async fn begin_work(shard: &Rc<Shard>) {
    let begin = |shard: &Rc<Shard>| {
        let spawn = |work: std::pin::Pin<Box<dyn Future<Output = ()>>>| {
            shard.reactor.spawn(Queue::Background, work).detach();
        };
        if shard.config.log_cleaner_enable {
            spawn(Box::pin(compaction::run(shard.clone())));
        }
        spawn(Box::pin(full_disk::report(shard.clone())));
        let effects = effects::run(shard.clone());
        shard.reactor.spawn(Queue::Client, effects).detach();
        spawn(Box::pin(crate::share::remove_deleted_topics(shard.clone())));
        spawn(Box::pin(retention::run(shard.clone())));
        shard.reactor.spawn(Queue::Replication, crate::tiering::run(shard.clone())).detach();
        spawn(Box::pin(cluster::report_log_ends(shard.clone())));
        shard.reactor.spawn(Queue::Replication, disks::run(shard.clone())).detach();
        spawn(Box::pin(scrub::run(shard.clone())));
        spawn(Box::pin(relocation::run(shard.clone())));
        let mirrors = crate::mirror::run(shard.clone(), crate::apis::local::call_locally);
        shard.reactor.spawn(Queue::Replication, mirrors).detach();
        let keep_in_sync = replication::keep_in_sync(shard.clone());
        shard.reactor.spawn(Queue::Replication, keep_in_sync).detach();
        std::future::ready(())
    };
    shard.router.call_all(shard, begin).await;
}

fn open_here(shard: &Rc<Shard>, listeners: &[ListenerAddresses]) -> io::Result<()> {
    for at in listeners {
        let name: Rc<str> = at.name.as_str().into();
        let own = at.cores.get(usize::from(shard.reactor.shard().0));
        for address in std::iter::once(&at.shared).chain(own) {
            open_door(shard, address, name.clone())?;
        }
    }
    shard.reactor.spawn(Queue::Background, listener::close_idle(shard.clone())).detach();
    shard.reactor.spawn(Queue::Client, limits::report_released(shard.clone())).detach();
    Ok(())
}

/// Accepts connections to the listener `name` until the doors close.
fn open_door(shard: &Rc<Shard>, address: &AddressReservation, name: Rc<str>) -> io::Result<()> {
    let backlog = shard.config.socket_listen_backlog_size as u32;
    let listener = shard.reactor.listen(address, backlog)?;
    let door = shard.clone();
    let accept = async move {
        race(listener::accept(door.clone(), listener, name), door.lifecycle.closing.notified())
            .await;
    };
    shard.reactor.spawn(Queue::Client, accept).detach();
    Ok(())
}

async fn close_doors(shard: &Rc<Shard>) {
    let close = |shard: &Rc<Shard>| {
        shard.lifecycle.closing.notify_all();
        std::future::ready(())
    };
    shard.router.call_all(shard, close).await;
}

/// Says what clients are going to be refused until there are more brokers. It is no error: the
/// others may come later.
fn tell_missing_brokers(shard: &Shard, controller: &Controller) {
    let brokers = controller.image().brokers().count();
    let replicas = shard.config.default_replication_factor;
    if usize::try_from(replicas).is_ok_and(|replicas| replicas > brokers) {
        warn!(
            "default.replication.factor is {replicas}, and the cluster has {brokers} broker(s): a topic whose creator names no replication factor cannot be created; set it to {brokers} at most"
        );
    }
}

/// What the broker counted while it ran, in one log line.
async fn report_counters(shard: &Rc<Shard>) {
    let values = |shard: &Rc<Shard>| {
        let stalls = shard.reactor.stalls();
        let stalls = [("stalls", stalls.turns), ("stalled_us", stalls.time.as_micros() as u64)];
        std::future::ready(shard.metrics.values().into_iter().chain(stalls).collect::<Vec<_>>())
    };
    let mut total = BTreeMap::<&str, u64>::new();
    for (name, value) in shard.router.call_all(shard, values).await.into_iter().flatten() {
        *total.entry(name).or_default() += value;
    }
    let counted: Vec<String> =
        total.iter().map(|(name, value)| format!("{name}={value}")).collect();
    info!("since the start: {}", counted.join(" "));
}

/// Ready when the broker is to end: it was asked to, or has no log directory to go on with.
async fn serve(shard: &Rc<Shard>) -> Result<(), StartError> {
    let failing = async {
        loop {
            let has_failed = shard.lifecycle.failed.notified();
            let failed = shard.logs.dirs.borrow().fatal();
            if let Some(reason) = failed.or_else(|| shard.cluster.liveness.fatal()) {
                return reason;
            }
            has_failed.await;
        }
    };
    match race(failing, shard.reactor.terminated()).await {
        Either::First(reason) => Err(failed(format!("the broker ends: {reason}"))),
        Either::Second(()) => Ok(()),
    }
}
