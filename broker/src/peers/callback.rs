//! Connections that a broker opens so that the controllers can send it requests.
//!
//! Raft pushes the metadata log to every node. In Kafka brokers pull it, so a controller may have
//! neither a route to the brokers' listeners nor credentials for them, and those listeners are
//! closed during a startup. A broker that is no controller therefore dials each controller, names
//! its own advertised address, and then serves requests on that connection.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::{Buf, BufMut};
use ringlane_controller::{CallError, Endpoint, Lane, ResponseFuture, Transport};
use ringlane_reactor::{Backoff, Instant, OneshotReceiver, Queue, Reactor, Task, oneshot};
use ringlane_sorted::SortedMap;
use tracing::debug;

use super::handshake::dial;
use super::hello::{Hello, Purpose};
use super::link::Link;
use super::transport::{Channel, Links, serve_controller};
use crate::shard::{CONTROLLER_SHARD, CallbackRoute, CallingProcess, Shard};

const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_millis(500);
const VOTERS_INTERVAL: Duration = Duration::from_secs(1);

/// How long a broker stays connected to an address that is no voter's and that it does not use.
const UNUSED_MAX: Duration = Duration::from_secs(60);

const ADDRESS_BYTES_MAX: usize = 1024;

/// A node's transport for Raft: over a broker's own connection if there is one, else by dialing.
pub(crate) struct NodeLinks {
    shard: Weak<Shard>,
    dialed: Links,
    /// Resolves once the latest call is queued on its connection's shard. Keeps calls in order.
    latest: Cell<Option<OneshotReceiver<()>>>,
    offers: Option<(Rc<Offers>, Task<()>)>,
}

impl NodeLinks {
    /// `own` is this node's address in the Raft membership.
    pub(crate) fn new(shard: &Rc<Shard>, own: Option<&Endpoint>) -> Self {
        let (config, weak) = (&shard.config, Rc::downgrade(shard));
        let offers = own.filter(|_| !config.is_controller()).map(|own| {
            let own = Caller { address: own.to_string(), process: shard.reactor.random_u64() };
            let offers = Rc::new(Offers { own, open: RefCell::default() });
            let following = offers.clone().follow_voters(shard.clone());
            (offers, shard.reactor.spawn(Queue::Controller, following))
        });
        let dialed = Links::new(&shard.reactor, move |endpoint| {
            let shard = weak.upgrade().ok_or(io::ErrorKind::ConnectionAborted)?;
            if !shard.config.carries_raft(&endpoint.listener) {
                return Err(io::Error::other("the node has no connection to this controller"));
            }
            shard.transport.dialer(&shard.config, &endpoint.listener)
        });
        Self { shard: Rc::downgrade(shard), dialed, latest: Cell::default(), offers }
    }
}

impl Transport for NodeLinks {
    fn call(
        &self,
        endpoint: &Endpoint,
        lane: Lane,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture {
        let Some(shard) = self.shard.upgrade() else { return closed() };
        if let Some((offers, _)) = &self.offers
            && !is_question_to_observer(&shard, endpoint, lane)
        {
            offers.keep(&shard, endpoint);
        }
        self.dialed.call(endpoint, lane, message, timeout)
    }

    fn call_node(
        &self,
        (node, endpoint): (i32, &Endpoint),
        lane: Lane,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture {
        let Some(shard) = self.shard.upgrade() else { return closed() };
        let Some(route) = find_route(&shard, node, endpoint, lane) else {
            return self.call(endpoint, lane, message, timeout);
        };
        let ((queued, latest), (caller, response)) = (oneshot(), oneshot());
        let (earlier, endpoint) = (self.latest.replace(Some(latest)), endpoint.clone());
        let send = move |shard: &Rc<Shard>| {
            let connection = shard.transport.callbacks.local.borrow().get(&route.id).cloned();
            connection.map_or_else(closed, |it| it.call(&endpoint, lane, message, timeout))
        };
        let reactor = shard.reactor.clone();
        let relay = async move {
            if let Some(earlier) = earlier {
                earlier.await;
            }
            let reply = shard.router.submit(&shard, route.shard, send).await;
            drop(queued);
            // The caller may have stopped waiting.
            let _ = caller.send(reply.await);
        };
        reactor.spawn(Queue::Controller, relay).detach();
        Box::pin(async move {
            let response = reactor.timeout(timeout, response).await.ok().flatten();
            response
                .ok_or_else(|| CallError::Unanswered(format!("no response within {timeout:?}")))?
        })
    }
}

fn closed() -> ResponseFuture {
    Box::pin(std::future::ready(Err(CallError::Unreachable("the connection has closed".into()))))
}

fn find_route(shard: &Shard, node: i32, endpoint: &Endpoint, lane: Lane) -> Option<CallbackRoute> {
    let routes = shard.transport.callbacks.routes.borrow();
    let address = (!routes.is_empty()).then(|| endpoint.to_string())?;
    choose_route(&routes, node, &address, lane).cloned()
}

/// Returns the newest connection of the process that is `node` at `address`. A second process with
/// a copy of its settings must not take its metadata away, so one that serves wins, and else the
/// first.
fn choose_route<'a>(
    routes: &'a [CallbackRoute],
    node: i32,
    address: &str,
    lane: Lane,
) -> Option<&'a CallbackRoute> {
    let mut all = routes.iter().filter(|it| it.address == address && it.process.node == node);
    let holder = all.clone().min_by_key(|route| !route.process.is_serving)?;
    all.rfind(|route| route.process.id == holder.process.id && route.lane == lane)
}

