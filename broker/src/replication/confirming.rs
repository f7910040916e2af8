//! Closes the append gate of a leader whose election has relied on a log that may be a snapshot.
//! It opens once enough other logs agree, or `ringlane.crash.confirmation.timeout.ms` has passed.

use std::rc::Rc;
use std::time::Duration;

use ringlane_balancer::health::{Cause, Unserved};
use ringlane_controller::{BrokerId, ClusterImage, Extension, PartitionId, ReplicaFault};
use ringlane_isr::{Confirmation, FOLLOWER_WAIT, UnseenLog, View, began_after_crash};
use ringlane_reactor::Instant;
use tracing::warn;

use super::restarted_leader::{is_overtaken, is_unverified, unseen_log};
use crate::logs::disks::{id_of, submit};
use crate::partition::{AppendGate, Partition};
use crate::shard::Shard;

/// How often closed gates are looked at. The last comparison opens a gate at once.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two searches for unseen logs that the metadata may forget.
const FORGET_INTERVAL: Duration = Duration::from_secs(1);
/// The most partitions that one command names.
const CHANGES_MAX: usize = 5_000;

/// Notes the role that `image` has just given a partition.
pub(crate) fn note_role(shard: &Shard, image: &ClusterImage, partition: &Partition, is_new: bool) {
    let Some(view) = view(shard, image, partition).filter(|it| it.state.replicas.len() > 1) else {
        return partition.doubts.borrow_mut().note_confirmed();
    };
    if is_new
        && partition.leads()
        && let Some(confirmation) = confirmation(shard, &view, partition)
    {
        let gate = AppendGate::new(confirmation, shard.reactor.now());
        partition.append_gate.replace(Some(Rc::new(gate)));
        shard.replication.gates.closed.borrow_mut().insert(partition.key);
        shard.replication.gates.added.notify_all();
    }
    let mut doubts = partition.doubts.borrow_mut();
    doubts.observe(&view);
    if partition.leads() && !partition.is_gated() {
        doubts.note_confirmed();
    }
}

fn view<'a>(shard: &Shard, image: &'a ClusterImage, partition: &Partition) -> Option<View<'a>> {
    let id = id_of(partition.key);
    let state = image.topic_by_id(id.topic)?.partition(id.partition)?;
    Some(View { image, id, state, own: shard.broker() })
}

/// Returns what a new leader waits for. Its first append would fork the log if another replica has
/// a longer one.
fn confirmation(shard: &Shard, view: &View<'_>, partition: &Partition) -> Option<Confirmation> {
    if partition.accepts_loss() {
        return None;
    }
    let absent = shard.replication.gates.absent.borrow();
    partition.doubts.borrow().confirmation(view, &absent).or_else(|| {
        let must_wait = began_after_crash(view.image, view.own) && is_unverified(shard, partition);
        must_wait.then(|| match is_overtaken(shard, partition) {
            true => Confirmation::of_own_log(view, &absent),
            false => Confirmation::brief(view),
        })
    })
}

/// A leader whose gate is closed.
struct Waiting {
    partition: Rc<Partition>,
    gate: Rc<AppendGate>,
}

/// Runs on every shard once its logs are open.
pub(crate) async fn open_gates(shard: Rc<Shard>) {
    let gates = &shard.replication.gates;
    loop {
        let added = gates.added.notified();
        if gates.closed.borrow().is_empty() {
            added.await;
        }
        shard.reactor.sleep(CHECK_INTERVAL).await;
        let now = shard.reactor.now();
        let overdue = overdue(&shard, now);
        warn_of_waits(&shard, &overdue);
        store_unseen_logs(&shard, &overdue).await;
        end_waits(&shard, &overdue, now);
    }
}

/// Forgets the gates that are open, and returns those that have been closed for [`FOLLOWER_WAIT`].
fn overdue(shard: &Shard, now: Instant) -> Vec<Waiting> {
    let mut overdue = Vec::new();
    shard.replication.gates.closed.borrow_mut().retain(|key| {
        let led = shard.partitions.find(*key).filter(|partition| partition.leads());
        let Some(partition) = led else { return false };
        let Some(gate) = partition.append_gate.borrow().clone().filter(|it| !it.is_open()) else {
            partition.doubts.borrow_mut().note_confirmed();
            return false;
        };
        if gate.waited(now) >= FOLLOWER_WAIT {
            overdue.push(Waiting { partition: partition.clone(), gate });
        }
        true
    });
    overdue
}

fn wait_max(shard: &Shard) -> Duration {
    Duration::from_millis(shard.config.crash_confirmation_timeout_ms.unsigned_abs())
}

/// Makes the unconfirmed leaders refuse producers, whose requests would hold up other partitions.
fn warn_of_waits(shard: &Shard, overdue: &[Waiting]) {
    let new = overdue.iter().filter(|it| it.gate.is_unconfirmed() && it.gate.start_refusing());
    if let Some((count, first, brokers)) = summary(new) {
        warn!(
            count,
            first,
            "partitions take no writes until another replica confirms their logs, because a crash \
             looks like a restored snapshot: start brokers {brokers:?}. The wait ends after {} s \
             (ringlane.crash.confirmation.timeout.ms)",
            wait_max(shard).as_secs()
        );
    }
}

