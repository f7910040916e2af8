//! The steps of a startup, on the controller's shard: join the cluster, register, recover the logs,
//! serve clients.
//!
//! The logs are judged by an image that is at least as new as this broker's own registration: an
//! older one could lack topics, or name a leader epoch of before.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{
    AFTER_CRASH, AFTER_STOP, BEGAN, BrokerRegistration, Command, CommandError, Controller,
    ControllerError, MIN_IN_SYNC_UNSET, Member, Options, Outcome, PartitionId, Quorum,
};
use ringlane_reactor::Reactor;
use ringlane_storage::{LogDirectory, release_reserve_if_full};
use tracing::warn;

use super::listeners::{ListenerAddresses, begin_serving, open_for_voters};
use super::tasks::{self, Stage};
use crate::cluster::liveness::{self, waiting};
use crate::cluster::{clock_steps, credentials, features};
use crate::logs::directories::LogDirectories;
use crate::logs::disks::{self, inventory};
use crate::logs::high_watermarks;
use crate::logs::metadata_dir::{self, refuse_a_new_place};
use crate::peers::{self, NodeLinks};
use crate::security::enforcement;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};
use crate::tiering::origin;

/// How long a starting broker waits before it asks another time.
const SUBMIT_PAUSE: Duration = Duration::from_millis(50);

/// What a broker has before it accepts connections.
pub(super) struct Started {
    /// `None` in a process that is only a controller.
    pub(super) directories: Option<LogDirectories>,
    /// Its directory, which it keeps locked.
    _held: Option<LogDirectories>,
    pub(super) controller: Controller,
}