/// Returns whether a call only asks another broker something, such as its features. That broker
/// sends no metadata, and connections between all brokers would be too many.
fn is_question_to_observer(shard: &Shard, endpoint: &Endpoint, lane: Lane) -> bool {
    let is_observer = |controller: &ringlane_controller::Controller| {
        let members = controller.quorum().members;
        members.iter().any(|it| !it.votes && it.member.endpoints.contains(endpoint))
    };
    lane == Lane::Control
        && !shard.config.is_controller_listener(&endpoint.listener)
        && shard.controller_if_running().is_some_and(is_observer)
}

/// What a broker tells the controllers about itself.
#[derive(Clone)]
struct Caller {
    address: String,
    process: u64,
}

/// A broker's connections to the controllers, by their addresses.
struct Offers {
    own: Caller,
    open: RefCell<SortedMap<String, Offer>>,
}

struct Offer {
    used_at: Instant,
    _lanes: [Task<()>; 3],
}

impl Offers {
    fn keep(&self, shard: &Rc<Shard>, controller: &Endpoint) {
        let (address, used_at) = (controller.to_string(), shard.reactor.now());
        if let Some(offer) = self.open.borrow_mut().get_mut(&address) {
            offer.used_at = used_at;
            return;
        }
        let _lanes = [Lane::Control, Lane::Log, Lane::Snapshot].map(|lane| {
            let serving = offer(shard.clone(), controller.clone(), lane, self.own.clone());
            shard.reactor.spawn(Queue::Controller, serving)
        });
        self.open.borrow_mut().insert(address, Offer { used_at, _lanes });
    }

    /// Any voter may become the active controller.
    async fn follow_voters(self: Rc<Self>, shard: Rc<Shard>) {
        loop {
            shard.reactor.sleep(VOTERS_INTERVAL).await;
            let Some(controller) = shard.controller_if_running() else { continue };
            let may_call = controller.is_at_stored_address();
            for voter in controller.quorum().members.iter().filter(|it| it.votes && may_call) {
                voter.member.endpoints.first().inspect(|endpoint| self.keep(&shard, endpoint));
            }
            let now = shard.reactor.now();
            self.open.borrow_mut().retain(|_, offer| now < offer.used_at + UNUSED_MAX);
        }
    }
}

/// Stays connected to `controller`, and serves its requests.
async fn offer(shard: Rc<Shard>, controller: Endpoint, lane: Lane, own: Caller) {
    while shard.controller_if_running().is_none() {
        shard.reactor.sleep(RETRY_MIN).await;
    }
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
    loop {
        match connect(&shard, &controller, lane, &own).await {
            Ok(link) => {
                serve_controller(shard.clone(), link).await;
                backoff.reset();
            }
            // This broker's own requests fail for the same reason, and report it.
            Err(error) => debug!("cannot connect to the controller at {controller}: {error}"),
        }
        shard.reactor.sleep(backoff.next_delay()).await;
    }
}

