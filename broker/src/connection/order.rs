//! Decides when a connection's next request may begin.
//!
//! Kafka reads a request only after it has responded to the one before, so each sees the effects of
//! all earlier ones, and none of a later one. The same holds here, with two exceptions:
//!
//! - Produces overlap with each other. They are appended in order, and wait for the disk together.
//! - A node's requests overlap, because it sends those of many producers and groups on one
//!   connection, and never depends on their order.

use std::cell::Cell;

use ringlane_wire::ApiKey;

use super::Connection;
use crate::apis::Started;
use crate::shard::NODE_CLIENT_ID;

/// What a request that has begun means for later ones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It has its result.
    Done,
    Produce,
    /// Any other request that waits, such as a Fetch or a JoinGroup.
    Waiting,
}

impl Kind {
    pub(super) fn of(started: &Started, is_produce: bool) -> Self {
        match started {
            Started::Done(_) => Self::Done,
            _ if is_produce => Self::Produce,
            _ => Self::Waiting,
        }
    }
}

impl Connection {
    /// Returns how many requests of `kind` have no result yet, or `None` for [`Kind::Done`].
    pub(super) fn in_flight(&self, kind: Kind) -> Option<&Cell<usize>> {
        match kind {
            Kind::Done => None,
            Kind::Produce => Some(&self.activity.produces),
            Kind::Waiting => Some(&self.waiting),
        }
    }
}

/// Waits until the request in `frame` may begin.
pub(super) async fn wait_for_turn(connection: &Connection, frame: &[u8]) {
    let is_produce = frame.starts_with(&ApiKey::Produce.code().to_be_bytes());
    let is_blocked =
        || connection.waiting.get() > 0 || !is_produce && connection.activity.produces.get() > 0;
    if !is_blocked() || is_from_node(frame) {
        return;
    }
    while is_blocked() {
        connection.popped.notified().await;
    }
}

/// Waits until no earlier request waits for another client, and a quota's pause is over.
pub(super) async fn wait_until_unblocked(connection: &Connection) {
    while connection.waiting.get() > 0 && !connection.serves_node() {
        connection.popped.notified().await;
    }
    if let Some(until) = connection.peer.paused_until.get() {
        connection.shard.reactor.sleep_until(until).await;
    }
}

pub(super) fn is_from_node(frame: &[u8]) -> bool {
    // The key, the version and the correlation id come first, and then the client id's length.
    let client_id =
        frame.get(8..).and_then(|rest| rest.strip_prefix(&[0, NODE_CLIENT_ID.len() as u8]));
    client_id.is_some_and(|id| id.starts_with(NODE_CLIENT_ID.as_bytes()))
}
