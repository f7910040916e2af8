//! The controllers' transport: one connection for each address and lane, opened on demand. A
//! response carries the number of its request, so requests do not wait for each other.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Buf;
use ringlane_controller::{CallError, Connection, Endpoint, Lane, ResponseFuture, Transport};
use ringlane_reactor::{Either, OneshotSender, Queue, Reactor, oneshot, race};
use ringlane_sorted::SortedMap;
use ringlane_transport::Dialer;

use super::handshake::dial;
use super::hello::{Hello, Purpose};
use super::link::Link;
use super::outbox::{MESSAGES_MAX, Outbox};
use crate::shard::{CONTROLLER_SHARD, Shard};

/// The first connections of a node lead to the voters, and stay open for the next election. Further
/// ones, as to each node for its features, are closed after an idle time.
const LASTING_MAX: usize = 8;
const IDLE_TIME: Duration = Duration::from_secs(10);

type Key = (String, u16, Lane);

type ChooseDialer = Box<dyn Fn(&Endpoint) -> io::Result<Dialer>>;

/// Receives a response, or why the connection ended.
type Caller = OneshotSender<Result<Vec<u8>, String>>;

/// The connections of the controller's shard to other controllers.
pub(crate) struct Links(Rc<Inner>);

struct Inner {
    reactor: Reactor,
    dialer: ChooseDialer,
    open: RefCell<SortedMap<Key, Rc<Channel>>>,
}

/// The requests of one connection, which is open or being opened.
#[derive(Default)]
pub(super) struct Channel {
    next_number: Cell<u64>,
    outbox: Outbox,
    callers: RefCell<SortedMap<u64, Caller>>,
}

/// Frees a request when its caller stops waiting, so that retries do not pile up.
struct Call {
    channel: Rc<Channel>,
    number: u64,
}

impl Drop for Call {
    fn drop(&mut self) {
        self.channel.outbox.remove(self.number);
        self.channel.callers.borrow_mut().remove(&self.number);
    }
}

impl Links {
    pub(crate) fn new(
        reactor: &Reactor,
        dialer: impl Fn(&Endpoint) -> io::Result<Dialer> + 'static,
    ) -> Self {
        let (reactor, dialer) = (reactor.clone(), Box::new(dialer));
        Self(Rc::new(Inner { reactor, dialer, open: RefCell::default() }))
    }

    /// Performs a handshake with the controller at `endpoint`, and closes the connection.
    pub(crate) async fn probe(&self, endpoint: &Endpoint) -> io::Result<()> {
        self.0.connect(endpoint, Lane::Control).await.map(drop)
    }

    /// Returns the channel for `lane` to `endpoint`, and starts to connect if there is none.
    fn channel(&self, endpoint: &Endpoint, lane: Lane) -> Rc<Channel> {
        let key = (endpoint.host.clone(), endpoint.port, lane);
        if let Some(channel) = self.0.open.borrow().get(&key) {
            return channel.clone();
        }
        let channel = Rc::new(Channel::default());
        let is_lasting = self.0.open.borrow().len() < LASTING_MAX;
        self.0.open.borrow_mut().insert(key.clone(), channel.clone());
        let (inner, running, endpoint) = (self.0.clone(), channel.clone(), endpoint.clone());
        let run = async move {
            let error = match inner.connect(&endpoint, lane).await {
                Ok(link) if is_lasting => running.run(&link).await,
                Ok(link) => match race(running.run(&link), running.idle(&inner.reactor)).await {
                    Either::First(error) | Either::Second(error) => error,
                },
                Err(error) => error,
            };
            if error.kind() == io::ErrorKind::PermissionDenied {
                tracing::warn!("cannot connect to the node at {endpoint}: {error}");
            }
            inner.open.borrow_mut().remove(&key);
            running.fail(&format!("{endpoint}: {error}"));
        };
        self.0.reactor.spawn(Queue::Controller, run).detach();
        channel
    }
}

impl Inner {
    async fn connect(&self, endpoint: &Endpoint, lane: Lane) -> io::Result<Link> {
        // A task may run as it is spawned. The caller must be registered before this can fail.
        self.reactor.yield_now().await;
        // Controllers check the cluster id in every message instead: after a mismatch they need
        // the response to decide which of the two nodes exits.
        let own = Hello::anonymous(Purpose::Controller(lane));
        dial(&self.reactor, &(self.dialer)(endpoint)?, endpoint, &own, None).await
    }
}

