//! Who is connected, within `max.connections`, `max.connections.per.ip` and what descriptors there
//! are for connections.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::Instant;
use ringlane_reactor::requirements::FILES_REMEDY;
use tracing::warn;

use crate::config::BrokerConfig;
use crate::shard::Shard;

/// Whoever asks for connections that there are no descriptors for does not fill the log.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// How many connections the shard has; and those of the broker by the address they come from, kept
/// on one shard, and only where a setting bounds them: elsewhere a connection is not worth a
/// message.
#[derive(Default)]
pub(crate) struct Connections {
    here: Cell<usize>,
    /// When it was last said that there are no more descriptors for them.
    logged: Cell<Option<Instant>>,
    count: Cell<i32>,
    by_address: RefCell<BTreeMap<IpAddr, i32>>,
}

impl Connections {
    /// Counts a connection from `address`, or says which setting forbids it.
    pub(crate) fn admit(&self, address: IpAddr, config: &BrokerConfig) -> Result<(), String> {
        let (max, max_per_ip) = (config.max_connections, config.max_connections_per_ip);
        if self.count.get() >= max {
            return Err(format!("max.connections ({max}) reached"));
        }
        let mut by_address = self.by_address.borrow_mut();
        let from_here = by_address.get(&address).copied().unwrap_or_default();
        if from_here >= max_per_ip {
            return Err(format!("max.connections.per.ip ({max_per_ip}) reached"));
        }
        by_address.insert(address, from_here + 1);
        self.count.set(self.count.get() + 1);
        Ok(())
    }

    /// Says, now and then, why connections are closed that the shard has no descriptors for.
    pub(crate) fn log_refusal(&self, now: Instant) {
        if self.logged.get().is_none_or(|logged| now - logged >= LOG_INTERVAL) {
            self.logged.set(Some(now));
            warn!(
                "connections are closed: this core has {} of them, as many as the limit of open files (RLIMIT_NOFILE) leaves it; {FILES_REMEDY}",
                self.here.get()
            );
        }
    }

    /// Counts a connection no more.
    pub(crate) fn leave(&self, address: IpAddr) {
        let mut by_address = self.by_address.borrow_mut();
        let from_here = by_address.remove(&address).expect("a connection leaves once");
        if from_here > 1 {
            by_address.insert(address, from_here - 1);
        }
        self.count.set(self.count.get() - 1);
        assert!(self.count.get() >= 0, "no more connections leave than came");
    }
}

/// A connection's place among those that the shard has descriptors for.
pub(crate) struct ConnectionPermit(Rc<Shard>);

impl ConnectionPermit {
    /// Returns the place of one more, if there is any.
    pub(crate) fn take(shard: &Rc<Shard>) -> Option<Self> {
        let max = shard.descriptors.connections_of_each(shard.reactor.shard_count());
        let here = &shard.clients.connections.here;
        (here.get() < max).then(|| {
            here.set(here.get() + 1);
            Self(shard.clone())
        })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let here = &self.0.clients.connections.here;
        here.set(here.get().checked_sub(1).expect("a permit is released once"));
    }
}
