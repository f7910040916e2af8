//! Asks brokers for their disks and replicas, and makes this broker's report.

use std::collections::BTreeSet;
use std::future::ready;
use std::rc::Rc;
use std::time::Duration;

use ringlane_balancer::{
    Checkpoint, DescribeCatchUps, Disk, Measure, ReplicaReport, Report, Survey,
};
use ringlane_client::balance::CatchUp;
use ringlane_config::cordons;
use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_reactor::join_all;
use ringlane_sorted::SortedSet;
use tracing::warn;

use crate::cluster::calls;
use crate::partition::Partition;
use crate::shard::{CONTROLLER_SHARD, Shard};

/// How long a broker waits for the logs of the requested image before it reports older ones.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);
const RESPONSE_MAX: Duration = Duration::from_secs(5);
/// A status should not wait long for a broker that hangs.
const PROGRESS_MAX: Duration = Duration::from_secs(1);

pub(super) fn now(shard: &Shard) -> Duration {
    Duration::from_nanos(shard.reactor.now().as_nanos())
}

/// Returns the reports of the live brokers that respond.
pub(crate) async fn take(shard: &Rc<Shard>, image: &ClusterImage, only_moving: bool) -> Survey {
    // Progress need not be up to date.
    let (time, version) = (now(shard), if only_moving { 0 } else { image.version() });
    let call = Measure { version, only_moving };
    let live = image.brokers().filter(|broker| !broker.fenced);
    let asked = live.map(|broker| Box::pin(ask(shard, broker.id, call)));
    let reports = join_all(asked.collect()).await.into_iter().flatten().collect();
    Survey { time, version, reports }
}

async fn ask(shard: &Rc<Shard>, broker: BrokerId, call: Measure) -> Option<(BrokerId, Report)> {
    if broker == shard.broker() {
        return Some((broker, report(shard, call).await));
    }
    let limit = if call.only_moving { PROGRESS_MAX } else { RESPONSE_MAX };
    let response = shard.reactor.timeout(limit, calls::call(shard, broker, &call)).await;
    Some((broker, response.ok()?.ok()?))
}

/// Returns this broker's report.
pub(crate) async fn report(shard: &Rc<Shard>, call: Measure) -> Report {
    let begin = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            _ = shard.reactor.timeout(CATCH_UP_MAX, shard.image.wait_for_logs(call.version)).await;
            let version = shard.image.logs_everywhere();
            Report { version, disk: disk(&shard), ..Report::default() }
        }
    };
    let mut report = shard.router.call(shard, CONTROLLER_SHARD, begin).await;
    let list = move |shard: &Rc<Shard>| ready(replicas(shard, call.only_moving));
    for (size_bytes, replicas) in shard.router.call_all(shard, list).await {
        report.size_bytes += size_bytes;
        report.replicas.extend(replicas);
    }
    report.replicas.sort_by_key(|replica| (replica.topic, replica.index));
    report
}

fn disk(shard: &Shard) -> Disk {
    let (dirs, cordoned) = (shard.logs.dirs.borrow(), cordons::of(&shard.current_settings()));
    let online = dirs.all().iter().enumerate().filter(|(index, _)| dirs.is_online(*index));
    let has_open = online.clone().any(|(index, _)| !cordoned[index]);
    let counted = online.filter(|(index, _)| !has_open || !cordoned[*index]);
    let spaces = counted.filter_map(|(index, dir)| {
        let space = shard.reactor.disk().space(&dir.path).ok()?;
        // A replica that has moved away waits for its deletion, and must not cause another move.
        let waiting =
            shard.partitions.directory(index).map_or(0, |it| it.device().deletion_backlog());
        // Some file systems report an unlimited size, which must not overflow the sums.
        let total = space.total_bytes.min(1 << 56);
        Some((total, space.free_bytes.saturating_add(waiting).min(total)))
    });
    let spaces: Vec<(u64, u64)> = spaces.collect();
    Disk {
        total_bytes: spaces.iter().map(|(total, _)| total).sum(),
        used_bytes: spaces.iter().map(|(total, free)| total.saturating_sub(*free)).sum(),
        least_free_bytes: spaces.iter().map(|it| it.1).max().filter(|_| has_open).unwrap_or(0),
    }
}

