//! Decides whether encryption and decompression run on a partition's shard or on the shard that
//! accepted the connection. The former saves a hop, but limits a busy partition to one core.
//!
//! Only the difference in CPU usage counts: if all shards are busy, saving the hop helps them all.

use std::future::ready;
use std::rc::Rc;

use ringlane_reactor::{Queue, ShardId};

use crate::shard::Shard;

/// A shard takes no such work if it uses this much more of its CPU than the connection's shard.
const BUSIER_PERCENT: i32 = 10;

/// Connections that have moved to it return at this difference.
const CROWDED_PERCENT: i32 = 20;

/// Returns whether `owner` is too busy to take work from this shard, or `None` if that is not known
/// yet.
pub(super) fn is_busier(shard: &Rc<Shard>, owner: ShardId) -> Option<bool> {
    Some(difference(shard, owner, shard.reactor.shard())? >= BUSIER_PERCENT)
}

/// Returns whether a connection should leave this shard for `home`, which accepted it.
pub(super) fn is_crowded(shard: &Rc<Shard>, home: ShardId) -> bool {
    let own = shard.reactor.shard();
    own != home && difference(shard, own, home) >= Some(CROWDED_PERCENT)
}

fn difference(shard: &Rc<Shard>, one: ShardId, other: ShardId) -> Option<i32> {
    let (one, other) = (percent(shard, one), percent(shard, other));
    Some(one? - other?)
}

/// Returns the last known usage of `of`. No request waits for a newer one.
fn percent(shard: &Rc<Shard>, of: ShardId) -> Option<i32> {
    let (usage, now) = (&shard.clients.cpu_usage, shard.reactor.coarse_now());
    if usage.begin_sample(of, now) {
        shard.reactor.spawn(Queue::Client, sample(shard.clone(), of)).detach();
    }
    usage.percent(of, now)
}

async fn sample(shard: Rc<Shard>, of: ShardId) {
    let read = |shard: &Rc<Shard>| ready((shard.reactor.now(), shard.reactor.cpu_time()));
    let (at, cpu_time) = shard.router.call(&shard, of, read).await;
    shard.clients.cpu_usage.record(of, at, cpu_time);
}
