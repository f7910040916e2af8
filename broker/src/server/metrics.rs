//! What the shards of a broker counted and hold now, gathered for Prometheus on the controller's shard.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_balancer::health::{fault_of, out_of_sync};
use ringlane_client::health::FaultKind;
use ringlane_client_metrics::Value;
use ringlane_config::http;
use ringlane_controller::{BrokerId, BrokerMode, ClusterImage, MetadataLevel, ReplicaFault};
use ringlane_http::Request;
use ringlane_reactor::{LocalFuture, Queue, Stalls, Task};
use ringlane_sorted::SortedMap;
use ringlane_storage::journal::JournalStats;
use ringlane_storage::{RoundStats, WriteOnceStats};
use ringlane_wire::ApiKey;

use super::group_metrics::{self, Bounds};
use super::metrics_endpoint::{self, Body, Family, Names, Page, Route};
use super::probes::{self, Probes};
use super::scrapers::Scrapers;
use super::{
    ListenerAddresses, load_metrics, progress_metrics, share_metrics, tls_metrics,
    transaction_metrics,
};
use crate::balancing;
use crate::cluster::liveness::health;
use crate::shard::metrics::Requests;
use crate::shard::{Health, Shard};

/// Other tasks run after so many rows.
const ROWS_AT_ONCE: usize = 500;

/// Prometheus waits 10 s for a page by default.
const LAG_TIMEOUT: Duration = Duration::from_secs(4);

/// Serves the metrics and the probes until the task is dropped. On the controller's shard.
pub(super) fn start(
    shard: &Rc<Shard>,
    listeners: &Arc<[ListenerAddresses]>,
) -> (Rc<Probes>, Option<Task<()>>) {
    shard.metrics_page.get_or_init(|| |shard| page(shard, Names::Shown));
    let probes = Rc::<Probes>::default();
    let serve = |address| {
        let (reactor, own, probes) = (shard.reactor.clone(), shard.clone(), probes.clone());
        let scrapers = Rc::new(Scrapers::new(shard, listeners));
        let page = move |route, request| {
            respond(own.clone(), probes.clone(), scrapers.clone(), route, request)
        };
        let second = http::second_address(&shard.config.metrics_listener);
        let serving = async move { metrics_endpoint::serve(&reactor, address, second, page).await };
        shard.reactor.spawn(Queue::Background, serving)
    };
    let task = shard.config.metrics_address().map(serve);
    (probes, task)
}

async fn respond(
    shard: Rc<Shard>,
    probes: Rc<Probes>,
    scrapers: Rc<Scrapers>,
    route: Route,
    request: Request,
) -> Body {
    let line = |problem: String| problem + "\n";
    match route {
        Route::Metrics => {
            probes.serving(&shard).map_err(line)?;
            let names = Box::pin(scrapers.names_for(&request)).await;
            // The login takes time, in which a shutdown may have closed the logs.
            probes.serving(&shard).map_err(line)?;
            return Ok(page(shard, names).await);
        }
        Route::Health => probes.healthy(&shard).map_err(line)?,
        Route::ClusterHealth => {
            probes.serving(&shard).map_err(line)?;
            let faults = probes::cluster_faults(&shard).await;
            if !faults.is_empty() {
                return Err(faults);
            }
        }
        Route::Ready => probes.ready(&shard, scrapers.is_open()).await.map_err(line)?,
        Route::Live => probes::live(&shard).await,
    }
    Ok("ok\n".to_owned())
}