impl Transport for Links {
    fn call(
        &self,
        endpoint: &Endpoint,
        lane: Lane,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture {
        self.channel(endpoint, lane).call(self.0.reactor.clone(), message, timeout)
    }
}

impl Channel {
    pub(super) fn call(
        self: Rc<Self>,
        reactor: Reactor,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture {
        if self.outbox.is_full() {
            let full = CallError::Unreachable("the send queue is full".to_owned());
            return Box::pin(std::future::ready(Err(full)));
        }
        let number = self.next_number.replace(self.next_number.get() + 1);
        let (caller, response) = oneshot();
        self.callers.borrow_mut().insert(number, caller);
        self.outbox.push(number, message);
        let call = Call { channel: self, number };
        Box::pin(async move {
            let call = call;
            let reason = match reactor.timeout(timeout, response).await {
                Ok(Some(Ok(response))) => return Ok(response),
                Ok(Some(Err(reason))) => reason,
                Ok(None) => "the broker is shutting down".to_owned(),
                Err(_) => format!("no response within {timeout:?}"),
            };
            Err(match call.channel.outbox.remove(number) {
                Some(_) => CallError::Unreachable(reason),
                None => CallError::Unanswered(reason),
            })
        })
    }

    /// Tells all waiting callers why the connection ended.
    pub(super) fn fail(&self, reason: &str) {
        for caller in self.callers.take().into_values() {
            let _ = caller.send(Err(reason.to_owned()));
        }
    }

    /// Carries requests and responses. Returns why the connection ended.
    pub(super) async fn run(&self, link: &Link) -> io::Error {
        match race(self.outbox.write_to(link), self.read(link)).await {
            Either::First(error) | Either::Second(error) => error,
        }
    }

    /// Returns once no request was made or awaited for [`IDLE_TIME`].
    async fn idle(&self, reactor: &Reactor) -> io::Error {
        loop {
            let number = self.next_number.get();
            reactor.sleep(IDLE_TIME).await;
            if number == self.next_number.get() && self.callers.borrow().is_empty() {
                return io::Error::other("the connection was idle");
            }
        }
    }

    async fn read(&self, link: &Link) -> io::Error {
        loop {
            let mut message = match link.next().await {
                Ok(message) => message,
                Err(error) => return error,
            };
            let Ok(number) = message.try_get_u64() else {
                return io::Error::new(
                    io::ErrorKind::InvalidData,
                    "received a response without a correlation id",
                );
            };
            let caller = self.callers.borrow_mut().remove(&number);
            if let Some(caller) = caller {
                let _ = caller.send(Ok(message.to_vec()));
            }
        }
    }
}

/// The requests of an accepted connection that are being handled, and their responses.
#[derive(Default)]
struct Served {
    requests: Cell<usize>,
    request_bytes: Cell<usize>,
    responses: Outbox,
}

impl Served {
    const REQUEST_BYTES_MAX: usize = 64 << 20;

    fn is_full(&self) -> bool {
        self.requests.get() >= MESSAGES_MAX
            || self.request_bytes.get() >= Self::REQUEST_BYTES_MAX
            || self.responses.is_full()
    }
}

/// Responds to the requests of another controller until its connection ends.
pub(crate) async fn serve_controller(shard: Rc<Shard>, link: Link) {
    let served = Rc::new(Served::default());
    race(served.responses.write_to(&link), handle_requests(&shard, &link, &served)).await;
}

async fn handle_requests(shard: &Rc<Shard>, link: &Link, served: &Rc<Served>) {
    let (_open, connection) = Connection::open();
    while let Ok(mut message) = link.next().await {
        let Ok(number) = message.try_get_u64() else { return };
        while served.is_full() {
            served.responses.changed().await;
        }
        let (task_shard, served, len) = (shard.clone(), served.clone(), message.len());
        served.requests.set(served.requests.get() + 1);
        served.request_bytes.set(served.request_bytes.get() + len);
        let connection = connection.clone();
        let handle = async move {
            let ask = move |shard: &Rc<Shard>| {
                let shard = shard.clone();
                async move { shard.controller().answer_on(connection, &message).await }
            };
            let response = task_shard.router.call(&task_shard, CONTROLLER_SHARD, ask).await;
            served.requests.set(served.requests.get() - 1);
            served.request_bytes.set(served.request_bytes.get() - len);
            served.responses.push(number, response);
        };
        shard.reactor.spawn(Queue::Controller, handle).detach();
    }
}
