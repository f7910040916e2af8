//! Wakes a librdkafka producer that waits for a group coordinator on a broker that has left.
//!
//! librdkafka discards a broker that Metadata omits, but keeps it as the cached coordinator of
//! TxnOffsetCommit (confluentinc/librdkafka#5511). It looks for another coordinator only when one
//! of its connections opens or closes. A producer in that state is silent after AddOffsetsToTxn,
//! so the broker closes that connection. A healthy producer merely reconnects.

use std::time::Duration;

use ringlane_reactor::Queue;

use crate::apis::Request;

/// librdkafka repeats a coordinator lookup after one second at the earliest.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long librdkafka caches an unused coordinator by default (`metadata.max.age.ms`).
const CACHE_LIFETIME: Duration = Duration::from_secs(900);

/// Closes the connection of an AddOffsetsToTxn if its client may be affected and stays silent.
pub(super) fn watch(request: &Request) {
    let reactor = request.shard.reactor.clone();
    let changed_at = request.shard.cluster.brokers_changed_at.get();
    let is_recent = changed_at.is_some_and(|at| reactor.now() < at + CACHE_LIFETIME);
    if !is_recent || !request.peer.software.borrow().is_librdkafka() {
        return;
    }
    let Some(activity) = request.peer.activity.borrow().upgrade() else { return };
    let close = async move {
        reactor.sleep(SILENCE_MAX).await;
        activity.close_if_silent(reactor.now(), SILENCE_MAX / 2);
    };
    request.peer.stall_timer.replace(Some(request.shard.reactor.spawn(Queue::Client, close)));
}

/// Stops watching: the producer has got as far as EndTxn.
pub(super) fn cancel(request: &Request) {
    request.peer.stall_timer.replace(None);
}
