//! What the tasks of a share consumer have in common.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Deref, Range};
use std::rc::Rc;

use ringlane_reactor::Notify;
use ringlane_wire::Uuid;

use super::records::{Origin, Place, ShareRecords};
use super::{Acknowledge, ShareConfig};
use crate::backoff::Retry;
use crate::client::Client;
use crate::error::Error;
use crate::metadata::NodeId;

pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) config: ShareConfig,
    pub(super) member_id: String,
    pub(super) assignment: RefCell<Vec<Place>>,
    pub(super) nodes: RefCell<BTreeMap<NodeId, Node>>,
    pub(super) ready: RefCell<VecDeque<Result<ShareRecords, Error>>>,
    /// A `poll` holds a reference while it waits.
    pub(super) pollers: Rc<()>,
    pub(super) is_closing: Cell<bool>,
    /// Wakes `poll`.
    pub(super) arrived: Notify,
    /// Wakes the sessions.
    pub(super) work: Notify,
    /// The assignment or a leader may have changed.
    pub(super) reroute: Notify,
}

/// What the session with one node has to do.
#[derive(Default)]
pub(super) struct Node {
    pub(super) partitions: BTreeSet<Place>,
    pub(super) acknowledgements: Vec<Queued>,
}

pub(super) struct Acknowledgement {
    pub(super) origin: Origin,
    pub(super) ranges: Vec<Range<i64>>,
    pub(super) kind: Acknowledge,
    pub(super) result: OnceCell<Result<(), Error>>,
    pub(super) finished: Notify,
}

/// An acknowledgement that fails if it is dropped without a result.
pub(super) struct Queued(Rc<Acknowledgement>);

impl Shared {
    pub(super) fn new(client: &Client, config: ShareConfig) -> Self {
        let random = || u128::from(client.reactor().random_u64());
        Self {
            client: client.clone(),
            config,
            member_id: Uuid((random() << 64 | random()).to_be_bytes()).to_string(),
            assignment: RefCell::default(),
            nodes: RefCell::default(),
            ready: RefCell::default(),
            pollers: Rc::default(),
            is_closing: Cell::new(false),
            arrived: Notify::new(),
            work: Notify::new(),
            reroute: Notify::new(),
        }
    }

    pub(super) fn wants_records(&self) -> bool {
        Rc::strong_count(&self.pollers) > 1 && self.ready.borrow().is_empty()
    }

    pub(super) fn enqueue(&self, acknowledgement: Rc<Acknowledgement>) {
        let queued = Queued(acknowledgement);
        if queued.ranges.is_empty() {
            return queued.finish(Ok(()));
        }
        if let Some(node) = self.nodes.borrow_mut().get_mut(&queued.origin.node) {
            node.acknowledgements.push(queued);
        }
        self.work.notify_all();
    }

    /// Passes records or an error to `poll`. One error waits at a time.
    pub(super) fn deliver(&self, result: Result<ShareRecords, Error>) {
        let mut ready = self.ready.borrow_mut();
        if result.is_ok() || ready.iter().all(Result::is_ok) {
            ready.push_back(result);
        }
        self.arrived.notify_all();
    }

    /// Pauses after an error, and reports it if retrying does not help.
    pub(super) async fn back_off(&self, retry: &mut Option<Retry>, error: Error) {
        let paused = retry.get_or_insert_with(|| self.client.call_retry()).after(error).await;
        if let Err(error) = paused {
            self.deliver(Err(error));
            *retry = None;
            self.client.reactor().sleep(self.client.config().backoff_max).await;
        }
    }
}

impl Acknowledgement {
    pub(super) fn finish(&self, result: Result<(), Error>) {
        self.result.get_or_init(|| result);
        self.finished.notify_all();
    }

    pub(super) async fn wait(&self) -> Result<(), Error> {
        loop {
            match self.result.get() {
                Some(result) => return result.clone(),
                None => self.finished.notified().await,
            }
        }
    }
}

impl Deref for Queued {
    type Target = Acknowledgement;

    fn deref(&self) -> &Acknowledgement {
        &self.0
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        if self.result.get().is_none() {
            let address = format!("node {}", self.origin.node).into();
            let reason = "the share session that held the locks has ended".to_owned();
            self.finish(Err(Error::Disconnected { address, reason }));
        }
    }
}
