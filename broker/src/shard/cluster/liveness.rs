//! What the cluster is told of this broker, and what it answered (`crate::cluster::liveness`).

use std::cell::{Cell, RefCell};

use ringlane_controller::{BrokerId, BrokerRegistration};
use ringlane_reactor::Notify;
use ringlane_sorted::{SortedMap, SortedSet};

use super::peer::Peer;

/// What a broker says about itself, on the controller's shard.
#[derive(Default)]
pub(crate) struct Liveness {
    /// Its registration.
    pub(crate) epoch: Cell<i64>,
    /// What it registered with.
    pub(crate) registration: RefCell<Option<BrokerRegistration>>,
    /// The controller has heard of it since.
    pub(crate) is_confirmed: Cell<bool>,
    /// How often in a row the controller did not know it, though the image here does.
    pub(crate) doubts: Cell<u32>,
    /// How often it had to register again.
    pub(crate) repetitions: Cell<u32>,
    /// Its logs are open.
    pub(crate) is_ready: Cell<bool>,
    /// Others are to take over.
    pub(crate) is_stopping: Cell<bool>,
    /// Why it must end.
    pub(crate) replaced: RefCell<Option<String>>,
    /// Rings when there is something to tell at once.
    pub(crate) news: Notify,
    /// Notifies when a controller with a majority has accepted a heartbeat.
    pub(crate) renewed: Notify,
    /// Why the last heartbeat failed, if it did.
    pub(crate) heartbeat_error: RefCell<Option<String>>,
    /// What was wrong with this broker's metadata when the last heartbeat succeeded.
    pub(crate) metadata_fault: Cell<Option<MetadataFault>>,
    /// The brokers to which this one keeps a probe connection (`crate::peers`).
    pub(crate) peers: RefCell<SortedMap<BrokerId, Peer>>,
    /// Notifies when one of them was added, or has changed its state.
    pub(crate) peers_changed: Notify,
}

/// Why a broker cannot rely on its metadata, although its heartbeats succeed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct MetadataFault {
    /// The active controller's requests do not arrive.
    pub(crate) is_unreached: bool,
    /// The controller keeps this broker fenced until it has caught up.
    pub(crate) is_behind: bool,
}

impl Liveness {
    /// Returns the watched brokers whose probe connection is down.
    pub(crate) fn unreachable(&self) -> SortedSet<BrokerId> {
        let peers = self.peers.borrow();
        peers.iter().filter(|(_, peer)| peer.state.is_unreachable()).map(|(id, _)| *id).collect()
    }

    /// Returns whether the controller has fenced this broker because its metadata is behind.
    pub(crate) fn is_behind(&self) -> bool {
        self.metadata_fault.get().is_some_and(|fault| fault.is_behind)
    }

    /// Notes the registration of this process.
    pub(crate) fn registered(&self, registration: BrokerRegistration, epoch: i64) {
        self.epoch.set(epoch);
        *self.registration.borrow_mut() = Some(registration);
    }

    /// Returns why the broker must end, if it must.
    pub(crate) fn fatal(&self) -> Option<String> {
        self.replaced.borrow().clone()
    }
}