async fn connect(
    shard: &Shard,
    controller: &Endpoint,
    lane: Lane,
    own: &Caller,
) -> io::Result<Link> {
    let dialer = shard.transport.dialer(&shard.config, &controller.listener)?;
    let hello = Hello::anonymous(Purpose::Callback(lane));
    let link = dial(&shard.reactor, &dialer, controller, &hello, None).await?;
    link.send(&[own.address.clone().into()]).await?;
    let mut process = shard.broker().0.to_be_bytes().to_vec();
    process.put_u64(own.process);
    process.put_u8(shard.lifecycle.serving_gate.is_open().into());
    link.send(&[process.into()]).await?;
    Ok(link)
}

/// Returns a broker's address and its process.
async fn read_caller(link: &Link) -> Option<(String, CallingProcess)> {
    let address = link.next().await.ok().filter(|it| it.len() <= ADDRESS_BYTES_MAX)?;
    let address = String::from_utf8_lossy(&address).into_owned();
    let mut process = link.next().await.ok()?;
    let (node, id) = (process.try_get_i32().ok()?, process.try_get_u64().ok()?);
    Some((address, CallingProcess { node, id, is_serving: process.try_get_u8().ok()? == 1 }))
}

/// Sends this controller's requests over a broker's connection until that ends.
pub(crate) async fn call_back(shard: Rc<Shard>, lane: Lane, link: Link) {
    let Some((address, process)) = read_caller(&link).await else { return };
    let callbacks = &shard.transport.callbacks;
    let id = callbacks.next_id.replace(callbacks.next_id.get() + 1);
    let route = CallbackRoute { address, process, lane, shard: shard.reactor.shard(), id };
    let channel = Rc::new(Channel::default());
    // The route is removed by a task of its own, because this future may be cancelled.
    let (_open, ended) = oneshot();
    let routing = route_until(shard.clone(), route, channel.clone(), ended);
    shard.reactor.spawn(Queue::Controller, routing).detach();
    channel.run(&link).await;
}

async fn route_until(
    shard: Rc<Shard>,
    route: CallbackRoute,
    channel: Rc<Channel>,
    ended: OneshotReceiver<()>,
) {
    let local = &shard.transport.callbacks.local;
    local.borrow_mut().insert(route.id, Rc::new(Accepted(shard.reactor.clone(), channel.clone())));
    let set = |is_open: bool| {
        let route = route.clone();
        shard.router.call(&shard, CONTROLLER_SHARD, move |shard: &Rc<Shard>| {
            let mut routes = shard.transport.callbacks.routes.borrow_mut();
            routes.retain(|other| *other != route);
            routes.extend(is_open.then_some(route));
            std::future::ready(())
        })
    };
    set(true).await;
    ended.await;
    local.borrow_mut().remove(&route.id);
    channel.fail(&format!("{}: the connection has closed", route.address));
    set(false).await;
}

/// The calling end of an accepted connection.
struct Accepted(Reactor, Rc<Channel>);

impl Transport for Accepted {
    fn call(&self, _: &Endpoint, _: Lane, message: Vec<u8>, timeout: Duration) -> ResponseFuture {
        self.1.clone().call(self.0.clone(), message, timeout)
    }
}

#[test]
fn an_address_belongs_to_a_process_that_serves_or_else_to_the_first() {
    let chosen = |all: &[(u64, bool, Lane)]| {
        let route = |(id, &(process, is_serving, lane))| {
            let (address, shard) = ("kafka-1:9092".to_owned(), CONTROLLER_SHARD);
            let process = CallingProcess { node: 1, id: process, is_serving };
            CallbackRoute { address, process, lane, shard, id }
        };
        let routes = Vec::from_iter((0..).zip(all).map(route));
        assert!(choose_route(&routes, 1, "kafka-2:9092", Lane::Log).is_none());
        assert!(choose_route(&routes, 2, "kafka-1:9092", Lane::Log).is_none());
        choose_route(&routes, 1, "kafka-1:9092", Lane::Log).map(|route| route.id)
    };
    assert_eq!(chosen(&[(7, false, Lane::Log), (8, false, Lane::Log)]), Some(0));
    assert_eq!(chosen(&[(7, false, Lane::Log), (8, true, Lane::Log)]), Some(1));
    assert_eq!(chosen(&[(7, true, Lane::Log), (7, true, Lane::Log)]), Some(1), "it reconnected");
    assert_eq!(chosen(&[(7, true, Lane::Control), (8, false, Lane::Log)]), None);
}
