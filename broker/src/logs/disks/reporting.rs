//! Reports faulty replicas to the controller, and keeps them from rejoining the ISR. The report is
//! repeated whenever it would change something, so lost requests and later elections need no care.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{
    BrokerId, ClusterImage, Extension, FaultReport, PartitionId, ReplicaFault, ShardIndex,
};
use ringlane_reactor::race;
use ringlane_storage::partition_directory_name;
use tracing::{info, warn};

use super::repair::needed_ranges;
use super::{TICK, id_of, is_in_cluster, next_tick, state_of, submit};
use crate::partition::PartitionKey;
use crate::shard::{Health, Shard};

/// A replica that stays healthy this long starts its backoffs from the beginning.
const PROBATION: Duration = Duration::from_secs(120);

pub(crate) async fn run(shard: &Rc<Shard>) {
    loop {
        let changed = shard.image.changed();
        let commands = due_commands(shard, &shard.image.current());
        if commands.is_empty() {
            race(changed, next_tick(shard)).await;
        }
        for command in commands {
            if !submit(shard, command).await {
                shard.reactor.sleep(TICK).await;
            }
        }
    }
}

/// Resumes watching the logs that were damaged before the restart: only memory had the ranges. It
/// must run on all shards before any of them replaces its last report.
pub(crate) async fn recall_damage(shard: &Rc<Shard>) {
    let recall = |shard: &Rc<Shard>| {
        let image = shard.image.current();
        for (id, fault) in ReplicaFault::last_reported(&image, shard.broker()) {
            let key = (id.topic, id.partition);
            // Another fault may have hidden the damage, and a reassignment deletes other copies.
            let is_moving = state_of(&image, key).is_some_and(|state| state.is_being_reassigned());
            if (fault == ReplicaFault::Damaged || is_moving) && shard.partitions.find(key).is_some()
            {
                shard.logs.disks.watch(key, |health| health.needs_scan = true);
            }
        }
        std::future::ready(())
    };
    shard.router.call_all(shard, recall).await;
}

/// Reports the faults that startup has found, on every shard. The broker must not be unfenced
/// before: its election could complete a reassignment, and delete the copies that it needs.
pub(crate) async fn report_at_startup(shard: &Rc<Shard>) {
    let report = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            while let Some(command) = due_commands(&shard, &shard.image.current()).pop()
                && !submit(&shard, command).await
            {
                shard.reactor.sleep(TICK).await;
            }
        }
    };
    shard.router.call_all(shard, report).await;
}

fn due_commands(shard: &Shard, image: &ClusterImage) -> Vec<Extension> {
    let Some(own) = image.broker(shard.broker()).filter(|_| is_in_cluster(image)) else {
        return Vec::new();
    };
    forget_verified(shard, image);
    shard.logs.disks.overtaken.borrow_mut().retain(|key, end| {
        // A replica that is changing cores takes the entry along.
        let is_here = state_of(image, *key).is_some_and(|state| state.is_on(own.id));
        shard.partitions.find(*key).map_or(is_here, |it| it.log.log_end().offset() < *end)
    });
    let faults = assess_all(shard, image);
    let core = ShardIndex(shard.reactor.shard().0);
    let report = FaultReport { broker: own.id, epoch: own.epoch, core, faults };
    let report = report.is_due(image).then_some(Extension::ReportFaults(report));
    let mut transfers = shard.logs.disks.transfers.borrow_mut();
    transfers.retain(|key, transfer| {
        state_of(image, *key).is_some_and(|state| state.leader_epoch.0 == transfer.leader_epoch)
    });
    let transfer = (!transfers.is_empty())
        .then(|| Extension::TransferLeaders(transfers.values().copied().collect()));
    report.into_iter().chain(transfer).collect()
}

fn forget_verified(shard: &Shard, image: &ClusterImage) {
    let mut unverified = shard.logs.disks.unverified.borrow_mut();
    let is_verified = |key: &PartitionKey| is_verified(image, *key, shard.broker());
    for key in shard.logs.disks.maybe_verified.take().into_iter().filter(is_verified) {
        unverified.remove(&key);
    }
    debug_assert!(!unverified.keys().any(is_verified), "every change of a state is noted");
}

