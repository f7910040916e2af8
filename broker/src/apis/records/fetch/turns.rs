//! Bounds the memory of wide fetches whose plan no session or connection counts yet. A plan is far
//! larger than its request, and lives for the whole wait.

use std::time::Duration;

use ringlane_reactor::{Either, Loan, race};
use ringlane_wire::messages::fetch::FetchRequest;

use crate::apis::{Request, Stage};
use crate::shard::Shard;

/// A plan that grows by no more than so many partitions needs no turn.
const FREE_PARTITIONS: u64 = 64;

/// About what a plan takes for each partition.
const PARTITION_BYTES: u64 = 500;

/// How long a fetch waits for records before it gives its turn to another.
const TURN: Duration = Duration::from_millis(100);

/// Below the clients' request timeout of 30 s. A client that does not read may hold a turn.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Returns for how many partitions a fetch needs a turn, if it does.
pub(super) fn needed(request: &Request, message: &FetchRequest<'_>) -> Option<u64> {
    if message.session_epoch > 0 {
        return None;
    }
    let asked: u64 = message.topics.iter().map(|topic| topic.partitions.len() as u64).sum();
    // The plan has a copy of the names, even of those that no topic can have.
    let asked = asked.max(request.body().len() as u64 / PARTITION_BYTES);
    let kept = request.peer.fetch_plan.borrow().partitions.as_ref().map_or(0, Loan::amount);
    (asked > kept + FREE_PARTITIONS).then_some(asked)
}

/// Waits for a turn, unless the client leaves or that takes too long.
pub(super) async fn take(request: &Request, partitions: u64) -> Option<Loan> {
    let shard = &request.shard;
    let (pool, capacity) =
        (&shard.clients.new_partitions, shard.config.fetch_session_partitions_max);
    request.held.assert_no_response();
    let turn = pool.claim_whole(partitions, capacity as u64).granted();
    let ending = race(request.peer.ending.reached(Stage::Overdue), shard.reactor.sleep(WAIT_MAX));
    match race(turn, ending).await {
        Either::First(turn) => Some(turn),
        Either::Second(_) => None,
    }
}

/// Completes when a turn has lasted long enough, and another fetch waits.
pub(super) async fn end(shard: &Shard) {
    shard.reactor.sleep(TURN).await;
    shard.clients.new_partitions.contended().await;
}
