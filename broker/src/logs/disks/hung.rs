//! Handles a disk whose requests neither end nor fail. Each shard watches its own I/O, and tells
//! all others. The replicas on that disk are reported as faulty, and requests stop waiting for
//! them, because they would hold up the other partitions on their connections.

// These still wait for a hung disk, and so do the later requests on their connections:
// - an append that has begun to open a segment, and a fetch of records that are not cached
// - deleting a log there, or creating one before the hang is noticed. New logs on other disks wait
//   behind that, and their partitions do not fail over
// - on epoll, the shard's I/O on other disks, once all its I/O threads are blocked
// - the whole shard, if it writes to a frozen file system before the hang is noticed, or when a
//   topic's settings change
// With `ringlane.durable=false`, a hang may go unnoticed until a checkpoint has hung for long.

use std::future::ready;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Instant, Lane, OpenOptions, Queue, Task, race};
use ringlane_storage::LogManager;
use tracing::{error, info};

use super::watchdog::{TICK, Watchdog};
use crate::partition::Partition;
use crate::shard::{CONTROLLER_SHARD, DiskState, Shard};

/// The sync of a checkpoint is tested with a probe after this many timeouts.
const CHECKPOINT_TIMEOUTS: u32 = 5;

/// Watches this shard's I/O in one directory. An idle shard is not woken.
pub(super) async fn watch(shard: &Rc<Shard>, logs: &LogManager) {
    let timeout = Duration::from_millis(shard.config.disk_timeout_ms.unsigned_abs().into());
    if timeout.is_zero() {
        return;
    }
    let (device, mut watchdog) = (logs.device(), Watchdog::new(timeout));
    // Each probe holds a reference until it has ended.
    let probes = Rc::new(());
    let mut round: (u64, Instant) = (u64::MAX, shard.reactor.now());
    let observe = || [Lane::Flush, Lane::Write].map(|lane| device.progress(lane));
    loop {
        let before = observe();
        shard.reactor.sleep(TICK).await;
        let (progress, now, old) = (observe(), shard.reactor.now(), watchdog.state());
        let state = watchdog.tick(progress.map(|lane| (lane.in_flight, lane.completed)), now);
        if state != old {
            announce(shard, logs.directory(), state).await;
        }
        let rounds = logs.round_stats();
        if !rounds.running || rounds.rounds != round.0 {
            round = (rounds.rounds, now);
        }
        // Without a probe, nothing might be in flight that could tell a hung disk from a busy one.
        let is_doubtful = state != DiskState::Healthy
            || logs.is_journal_full() && progress[0] == before[0]
            || now - round.1 >= timeout * CHECKPOINT_TIMEOUTS;
        if is_doubtful && Rc::strong_count(&probes) == 1 {
            start_probe(shard, logs.clone(), probes.clone()).detach();
        }
        let is_idle = observe() == before && before.iter().all(|lane| lane.in_flight == 0);
        if is_idle && !is_doubtful && !logs.round_stats().running {
            device.next_operation().await;
            round.1 = shard.reactor.now();
        }
    }
}

/// An error is a response, too. Other tasks deal with a disk that is full or has failed.
fn start_probe(shard: &Shard, logs: LogManager, running: Rc<()>) -> Task<()> {
    let disk = shard.reactor.disk();
    let path = logs.directory().join(format!(".watchdog-{}", shard.reactor.shard().0));
    shard.reactor.spawn(Queue::Replication, async move {
        let tracked = || logs.device().begin(Lane::Flush);
        let opening = tracked();
        let Ok(file) = disk.open(&path, OpenOptions::CREATE_EMPTY).await else { return };
        drop(opening);
        let writing = tracked();
        _ = file.write_behind(vec![0; 4096].into(), 0).await;
        drop(writing);
        let syncing = tracked();
        _ = file.sync_data().await;
        drop((syncing, file));
        _ = disk.remove_file(&path).await;
        drop(running);
    })
}

async fn announce(shard: &Rc<Shard>, directory: &Path, state: DiskState) {
    let (from, directory) = (shard.reactor.shard(), directory.to_owned());
    let hear = move |shard: &Rc<Shard>| {
        let hangs = &shard.logs.disks.hangs;
        let was_healthy = hangs.state(&directory) == DiskState::Healthy;
        hangs.set(&directory, from, state);
        let is_healthy = hangs.state(&directory) == DiskState::Healthy;
        if shard.reactor.shard() == CONTROLLER_SHARD && is_healthy != was_healthy {
            log_change(shard, &directory, is_healthy);
            shard.logs.dirs.borrow_mut().set_hung(&directory, !is_healthy);
            if !is_healthy && directory == shard.config.metadata_directory() {
                // As the active controller, this node could not store its own report.
                let controller = shard.controller().clone();
                let resign = async move { controller.hand_over().await };
                shard.reactor.spawn(Queue::Controller, resign).detach();
            }
        }
        ready(())
    };
    shard.router.call_all(shard, hear).await;
}

fn log_change(shard: &Shard, directory: &Path, is_healthy: bool) {
    let (path, timeout) = (directory.display(), shard.config.disk_timeout_ms);
    if is_healthy {
        return info!("the disk of the log directory {path} responds again");
    }
    error!(
        "the disk of the log directory {path} has not responded for {timeout} ms \
         (ringlane.disk.timeout.ms): other replicas take over its partitions where they can; \
         check the device and the kernel's log"
    );
}

/// Applies the state of the disks to this shard's replicas, also to new ones and new roles.
pub(super) async fn apply(shard: &Shard) {
    let disks = &shard.logs.disks;
    disks.hangs.changed().await;
    loop {
        let changed = disks.hangs.changed();
        for (path, device) in shard.partitions.devices() {
            device.set_hung(disks.hangs.state(path) >= DiskState::Hung);
        }
        let has_other_disks = shard.partitions.directories().nth(1).is_some();
        for partition in shard.partitions.all() {
            let state = disks.hangs.state_of_log(&partition.log);
            partition.log.set_interrupted(must_interrupt(&partition, state, has_other_disks));
            if state != DiskState::Healthy {
                disks.watch(partition.key, |_| ());
            }
        }
        if disks.hangs.is_empty() {
            changed.await;
        } else {
            race(changed, shard.reactor.sleep(TICK)).await;
        }
    }
}

/// The only replica lets producers wait, because a retry may write their records twice. It gives
/// that up in the end if healthy partitions may wait behind them.
fn must_interrupt(partition: &Partition, state: DiskState, has_other_disks: bool) -> bool {
    match state {
        DiskState::Healthy | DiskState::Recovering => false,
        _ if !partition.leads() => true,
        // A coordinator's writes end when its partition gets another leader.
        _ if partition.is_internal() => false,
        DiskState::Hung => partition.has_others(),
        DiskState::HungForLong => partition.has_others() || has_other_disks,
    }
}