/// Returns how many partitions there are, the name of the first, and the brokers they wait for.
fn summary<'a>(all: impl Iterator<Item = &'a Waiting>) -> Option<(usize, String, Vec<i32>)> {
    let all: Vec<_> = all.collect();
    let first = &all.first()?.partition;
    let mut brokers: Vec<_> =
        all.iter().flat_map(|it| it.gate.witnesses()).map(|it| it.0).collect();
    brokers.sort_unstable();
    brokers.dedup();
    Some((all.len(), format!("{}-{}", first.topic, first.key.1.0), brokers))
}

/// Tells later leaders which logs these have not seen. A leader goes on if the controller does not
/// respond, because it could otherwise not keep the bound of its wait.
async fn store_unseen_logs(shard: &Rc<Shard>, overdue: &[Waiting]) {
    let image = shard.image.current();
    let change = |Waiting { partition, gate }: &Waiting| {
        let logs = gate.witnesses().into_iter().map(|broker| unseen_log(partition, broker));
        UnseenLog::add(&image, id_of(partition.key), logs)
    };
    let changes: Vec<_> = overdue.iter().filter(|it| !it.gate.is_stored.get()).collect();
    let changes: Vec<_> = changes.into_iter().filter_map(change).collect();
    drop(image);
    for chunk in changes.chunks(CHANGES_MAX) {
        if !submit(shard, Extension::AlterRecords(chunk.to_vec())).await {
            return;
        }
    }
    overdue.iter().for_each(|waiting| waiting.gate.is_stored.set(true));
}

fn end_waits(shard: &Shard, overdue: &[Waiting], now: Instant) {
    let image = shard.image.current();
    let may_end = |Waiting { partition, gate }: &&Waiting| {
        let can_respond = |broker| can_respond(&image, id_of(partition.key), broker);
        partition.accepts_loss() || gate.may_end(now, wait_max(shard), can_respond)
    };
    let due: Vec<_> = overdue.iter().filter(may_end).collect();
    let unconfirmed = due.iter().copied().filter(|it| it.gate.is_unconfirmed());
    if let Some((count, first, brokers)) = summary(unconfirmed) {
        warn!(
            count,
            first,
            "partitions take writes again, although brokers {brokers:?} have not confirmed their \
             logs. If a broker was restored from a snapshot, they may lack committed records"
        );
    }
    for Waiting { partition, gate } in due {
        partition.open_gate(gate);
        shard.replication.isr_checks.request(partition.key);
    }
}

fn can_respond(image: &ClusterImage, id: PartitionId, broker: BrokerId) -> bool {
    let state = image.topic_by_id(id.topic).and_then(|topic| topic.partition(id.partition));
    let replica = state.and_then(|it| it.replicas.iter().find(|one| one.broker == broker));
    replica.is_some_and(|replica| ReplicaFault::of(image, id, *replica).is_none())
}

/// Removes the unseen logs from the metadata whose replicas are in sync again. It runs on the
/// controller's shard, and only the lowest live broker acts.
pub(crate) async fn forget_unseen_logs(shard: Rc<Shard>) {
    loop {
        let (changed, image) = (shard.image.changed(), shard.image.current());
        let lowest = || image.brokers().find(|broker| image.is_eligible(broker.id));
        let is_due =
            UnseenLog::exists(&image) && lowest().is_some_and(|it| it.id == shard.broker());
        let settled = UnseenLog::forget_settled(&image).take(if is_due { CHANGES_MAX } else { 0 });
        let changes: Vec<_> = settled.collect();
        drop(image);
        if changes.is_empty() {
            changed.await;
        } else {
            submit(&shard, Extension::AlterRecords(changes)).await;
        }
        if is_due {
            shard.reactor.sleep(FORGET_INTERVAL).await;
        }
    }
}

/// Returns the partitions of this shard that wait for another log, or have a fork.
pub(crate) fn disputed(shard: &Shard) -> Vec<Unserved> {
    let image = shard.image.current();
    let report = |partition: Rc<Partition>| {
        let is_waiting = partition.append_gate.borrow().as_ref().is_some_and(|it| it.is_refusing());
        let is_forked = || {
            let mut unseen = UnseenLog::all(&image, id_of(partition.key));
            unseen.any(|log| partition.forked.borrow().contains(&log.broker))
        };
        let cause = match partition.leads() {
            true if is_waiting => Cause::Unconfirmed,
            true if is_forked() => Cause::Forked,
            _ => return None,
        };
        Some(Unserved::new(partition.topic.to_string(), partition.key.1, cause))
    };
    shard.partitions.all().into_iter().filter_map(report).collect()
}
