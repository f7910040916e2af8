//! Notices at once when another broker's process ends, where Kafka waits for its session to time out.
//!
//! Each broker keeps a connection open to each other one. When it breaks, the other is tried again
//! every 10 ms until it greets or refuses. A refusal comes from a host that lives without the
//! process, so the process has ended. A firewall or a broken network on one side could look the same:
//! the broker is fenced early only if a third one is refused, too. Everything else takes the session
//! timeout. To fence a live broker is safe, as epochs protect the data.
//!
//! Only the brokers that follow it in order of `node.id` report an exit, and they ask only each
//! other. Each leaves out those that it cannot reach, so a rack that exits together is reported,
//! too.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{BrokerId, Command, Endpoint};
use ringlane_reactor::{Queue, Task, join_all};
use ringlane_sorted::SortedMap;
use tracing::{info, warn};

use super::witness::{ask_if_refused, is_refusal};
use super::{Link, Purpose, connect, endpoint};
use crate::shard::Shard;

/// How long the watcher waits between two attempts to reach a broker whose connection broke.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// How often a broker that cannot be reached is tried after that.
const SLOW_PAUSE: Duration = Duration::from_millis(250);

/// For how long it is tried at the fast pace.
const FAST_ATTEMPTS: u32 = 100;

/// So many brokers report an exit at once. Two more do after [`RESERVE_ATTEMPTS`], because the
/// first ones may hang.
const FIRST_REPORTERS: usize = 3;
const REPORTERS: usize = 5;
const RESERVE_ATTEMPTS: u32 = 30;

/// A live broker that stays unreachable is logged after this time, and then at the interval.
const WARNING_DELAY: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Watches every other broker of the cluster, on the controller's shard, as long as that lives.
pub(crate) async fn watch(shard: Rc<Shard>) {
    let mut watched: SortedMap<BrokerId, (i64, Task<()>)> = SortedMap::new();
    loop {
        let changed = shard.controller().changed();
        let image = shard.controller().image();
        watched.retain(|id, (epoch, _)| image.broker(*id).is_some_and(|b| b.epoch == *epoch));
        for broker in image.brokers().filter(|broker| broker.id != shard.broker()) {
            if watched.contains_key(&broker.id) {
                continue;
            }
            if let Some(at) = endpoint(&image, &shard.config, broker.id, None) {
                let watching = watch_one(shard.clone(), broker.id, broker.epoch, at.clone());
                let task = shard.reactor.spawn(Queue::Controller, watching);
                watched.insert(broker.id, (broker.epoch, task));
            } else if !broker.fenced {
                warn!(
                    "cannot replicate from broker {}: it has no listener {}; add that to all \
                     brokers before making it the inter-broker listener",
                    broker.id.0,
                    shard.config.inter_broker_listener()
                );
            }
        }
        changed.await;
    }
}

async fn watch_one(shard: Rc<Shard>, broker: BrokerId, epoch: i64, at: Endpoint) {
    let mut attempts = 0;
    let mut warn_at = shard.reactor.now() + WARNING_DELAY;
    loop {
        let error = match connect(&shard, &at, Purpose::Probe, Some(broker)).await {
            Ok(link) => {
                hold(&shard, broker, link).await;
                (attempts, warn_at) = (0, shard.reactor.now() + WARNING_DELAY);
                continue;
            }
            Err(error) => error,
        };
        shard.cluster.liveness.unreachable.borrow_mut().insert(broker);
        if is_refusal(&error) {
            shard.controller().note_end(broker, true);
            if attempts < FAST_ATTEMPTS && report(&shard, broker, epoch, attempts).await {
                // The next process registers again, which begins another watch.
                attempts = FAST_ATTEMPTS;
            }
        }
        if shard.reactor.now() >= warn_at && shard.controller().image().is_live(broker) {
            warn_at = shard.reactor.now() + WARNING_INTERVAL;
            warn!(
                "cannot reach broker {} at {at}: {error}; check that it runs, its \
                 advertised.listeners and the network",
                broker.0
            );
        }
        attempts += 1;
        let pause = if attempts < FAST_ATTEMPTS { RETRY_PAUSE } else { SLOW_PAUSE };
        shard.reactor.sleep(pause).await;
    }
}

/// Counts `broker` as reachable until its probe connection ends.
async fn hold(shard: &Rc<Shard>, broker: BrokerId, link: Link) {
    shard.controller().note_end(broker, false);
    shard.cluster.liveness.unreachable.borrow_mut().remove(&broker);
    doubt(shard, broker, false).await;
    while link.next().await.is_ok() {}
    shard.cluster.liveness.unreachable.borrow_mut().insert(broker);
    doubt(shard, broker, true).await;
}

async fn doubt(shard: &Rc<Shard>, broker: BrokerId, is_doubted: bool) {
    let note = move |shard: &Rc<Shard>| {
        shard.cluster.suspected.note(broker, is_doubted.then(|| shard.reactor.now()));
        std::future::ready(())
    };
    shard.router.call_all(shard, note).await;
}

/// Returns the brokers that report the exit of `broker`, from those that are `candidates` in order.
fn reporters(
    broker: BrokerId,
    candidates: impl Iterator<Item = BrokerId> + Clone,
) -> Vec<BrokerId> {
    let after = candidates.clone().filter(|id| *id > broker);
    after.chain(candidates.filter(|id| *id < broker)).take(REPORTERS).collect()
}

/// Has `broker` fenced, if that is up to this one and a witness agrees. Returns whether no further
/// report is needed.
async fn report(shard: &Rc<Shard>, broker: BrokerId, epoch: i64, attempts: u32) -> bool {
    let image = shard.controller().image();
    if !image.is_live(broker) {
        return true;
    }
    let mut candidates = Vec::from_iter(image.brokers().map(|other| other.id));
    candidates.retain(|id| {
        let is_reachable = !shard.cluster.liveness.unreachable.borrow().contains(id);
        image.is_live(*id) && is_reachable
    });
    let reporters = reporters(broker, candidates.iter().copied());
    let count = if attempts < RESERVE_ATTEMPTS { FIRST_REPORTERS } else { REPORTERS };
    // A node that is no live broker has no place in the order, and helps out in a small cluster.
    let is_due = reporters.len() < FIRST_REPORTERS
        || reporters.iter().take(count).any(|id| *id == shard.broker());
    let witnesses = reporters.iter().filter(|id| **id != shard.broker());
    let witnesses = witnesses.filter_map(|id| endpoint(&image, &shard.config, *id, None).cloned());
    let witnesses = Vec::from_iter(witnesses);
    drop(image);
    if !is_due || !is_refused_at_any(shard, broker, witnesses).await {
        return false;
    }
    fence(shard, broker, epoch).await;
    true
}

async fn fence(shard: &Shard, broker: BrokerId, epoch: i64) {
    if !shard.controller().image().is_live(broker) {
        return;
    }
    shard.metrics.broker_exits_reported.increment();
    info!(broker = broker.0, "broker process exited: electing new leaders for its partitions");
    let command = Command::FenceBroker { broker, epoch, fenced: true };
    if let Err(error) = shard.controller().submit(command).await {
        warn!(broker = broker.0, "the controller cannot fence a broker: {error}");
    }
}

/// Asks `witnesses` whether they are refused, too.
async fn is_refused_at_any(shard: &Rc<Shard>, broker: BrokerId, witnesses: Vec<Endpoint>) -> bool {
    let asked = witnesses.into_iter().map(|at| Box::pin(ask_if_refused(shard, at, broker)));
    join_all(asked.collect()).await.contains(&true)
}
