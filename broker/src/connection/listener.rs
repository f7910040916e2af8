//! Accepting connections on one shard, as many as there may be, and closing those that are idle for
//! `connections.max.idle.ms`.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Listener, Queue, ShardId, Stream};
use tracing::{info, warn};

use crate::connection;
use crate::shard::{ConnectionPermit, Shard};

/// The shard that counts the broker's connections.
const COUNTING_SHARD: ShardId = ShardId(0);

/// How long a shard waits after it could not accept (no descriptors left) before it tries again.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Accepts on `listener`, whose name is `name`, for as long as the shard lives.
pub(crate) async fn accept(shard: Rc<Shard>, listener: Listener, name: Rc<str>) {
    loop {
        match listener.accept().await {
            Ok(stream) => welcome(&shard, stream, name.clone()),
            Err(error) => {
                warn!(
                    "cannot accept connections: {error}; trying again (is the limit on open files too low?)"
                );
                shard.reactor.sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

fn welcome(shard: &Rc<Shard>, stream: Stream, listener: Rc<str>) {
    let config = &shard.config;
    let Some(seat) = ConnectionPermit::take(shard) else {
        shard.metrics.connections_refused.increment();
        shard.clients.connections.log_refusal(shard.reactor.now());
        return stream.shutdown();
    };
    let is_bounded = config.max_connections.min(config.max_connections_per_ip) < i32::MAX;
    let task_shard = shard.clone();
    let task = async move {
        let _seat = seat;
        if !connection::rate::admit(&task_shard, stream.peer(), &listener).await {
            return stream.shutdown();
        }
        if is_bounded {
            serve_bounded(task_shard, stream, listener).await;
        } else {
            connection::run(task_shard, stream, listener).await;
        }
    };
    shard.reactor.spawn(Queue::Client, task).detach();
}

/// Serves a connection if the shard that counts them all has room for it.
async fn serve_bounded(shard: Rc<Shard>, stream: Stream, listener: Rc<str>) {
    let peer = stream.peer();
    let admit = move |shard: &Rc<Shard>| {
        std::future::ready(shard.clients.connections.admit(peer.ip(), &shard.config))
    };
    if let Err(reason) = shard.router.call(&shard, COUNTING_SHARD, admit).await {
        shard.metrics.connections_refused.increment();
        info!(%peer, "connection closed: {reason}");
        return stream.shutdown();
    }
    connection::run(shard.clone(), stream, listener).await;
    let leave = move |shard: &Rc<Shard>| {
        shard.clients.connections.leave(peer.ip());
        std::future::ready(())
    };
    shard.router.call(&shard, COUNTING_SHARD, leave).await;
}

/// Closes connections without progress, as long as the shard lives; none where the setting is
/// negative.
pub(crate) async fn close_idle(shard: Rc<Shard>) {
    let Ok(idle_ms) = u64::try_from(shard.config.connections_max_idle_ms) else { return };
    let idle = Duration::from_millis(idle_ms);
    loop {
        let oldest = shard.clients.memory.close_idle(shard.reactor.now(), idle);
        // The next one can become idle no earlier than the oldest one that is left.
        let next = oldest.map_or(shard.reactor.now() + idle, |progressed_at| progressed_at + idle);
        shard.reactor.sleep_until(next + Duration::from_millis(1)).await;
    }
}
