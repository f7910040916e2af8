//! Carries queues with their locks to another shard when their leader changes cores.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::join_all;
use ringlane_share::partition::SharePartition;
use ringlane_share::state::State;
use ringlane_wire::ErrorCode;

use super::ShareQueue;
use crate::partition::PartitionKey;
use crate::shard::Shard;

/// How long a move waits for acknowledgements that are being stored. The partition has no leader
/// meanwhile, and the coordinator may be moving too.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// A queue between two shards.
#[derive(Clone)]
pub(crate) struct MovedQueue {
    pub(crate) group: Arc<str>,
    pub(crate) machine: SharePartition,
    /// As [`ShareQueue::sent`].
    pub(crate) sent: State,
}

/// Closes the queues that were set aside for the partition's move, and returns their state.
pub(crate) async fn pack_queues(shard: &Shard, key: PartitionKey) -> Vec<MovedQueue> {
    let queues = shard.share.departing.borrow_mut().remove(&key).unwrap_or_default();
    let all =
        join_all(queues.into_iter().map(|queue| Box::pin(pack(shard, queue))).collect()).await;
    let unopened = shard.share.passing.borrow_mut().remove(&key).unwrap_or_default();
    all.into_iter().flatten().chain(unopened).collect()
}

async fn pack(shard: &Shard, queue: Rc<ShareQueue>) -> Option<MovedQueue> {
    let flush = async {
        while queue.reads.is_busy.get() {
            shard.reactor.sleep(Duration::from_millis(1)).await;
        }
        let ticket = queue.writes.borrow().latest();
        queue.wait_for(shard, ticket).await
    };
    // The new shard repeats a write that has not finished.
    let _ = shard.reactor.timeout(FLUSH_TIMEOUT, flush).await;
    let machine = queue.machine.take();
    queue.close(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    Some(MovedQueue { group: queue.key.group.clone(), machine: machine?, sent: queue.sent.take() })
}
