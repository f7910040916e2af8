//! A shard's state for the connection limits (`crate::connection::limits`), and for how many
//! connections it has descriptors and memory.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_reactor::requirements::FILES_REMEDY;
use ringlane_reactor::{Instant, Notify, OneshotSender, Reactor};
use ringlane_sorted::SortedMap;
use tracing::warn;

use crate::quota::Windows;
use crate::quota::connection_limits::{ConnectionId, Counts, LimitReached, Limits};
use crate::shard::Shard;
use crate::shard::limits::memory_bytes;

/// The client id of the requests that nodes send each other.
pub(crate) const NODE_CLIENT_ID: &str = "ringlane-node";

/// Whoever asks for connections that there are no descriptors for does not fill the log.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The memory of the broker for each connection that it admits by default. A busy one with TLS
/// takes about a quarter of that, beside what the pools count.
const BUDGET_BYTES: u64 = 64 << 10;
/// The kernel spreads so few connections unevenly over the shards.
const OF_SHARD_MIN: u64 = 128;

/// Nodes may have a sixth more connections than clients: half of the descriptors that are left.
const CLIENTS_PER_NODE: usize = 6;

/// A connection's address, and its listener unless it is an HTTP one.
type Origin = (IpAddr, Option<Rc<str>>);

/// The result of the last lookup of a host name.
#[derive(Default)]
pub(crate) struct ResolvedName {
    pub(crate) addresses: Vec<IpAddr>,
    /// `None` while a lookup runs.
    pub(crate) resolved_at: Option<Instant>,
    /// Whether a lookup has ever ended.
    pub(crate) is_settled: bool,
}

pub(crate) struct Connections {
    here: Cell<usize>,
    /// For how many the shard has memory.
    affordable: usize,
    /// When it was last said that there are no more descriptors for them.
    logged: Cell<Option<Instant>>,
    pub(crate) next_number: Cell<u64>,
    /// The connections whose PROXY header has not arrived, by number. Removing one closes it.
    pub(crate) awaiting_header: RefCell<SortedMap<u64, OneshotSender<()>>>,
    /// The connections that have not logged in, by number, and since when. Removing one closes it.
    pub(crate) logins: RefCell<SortedMap<u64, (Instant, OneshotSender<()>)>>,
    pub(crate) next_login_sweep: Cell<Instant>,
    /// With the version of their image.
    limits: RefCell<Option<(u64, Arc<Limits>)>>,
    /// The limits for which this shard has had all shards report their `uncounted` connections.
    pub(crate) counted_for: RefCell<Option<Arc<Limits>>>,
    /// This shard's clients that connected while no limit was set.
    pub(crate) uncounted: RefCell<SortedMap<u64, Origin>>,
    /// This shard's counted connections that have ended, until the counting shard is told.
    pub(crate) released: RefCell<Vec<ConnectionId>>,
    pub(crate) has_released: Notify,
    /// The addresses from which a node has completed its handshake, and when.
    pub(crate) node_addresses: RefCell<SortedMap<IpAddr, Instant>>,
    /// The rest is used on the shard that counts.
    pub(crate) counts: RefCell<Counts>,
    pub(crate) names: RefCell<SortedMap<String, ResolvedName>>,
    pub(crate) name_resolved: Notify,
}

impl Connections {
    pub(crate) fn new(config: &BrokerConfig, reactor: &Reactor) -> Self {
        let memory = memory_bytes(config, reactor).unwrap_or(u64::MAX);
        let affordable = memory / BUDGET_BYTES / u64::from(reactor.shard_count());
        let count = config.quota_window_num.unsigned_abs();
        let seconds = config.quota_window_size_seconds.unsigned_abs();
        Self {
            here: Cell::new(0),
            affordable: affordable.max(OF_SHARD_MIN) as usize,
            logged: Cell::new(None),
            next_number: Cell::new(0),
            awaiting_header: RefCell::default(),
            logins: RefCell::default(),
            next_login_sweep: Cell::default(),
            limits: RefCell::default(),
            counted_for: RefCell::default(),
            uncounted: RefCell::default(),
            released: RefCell::default(),
            has_released: Notify::new(),
            node_addresses: RefCell::default(),
            counts: RefCell::new(Counts::new(Windows { count, seconds })),
            names: RefCell::default(),
            name_resolved: Notify::new(),
        }
    }

    /// Returns the limits in the newest image of `shard`.
    pub(crate) fn limits(&self, shard: &Shard) -> Arc<Limits> {
        let (image, mut known) = (shard.image.current(), self.limits.borrow_mut());
        known.take_if(|(version, _)| *version != image.version());
        let read = || (image.version(), Arc::new(Limits::of(&shard.settings(&image))));
        known.get_or_insert_with(read).1.clone()
    }

    /// Returns how many clients `shard` admits, and the error of the next. Whoever sets
    /// `max.connections` has decided how many fit into the memory.
    pub(crate) fn max(&self, shard: &Shard) -> (usize, LimitReached) {
        match shard.descriptors.connections_of_each(shard.reactor.shard_count()) {
            max if max <= self.affordable || self.limits(shard).has_total() => {
                (max, LimitReached::Descriptors)
            }
            _ => (self.affordable, LimitReached::Memory),
        }
    }

    /// Returns whether clients have all the connections that `shard` has for them.
    pub(crate) fn is_full(&self, shard: &Shard) -> bool {
        self.here.get() >= self.max(shard).0
    }

    /// Says, now and then, why connections are closed that the shard has no room for.
    pub(crate) fn log_refusal(&self, shard: &Shard) {
        let now = shard.reactor.now();
        if self.logged.get().is_none_or(|logged| now - logged >= LOG_INTERVAL) {
            self.logged.set(Some(now));
            let (max, cause) = self.max(shard);
            let (limit, remedy) = match cause {
                LimitReached::Memory => {
                    ("the memory", "give the broker more memory, or set max.connections")
                }
                _ => ("the open file limit (RLIMIT_NOFILE)", FILES_REMEDY),
            };
            warn!(
                "rejecting new connections: this core has {max} connections, the most that its \
                 share of {limit} allows; {remedy}"
            );
        }
    }
}

/// A connection's place among those that the shard has descriptors for.
pub(crate) struct ConnectionPermit {
    shard: Rc<Shard>,
    is_from_reserve: bool,
}

impl ConnectionPermit {
    /// Returns the place of one more, if there is any.
    pub(crate) fn take(shard: &Rc<Shard>) -> Option<Self> {
        let (here, (max, _)) =
            (&shard.clients.connections.here, shard.clients.connections.max(shard));
        (here.get() < max.saturating_add(max.div_ceil(CLIENTS_PER_NODE))).then(|| {
            let is_from_reserve = here.replace(here.get() + 1) >= max;
            Self { shard: shard.clone(), is_from_reserve }
        })
    }

    /// Whether clients have used up their share, so that only a node may keep this place.
    pub(crate) fn is_from_reserve(&self) -> bool {
        self.is_from_reserve
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let here = &self.shard.clients.connections.here;
        here.set(here.get().checked_sub(1).expect("a permit is released once"));
    }
}
