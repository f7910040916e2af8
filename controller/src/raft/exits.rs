//! Checks a report that a broker's process has exited, on the active controller.
//!
//! The reporter and its witness only know that they are refused, which a firewall causes, too. A
//! process that exits also closes the connection of its heartbeats, and responds to no greeting.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::{Backoff, Reactor};
use tracing::{info, warn};

use super::rpc::network::Network;
use super::store::identity::node_of;
use super::store::state_machine::Published;
use super::types::StoredMembership;
use crate::command::Command;
use crate::extension::Proposal;
use crate::image::BrokerId;
use crate::transport::Connection;

/// How much later than its listener an exiting process may close its connections.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// Why a report is refused.
pub(super) const STILL_RUNS: &str = "the broker is still running, but other brokers cannot connect \
    to it; check the firewalls between them, and its advertised.listeners";

/// What the controller knows of each broker's process.
pub(super) struct Exits {
    reactor: Reactor,
    network: Network,
    published: Published,
    processes: RefCell<BTreeMap<BrokerId, Process>>,
}

#[derive(Default)]
struct Process {
    /// The connection of its last heartbeat.
    connection: Option<Connection>,
    /// Several brokers report each exit.
    is_exit_logged: bool,
}

impl Exits {
    pub(super) fn new(reactor: &Reactor, network: Network, published: Published) -> Self {
        Self { reactor: reactor.clone(), network, published, processes: RefCell::default() }
    }

    /// Notes the connection on which a heartbeat of `broker` has arrived.
    pub(super) fn note_heartbeat(&self, broker: BrokerId, connection: Option<Connection>) {
        let mut processes = self.processes.borrow_mut();
        if processes.insert(broker, Process { connection, is_exit_logged: false }).is_none() {
            let image = self.published.image();
            processes.retain(|id, _| image.broker(*id).is_some());
        }
    }

    /// Returns whether `proposal` would fence a broker that runs, and logs the verdict.
    pub(super) async fn refutes(&self, proposal: &Proposal, members: &StoredMembership) -> bool {
        let &Proposal::Command(Command::FenceBroker { broker, epoch, fenced: true }) = proposal
        else {
            return false;
        };
        let registered = self.published.image().broker(broker).cloned();
        let Some(known) = registered.filter(|it| it.epoch == epoch && !it.fenced) else {
            return false;
        };
        // A shutdown closes the listeners first.
        if !known.is_stopping
            && (self.stays_connected(broker).await || self.responds(broker, members).await)
        {
            // It may be starting. The reporter warns if it goes on being refused.
            info!(broker = broker.0, "a broker was reported to have exited, but its node responds");
            return true;
        }
        let mut processes = self.processes.borrow_mut();
        if !std::mem::replace(&mut processes.entry(broker).or_default().is_exit_logged, true) {
            match known.is_stopping {
                true => info!(broker = broker.0, "a broker has shut down, so it is fenced"),
                false => warn!(broker = broker.0, "a broker has exited, so it is fenced"),
            }
        }
        false
    }

    /// Returns whether the connection of the broker's heartbeats is open. It outlasts a stall in
    /// which the broker responds to nothing.
    pub(super) fn is_connected(&self, broker: BrokerId) -> bool {
        let is_open = |it: &Process| it.connection.as_ref().is_some_and(Connection::is_open);
        self.processes.borrow().get(&broker).is_some_and(is_open)
    }

    async fn stays_connected(&self, broker: BrokerId) -> bool {
        let deadline = self.reactor.now() + CLOSE_MAX;
        let mut backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(10));
        while self.is_connected(broker) {
            if self.reactor.now() >= deadline {
                return true;
            }
            self.reactor.sleep(backoff.next_delay()).await;
        }
        false
    }

    /// A broker without a connection may be reconnecting, or not have found this controller yet.
    async fn responds(&self, broker: BrokerId, members: &StoredMembership) -> bool {
        let Some((&id, member)) = members.nodes().find(|(id, _)| node_of(**id) == broker.0) else {
            return false;
        };
        // A node that has not joined yet is the next process.
        id == self.network.sender().id
            || self.network.greet(id, member).await.is_ok_and(|report| report.status.is_serving)
    }
}
