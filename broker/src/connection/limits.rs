//! Enforces the connection limits and `connection_creation_rate` on new connections.
//!
//! The limits are for clients. A broker opens connections for each of its shards, and must get
//! through when clients have used up a limit, also on a listener that it shares with them. So a
//! connection from a node's address is judged only by its first frame, which shows who sent it.
//! All others are judged before any handshake. That includes every address in a PROXY header:
//! nodes never come through a proxy.

use std::cell::Cell;
use std::future::ready;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::{ShardId, Stream};
use ringlane_wire::header::decode_request_header;
use tracing::{debug, info};

use super::{logins, node_addresses};
use crate::peers::is_preamble;
use crate::quota::connection_limits::{ConnectionId, LimitReached, Limits, Subject};
use crate::quota::connections;
use crate::shard::{NODE_CLIENT_ID, Shard, home_of};

/// The shard that counts the broker's connections.
const COUNTING_SHARD: ShardId = ShardId(0);

/// Nodes send their first frame at once. A connection that is silent for longer is a client's.
pub(super) const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// The HTTP services connect for callers, who count by their own addresses.
const INTERNAL_CLIENT_IDS: [&str; 4] =
    [NODE_CLIENT_ID, "ringlane-console", "ringlane-registry", "ringlane-rest"];

/// A connection's place within the limits, until it is dropped.
pub(crate) struct Ticket {
    shard: Rc<Shard>,
    number: u64,
    address: IpAddr,
    /// `None` for an HTTP service.
    listener: Option<Rc<str>>,
    /// Whether it has a descriptor that a client may not keep.
    needs_node: bool,
    route: Route,
    state: Cell<State>,
}

/// Where a connection's address comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// From its socket.
    Direct,
    /// From a PROXY header.
    ThroughProxy,
    /// It is a trusted proxy's own, as for a health check. The limits of an address do not apply.
    FromProxy,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The counting shard does not know it.
    Free,
    /// It comes from a node's address, and its first frame decides.
    Deferred,
    /// The counting shard may know it, unless it is still among its shard's `uncounted`.
    Client,
}

impl Ticket {
    fn new(shard: &Rc<Shard>, address: IpAddr, listener: Option<Rc<str>>) -> Self {
        let next = &shard.clients.connections.next_number;
        Self {
            shard: shard.clone(),
            number: next.replace(next.get() + 1),
            address: address.to_canonical(),
            listener,
            needs_node: false,
            route: Route::Direct,
            state: Cell::new(State::Free),
        }
    }

    /// Admits a connection that `listener` has accepted.
    pub(super) async fn admit(
        shard: &Rc<Shard>,
        stream: &Stream,
        listener: &Rc<str>,
        is_from_reserve: bool,
    ) -> Result<Self, LimitReached> {
        let mut ticket = Self::new(shard, stream.peer().ip(), Some(listener.clone()));
        ticket.needs_node = is_from_reserve && !shard.config.is_reserved_for_nodes(listener);
        let limits = shard.clients.connections.limits(shard);
        let has_rate = connections::limit(&shard.image.current(), ticket.address).is_some();
        if (limits.is_bounded() || has_rate || ticket.needs_node)
            && ticket.is_from_node_address(stream.local(), limits).await
        {
            ticket.state.set(State::Deferred);
        } else {
            ticket.admit_client().await?;
        }
        Ok(ticket)
    }

    /// Admits a connection to `listener` whose PROXY header has been read.
    pub(super) async fn admit_proxied(
        shard: &Rc<Shard>,
        address: IpAddr,
        listener: &Rc<str>,
        route: Route,
    ) -> Result<Self, LimitReached> {
        let mut ticket = Self::new(shard, address, Some(listener.clone()));
        ticket.route = route;
        ticket.admit_client().await.map(|()| ticket)
    }

    /// Admits a connection to an HTTP service, within the limits of its address.
    pub(crate) async fn admit_http(
        shard: &Rc<Shard>,
        address: IpAddr,
    ) -> Result<Self, LimitReached> {
        let ticket = Self::new(shard, address, None);
        ticket.admit_client().await.map(|()| ticket)
    }

