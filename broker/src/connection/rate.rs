//! Enforces `connection_creation_rate` on new connections, before any handshake.

use std::net::SocketAddr;
use std::rc::Rc;

use tracing::debug;

use crate::config::BrokerConfig;
use crate::quota::connections;
use crate::shard::{Shard, home_of};

/// Returns whether the connection may be served. A refusal is delayed, so that the client does not
/// reconnect at once.
pub(super) async fn admit(shard: &Rc<Shard>, peer: SocketAddr, listener: &str) -> bool {
    let address = peer.ip().to_canonical();
    let limit = connections::limit(&shard.image.current(), address);
    let Some(limit) = limit.filter(|_| !is_for_nodes(&shard.config, listener)) else { return true };
    let count = move |shard: &Rc<Shard>| {
        let mut rates = shard.clients.quotas.connection_rates.borrow_mut();
        std::future::ready(rates.admit(address, limit, shard.reactor.now()))
    };
    let home = home_of(&address, shard.reactor.shard_count());
    let Err(delay) = shard.router.call(shard, home, count).await else { return true };
    shard.metrics.connections_throttled.increment();
    debug!(%peer, "connection closed: connection_creation_rate ({limit}) exceeded");
    shard.reactor.sleep(delay).await;
    false
}

/// Returns whether the listener is reserved for nodes, which a default quota must not cut off.
fn is_for_nodes(config: &BrokerConfig, listener: &str) -> bool {
    let served = config.served_listeners();
    let mut others = served.iter().filter(|it| it.endpoint.name != listener);
    served.iter().any(|it| it.is_controllers && it.endpoint.name == listener)
        || (config.inter_broker_listener() == listener && others.any(|it| !it.is_controllers))
}