/// What one shard says.
struct Figures {
    counters: Vec<(&'static str, u64)>,
    by_api: Vec<(ApiKey, Requests)>,
    connections: u64,
    stalls: Stalls,
    cpu_seconds: f64,
    audit_drops: u64,
    offline_logs: usize,
    faults: Vec<&'static str>,
    directories: Vec<(PathBuf, JournalStats, RoundStats, WriteOnceStats)>,
    partitions: Vec<PartitionFigures>,
    scrub_ended_ms: Option<i64>,
    clients: Vec<ClientFigures>,
    limit_usage: Vec<usize>,
    progress: progress_metrics::Figures,
}

struct PartitionFigures {
    topic: Arc<str>,
    index: i32,
    start: i64,
    end: i64,
    follower_lag: Option<i64>,
    bytes: u64,
    producers: usize,
    directory: Option<PathBuf>,
}

/// What a client reports of itself.
struct ClientFigures {
    client_id: String,
    instance: String,
    values: Vec<Value>,
}

fn clients(shard: &Shard) -> Vec<ClientFigures> {
    let mut instances = shard.clients.metrics.borrow_mut();
    let all = instances.values(shard.reactor.now()).map(|(client_id, id, values)| ClientFigures {
        client_id: client_id.to_owned(),
        instance: id.to_string(),
        values: values.to_vec(),
    });
    all.collect()
}

fn figures(shard: &Shard) -> Figures {
    let partitions = &shard.partitions;
    // A process that is only a controller has no logs.
    let directories = shard.config.is_broker().then(|| partitions.directories());
    let offline_logs = if shard.config.is_broker() { partitions.offline().len() } else { 0 };
    let directory = |(_, logs): (usize, &ringlane_storage::LogManager)| {
        (
            logs.directory().to_path_buf(),
            logs.journal_stats(),
            logs.round_stats(),
            logs.write_once_stats(),
        )
    };
    let partition = |partition: Rc<crate::partition::Partition>| PartitionFigures {
        topic: partition.topic.clone(),
        index: partition.key.1.0,
        start: partition.log_start().0,
        end: partition.high_watermark().0,
        follower_lag: partition.lag().map(|(_, records)| records),
        bytes: partition.log.size_bytes(),
        producers: partition.log.producer_count(),
        directory: partition.log.directory().parent().map(Path::to_path_buf),
    };
    Figures {
        counters: shard.metrics.values(),
        by_api: shard.metrics.by_api(),
        connections: shard.metrics.connections(),
        stalls: shard.reactor.stalls(),
        cpu_seconds: shard.reactor.cpu_time().as_secs_f64(),
        audit_drops: shard.audit.dropped_count(),
        offline_logs,
        faults: faults(shard),
        directories: directories.into_iter().flatten().map(directory).collect(),
        partitions: partitions.all().into_iter().map(partition).collect(),
        scrub_ended_ms: shard.logs.scrub_ended_ms.get(),
        clients: clients(shard),
        limit_usage: shard.clients.limit_usage.borrow().clone(),
        progress: progress_metrics::figures(shard),
    }
}

/// Returns the page as of now.
fn page(shard: Rc<Shard>, names: Names) -> LocalFuture<'static, String> {
    Box::pin(write_page(shard, names))
}

