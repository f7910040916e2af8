//! Connections between brokers, on the ports that clients use, too. One begins with a handshake
//! that no Kafka client sends, and then carries the messages of its purpose:
//!
//! | purpose | messages |
//! |---|---|
//! | controllers, three lanes (`transport.rs`) | number u64, then a request or a response |
//! | callback, three lanes (`callback.rs`) | who the caller is, then as above, reversed |
//! | replication (`crate::replication`) | subscriptions, batches and acknowledgements |
//! | probe (`watch.rs`, `voters.rs`) | none: the open connection shows that the process lives |
//! | witness (`witness.rs`) | a broker's id; the response says whether it is down, or fenced |
//!
//! Integers are big-endian, and every frame begins with its length (u32). `hello.rs` has the
//! handshake. A dialing controller names neither node nor cluster there, because controllers check
//! the cluster id in every message. `docs/internals/request-path.md` has the design.

mod authorization;
mod callback;
mod handshake;
mod hello;
mod link;
mod listeners;
mod names;
mod neighbours;
mod outbox;
#[cfg(test)]
mod tests;
mod transport;
mod voters;
mod watch;
mod witness;

pub(crate) use authorization::{authorize_node, node_revoked};
pub(crate) use callback::{NodeLinks, call_back};
pub(crate) use handshake::{accept, connect, is_rejection, try_controller};
pub(crate) use hello::{Purpose, is_preamble};
pub(crate) use link::Link;
pub(crate) use listeners::declared_listener;
pub(crate) use names::learn_addresses;
use ringlane_config::BrokerConfig;
use ringlane_controller::{ClusterImage, Endpoint, ShardIndex};
pub(crate) use transport::{Links, serve_controller};
pub(crate) use voters::watch_voters;
pub(crate) use watch::{check, note_silence, watch};
pub(crate) use witness::{Standing, answer_witness, ask_standing};

/// Returns where a broker is reached by others: its core's own address, or that of all.
pub(crate) fn endpoint<'a>(
    image: &'a ClusterImage,
    config: &BrokerConfig,
    broker: ringlane_controller::BrokerId,
    core: Option<ShardIndex>,
) -> Option<&'a Endpoint> {
    let listener = config.inter_broker_listener();
    let broker = image.broker(broker)?;
    let mut cores = broker.core_endpoints.iter();
    let own = cores.find(|own| Some(own.core) == core && own.endpoint.listener == listener);
    let mut shared = broker.endpoints.iter();
    let shared = shared.find(|endpoint| endpoint.listener == listener);
    // Traffic that is meant to be secured never falls back to another listener.
    let fallback = || broker.endpoints.first().filter(|_| declared_listener(config).is_none());
    own.map(|own| &own.endpoint).or(shared).or_else(fallback)
}