/// Returns the size of all logs of this shard, and the replicas to list.
fn replicas(shard: &Shard, only_moving: bool) -> (u64, Vec<ReplicaReport>) {
    let (all, image) = (shard.partitions.all(), shard.image.current());
    let is_moving = |it: &Partition| {
        image.partition(&it.topic, it.key.1).is_some_and(|state| state.is_being_reassigned())
    };
    let relocating: SortedSet<_> = shard.logs.relocations.all().iter().map(|it| it.key).collect();
    let watched = shard.logs.disks.watched.borrow();
    let listed = all.iter().filter(|it| !only_moving || is_moving(it)).map(|it| ReplicaReport {
        topic: u128::from_be_bytes(it.key.0.0),
        index: it.key.1.0,
        size: it.size_bytes(),
        written: it.leads().then(|| (it.leader_epoch().0, it.appended_bytes())),
        pinned: it.is_unfit()
            || relocating.contains(&it.key)
            || watched.get(&it.key).is_some_and(|health| health.fault.is_some()),
    });
    (all.iter().map(|partition| partition.size_bytes()).sum(), listed.collect())
}

/// Returns the replicas that catch up, as far as their leaders respond.
pub(crate) async fn catch_ups(shard: &Rc<Shard>, image: &ClusterImage) -> Vec<CatchUp> {
    let partitions = image.topics().flat_map(|topic| &topic.partitions);
    let short = partitions.filter(|it| it.isr.len() < it.replicas.len());
    let leaders: BTreeSet<BrokerId> = short.filter_map(|it| it.leader).collect();
    let ask = |broker: BrokerId| async move {
        if broker == shard.broker() {
            return Some(own_catch_ups(shard).await);
        }
        let response = calls::call(shard, broker, &DescribeCatchUps {});
        shard.reactor.timeout(PROGRESS_MAX, response).await.ok()?.ok()
    };
    let responses = join_all(leaders.into_iter().map(|it| Box::pin(ask(it))).collect()).await;
    let mut all: Vec<CatchUp> = responses.into_iter().flatten().flatten().collect();
    all.sort_by(|a, b| (a.broker, &a.topic, a.partition).cmp(&(b.broker, &b.topic, b.partition)));
    all
}

/// Returns the replicas that catch up with the partitions that this broker leads.
pub(crate) async fn own_catch_ups(shard: &Rc<Shard>) -> Vec<CatchUp> {
    let here = |shard: &Rc<Shard>| {
        ready(shard.replication.catch_ups.describe(&shard.partitions.all(), shard.reactor.now()))
    };
    shard.router.call_all(shard, here).await.into_iter().flatten().collect()
}

/// Has `brokers` take a checkpoint, and returns those that did.
pub(super) async fn checkpoint_brokers(
    shard: &Rc<Shard>,
    brokers: BTreeSet<BrokerId>,
) -> Vec<BrokerId> {
    let ask = |broker: BrokerId| async move {
        let result = if broker == shard.broker() {
            checkpoint(shard).await
        } else {
            calls::call(shard, broker, &Checkpoint {}).await.map_err(|error| error.to_string())
        };
        if let Err(error) = &result {
            warn!(
                broker = broker.0,
                "not moving replicas between this broker's cores, because a checkpoint failed: \
                 {error}"
            );
        }
        result.ok().map(|()| broker)
    };
    let asked = brokers.into_iter().map(|broker| Box::pin(ask(broker)));
    join_all(asked.collect()).await.into_iter().flatten().collect()
}

/// Takes a checkpoint on every shard, in each online log directory.
pub(crate) async fn checkpoint(shard: &Rc<Shard>) -> Result<(), String> {
    let here = |shard: &Rc<Shard>| checkpoint_here(shard.clone());
    shard.router.call_all(shard, here).await.into_iter().collect()
}

async fn checkpoint_here(shard: Rc<Shard>) -> Result<(), String> {
    if !shard.config.is_broker() {
        return Ok(());
    }
    for (_, logs) in shard.partitions.directories().filter(|it| it.1.is_online()) {
        logs.checkpoint().await.map_err(|error| error.to_string())?;
    }
    Ok(())
}
