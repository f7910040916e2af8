//! Notices at once when another broker's process ends, where Kafka waits for its session to time out.
//!
//! A broker keeps a probe connection open to its [neighbours](super::neighbours), a voter also to
//! the other voters, and any broker to one whose replication connection has failed, until that is
//! reachable again or fenced. When a probe breaks, the other broker is tried again until it greets
//! or refuses. A refusal comes from a host that lives without the process, so the process has
//! ended. A firewall or a broken network on one side could look the same: the broker is fenced
//! early only if a third one is refused, too. Everything else takes the session timeout. To fence a
//! live broker is safe, as epochs protect the data.

use std::future::ready;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{BrokerId, ClusterImage, Command, Endpoint};
use ringlane_reactor::{Either, Notify, Queue, Task, join_all, race};
use ringlane_sorted::{SortedMap, SortedSet};
use tracing::{info, warn};

use super::neighbours::{Neighbours, WATCHERS};
use super::witness::{ask_if_refused, is_refusal};
use super::{Link, Purpose, connect, endpoint};
use crate::shard::{CONTROLLER_SHARD, Shard};

/// How long the watcher waits between two attempts to reach a broker whose connection broke.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// How often a broker that cannot be reached is tried after that.
const SLOW_PAUSE: Duration = Duration::from_millis(250);

/// For how long it is tried at the fast pace.
const FAST_ATTEMPTS: u32 = 100;

/// After this many attempts, all neighbours report an exit.
const RESERVE_ATTEMPTS: u32 = 30;

/// A change of the voters comes without a new image.
const VOTERS_INTERVAL: Duration = Duration::from_secs(5);

/// A live broker that stays unreachable is logged after this time, and then at the interval.
const WARNING_DELAY: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Watches other brokers, on the controller's shard, as long as that lives.
pub(crate) async fn watch(shard: Rc<Shard>) {
    let liveness = &shard.cluster.liveness;
    let mut watches: SortedMap<BrokerId, (i64, Task<()>)> = SortedMap::new();
    loop {
        let changed = race(shard.controller().changed(), liveness.probes_changed.notified());
        let image = shard.controller().image();
        let wanted = wanted(&shard, &image);
        let before = liveness.watched.replace(wanted.clone());
        for id in before.iter().filter(|id| !wanted.contains(id)) {
            forget_failures(&shard, *id, &image);
            if image.broker(*id).is_some() {
                // Nothing would tell of its return.
                shard.controller().note_end(*id, false);
            }
        }
        watches.retain(|id, (epoch, _)| {
            let is_same_process = image.broker(*id).is_some_and(|it| it.epoch == *epoch);
            if !is_same_process {
                forget_failures(&shard, *id, &image);
            }
            is_same_process && wanted.contains(id)
        });
        for broker in wanted.iter().filter_map(|id| image.broker(*id)) {
            if watches.contains_key(&broker.id) {
                continue;
            }
            if let Some(at) = endpoint(&image, &shard.config, broker.id, None) {
                liveness.doubted.borrow_mut().insert(broker.id);
                let watching = watch_one(shard.clone(), broker.id, broker.epoch, at.clone());
                let task = shard.reactor.spawn(Queue::Controller, watching);
                watches.insert(broker.id, (broker.epoch, task));
            } else if !broker.fenced {
                warn!(
                    "cannot replicate from broker {}: it has no listener {}; add that to all \
                     brokers before making it the inter-broker listener",
                    broker.id.0,
                    shard.config.inter_broker_listener()
                );
            }
        }
        let watches_all = image.brokers().len() <= WATCHERS + 1;
        drop(image);
        match watches_all {
            true => _ = changed.await,
            false => _ = shard.reactor.timeout(VOTERS_INTERVAL, changed).await,
        }
    }
}

/// Returns the brokers to be watched.
fn wanted(shard: &Shard, image: &ClusterImage) -> SortedSet<BrokerId> {
    let liveness = &shard.cluster.liveness;
    let mut wanted: SortedSet<_> = neighbours(shard, image).all().collect();
    wanted.extend(other_voters(shard).into_iter().filter(|id| image.broker(*id).is_some()));
    liveness.doubted.borrow_mut().retain(|id| image.is_live(*id));
    wanted.extend(liveness.doubted.borrow().iter().copied());
    wanted
}

fn neighbours(shard: &Shard, image: &ClusterImage) -> Neighbours {
    Neighbours::of(shard.broker(), image, &shard.cluster.liveness.unreachable.borrow())
}

/// Voters elect another active controller as soon as they know of an exit. Other nodes get none.
fn other_voters(shard: &Shard) -> Vec<BrokerId> {
    let mut voters = shard.controller().voters();
    let votes = voters.contains(&shard.broker());
    voters.retain(|id| votes && *id != shard.broker());
    voters
}

/// Has `broker` watched until it is reachable or fenced, because a connection to it has failed.
pub(crate) async fn check(shard: &Rc<Shard>, broker: BrokerId) {
    if shard.cluster.suspected.contains(broker) {
        return;
    }
    let request = move |shard: &Rc<Shard>| {
        let liveness = &shard.cluster.liveness;
        if !liveness.watched.borrow().contains(&broker) {
            liveness.doubted.borrow_mut().insert(broker);
            liveness.probes_changed.notify_all();
        }
        ready(())
    };
    shard.router.call(shard, CONTROLLER_SHARD, request).await;
}

