//! Chooses the queue in which a connection waits for the CPU. Nodes never wait behind clients, and
//! a consumer that catches up delays no other client.
//!
//! Only a connection's frames show whose it is. Until the first one, and during a login, it counts
//! as a node's if it may be one.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;

use ringlane_acl::{Operation, Resource};
use ringlane_reactor::Queue;
use ringlane_wire::ApiKey;

use super::{Connection, node_addresses, order};
use crate::apis::Peer;
use crate::peers::is_preamble;
use crate::shard::Shard;

const NODE: Queue = Queue::Replication;

/// Returns the queue of the task that accepts the connections of `listener`.
pub(crate) fn of_listener(shard: &Shard, listener: &str) -> Queue {
    let config = &shard.config;
    let is_for_nodes = config.inter_broker_listener() == listener
        || config.is_reserved_for_nodes(listener)
        || config.opens_before_serving(listener);
    if is_for_nodes { NODE } else { Queue::Client }
}

/// Returns the queue of a connection that the running task has just accepted.
pub(super) fn of_new(shard: &Shard, listener: &str, local: SocketAddr, peer: SocketAddr) -> Queue {
    let address = peer.ip().to_canonical();
    let may_be_node = Queue::current().serves_nodes()
        && (address.is_loopback()
            || address == local.ip().to_canonical()
            || shard.config.is_reserved_for_nodes(listener)
            || node_addresses::is_of_node(shard, address));
    if may_be_node { NODE } else { Queue::Client }
}

/// Moves the connection's two tasks to the queues for the request in `frame`. Returns whether the
/// reader has to [`step_back`] first.
pub(super) fn follow(connection: &Connection, frame: &[u8]) -> bool {
    let is_node = (order::is_from_node(frame) || is_preamble(frame)) && may_act_as_node(connection);
    let priority = if is_node { NODE } else { Queue::Client };
    let is_demoted = !is_node && Queue::current().serves_nodes();
    priority.adopt();
    if connection.peer.priority.get() != Queue::Bulk {
        connection.peer.priority.set(priority);
    }
    is_demoted
}

/// Continues in the queue that the task has just adopted. The first yield may use the old one.
pub(super) async fn step_back(shard: &Shard) {
    shard.reactor.yield_now().await;
    shard.reactor.yield_now().await;
}

/// Takes the writer out of the bulk queue, unless the request that begins is another fetch.
pub(super) fn begin(connection: &Connection, frame: &[u8]) {
    if !frame.starts_with(&ApiKey::Fetch.code().to_be_bytes()) {
        connection.peer.priority.set(Queue::current());
    }
}

fn may_act_as_node(connection: &Connection) -> bool {
    if connection.login_limits().is_some() {
        return Queue::current().serves_nodes();
    }
    let (authorizer, session) = (&connection.shard.authorizer, connection.peer.session());
    !authorizer.is_enabled()
        || authorizer.allowed(&session, Resource::CLUSTER).contains(Operation::ClusterAction)
}

/// Runs the task that sends the responses to `peer`, with the priority that they have.
pub(super) async fn respond(peer: &Peer, writer: impl Future<Output = ()>) {
    let mut writer = pin!(writer);
    poll_fn(|cx| {
        peer.priority.get().adopt();
        let polled = peer.measure(|| writer.as_mut().poll(cx));
        peer.priority.get().adopt();
        polled
    })
    .await;
}
