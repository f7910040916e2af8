//! Accepting connections on one shard, as many as there may be, and closing those that are idle for
//! `connections.max.idle.ms`.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_config::proxies::trusted_proxies;
use ringlane_reactor::{Listener, Queue, Stream, race};
use tracing::warn;

use super::limits::{self, Ticket};
use super::proxy::{self, Proxied};
use super::{logins, priority};
use crate::apis::Peer;
use crate::connection;
use crate::shard::memory::Pool;
use crate::shard::{ConnectionPermit, Shard};

/// How long a shard waits after it could not accept (no descriptors left) before it tries again.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// One of the ports of a listener.
#[derive(Clone)]
pub(crate) struct Port {
    /// The listener's name.
    pub(crate) listener: Rc<str>,
    /// It belongs to one shard (`ringlane.core.endpoints`).
    pub(crate) is_core_endpoint: bool,
}

impl Port {
    pub(super) fn peer(&self, address: SocketAddr) -> Peer {
        let mut peer = Peer::new(address, self.listener.clone());
        peer.is_at_core_endpoint = self.is_core_endpoint;
        peer
    }
}

/// Accepts on `listener`, which is bound to `port`, for as long as the shard lives.
pub(crate) async fn accept(shard: Rc<Shard>, listener: Listener, port: Port) {
    let proxies = trusted_proxies(&shard.config, &port.listener);
    loop {
        match listener.accept().await {
            Ok(stream) => {
                let is_proxy = proxies.iter().any(|network| network.contains(stream.peer().ip()));
                logins::make_room(&shard).await;
                serve_connection(&shard, stream, port.clone(), is_proxy);
                shard.reactor.yield_if_due().await;
            }
            Err(error) => {
                warn!(
                    "cannot accept connections: {error}; trying again (is the limit on open files too low?)"
                );
                shard.reactor.sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

fn serve_connection(shard: &Rc<Shard>, stream: Stream, port: Port, is_proxy: bool) {
    let Some(permit) = ConnectionPermit::take(shard) else {
        shard.metrics.connections_refused.increment();
        shard.clients.connections.log_refusal(shard);
        return stream.shutdown();
    };
    let sizes = [shard.config.socket_send_buffer_bytes, shard.config.socket_receive_buffer_bytes];
    let [send, receive] = sizes.map(|bytes| usize::try_from(bytes).ok());
    if let Err(error) = stream.set_buffer_sizes(send, receive) {
        warn!("cannot apply socket.send.buffer.bytes or socket.receive.buffer.bytes: {error}");
    }
    // Nodes never come through a proxy.
    let queue = match is_proxy {
        true => Queue::Client,
        false => priority::of_new(shard, &port.listener, stream.local(), stream.peer()),
    };
    let task_shard = shard.clone();
    let task = async move {
        let admitted =
            admit(&task_shard, &stream, &port.listener, permit.is_from_reserve(), is_proxy);
        match Box::pin(admitted).await {
            Some((ticket, proxied)) => {
                connection::run(task_shard, stream, port, ticket, proxied).await;
            }
            None => stream.shutdown(),
        }
        drop(permit);
    };
    shard.reactor.spawn(queue, task).detach();
}

/// Returns `None` if the connection must be closed, and has then logged why.
async fn admit(
    shard: &Rc<Shard>,
    stream: &Stream,
    listener: &Rc<str>,
    is_from_reserve: bool,
    is_proxy: bool,
) -> Option<(Ticket, Option<Box<Proxied>>)> {
    if is_proxy {
        let admitted = Box::pin(proxy::admit(shard, stream, listener, is_from_reserve)).await;
        return admitted.map(|(ticket, proxied)| (ticket, Some(proxied)));
    }
    let ticket = Ticket::admit(shard, stream, listener, is_from_reserve).await;
    let ticket = ticket.map_err(|refusal| limits::report(shard, stream.peer(), &refusal)).ok()?;
    Some((ticket, None))
}

/// Closes connections without progress, as long as the shard lives; none where the setting is
/// negative.
pub(crate) async fn close_idle(shard: Rc<Shard>) {
    let Ok(idle_ms) = u64::try_from(shard.config.connections_max_idle_ms) else { return };
    let idle = Duration::from_millis(idle_ms);
    loop {
        let oldest = shard.clients.open.close_idle(shard.reactor.now(), idle);
        // The next one can become idle no earlier than the oldest one that is left.
        let next = oldest.map_or(shard.reactor.now() + idle, |progressed_at| progressed_at + idle);
        shard.reactor.sleep_until(next + Duration::from_millis(1)).await;
    }
}

/// Gives other shards the memory that this one no longer needs, or that its stalled clients hold.
pub(crate) async fn release_memory(shard: Rc<Shard>) {
    let (reactor, clients) = (&shard.reactor, &shard.clients);
    let [requests, responses] =
        [Pool::Requests, Pool::Responses].map(|pool| clients.memory.share(pool).repay(reactor));
    race(race(requests, responses), clients.open.evict_stalled(reactor, &clients.memory)).await;
}