/// Starts all that a broker has, until it serves clients. It can be given up at any point, as a
/// crash does.
pub(super) async fn run(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> Result<Started, StartError> {
    let (mut directories, controller, is_cluster) = join(shard, listeners).await?;
    refuse_to_ignore_acls(shard, &controller).await?;
    clock_steps::restore(shard).await;
    let raised = features::upgrade_at_startup(shard);
    waiting::on_controller(shard, "to raise the metadata level", raised).await;
    credentials::store_initial_users(shard).await;
    metadata_dir::mark(shard).await;
    let advertised = client_listeners(shard, listeners).map(|at| at.endpoint(at.advertised_port));
    shard.tiering.addresses.replace(advertised.map(|at| at.to_string()).collect());
    if is_cluster && origin::may_be_copy(shard) {
        let heard = controller.wait_until_brokers_are_heard();
        waiting::on_controller(shard, "to hear from the other brokers", heard).await;
    }
    waiting::on_controller(
        shard,
        "to record this node's location for tiered storage",
        origin::record(shard),
    )
    .await;
    tasks::start_here(shard, Stage::Joined);
    if !shard.config.is_broker() {
        if !is_cluster {
            open_for_voters(shard, listeners).await?;
        }
        if shard.authorizer.is_enabled() || shard.config.has_secured_listener() {
            // Stored ACLs and credentials may be outdated. Brokers catch up by registering.
            catch_up(shard, &controller).await?;
        }
        refuse_to_ignore_acls(shard, &controller).await?;
        tasks::start_here(shard, Stage::Recovered);
        shard.image.wait_for_logs(controller.image().version()).await;
        begin_serving(shard, listeners).await?;
        return Ok(Started { directories: None, _held: Some(directories), controller });
    }
    register(shard, listeners, &controller, is_cluster, directories.were_left_cleanly()).await?;
    // Only now is the image sure to be current.
    refuse_to_ignore_acls(shard, &controller).await?;
    if !is_cluster {
        tell_missing_brokers(shard, &controller);
    }
    let image = controller.image();
    waiting::on_disks(shard, "to recover the logs", directories.recover(shard, &image)).await?;
    high_watermarks::restore(shard, &directories.paths()).await;
    waiting::on_disks(shard, "to measure their speed", directories.create_managers(shard)).await;
    shard.logs.disks.image_at_recovery.replace(Some(image));
    tasks::start_here(shard, Stage::Recovered);
    let opened = shard.image.wait_for_logs(controller.image().version());
    waiting::on_disks(shard, "to open the logs", opened).await;
    // First: the journals say to the next start that all losses of before are known.
    waiting::on_controller(shard, "to report lost logs", report_lost(shard, &controller)).await?;
    waiting::on_controller(shard, "to report corrupt logs", inventory::withdraw_corrupt(shard))
        .await?;
    directories.begin_writing(shard).await?;
    if is_cluster {
        disks::recall_damage(shard).await;
    }
    shard.logs.disks.identities.replace(directories.identities());
    tasks::start_everywhere(shard, Stage::Serving).await;
    if is_cluster {
        waiting::on_controller(shard, "to report faults", disks::report_at_startup(shard)).await;
        liveness::ready(shard).await;
    }
    // Last, as in Kafka: a rolling restart stops the next broker as soon as this port is open.
    begin_serving(shard, listeners).await?;
    Ok(Started { directories: Some(directories), _held: None, controller })
}

/// Takes the directories, and founds a cluster, joins one or comes back to it. Returns whether
/// it has others.
async fn join(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> Result<(LogDirectories, Controller, bool), StartError> {
    let config = &shard.config;
    let (quorum, metadata) = (config.quorum(), config.metadata_directory());
    if quorum == Quorum::Alone {
        refuse_a_new_place(shard, &config.log_directories(), &metadata).await?;
    }
    let (disk, reserve) = (shard.reactor.disk(), config.disk_reserve_bytes.unsigned_abs());
    for directory in config.log_directories() {
        release_reserve_if_full(&disk, &directory, reserve).await;
    }
    let claimed = LogDirectory::claim(&shard.reactor, &metadata, config.node_id).await;
    let known = claimed.as_ref().ok().and_then(|claimed| claimed.cluster_id());
    let own_id = match metadata_dir::expected_cluster(config, known)? {
        Some(id) => id.to_owned(),
        None => new_cluster_id(&shard.reactor),
    };
    let directory = claimed.as_ref().map_or([0; 16], |claimed| claimed.directory_id().0);
    let options = options(shard, listeners, directory, own_id.clone());
    let path = metadata.join(ringlane_controller::DIRECTORY_NAME);
    let open = async || {
        let links = Rc::new(NodeLinks::new(shard, options.member.endpoints.first()));
        let opened =
            Controller::open(&shard.reactor, &path, &options, links).await.map_err(failed)?;
        opened.advertise(features::advertised(config));
        let interval_ms = config.broker_heartbeat_interval_ms.unsigned_abs();
        opened.expect_heartbeats(Duration::from_millis(interval_ms.into()));
        Ok::<_, StartError>(opened)
    };
    if quorum == Quorum::Alone {
        let directories = LogDirectories::open(shard, claimed, &own_id).await?;
        let controller = open().await?;
        shard.run_controller(controller.clone());
        // It may have been alone once, and found others since.
        let is_cluster = controller.quorum().members.len() > 1;
        if is_cluster {
            open_for_voters(shard, listeners).await?;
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
    open_for_voters(shard, listeners).await?;
    controller.join(&quorum, &options).await.map_err(failed)?;
    if log.is_some() && controller.image().broker(shard.broker()).is_none() {
        catch_up(shard, &controller).await?;
    }
    let image = controller.image();
    metadata_dir::refuse_an_empty_cluster(shard, &image, log)?;
    let directories = LogDirectories::open(shard, Ok(claimed), image.cluster_id()).await?;
    Ok((directories, controller, true))
}

fn options(
    shard: &Shard,
    listeners: &[ListenerAddresses],
    directory: [u8; 16],
    cluster_id: String,
) -> Options {
    let config = &shard.config;
    let find = |name: &String| listeners.iter().find(|at| at.name == *name);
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

/// Returns the listeners of a broker's clients, or all of a node that is only a controller.
fn client_listeners<'a>(
    shard: &Shard,
    listeners: &'a [ListenerAddresses],
) -> impl Iterator<Item = &'a ListenerAddresses> + Clone + use<'a> {
    let (served, is_broker) = (shard.config.served_listeners(), shard.config.is_broker());
    listeners.iter().filter(move |at| {
        !is_broker || !served.iter().any(|s| s.is_controllers && s.endpoint.name == at.name)
    })
}

/// Tells the controller that this broker is here, with as many cores as it has now. It is
/// fenced until its logs are open, where others can lead meanwhile.
async fn register(
    shard: &Shard,
    listeners: &[ListenerAddresses],
    controller: &Controller,
    fenced: bool,
    is_clean: bool,
) -> Result<(), StartError> {
    let config = &shard.config;
    let listeners = client_listeners(shard, listeners);
    let setting = |key: &str| {
        let is_unset = key == "min.insync.replicas" && !config.was_given(key);
        let value = if is_unset { MIN_IN_SYNC_UNSET.to_owned() } else { config.show(key)? };
        Some((key.to_owned(), value))
    };
    let deciding = [
        "min.insync.replicas",
        "unclean.leader.election.enable",
        "ringlane.durable",
        "ringlane.commit",
    ];
    let limit = setting("ringlane.topic.shards.max").filter(|(_, value)| !value.starts_with('-'));
    let began = if is_clean { AFTER_STOP } else { AFTER_CRASH };
    let began = (BEGAN.to_owned(), began.to_owned());
    let declared = [began].into_iter().chain(peers::declared_listener(config));
    let declared = declared.chain(enforcement::declared(config));
    let registration = BrokerRegistration {
        broker: shard.broker(),
        core_count: shard.reactor.shard_count(),
        endpoints: listeners.clone().map(|at| at.endpoint(at.advertised_port)).collect(),
        core_endpoints: listeners.flat_map(ListenerAddresses::core_endpoints).collect(),
        rack: (!config.broker_rack.is_empty()).then(|| config.broker_rack.clone()),
        fenced,
        is_clean,
        settings: deciding.into_iter().filter_map(setting).chain(limit).chain(declared).collect(),
    };
    let command = Command::RegisterBroker(registration.clone());
    let registered = submit_with_retry(shard, controller, command);
    match waiting::on_controller(shard, "to register", registered).await? {
        Outcome::BrokerRegistered { epoch } => {
            shard.cluster.liveness.registered(registration, epoch);
            Ok(())
        }
        other => {
            Err(failed(format!("the controller rejected this broker's registration: {other}")))
        }
    }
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
        match submit_with_retry(shard, controller, command).await? {
            Outcome::Refused(CommandError::StaleBrokerEpoch(_)) => {}
            _ => return Ok(()),
        }
    }
}

/// Fails if the cluster has ACLs, and the settings say nothing about an authorizer.
async fn refuse_to_ignore_acls(shard: &Shard, controller: &Controller) -> Result<(), StartError> {
    let ignores = || enforcement::ignores_acls(&shard.config, &controller.image());
    if ignores() {
        // They may have been deleted while this node was down.
        catch_up(shard, controller).await?;
    }
    if ignores() { Err(failed(enforcement::IGNORED_ACLS)) } else { Ok(()) }
}

/// Waits until the image has all committed metadata, by submitting a command that changes nothing.
async fn catch_up(shard: &Shard, controller: &Controller) -> Result<(), StartError> {
    let command = Command::SetClusterId { cluster_id: controller.image().cluster_id().to_owned() };
    let applied = submit_with_retry(shard, controller, command);
    waiting::on_controller(shard, "to read the metadata", applied).await.map(drop)
}

/// Submits a command that may be done twice until it is answered: the active controller may be
/// replaced meanwhile.
async fn submit_with_retry(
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

/// Says what clients are going to be refused until there are more brokers. It is no error: the
/// others may come later.
fn tell_missing_brokers(shard: &Shard, controller: &Controller) {
    let brokers = controller.image().brokers().count();
    let replicas = shard.config.default_replication_factor;
    let is_given = shard.config.was_given("default.replication.factor");
    if is_given && usize::try_from(replicas).is_ok_and(|replicas| replicas > brokers) {
        warn!(
            "default.replication.factor is {replicas}, and the cluster has {brokers} broker(s): \
             creating a topic without an explicit replication factor will fail; set it to \
             {brokers} at most"
        );
    }
}