async fn write_page(shard: Rc<Shard>, names: Names) -> String {
    let collect = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { (group_metrics::list(&shard).await, figures(&shard)) }
    };
    let collected = shard.router.call_all(&shard, collect).await;
    let (groups, all): (Vec<_>, Vec<_>) = collected.into_iter().unzip();
    let mut counters = SortedMap::<&str, u64>::new();
    for (name, value) in all.iter().flat_map(|shard| &shard.counters) {
        *counters.entry(name).or_default() += value;
    }
    let mut page = Page::new(names, |name| counters.get(name).copied().unwrap_or_default());
    add_requests(&mut page, &all);
    let (cpu_time, cpu_quota) = shard.reactor.process_cpu().await;
    page.add(Family::ProcessCpu, &[], cpu_time.as_secs_f64());
    if let Some(cpus) = cpu_quota {
        page.add(Family::CpuQuota, &[], cpus);
    }
    add_cluster(&mut page, &shard).await;
    add_health(&mut page, &shard).await;
    super::memory::add_metrics(&mut page, &shard).await;
    add_faults(&mut page, &all);
    add_logs(&mut page, &all);
    page.add(
        Family::ClockSteps,
        &[],
        crate::cluster::clock_steps::status(&shard).recent_ms() / 1000,
    );
    add_directories(&mut page, &shard, &all);
    progress_metrics::add(&mut page, &shard, &Vec::from_iter(all.iter().map(|it| &it.progress)));
    super::latency_metrics::add(&mut page, &shard).await;
    let groups = group_metrics::add_totals(&mut page, &shard, groups).await;
    tls_metrics::add(&mut page, &shard);
    super::remote_metrics::add(&mut page, &shard).await;
    let transactions = transaction_metrics::add_totals(&mut page, &shard).await;
    super::mirror_metrics::add(&mut page, &shard);
    super::registry_metrics::add(&mut page, &shard).await;
    super::rest_metrics::add(&mut page, &shard).await;
    let usage = Vec::from_iter(all.iter().map(|shard| &shard.limit_usage[..]));
    super::limit_usage::add_metrics(&mut page, &shard, &usage);
    let (live, idle) = groups.split_at(groups.partition_point(|it| it.summary.member_count > 0));
    let (live_queues, idle_queues) = share_metrics::add_totals(&mut page, &shard, live).await;
    // The page may fill up from here on, so the least useful rows come last.
    load_metrics::add_topics(&mut page, &shard).await;
    let bounds = add_partitions(&mut page, &shard, &all).await;
    transaction_metrics::add_partitions(&mut page, &shard, &transactions, ROWS_AT_ONCE).await;
    let lag_timeout = if names == Names::Shown { LAG_TIMEOUT } else { Duration::ZERO };
    let lags = (&bounds, shard.reactor.now() + lag_timeout);
    group_metrics::add_rows(&mut page, &shard, live, lags).await;
    let mut left = share_metrics::add_rows(&mut page, &shard, &live_queues, 0).await.len();
    load_metrics::add_clients(&mut page, &shard).await;
    add_clients(&mut page, &shard, &all).await;
    // Neither kind of abandoned group may take all room from the other.
    let half = page.room() / 2;
    let rest = share_metrics::add_rows(&mut page, &shard, &idle_queues, half).await;
    group_metrics::add_rows(&mut page, &shard, idle, lags).await;
    left += share_metrics::add_rows(&mut page, &shard, rest, 0).await.len();
    page.leave_out(left);
    page.finish()
}

fn add_requests(page: &mut Page, all: &[Figures]) {
    let mut by_api = SortedMap::<ApiKey, Requests>::new();
    for (api, requests) in all.iter().flat_map(|shard| &shard.by_api) {
        by_api.entry(*api).or_default().add(requests);
    }
    for (api, requests) in &by_api {
        page.add_durations(Family::RequestDuration, &[api.name()], &requests.durations);
        for (error, count) in &requests.errors {
            page.add(Family::RequestErrors, &[api.name(), &format!("{error:?}")], count);
        }
    }
    page.add(Family::Connections, &[], all.iter().map(|shard| shard.connections).sum::<u64>());
    page.add(Family::AuditDrops, &[], all.iter().map(|shard| shard.audit_drops).sum::<u64>());
    page.add(Family::Stalls, &[], all.iter().map(|shard| shard.stalls.turns).sum::<u64>());
    let stalled = all.iter().map(|shard| shard.stalls.time.as_secs_f64());
    page.add(Family::StalledSeconds, &[], stalled.sum::<f64>());
    for (index, shard) in all.iter().enumerate() {
        page.add(Family::ShardCpu, &[&index.to_string()], shard.cpu_seconds);
    }
}

/// Partitions as one broker sees them.
#[derive(Default)]
struct Roles {
    led: usize,
    held: usize,
    out_of_sync: usize,
    below_min_isr: usize,
    without_leader: usize,
}

impl Roles {
    fn count(own: BrokerId, image: &ClusterImage) -> Self {
        let mut roles = Self::default();
        for topic in image.topics() {
            for partition in &topic.partitions {
                roles.held += usize::from(partition.is_on(own));
                roles.without_leader += usize::from(partition.leader.is_none());
                if partition.leader == Some(own) {
                    roles.led += 1;
                    roles.out_of_sync += out_of_sync(partition);
                    let fault = fault_of(image, topic, partition);
                    roles.below_min_isr += usize::from(fault == Some(FaultKind::BelowMinimum));
                }
            }
        }
        roles
    }
}

