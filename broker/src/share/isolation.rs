//! Gives a member the last delivery of a record only while it has no other record of the group.
//! A client merges the responses of all brokers into one poll, so a record that is alone in its
//! response could still be lost to another one that crashes the member.
//!
//! The queue claims the member on every shard of the cluster. Each then delivers nothing to it, and
//! reports whether it holds locks. The claim ends with the lock of the last delivery.

use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_client::share::calls::{Involvement, Isolate};
use ringlane_reactor::{Backoff, Queue, join_all, race};

use crate::cluster::calls;
use crate::shard::Shard;
use crate::shard::share::{Claim, ShareQueue, ShareSettings};

/// A claim ends after this long if its broker has failed.
const LEASE: Duration = Duration::from_secs(3);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a granted claim waits for the member's fetch.
const FETCH_WAIT: Duration = Duration::from_secs(1);
/// A broker that takes longer counts as having nothing of the member.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// What a member's fetch may do at a queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    /// Take records, but no last delivery.
    Shared,
    /// Take a last delivery.
    Isolated,
    /// Call [`claim`], because a last delivery is next.
    Claim,
    /// Wait.
    Denied,
}

pub(crate) fn access(shard: &Shard, queue: &ShareQueue, member: &Arc<str>) -> Access {
    let claims = queue.claims.borrow();
    match claims.get(member) {
        Some(Claim::Granted) => return Access::Isolated,
        Some(_) => return Access::Denied,
        None => {}
    }
    if shard.share.leases.is_claimed(&queue.key.group, member, shard.reactor.now()) {
        return Access::Denied;
    }
    // A member that is busy elsewhere must not keep idle ones from the record.
    let promising = claims.values().filter(|it| matches!(it, Claim::Asking | Claim::Granted));
    match last_attempts_due(queue) {
        0 => Access::Shared,
        due if due > promising.count() as i64 => Access::Claim,
        _ => Access::Denied,
    }
}

fn last_attempts_due(queue: &ShareQueue) -> i64 {
    queue.inspect(|machine| machine.last_attempts_due(queue.readable_end(false))).unwrap_or(0)
}

/// Claims the member, and waits until the brokers have responded.
pub(crate) async fn claim(shard: &Rc<Shard>, queue: &Rc<ShareQueue>, member: &Arc<str>) {
    let (group, claim) = (queue.key.group.to_string(), shard.reactor.random_u64());
    let call = Isolate { group, member: member.to_string(), claim, is_over: false };
    on_shard(shard, &call);
    queue.claims.borrow_mut().insert(member.clone(), Claim::Asking);
    let (own, queue_of_task, member_of_task) = (shard.clone(), queue.clone(), member.clone());
    let task = Claimant { shard: own, queue: queue_of_task, member: member_of_task, call };
    shard.reactor.spawn(Queue::Client, task.run()).detach();
    while queue.claims.borrow().get(member) == Some(&Claim::Asking) {
        queue.ready.notified().await;
    }
}

/// The task of one claim.
struct Claimant {
    shard: Rc<Shard>,
    queue: Rc<ShareQueue>,
    member: Arc<str>,
    call: Isolate,
}

impl Claimant {
    async fn run(mut self) {
        let is_granted = self.wait_until_free().await;
        if is_granted {
            self.set(Some(Claim::Granted));
            self.wait_until_delivered().await;
        }
        self.set(Some(Claim::Waiting));
        self.call.is_over = true;
        in_cluster(&self.shard, &self.call).await;
        if !is_granted {
            // The winner's claim may not have reached this shard, and the fetch would spin.
            self.shard.reactor.sleep(PAUSE_MIN).await;
        }
        self.set(None);
    }

    fn set(&self, claim: Option<Claim>) {
        match claim {
            Some(claim) => self.queue.claims.borrow_mut().insert(self.member.clone(), claim),
            None => self.queue.claims.borrow_mut().remove(&self.member),
        };
        self.queue.ready.notify_all();
    }

