//! Lets the fetches of a connection skip the shards whose partitions are idle.
//!
//! With each read, a shard subscribes the connection to the partitions that it was asked for. It
//! reports the first change, which ends the subscription. Until then the connection knows that
//! another read would find nothing. This needs no fetch session, which librdkafka does not have.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ringlane_reactor::{
    Either, Instant, Loan, OneshotReceiver, OneshotSender, Queue, ShardId, oneshot, race,
};

use crate::apis::records::reading::{PartitionRead, ReadResult};
use crate::apis::records::waiting::changes;
use crate::partition::{PartitionKey, ReadPoint};
use crate::shard::Shard;

/// After this time all partitions are read again. A new log start, for one, is no change.
const LIFETIME: Duration = Duration::from_secs(10);

/// How many partitions the connections of a shard subscribe to. Each takes some 500 bytes.
const PARTITIONS_MAX: u64 = 100_000;

/// The subscriptions of one connection.
pub(crate) struct Subscriptions {
    image_version: u64,
    expires_at: Instant,
    shards: BTreeMap<ShardId, Subscription>,
    /// How many partitions a fetch may have.
    partitions: Loan,
}

struct Subscription {
    /// The last read of each partition that has not changed since.
    unchanged: BTreeMap<PartitionKey, (PartitionRead, ReadPoint)>,
    /// `None` once the shard has reported a change.
    report: Option<OneshotReceiver<Vec<PartitionKey>>>,
    /// Dropping it ends the shard's task.
    _is_wanted: OneshotSender<()>,
}

/// The part of a subscription that goes to the shard.
pub(super) struct Subscriber {
    /// Of the partitions that are not read now.
    idle: Vec<ReadPoint>,
    report: OneshotSender<Vec<PartitionKey>>,
    dropped: OneshotReceiver<()>,
}

impl Subscriptions {
    /// Returns those of `earlier` that still hold, for a fetch that reads from `owners`. `None` if
    /// other connections have used up the memory for them.
    pub(super) fn renew(
        shard: &Shard,
        earlier: Option<Box<Self>>,
        image_version: u64,
        owners: &[(ShardId, Vec<PartitionRead>)],
    ) -> Option<Box<Self>> {
        let now = shard.reactor.now();
        let count = owners.iter().map(|(_, reads)| reads.len() as u64).sum();
        let holds = |all: &Self| {
            all.image_version == image_version
                && now < all.expires_at
                && count <= all.partitions.amount()
        };
        let mut all = earlier.filter(|all| holds(all)).unwrap_or_else(|| {
            let partitions = shard.clients.subscribed_partitions.borrow(count, PARTITIONS_MAX);
            let (expires_at, shards) = (now + LIFETIME, BTreeMap::new());
            Box::new(Self { image_version, expires_at, shards, partitions })
        });
        all.shards.retain(|shard, _| owners.binary_search_by_key(shard, |it| it.0).is_ok());
        holds(&all).then_some(all)
    }

    /// Puts the results of the idle ones among `reads` into `results`. Returns the others, and
    /// their new subscriber, or `None` if `owner` need not be asked.
    pub(super) fn plan(
        &mut self,
        owner: ShardId,
        reads: &[PartitionRead],
        results: &mut [ReadResult],
    ) -> Option<(Vec<PartitionRead>, Subscriber)> {
        let mut known = self.shards.get_mut(&owner);
        // The waker is replaced when the fetch waits.
        let mut cx = Context::from_waker(Waker::noop());
        let has_ended = known.as_mut().is_none_or(|known| known.poll_report(&mut cx).is_ready());
        let idle_point = |read: &PartitionRead| known.as_ref()?.idle_point(read);
        let mut others = Vec::new();
        for read in reads {
            match idle_point(read) {
                Some(point) => results[read.slot] = ReadResult::empty(point, read.read_committed),
                None => others.push(*read),
            }
        }
        if !has_ended && others.is_empty() {
            return None;
        }
        let kept = |read: &PartitionRead| {
            idle_point(read)?;
            Some((read.key, *known.as_ref()?.unchanged.get(&read.key)?))
        };
        let unchanged: BTreeMap<_, _> = reads.iter().filter_map(kept).collect();
        let idle = unchanged.values().map(|(_, point)| *point).collect();
        let ((sender, receiver), (_is_wanted, dropped)) = (oneshot(), oneshot());
        self.shards.insert(owner, Subscription { unchanged, report: Some(receiver), _is_wanted });
        Some((others, Subscriber { idle, report: sender, dropped }))
    }

    /// Notes what the first round of a fetch has found in `reads`.
    pub(super) fn note(&mut self, owner: ShardId, reads: &[PartitionRead], results: &[ReadResult]) {
        let Some(subscription) = self.shards.get_mut(&owner) else { return };
        for read in reads {
            let result = &results[read.slot];
            match result.seen.filter(|_| !result.is_error_or_redirect() && !result.is_remote) {
                Some(point) => subscription.unchanged.insert(read.key, (*read, point)),
                None => subscription.unchanged.remove(&read.key),
            };
        }
    }

    /// Forgets a partition that is read again, and may then be known in a newer state.
    pub(super) fn forget(&mut self, owner: ShardId, key: PartitionKey) {
        if let Some(subscription) = self.shards.get_mut(&owner) {
            subscription.unchanged.remove(&key);
        }
    }

    /// Waits until a shard reports a change. At `deadline` all subscriptions end, so that an empty
    /// response is never based on them.
    pub(super) async fn wait(&mut self, shard: &Shard, deadline: Instant) {
        let reported = poll_fn(|cx| {
            let is_reported = self.shards.values_mut().any(|it| it.poll_report(cx).is_ready());
            if is_reported { Poll::Ready(()) } else { Poll::Pending }
        });
        if let Either::Second(()) = race(reported, shard.reactor.sleep_until(deadline)).await {
            self.shards.clear();
        }
    }
}

impl Subscription {
    /// Ready once the shard has reported a change.
    fn poll_report(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(report) = &mut self.report {
            match std::task::ready!(Pin::new(report).poll(cx)) {
                Some(keys) => keys.iter().for_each(|key| _ = self.unchanged.remove(key)),
                None => self.unchanged.clear(),
            }
            self.report = None;
        }
        Poll::Ready(())
    }

    fn idle_point(&self, read: &PartitionRead) -> Option<ReadPoint> {
        let (last, point) = self.unchanged.get(&read.key)?;
        // Whether the reader's log diverges depends on its offset.
        let checked = |it: &PartitionRead| {
            let position =
                (it.last_fetched_epoch >= 0).then_some((it.last_fetched_epoch, it.offset));
            (it.current_leader_epoch, it.from_any_replica, it.read_committed, position)
        };
        (checked(last) == checked(read) && point.is_idle_at(read.offset)).then_some(*point)
    }
}

impl Subscriber {
    /// Runs on the shard that has read `results`.
    pub(super) fn subscribe(self, shard: &Rc<Shard>, results: &[(usize, ReadResult)]) {
        let Self { idle, report, dropped } = self;
        let read = results.iter().filter_map(|(_, result)| result.seen);
        // A request may name a partition any number of times. The first read saw the least.
        let mut points: Vec<_> = idle.into_iter().chain(read).collect();
        points.sort_by_key(|point| point.key);
        points.dedup_by_key(|point| point.key);
        points.shrink_to_fit();
        let own = shard.clone();
        let watch = async move {
            if let Either::First(changed) = race(changes(&own, &points), dropped).await {
                // The connection may have ended.
                let _ = report.send(changed);
            }
        };
        shard.reactor.spawn(Queue::Client, watch).detach();
    }
}
