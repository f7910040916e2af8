//! Unloads the queues that nobody uses. The coordinator has their state, so the next fetch loads
//! them again, as after a change of leader.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::Queue;
use ringlane_share::state::{Operation, UNRESOLVED};
use ringlane_wire::ErrorCode;

use super::persister;
use crate::shard::Shard;
use crate::shard::share::{ShareQueue, Unloaded};

/// Unloaded queues are checked one at a time, so that their number does not change the load.
const CHECK_PAUSE: Duration = Duration::from_millis(20);
const ROUND_PAUSE: Duration = Duration::from_secs(30);
/// The shard's table and the queue's task. Any other holder is a request that waits.
const OWN_REFERENCES: usize = 2;

/// Unloads `queue` if all of its state is stored, and it has no work left.
pub(super) fn unload(shard: &Rc<Shard>, queue: &Rc<ShareQueue>) -> bool {
    let log = queue.partition.log_start()..queue.readable_end(false);
    let Some(backlog) = queue.inspect(|it| it.backlog_in(log.clone())) else { return false };
    let is_stored = queue.writes.borrow().has_finished(queue.writes.borrow().latest());
    let has_work =
        backlog.locked + backlog.waiting + backlog.dead > 0 || queue.expired_end.get() > log.start;
    if !is_stored || has_work || !queue.is_current() || Rc::strong_count(queue) > OWN_REFERENCES {
        return false;
    }
    let (state_epoch, settled_end) = (queue.sent.borrow().state_epoch, log.end.plus(-backlog.lag));
    tracing::trace!(target: "ringlane::upkeep", upkeep = "queue-unloaded");
    shard.share.remove(queue);
    shard.share.unloaded.insert(queue.key.clone(), Unloaded { state_epoch, settled_end });
    queue.close(ErrorCode::FENCED_STATE_EPOCH);
    if !shard.share.unloaded.is_watched.replace(true) {
        shard.reactor.spawn(Queue::Background, forget_obsolete(shard.clone())).detach();
    }
    true
}

/// Forgets the unloaded queues whose state was reset or deleted, until none is left.
async fn forget_obsolete(shard: Rc<Shard>) {
    let all = &shard.share.unloaded;
    while !all.partitions().is_empty() {
        for (key, unloaded) in all.partitions().into_iter().flat_map(|it| all.of_partition(it)) {
            let is_obsolete = match persister::call(&shard, &key, Operation::Summarize).await {
                Ok(it) => it.state_epoch != unloaded.state_epoch || it.start_offset == UNRESOLVED,
                Err(_) => shard.partitions.find(key.partition).is_none(),
            };
            if is_obsolete {
                all.remove(&key);
            }
            shard.reactor.sleep(CHECK_PAUSE).await;
        }
        shard.reactor.sleep(ROUND_PAUSE).await;
    }
    all.is_watched.set(false);
}