/// Like [`check`], after a link from the registration `epoch` was silent for as long as a probe
/// may be.
pub(crate) async fn note_silence(shard: &Rc<Shard>, broker: BrokerId, epoch: i64) {
    let note = move |shard: &Rc<Shard>| {
        let (shard, liveness) = (shard.clone(), &shard.cluster.liveness);
        let image = shard.controller().image();
        let is_current = image.broker(broker).is_some_and(|it| it.epoch == epoch && !it.fenced);
        // An open probe is the better evidence. That of a doubted broker is not open.
        let is_news = is_current
            && (liveness.watched.borrow_mut().insert(broker)
                || liveness.doubted.borrow().contains(&broker));
        async move {
            if is_news {
                note_lost(&shard, broker).await;
            }
        }
    };
    shard.router.call(shard, CONTROLLER_SHARD, note).await;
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
        // A broker that has registered may only be slow to accept: a shutdown still waits for it.
        match error.kind() {
            io::ErrorKind::TimedOut => note_unreachable(&shard, broker),
            _ => note_lost(&shard, broker).await,
        }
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
        let is_urgent = attempts < FAST_ATTEMPTS && must_act_on_exit(&shard, broker);
        shard.reactor.sleep(if is_urgent { RETRY_PAUSE } else { SLOW_PAUSE }).await;
    }
}

fn must_act_on_exit(shard: &Shard, broker: BrokerId) -> bool {
    let neighbours = neighbours(shard, &shard.controller().image());
    neighbours.all().chain(other_voters(shard)).any(|id| id == broker)
}

/// Counts `broker` as reachable until its probe connection ends.
async fn hold(shard: &Rc<Shard>, broker: BrokerId, link: Link) {
    let liveness = &shard.cluster.liveness;
    shard.controller().note_end(broker, false);
    liveness.unreachable.borrow_mut().remove(&broker);
    suspect(shard, broker, false).await;
    // Only now, because this may end the watch.
    liveness.doubted.borrow_mut().remove(&broker);
    liveness.probes_changed.notify_all();
    while link.next().await.is_ok() {}
    note_lost(shard, broker).await;
}

fn note_unreachable(shard: &Shard, broker: BrokerId) {
    let liveness = &shard.cluster.liveness;
    liveness.doubted.borrow_mut().insert(broker);
    if liveness.unreachable.borrow_mut().insert(broker) {
        liveness.probes_changed.notify_all();
    }
}

/// Notes that `broker` is unreachable, and may have failed.
async fn note_lost(shard: &Rc<Shard>, broker: BrokerId) {
    note_unreachable(shard, broker);
    if !shard.cluster.suspected.contains(broker) {
        suspect(shard, broker, true).await;
    }
}

async fn suspect(shard: &Rc<Shard>, broker: BrokerId, is_suspected: bool) {
    let note = move |shard: &Rc<Shard>| {
        shard.cluster.suspected.note(broker, is_suspected.then(|| shard.reactor.now()));
        ready(())
    };
    shard.router.call_all(shard, note).await;
}

/// Forgets the failures of a broker that is no longer watched, or has registered again. The
/// suspicion ends once every shard knows the broker's successors from `image`.
fn forget_failures(shard: &Rc<Shard>, broker: BrokerId, image: &ClusterImage) {
    if !shard.cluster.liveness.unreachable.borrow_mut().remove(&broker) {
        return;
    }
    let (own, version) = (shard.clone(), image.version());
    let clear = async move {
        own.image.wait_for_roles(version).await;
        if !own.cluster.liveness.unreachable.borrow().contains(&broker) {
            suspect(&own, broker, false).await;
        }
    };
    shard.reactor.spawn(Queue::Controller, clear).detach();
}

/// Has `broker` fenced, if that is up to this one and a witness agrees. Returns whether no further
/// report is needed.
async fn report(shard: &Rc<Shard>, broker: BrokerId, epoch: i64, attempts: u32) -> bool {
    let image = shard.controller().image();
    if !image.is_live(broker) {
        return true;
    }
    let neighbours = neighbours(shard, &image);
    let is_overdue = attempts >= RESERVE_ATTEMPTS;
    let is_due = neighbours.must_report(broker, image.is_live(shard.broker()), is_overdue);
    let at = |id| endpoint(&image, &shard.config, id, None).cloned();
    let witnesses = Vec::from_iter(neighbours.working().filter_map(at));
    drop(image);
    if !is_due || !confirm_refusal(shard, broker, witnesses).await {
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

/// Asks `witnesses` whether they are refused, too. One that hangs does not delay another's yes.
async fn confirm_refusal(shard: &Rc<Shard>, broker: BrokerId, witnesses: Vec<Endpoint>) -> bool {
    let confirmed = Notify::new();
    let ask = async |at| {
        let is_refused = ask_if_refused(shard, at, broker).await;
        if is_refused {
            confirmed.notify_all();
        }
        is_refused
    };
    let all = join_all(witnesses.into_iter().map(|at| Box::pin(ask(at))).collect());
    match race(confirmed.notified(), all).await {
        Either::First(()) => true,
        Either::Second(responses) => responses.contains(&true),
    }
}
