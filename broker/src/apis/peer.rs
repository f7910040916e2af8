//! What the requests of one connection share.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;

use ringlane_reactor::{Instant, OneshotSender, Task};

use crate::security::Session;

/// The client at the other end of a connection.
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    /// A task of this broker, without a connection. It is allowed everything.
    pub(super) is_own_broker: bool,
    session: RefCell<Rc<Session>>,
    /// When its next request may be taken up, if it has used more than its quota.
    pub(crate) paused_until: Cell<Option<Instant>>,
    /// The end of the pause that its last request earned under `request_percentage`.
    pub(super) over_quota_until: Cell<Instant>,
    /// Its last lookup of leaders or coordinators was served while this broker was isolated.
    pub(super) has_stale_metadata: Cell<bool>,
    /// Whether its listener is restricted; decided at the first request.
    pub(super) has_only_controller_apis: OnceCell<bool>,
    /// What its ApiVersions said.
    pub(super) software: RefCell<Software>,
    /// Its id among the owners of share sessions, and a sender whose drop ends them.
    pub(super) share_sessions: OnceCell<(u64, OneshotSender<()>)>,
    /// Closes the connection of a producer that stalls after AddOffsetsToTxn.
    pub(super) stall_timer: Cell<Option<Task<()>>>,
}

/// The name and version of a client library.
#[derive(Default)]
pub(super) struct Software {
    pub(super) name: String,
    pub(super) version: String,
}

impl Peer {
    /// Returns a client that has said nothing yet.
    pub(crate) fn new(address: SocketAddr, listener: Rc<str>) -> Self {
        Self {
            address,
            is_own_broker: false,
            session: RefCell::new(Rc::new(Session::anonymous(address, listener))),
            paused_until: Cell::default(),
            has_stale_metadata: Cell::default(),
            over_quota_until: Cell::default(),
            has_only_controller_apis: OnceCell::new(),
            software: RefCell::default(),
            share_sessions: OnceCell::new(),
            stall_timer: Cell::default(),
        }
    }

    /// Returns who the client is now.
    pub(crate) fn session(&self) -> Rc<Session> {
        self.session.borrow().clone()
    }

    /// Sets the identity of the requests that begin from now on.
    pub(crate) fn set_session(&self, session: Session) {
        self.session.replace(Rc::new(session));
    }
}