async fn add_cluster(page: &mut Page, shard: &Shard) {
    let image = shard.image.current();
    let level = MetadataLevel::LATEST.0.to_string();
    page.add(Family::BuildInfo, &[env!("CARGO_PKG_VERSION"), &level], 1);
    page.add(Family::BuildCommitInfo, &[shard.commit], 1);
    let fenced = image.brokers().filter(|broker| broker.fenced).count();
    page.add(Family::Brokers, &["live"], image.brokers().len() - fenced);
    page.add(Family::Brokers, &["fenced"], fenced);
    let modes = image.brokers().map(|broker| BrokerMode::of(&image, broker.id));
    page.add(
        Family::InMaintenance,
        &[],
        modes.filter(|it| *it == Some(BrokerMode::Maintenance)).count(),
    );
    let is_active = shard.controller().quorum().active == Some(shard.broker());
    page.add(Family::ActiveController, &[], u8::from(is_active));
    page.add(Family::Healthy, &[], u8::from(health::problem(shard).is_none()));
    let unreachable = shard.cluster.liveness.unreachable();
    for broker in image.brokers().filter(|it| it.fenced || unreachable.contains(&it.id)) {
        let state = if broker.fenced { "fenced" } else { "unreachable" };
        page.add(Family::BrokerDown, &[&broker.id.0.to_string(), state], 1);
    }
    page.add(Family::Unreachable, &[], unreachable.iter().filter(|id| image.is_live(**id)).count());
    let (own, is_large) = (shard.broker(), image.is_large());
    let count = move || (Roles::count(own, &image), ringlane_balancer::gauges(&image));
    let (roles, balancer) = shard.reactor.offload(is_large, count).await;
    page.add(Family::Leaders, &[], roles.led);
    page.add(Family::Replicas, &[], roles.held);
    page.add(Family::OutOfSync, &[], roles.out_of_sync);
    page.add(Family::BelowMinIsr, &[], roles.below_min_isr);
    page.add(Family::WithoutLeader, &[], roles.without_leader);
    page.add(Family::BalancerMoves, &[], balancer.moves);
    page.add(Family::BalancerBlocked, &[], balancer.blocked);
}

async fn add_health(page: &mut Page, shard: &Rc<Shard>) {
    let faults = balancing::health::known_faults(shard).await;
    for kind in FaultKind::KNOWN {
        let count = faults.iter().filter(|fault| fault.kind == *kind).count();
        page.add(Family::HealthFaults, &[&kind.to_string()], count);
    }
}

/// Returns the label of each faulty replica.
fn faults(shard: &Shard) -> Vec<&'static str> {
    let disks = &shard.logs.disks;
    let is_hung = |key| {
        let partition = shard.partitions.find(key);
        partition.is_some_and(|it| disks.hangs.affects(&it.log))
    };
    let label = |(key, health): (_, Health)| {
        Some(match health.fault? {
            ReplicaFault::Damaged => "damaged",
            ReplicaFault::Full if is_hung(key) => "hung",
            ReplicaFault::Full => "full",
            _ => "offline",
        })
    };
    disks.select(|_| true).into_iter().filter_map(label).collect()
}

fn add_faults(page: &mut Page, all: &[Figures]) {
    for label in ["damaged", "full", "hung", "offline"] {
        let faults = all.iter().flat_map(|shard| &shard.faults);
        page.add(Family::FaultyReplicas, &[label], faults.filter(|it| **it == label).count());
    }
}