    pub(super) fn is_deferred(&self) -> bool {
        self.state.get() == State::Deferred
    }

    pub(super) fn is_proxied(&self) -> bool {
        self.route != Route::Direct
    }

    /// Judges a deferred connection by its first frame, or by the lack of one.
    pub(super) async fn identify(&self, frame: Option<&[u8]>) -> Result<(), LimitReached> {
        if self.is_proxied() || !frame.is_some_and(is_internal) {
            return if self.is_deferred() { self.admit_client().await } else { Ok(()) };
        }
        let uncounted = &self.shard.clients.connections.uncounted;
        if self.is_deferred() || uncounted.borrow_mut().remove(&self.number).is_some() {
            self.state.set(State::Free);
        }
        Ok(())
    }

    /// The peer has completed the inter-broker handshake, so its address is a node's.
    pub(super) async fn confirm_node(&self) {
        self.release();
        let (shard, address) = (&self.shard, self.address);
        if node_addresses::remember(shard, address) {
            let remember = move |shard: &Rc<Shard>| ready(node_addresses::remember(shard, address));
            shard.router.call(shard, COUNTING_SHARD, remember).await;
        }
    }

    fn id(&self) -> ConnectionId {
        (self.shard.reactor.shard(), self.number)
    }

    async fn is_from_node_address(&self, local: SocketAddr, limits: Arc<Limits>) -> bool {
        let (shard, address) = (&self.shard, self.address);
        // Linux gives a connection to any loopback address the source 127.0.0.1.
        if address == local.ip().to_canonical() || address == Ipv4Addr::LOCALHOST {
            return true;
        }
        let find = move |shard: &Rc<Shard>| {
            let shard = shard.clone();
            async move {
                node_addresses::refresh_names(&shard, &limits).await;
                node_addresses::is_of_node(&shard, address)
            }
        };
        shard.router.call(shard, COUNTING_SHARD, find).await
    }

    async fn admit_client(&self) -> Result<(), LimitReached> {
        let (shard, id) = (&self.shard, self.id());
        self.state.set(State::Free);
        if self.needs_node {
            return Err(shard.clients.connections.max(shard).1);
        }
        let is_for_nodes = |name: &str| shard.config.is_reserved_for_nodes(name);
        let has_rate = connections::limit(&shard.image.current(), self.address).is_some();
        let is_proxy = self.route == Route::FromProxy;
        if has_rate && !is_proxy && !self.listener.as_deref().is_some_and(is_for_nodes) {
            check_address_rate(shard, self.address).await?;
        }
        let state = &shard.clients.connections;
        let limits = state.limits(shard);
        self.state.set(State::Client);
        if !limits.is_bounded() {
            state.counted_for.take();
            state.uncounted.borrow_mut().insert(self.number, (self.address, self.listener.clone()));
            return Ok(());
        }
        if state.counted_for.borrow().as_ref() != Some(&limits) {
            shard.router.call_all(shard, |shard| report_uncounted(shard.clone())).await;
            state.counted_for.replace(Some(limits.clone()));
        }
        let subject = subject(shard, self.address, self.listener.as_deref());
        wait_for_turn(shard, subject.clone(), limits.clone()).await?;
        // The job counts without waiting, so that it is done before a later release starts.
        let count = move |shard: &Rc<Shard>| {
            let address_max = match is_proxy {
                true => i32::MAX,
                false => node_addresses::limit_of(shard, &limits, subject.address),
            };
            let mut counts = shard.clients.connections.counts.borrow_mut();
            ready(counts.admit(id, subject, &limits, address_max))
        };
        let admitted = shard.router.call(shard, COUNTING_SHARD, count).await;
        if matches!(admitted, Err(LimitReached::Broker(_) | LimitReached::Listener(..))) {
            logins::evict_slow_everywhere(shard).await;
        }
        admitted
    }

