//! Scatter-gather: sends the partitions of a request to the shards that own them, one job for each
//! shard, and collects the results in the order of the request.

use std::rc::Rc;

use ringlane_reactor::ShardId;
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;

use crate::shard::{Reply, Shard};

/// The result for one partition.
pub(super) type PartitionResult<R> = Result<R, ErrorCode>;

/// Work items by the shard that owns them, in order of shard. Produce and Fetch submit
/// their jobs themselves: a produce bypasses the router, and a fetch divides a budget.
pub(super) struct ByOwner<W> {
    shards: Vec<(ShardId, Vec<W>)>,
}

impl<W> ByOwner<W> {
    pub(super) fn new() -> Self {
        Self { shards: Vec::new() }
    }

    pub(super) fn owner_count(&self) -> usize {
        self.shards.len()
    }

    pub(super) fn push(&mut self, owner: ShardId, work: W) {
        match self.shards.binary_search_by_key(&owner, |(shard, _)| *shard) {
            Ok(index) => self.shards[index].1.push(work),
            Err(index) => self.shards.insert(index, (owner, vec![work])),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &W> {
        self.shards.iter().flat_map(|(_, items)| items)
    }

    pub(super) fn into_iter(self) -> impl Iterator<Item = (ShardId, Vec<W>)> {
        self.shards.into_iter()
    }
}

/// The results of jobs that have been submitted.
pub(super) struct Gather<R> {
    /// For each partition of the request: its shard, or why it has none.
    owners: Vec<PartitionResult<ShardId>>,
    replies: Vec<(ShardId, Reply<Vec<PartitionResult<R>>>)>,
}

/// Runs `job` on each shard that owns some of `items`. A job returns one result for each of its
/// items, in order. When this returns, no later request of the connection can overtake the jobs.
pub(super) async fn scatter<W, R, F>(
    shard: &Rc<Shard>,
    items: impl IntoIterator<Item = PartitionResult<(ShardId, W)>>,
    job: impl FnOnce(Rc<Shard>, Vec<W>) -> F + Clone + Send + 'static,
) -> Gather<R>
where
    W: Send + 'static,
    R: Send + 'static,
    F: Future<Output = Vec<PartitionResult<R>>> + 'static,
{
    let mut by_owner = ByOwner::new();
    let owners = items.into_iter().map(|item| {
        let (owner, work) = item?;
        by_owner.push(owner, work);
        Ok(owner)
    });
    let owners = owners.collect();
    let mut replies = Vec::with_capacity(by_owner.shards.len());
    for (owner, works) in by_owner.shards {
        let job = job.clone();
        let job = move |shard: &Rc<Shard>| job(shard.clone(), works);
        replies.push((owner, shard.router.submit(shard, owner, job).await));
    }
    Gather { owners, replies }
}

/// Like [`scatter`] and [`Gather::results`], for a lookup that does not wait.
pub(super) async fn look_up<W: Send + 'static, R: Send + 'static>(
    shard: &Rc<Shard>,
    items: impl IntoIterator<Item = PartitionResult<(ShardId, W)>>,
    lookup: fn(&Shard, W) -> PartitionResult<R>,
) -> Vec<PartitionResult<R>> {
    let job = move |shard: Rc<Shard>, works: Vec<W>| {
        std::future::ready(works.into_iter().map(|work| lookup(&shard, work)).collect())
    };
    scatter(shard, items, job).await.results().await
}

impl<R: 'static> Gather<R> {
    /// Waits for all jobs, and returns one result for each item.
    pub(super) async fn results(self) -> Vec<PartitionResult<R>> {
        let mut by_owner = SortedMap::new();
        // Jobs run whether or not their reply is polled, so they still overlap.
        for (owner, reply) in self.replies {
            by_owner.insert(owner, reply.await.into_iter());
        }
        let results = self.owners.into_iter().map(|owner| {
            let result = by_owner.get_mut(&owner?).and_then(Iterator::next);
            result.expect("a job returns one result for each item")
        });
        results.collect()
    }
}