fn is_verified(image: &ClusterImage, key: PartitionKey, own: BrokerId) -> bool {
    state_of(image, key).is_none_or(|state| {
        state.isr.contains(&own) && state.leader.is_some_and(|leader| leader != own)
    })
}

/// Updates the fault of every watched replica, and returns the faulty ones.
fn assess_all(shard: &Shard, image: &ClusterImage) -> Vec<(PartitionId, ReplicaFault)> {
    let now = shard.reactor.now();
    let (mut faults, mut changes) = (Vec::new(), Vec::new());
    shard.logs.disks.watched.borrow_mut().retain(|&key, health| {
        if !state_of(image, key).is_some_and(|state| state.is_on(shard.broker())) {
            // The replica may return before its log is deleted, and storage reports a fault once.
            health.fault = None;
            return shard.partitions.find(key).is_some() || shard.partitions.is_offline(key);
        }
        let fault = assess(shard, key, health);
        if std::mem::replace(&mut health.fault, fault) != fault {
            changes.push((key, fault));
        }
        if let Some(partition) = shard.partitions.find(key) {
            let is_paused = fault.is_some_and(|it| must_pause(image, key, shard.broker(), it));
            partition.set_unfit(is_paused || health.is_being_replaced);
        }
        faults.extend(fault.map(|fault| (id_of(key), fault)));
        let has_symptom = health.writes.is_present() || health.reads.is_present();
        if fault.is_some() || has_symptom || health.is_being_replaced {
            health.faulty_at = Some(now);
        }
        now < *health.faulty_at.get_or_insert(now) + PROBATION
    });
    log_changes(image, changes);
    faults
}

pub(super) fn assess(shard: &Shard, key: PartitionKey, health: &Health) -> Option<ReplicaFault> {
    let Some(partition) = shard.partitions.find(key) else {
        return shard.partitions.is_offline(key).then_some(ReplicaFault::Offline);
    };
    if !partition.log.is_online() {
        Some(ReplicaFault::Offline)
    } else if health.writes.is_confirmed() || shard.logs.disks.hangs.affects(&partition.log) {
        // Older controllers know no fault for a hung disk, and this one has the right effect.
        Some(ReplicaFault::Full)
    } else if health.needs_scan
        || health.reads.is_confirmed()
        || !needed_ranges(&partition.log).is_empty()
    {
        Some(ReplicaFault::Damaged)
    } else {
        None
    }
}

/// Returns whether a faulty replica must stop following. Producers wait for it while it is in the
/// ISR. And damage that no replica can repair must not hold a partition below its minimum ISR.
fn must_pause(image: &ClusterImage, key: PartitionKey, own: BrokerId, fault: ReplicaFault) -> bool {
    let Some(state) = state_of(image, key) else { return false };
    let leaders_fault = state.leader_core().and_then(|at| ReplicaFault::of(image, id_of(key), at));
    let is_tolerated = fault == ReplicaFault::Damaged && leaders_fault.is_some();
    !state.isr.contains(&own) && !is_tolerated
}

/// Logs one line for each kind of change: a disk may hold thousands of replicas.
fn log_changes(image: &ClusterImage, mut changes: Vec<(PartitionKey, Option<ReplicaFault>)>) {
    changes.sort_by_key(|(_, fault)| *fault);
    for same in changes.chunk_by(|a, b| a.1 == b.1) {
        let (((topic, index), fault), count) = (same[0], same.len());
        let Some(topic) = image.topic_by_id(topic) else { continue };
        let first = partition_directory_name(&topic.name, index);
        match fault {
            Some(fault) => warn!(
                count,
                first,
                ?fault,
                "replicas on this broker have a disk fault: they leave the ISR if a healthier \
                 replica can take over"
            ),
            None => info!(count, first, "replicas have recovered from their disk fault"),
        }
    }
}