    fn release(&self) {
        let state = &self.shard.clients.connections;
        if self.state.replace(State::Free) == State::Client
            && state.uncounted.borrow_mut().remove(&self.number).is_none()
        {
            state.released.borrow_mut().push(self.id());
            state.has_released.notify_all();
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.release();
    }
}

/// Tells the counting shard which connections have ended, for as long as the shard lives.
pub(crate) async fn report_released(shard: Rc<Shard>) {
    let state = &shard.clients.connections;
    loop {
        let released = state.released.take();
        if released.is_empty() {
            state.has_released.notified().await;
            continue;
        }
        let remove = move |shard: &Rc<Shard>| {
            let mut counts = shard.clients.connections.counts.borrow_mut();
            released.into_iter().for_each(|id| counts.remove(id));
            ready(())
        };
        shard.router.call(&shard, COUNTING_SHARD, remove).await;
    }
}

fn is_internal(frame: &[u8]) -> bool {
    let client_id = decode_request_header(frame).ok().and_then(|(header, _)| header.client_id);
    is_preamble(frame) || client_id.is_some_and(|id| INTERNAL_CLIENT_IDS.contains(&id))
}

fn subject(shard: &Shard, address: IpAddr, listener: Option<&str>) -> Subject {
    let is_for_nodes = listener.is_some_and(|name| shard.config.is_reserved_for_nodes(name));
    Subject { address, listener: listener.map(str::to_owned), is_for_nodes }
}

/// Makes a limit that is set while the broker runs count the clients that are already connected.
async fn report_uncounted(shard: Rc<Shard>) {
    let all = shard.clients.connections.uncounted.take().into_iter();
    let all = all.map(|(number, (address, listener))| {
        ((shard.reactor.shard(), number), subject(&shard, address, listener.as_deref()))
    });
    let all: Vec<_> = all.collect();
    if all.is_empty() {
        return;
    }
    let add = move |shard: &Rc<Shard>| {
        let mut counts = shard.clients.connections.counts.borrow_mut();
        all.into_iter().for_each(|(id, subject)| counts.add(id, subject));
        ready(())
    };
    shard.router.call(&shard, COUNTING_SHARD, add).await;
}

/// Waits until `max.connection.creation.rate` allows the connection.
async fn wait_for_turn(
    shard: &Rc<Shard>,
    subject: Subject,
    limits: Arc<Limits>,
) -> Result<(), LimitReached> {
    let reserve = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            node_addresses::refresh_names(&shard, &limits).await;
            let mut counts = shard.clients.connections.counts.borrow_mut();
            counts.reserve_turn(&subject, &limits, shard.reactor.now())
        }
    };
    let delay = shard.router.call(shard, COUNTING_SHARD, reserve).await?;
    if !delay.is_zero() {
        shard.metrics.connections_delayed.increment();
        shard.reactor.sleep(delay).await;
    }
    Ok(())
}

/// Counts a connection or an HTTP login against `connection_creation_rate`. A refusal is delayed,
/// so that the client does not try again at once.
pub(crate) async fn check_address_rate(
    shard: &Rc<Shard>,
    address: IpAddr,
) -> Result<(), LimitReached> {
    let address = address.to_canonical();
    let Some(limit) = connections::limit(&shard.image.current(), address) else { return Ok(()) };
    let count = move |shard: &Rc<Shard>| {
        let mut rates = shard.clients.quotas.connection_rates.borrow_mut();
        ready(rates.admit(address, limit, shard.reactor.now()))
    };
    let home = home_of(&address, shard.reactor.shard_count());
    let Err(delay) = shard.router.call(shard, home, count).await else { return Ok(()) };
    shard.metrics.connections_throttled.increment();
    shard.reactor.sleep(delay).await;
    Err(LimitReached::AddressRate(limit as i32))
}

/// Counts and logs a connection that is closed for `refusal`.
pub(crate) fn report(shard: &Shard, peer: SocketAddr, refusal: &LimitReached) {
    match refusal {
        LimitReached::AddressRate(_) => return debug!(%peer, "connection closed: {refusal}"),
        LimitReached::Descriptors | LimitReached::Memory => {
            shard.clients.connections.log_refusal(shard)
        }
        _ => info!(%peer, "connection closed: {refusal}"),
    }
    shard.metrics.connections_refused.increment();
}
