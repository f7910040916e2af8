//! What the requests of one connection share.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;

use ringlane_reactor::Instant;

/// The client at the other end of a connection.
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    /// When its next request may be taken up, if it has used more than its quota.
    pub(crate) paused_until: Cell<Option<Instant>>,
    /// The end of the pause that its last request earned under `request_percentage`.
    pub(super) over_quota_until: Cell<Instant>,
    /// Its last lookup of leaders or coordinators was served while this broker was isolated.
    pub(super) has_stale_metadata: Cell<bool>,
    /// What its ApiVersions said.
    pub(super) software: RefCell<Software>,
}

/// The name and version of a client library.
#[derive(Default)]
pub(super) struct Software {
    pub(super) name: String,
    pub(super) version: String,
}

impl Peer {
    /// Returns a client that has said nothing yet.
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            paused_until: Cell::default(),
            has_stale_metadata: Cell::default(),
            over_quota_until: Cell::default(),
            software: RefCell::default(),
        }
    }
}
