//! What a share fetch does on the shards that lead its partitions: acquire, measure and wait.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use ringlane_batch::LeaderEpoch;
use ringlane_reactor::{Instant, Notified, ShardId, first_of, oneshot, race};

use crate::apis::records::reading::error_code_of;
use crate::apis::scatter::PartitionResult;
use crate::apis::topics;
use crate::partition::{Changed, PartitionKey};
use crate::shard::Shard;
use crate::shard::share::{ShareQueue, ShareSettings};
use crate::share::acquire::{self, Delivery, Demand};
use crate::share::isolation::{self, Access};
use crate::share::{priority, task};

/// The partitions of a fetch that have the same shard and the same priority.
#[derive(Clone)]
pub(super) struct Visit {
    pub(super) owner: ShardId,
    pub(super) rank: usize,
    pub(super) group: Arc<str>,
    pub(super) member: Arc<str>,
    pub(super) joined_at: Instant,
    pub(super) read_committed: bool,
    pub(super) keys: Vec<PartitionKey>,
}

impl Visit {
    /// Returns what is left of the demand, and the partitions with records or errors.
    pub(super) async fn acquire(
        self,
        shard: Rc<Shard>,
        mut demand: Demand,
    ) -> (Demand, Vec<(PartitionKey, PartitionResult<Delivery>)>) {
        let (mut results, now) = (Vec::new(), shard.reactor.now());
        for &key in &self.keys {
            let result = self.acquire_one(&shard, key, &mut demand, now).await;
            results.extend(result.transpose().map(|result| (key, result)));
            if demand.is_met() {
                break;
            }
        }
        (demand, results)
    }

    async fn acquire_one(
        &self,
        shard: &Rc<Shard>,
        key: PartitionKey,
        demand: &mut Demand,
        now: Instant,
    ) -> PartitionResult<Option<Delivery>> {
        let queue = self.open(shard, key)?;
        queue.reads.fetched_at.set(now);
        if self.rank > 0 && matches!(self.access(shard, &queue), Access::Shared | Access::Claim) {
            priority::yield_to_higher(shard, &queue, &ShareSettings::of(shard, &self.group)).await;
        }
        if self.access(shard, &queue) == Access::Claim {
            Box::pin(isolation::claim(shard, &queue, &self.member)).await;
        }
        if matches!(self.access(shard, &queue), Access::Claim | Access::Denied) {
            queue.reads.idle.set(Some((now, queue.partition.log_end())));
            return Ok(None);
        }
        let delivery = Box::pin(acquire::acquire(shard, &queue, demand)).await;
        if matches!(delivery, Ok(None)) {
            // It has only skipped records, and the fetch may come back at once for more.
            shard.reactor.yield_now().await;
        }
        delivery.map_err(|error| error_code_of(&queue.partition, &error))
    }

    /// Returns how many of `missing` bytes these partitions do not have, or 0 after an error.
    pub(super) async fn missing_bytes(
        self,
        shard: Rc<Shard>,
        demand: Demand,
        mut missing: usize,
    ) -> usize {
        for &key in &self.keys {
            let Ok(queue) = self.open(&shard, key) else { return 0 };
            match self.access(&shard, &queue) {
                // A last delivery has one record, however long the fetch waits.
                Access::Claim | Access::Isolated => return 0,
                Access::Shared if missing > 0 => {
                    let due = acquire::due_bytes(&queue, &demand, missing).await;
                    missing = missing.saturating_sub(due);
                }
                _ => {}
            }
        }
        missing
    }

    fn open(&self, shard: &Rc<Shard>, key: PartitionKey) -> PartitionResult<Rc<ShareQueue>> {
        task::open(
            shard,
            &self.group,
            topics::led(shard, key, LeaderEpoch::NONE.0)?,
            self.joined_at,
        )
    }

    fn access(&self, shard: &Shard, queue: &ShareQueue) -> Access {
        let is_readable = queue.is_readable(self.read_committed, self.joined_at);
        if is_readable { isolation::access(shard, queue, &self.member) } else { Access::Denied }
    }

    async fn wait(self, shard: Rc<Shard>) {
        let watch = |key: &PartitionKey| {
            Some(Watch { queue: shard.share.find(&self.group, *key)?, changes: None })
        };
        let Some(mut watches) = self.keys.iter().map(watch).collect::<Option<Vec<_>>>() else {
            return;
        };
        poll_fn(|cx| {
            let is_over = watches.iter_mut().any(|watch| watch.poll(&shard, &self, cx).is_ready());
            if is_over { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

/// Opens the queues of a session that has gained partitions, also those that no fetch gets to.
/// That fixes their start offsets if the group's coordinator could not.
pub(super) async fn open_all(shard: &Rc<Shard>, visits: Vec<Visit>) {
    for visit in visits {
        let owner = visit.owner;
        let job = move |shard: &Rc<Shard>| {
            visit.keys.iter().for_each(|key| drop(visit.open(shard, *key)));
            std::future::ready(())
        };
        drop(shard.router.submit(shard, owner, job).await);
    }
}

/// Waits until one of the partitions may have records or an error.
pub(super) async fn wait(shard: &Rc<Shard>, visits: Vec<Visit>) {
    let mut waits: Vec<Pin<Box<dyn Future<Output = ()>>>> = Vec::with_capacity(visits.len());
    // Dropping this future drops the senders, which ends the waits on other shards.
    let mut cancellations = Vec::new();
    for visit in visits {
        let owner = visit.owner;
        if owner == shard.reactor.shard() {
            waits.push(Box::pin(visit.wait(shard.clone())));
            continue;
        }
        let (sender, cancelled) = oneshot::<()>();
        cancellations.push(sender);
        let job = move |shard: &Rc<Shard>| {
            let wait = visit.wait(shard.clone());
            async move { _ = race(cancelled, wait).await }
        };
        waits.push(Box::pin(shard.router.submit(shard, owner, job).await));
    }
    first_of(waits).await;
}

/// Examines a queue again only after it or its partition has changed.
struct Watch {
    queue: Rc<ShareQueue>,
    changes: Option<(Changed, Notified)>,
}

impl Watch {
    fn poll(&mut self, shard: &Shard, visit: &Visit, cx: &mut Context<'_>) -> Poll<()> {
        let queue = &self.queue;
        loop {
            if let Some((appended, ready)) = &mut self.changes
                && Pin::new(appended).poll(cx).is_pending()
                && Pin::new(ready).poll(cx).is_pending()
            {
                return Poll::Pending;
            }
            let has_ended = queue.error.get().is_some() || queue.is_deposed();
            if has_ended || visit.access(shard, queue) != Access::Denied {
                return Poll::Ready(());
            }
            self.changes = Some((queue.partition.changed(), queue.ready.notified()));
        }
    }
}