    /// Returns false if the claim has lost to another, or is no longer needed.
    async fn wait_until_free(&self) -> bool {
        let Self { shard, queue, call, .. } = self;
        // Locks that outlast this are being renewed, possibly for ever.
        let patience = ShareSettings::of(shard, &queue.key.group).policy.lock_duration;
        let deadline = shard.reactor.now() + patience;
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let found = in_cluster(shard, call).await;
            if found.rival.is_some_and(|rival| rival < call.claim) || last_attempts_due(queue) == 0
            {
                return false;
            }
            if found.rival.is_none() && (!found.is_busy || shard.reactor.now() >= deadline) {
                return true;
            }
            self.set(Some(Claim::Waiting));
            shard.reactor.sleep(backoff.next_delay()).await;
        }
    }

    /// Returns when the delivery has ended, or will not take place.
    async fn wait_until_delivered(&self) {
        let Self { shard, queue, member, call } = self;
        let (granted_at, mut renewed_at) = (shard.reactor.now(), shard.reactor.now());
        loop {
            race(queue.stored.notified(), shard.reactor.sleep(PAUSE_MAX)).await;
            let (claim, now) = (queue.claims.borrow().get(member).cloned(), shard.reactor.now());
            let continues = match claim {
                Some(Claim::Used(offsets)) => {
                    queue.inspect(|machine| machine.has_lock(member, &offsets)) == Some(true)
                }
                _ => now < granted_at + FETCH_WAIT && last_attempts_due(queue) > 0,
            };
            if !continues {
                return;
            }
            if now >= renewed_at + RENEWAL_INTERVAL {
                renewed_at = now;
                in_cluster(shard, call).await;
            }
        }
    }
}

async fn in_cluster(shard: &Rc<Shard>, call: &Isolate) -> Involvement {
    let image = shard.image.current();
    let brokers = image.brokers().map(|broker| broker.id);
    let brokers = brokers.filter(|id| image.is_live(*id) || *id == shard.broker());
    let ask = |broker| async move {
        if broker == shard.broker() {
            return Some(on_broker(shard, call.clone()).await);
        }
        shard.reactor.timeout(RESPONSE_TIMEOUT, calls::call(shard, broker, call)).await.ok()?.ok()
    };
    combine(join_all(brokers.map(ask).map(Box::pin).collect()).await.into_iter().flatten())
}

/// Applies the call on all shards.
pub(crate) async fn on_broker(shard: &Rc<Shard>, call: Isolate) -> Involvement {
    let job = move |shard: &Rc<Shard>| ready(on_shard(shard, &call));
    combine(shard.router.call_all(shard, job).await.into_iter())
}

fn on_shard(shard: &Shard, call: &Isolate) -> Involvement {
    let (key, now) =
        ((call.group.as_str().into(), call.member.as_str().into()), shard.reactor.now());
    let until = if call.is_over { now } else { now + LEASE };
    let is_exiting = shard.share.exits.is_exiting(&key, now);
    let rival = shard.share.leases.set((key, call.claim), until, now);
    let (queues, all) = (shard.share.of_group(&call.group), Offset::ZERO..Offset(i64::MAX));
    if call.is_over {
        queues.iter().for_each(|queue| queue.ready.notify_all());
        return Involvement::default();
    }
    let has_lock = |queue: &Rc<ShareQueue>| queue.inspect(|it| it.has_lock(&call.member, &all));
    let is_busy = is_exiting || queues.iter().any(|queue| has_lock(queue) == Some(true));
    Involvement { is_busy, rival }
}

fn combine(all: impl Iterator<Item = Involvement>) -> Involvement {
    all.fold(Involvement::default(), |a, b| Involvement {
        is_busy: a.is_busy || b.is_busy,
        rival: a.rival.into_iter().chain(b.rival).min(),
    })
}