fn add_directories(page: &mut Page, shard: &Shard, all: &[Figures]) {
    let mut log_bytes = SortedMap::<&Path, u64>::new();
    for partition in all.iter().flat_map(|shard| &shard.partitions) {
        if let Some(directory) = &partition.directory {
            *log_bytes.entry(directory).or_default() += partition.bytes;
        }
    }
    let log_dirs = shard.logs.dirs.borrow();
    for (index, directory) in log_dirs.all().iter().enumerate() {
        let path = directory.path.as_path();
        let name = path.display().to_string();
        let labels = [name.as_str()];
        page.add(Family::DirectoryOnline, &labels, u8::from(log_dirs.is_online(index)));
        page.add(Family::DirectoryBytes, &labels, log_bytes.get(path).copied().unwrap_or_default());
        if let Ok(space) = shard.reactor.disk().space(path) {
            page.add(Family::VolumeBytes, &labels, space.total_bytes);
            page.add(Family::VolumeFreeBytes, &labels, space.free_bytes);
        }
        let here = all.iter().flat_map(|shard| &shard.directories);
        let here: Vec<_> = here.filter(|(found, ..)| found == path).collect();
        let journal = |count: fn(&JournalStats) -> u64| -> u64 {
            here.iter().map(|(_, journal, ..)| count(journal)).sum()
        };
        page.add(Family::JournalGroups, &labels, journal(|journal| journal.groups));
        page.add(Family::JournalEntries, &labels, journal(|journal| journal.entries));
        page.add(Family::JournalBytes, &labels, journal(|journal| journal.bytes));
        page.add(Family::JournalWaits, &labels, journal(|journal| journal.waits_full));
        let once = || here.iter().map(|(.., once)| once);
        page.add(Family::BypassedBytes, &labels, once().map(|once| once.bytes).sum::<u64>());
        page.add(Family::DirectBytes, &labels, once().map(|once| once.direct_bytes).sum::<u64>());
        page.add(Family::SegmentSyncs, &labels, once().map(|once| once.syncs).sum::<u64>());
        let rounds = || here.iter().map(|(_, _, rounds, _)| rounds);
        page.add(Family::Checkpoints, &labels, rounds().map(|rounds| rounds.rounds).sum::<u64>());
        let syncs = rounds().map(|rounds| rounds.sync_time.as_secs_f64());
        page.add(Family::CheckpointSeconds, &labels, syncs.sum::<f64>());
        let longest = rounds().map(|rounds| rounds.sync_time_max).max().unwrap_or_default();
        page.add(Family::CheckpointSecondsMax, &labels, longest.as_secs_f64());
    }
}

async fn add_partitions<'a>(page: &mut Page, shard: &Shard, all: &'a [Figures]) -> Bounds<'a> {
    let mut bounds = Bounds::new();
    for (row, partition) in all.iter().flat_map(|shard| &shard.partitions).enumerate() {
        let (topic, index) = (&*partition.topic, partition.index.to_string());
        page.add(Family::StartOffset, &[topic, &index], partition.start);
        page.add(Family::EndOffset, &[topic, &index], partition.end);
        if let Some(lag) = partition.follower_lag {
            page.add(Family::FollowerLag, &[topic, &index], lag);
        }
        page.add(Family::PartitionBytes, &[topic, &index], partition.bytes);
        bounds.insert((topic, partition.index), (partition.start, partition.end));
        if row % ROWS_AT_ONCE == 0 {
            shard.reactor.yield_now().await;
        }
    }
    bounds
}

fn add_logs(page: &mut Page, all: &[Figures]) {
    page.add(Family::OfflineLogs, &[], all.iter().map(|shard| shard.offline_logs).sum::<usize>());
    let partitions = all.iter().flat_map(|shard| &shard.partitions);
    page.add(Family::ProducerIds, &[], partitions.map(|it| it.producers).sum::<usize>());
    if let Some(ended_ms) = all.iter().filter_map(|shard| shard.scrub_ended_ms).min() {
        page.add(Family::ScrubEnded, &[], ended_ms / 1000);
    }
}

async fn add_clients(page: &mut Page, shard: &Shard, all: &[Figures]) {
    let clients = all.iter().flat_map(|shard| &shard.clients);
    let values = clients.flat_map(|client| client.values.iter().map(move |value| (client, value)));
    for (row, (client, value)) in values.enumerate() {
        let labels = [&*client.client_id, &*client.instance, &*value.metric, &*value.attributes];
        page.add(Family::ClientMetric, &labels, value.number);
        if row % ROWS_AT_ONCE == 0 {
            shard.reactor.yield_now().await;
        }
    }
}
