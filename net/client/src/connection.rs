//! One connection to a broker: requests leave in the order in which they were started, any number before the first answer
//! (pipelining), and each answer finds its request by correlation id.
//!
//! Contract: a request that is not answered in time ends the connection, since everything behind it would wait as well;
//! every request without an answer then fails with the same reason. A connection that ended is never used again.
//!
//! A request's timeout runs from the last bytes that the connection has received, so a slow link
//! does not end a large response.
//!
//! After a response with a throttle time nothing is sent for that long, and that time does not
//! count towards any request's timeout (KIP-219).

mod negotiate;
mod pending;
mod pump;
mod security;
mod throttle;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Instant, Notify, OneshotSender, Queue, Reactor, Task, oneshot};
use ringlane_transport::{Dialer, Stream};
use ringlane_wire::frame::encode_request;
use ringlane_wire::{ApiKey, Request};

pub use pending::{Pending, Sent};

use crate::config::ClientConfig;
use crate::error::Error;
use crate::response_frame::ResponseFrame;
use crate::versions::Versions;
use throttle::ThrottleField;

/// A connection whose versions are agreed. Clones share it; it closes with the last of them.
#[derive(Clone)]
pub struct Connection(Rc<Handle>);

struct Handle {
    shared: Rc<Shared>,
    versions: Versions,
    _tasks: [Task<()>; 3],
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.shared.close("the client closed it".into());
    }
}

/// What the requests, the writer, the reader and the watchdog share.
struct Shared {
    reactor: Reactor,
    address: Rc<str>,
    client_id: String,
    request_timeout: Duration,
    stream: Stream,
    dialer: Dialer,
    state: RefCell<State>,
    /// Rings when `outgoing` is no longer empty, and when the connection ends.
    to_write: Notify,
    /// Rings when `outgoing` has been written, and when the connection ends.
    written: Notify,
    /// Rings when a deadline is earlier than all before it.
    earlier_deadline: Notify,
}

#[derive(Default)]
struct State {
    next_correlation_id: i32,
    /// Parts of frames that wait for the writer.
    outgoing: Vec<Bytes>,
    /// Frames put into `outgoing`, and frames of those that were written.
    queued_count: u64,
    written_count: u64,
    waiting: BTreeMap<i32, Waiting>,
    /// When the watchdog looks next.
    watched: Option<Instant>,
    /// When bytes last arrived.
    received_at: Instant,
    /// The end of the throttle time, if the last response had one.
    throttled_until: Option<Instant>,
    /// Why it ended.
    closed: Option<Error>,
}

impl State {
    /// Takes the throttle time of a response. The broker reads no request before it is over.
    fn throttle(&mut self, throttle_time: Duration, now: Instant) {
        if throttle_time.is_zero() {
            self.throttled_until.take_if(|until| *until <= now);
            return;
        }
        let until = (now + throttle_time).max(self.throttled_until.unwrap_or(now));
        self.throttled_until = Some(until);
        self.waiting.values_mut().for_each(|waiting| waiting.postpone(until));
    }
}

struct Waiting {
    api_key: ApiKey,
    deadline: Instant,
    timeout: Duration,
    /// Nothing moves the deadline past this.
    limit: Option<Instant>,
    throttle_field: ThrottleField,
    answer: OneshotSender<Bytes>,
}

impl Waiting {
    /// Lets the timeout begin at `start`.
    fn postpone(&mut self, start: Instant) {
        let deadline = start + self.timeout;
        self.deadline = self.deadline.max(self.limit.map_or(deadline, |limit| limit.min(deadline)));
    }
}

async fn dial(
    reactor: &Reactor,
    name: &Rc<str>,
    config: &ClientConfig,
    dialer: &Dialer,
) -> Result<Stream, Error> {
    let (host, port) = split_address(name)?;
    let failed = |reason: String| Error::Connect { address: name.clone(), reason };
    // A resolver takes seconds to fall back to its second name server.
    let timeout = config.connect_timeout.max(config.request_timeout);
    let unresolved = |reason: String| Error::Resolve { address: name.clone(), reason };
    let socket_addresses = reactor
        .timeout(timeout, dialer.resolve(reactor, host, port))
        .await
        .map_err(|_| unresolved(format!("no response from the name server within {timeout:?}")))?
        .map_err(|error| unresolved(error.to_string()))?;
    // `localhost` may have one for IPv6, where a broker listens on that for IPv4 alone.
    let mut connected = Err(failed("the name has no address".into()));
    for socket_address in socket_addresses {
        let connect = reactor.connect(socket_address);
        connected = match reactor.timeout(config.connect_timeout, connect).await {
            Err(_) => Err(failed(format!("no response within {:?}", config.connect_timeout))),
            Ok(connected) => connected.map_err(|error| failed(error.to_string())),
        };
        if connected.is_ok() {
            break;
        }
    }
    let stream = dialer.secure(reactor, connected?, host, timeout).await;
    stream.map_err(|error| security::convert(name, error))
}

impl Connection {
    /// Connects to `address` (`host:port`) and agrees on versions.
    ///
    /// # Errors
    /// `Invalid`, `Resolve`, `Connect`; those of the first exchange: `Disconnected`, `TimedOut`, `Protocol`.
    pub async fn open(
        reactor: &Reactor,
        address: &str,
        config: &ClientConfig,
    ) -> Result<Self, Error> {
        Self::open_with(reactor, address, config, &Dialer::default()).await
    }

    /// Like [`Self::open`], with the TLS and SASL of `dialer`. An expiring session is renewed.
    ///
    /// # Errors
    /// As [`Self::open`]; `Protocol` if TLS fails; `Refused` if the login does.
    pub async fn open_with(
        reactor: &Reactor,
        address: &str,
        config: &ClientConfig,
        dialer: &Dialer,
    ) -> Result<Self, Error> {
        let name: Rc<str> = address.into();
        let (host, port) = split_address(address)?;
        let stream = match dialer.connector() {
            Some(open) => {
                open(host, port).await.map_err(|error| security::convert(&name, error))?
            }
            None => dial(reactor, &name, config, dialer).await?,
        };
        let shared = Rc::new(Shared {
            reactor: reactor.clone(),
            address: name,
            client_id: config.client_id.clone(),
            request_timeout: config.request_timeout,
            stream,
            dialer: dialer.clone(),
            state: RefCell::default(),
            to_write: Notify::new(),
            written: Notify::new(),
            earlier_deadline: Notify::new(),
        });
        let priority = Queue::current().inherited();
        let tasks = [
            reactor.spawn(priority, pump::write(shared.clone())),
            reactor.spawn(priority, pump::read(shared.clone(), config.response_bytes_max)),
            reactor.spawn(priority, pump::watch(shared.clone())),
        ];
        let versions = negotiate::versions(&shared).await?;
        Ok(Self(Rc::new(Handle { shared, versions, _tasks: tasks })))
    }

    /// `host:port` as it was connected to.
    pub fn address(&self) -> &Rc<str> {
        &self.0.shared.address
    }

    /// Whether it has ended: nothing will be answered on it any more.
    pub fn is_closed(&self) -> bool {
        self.0.shared.state.borrow().closed.is_some()
    }

    /// The version in which requests of this API are sent.
    ///
    /// # Errors
    /// `Unsupported` when the broker and this client have none in common.
    pub fn version(&self, api_key: ApiKey) -> Result<i16, Error> {
        self.0.versions.highest_common(api_key).ok_or_else(|| Error::Unsupported {
            address: self.address().clone(),
            api_key,
            theirs: self.0.versions.theirs(api_key),
        })
    }

    /// The level of the feature `transaction.version` in the broker's cluster (KIP-890); 0 where it has none.
    pub(crate) fn transaction_version(&self) -> i16 {
        self.0.versions.transaction_version()
    }

    /// Queues `request` for sending, behind all that were started before, and gives the future of its answer. Dropping
    /// that does not take the request back.
    ///
    /// # Errors
    /// `Unsupported`; `Invalid` when the request has no form in the version; why the connection ended, if it has.
    pub fn start<R: Request>(&self, request: &R) -> Result<Pending, Error> {
        let timeout = self.0.shared.request_timeout;
        let version = self.version(R::API_KEY)?;
        self.0.shared.start(version, request, timeout)
    }

    /// [`Self::start`] in a version of `version_max` or below, where a higher one would mean something else.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub(crate) fn start_at_most<R: Request>(
        &self,
        request: &R,
        version_max: i16,
    ) -> Result<Pending, Error> {
        let timeout = self.0.shared.request_timeout;
        let version = self.version(R::API_KEY)?.min(version_max);
        self.0.shared.start(version, request, timeout)
    }

    /// [`Self::start_at_most`] for a request that waits for no throttle time after `limit`.
    pub(crate) fn start_until<R: Request>(
        &self,
        request: &R,
        version_max: i16,
        limit: Instant,
    ) -> Result<Pending, Error> {
        let version = self.version(R::API_KEY)?.min(version_max);
        self.0.shared.start_limited(version, request, self.0.shared.request_timeout, Some(limit))
    }

    /// Returns the end of the throttle time, if the last response had one. It may be over.
    pub(crate) fn throttled_until(&self) -> Option<Instant> {
        self.0.shared.state.borrow().throttled_until
    }

    /// Sends `request` and waits for its answer.
    ///
    /// # Errors
    /// As [`Self::start`]; `Disconnected`, `TimedOut`.
    pub async fn call<R: Request>(&self, request: &R) -> Result<ResponseFrame, Error> {
        self.start(request)?.await
    }

    /// [`Self::call`] in this very version. Brokers say to each other what clients do not.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn call_in<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<ResponseFrame, Error> {
        let theirs = self.0.versions.theirs(R::API_KEY);
        if !theirs.as_ref().is_some_and(|theirs| theirs.contains(&version)) {
            let (address, api_key) = (self.address().clone(), R::API_KEY);
            return Err(Error::Unsupported { address, api_key, theirs });
        }
        self.0.shared.start(version, request, self.0.shared.request_timeout)?.await
    }

    /// [`Self::call`] for a request that a broker answers late by design: `extra` is added to the time it has.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn call_patiently<R: Request>(
        &self,
        request: &R,
        extra: Duration,
    ) -> Result<ResponseFrame, Error> {
        let timeout = self.0.shared.request_timeout.saturating_add(extra);
        let version = self.version(R::API_KEY)?;
        self.0.shared.start(version, request, timeout)?.await
    }

    /// Queues a request that no broker answers (a produce with `acks=0`). The future is ready once it was handed to the
    /// kernel.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub(crate) fn start_unanswered<R: Request>(&self, request: &R) -> Result<Sent, Error> {
        let version = self.version(R::API_KEY)?;
        let (_, number) = self.0.shared.queue(version, request)?;
        Ok(Sent { shared: self.0.shared.clone(), number, notified: None })
    }
}

impl Shared {
    /// Encodes and queues a request; its correlation id, and how many frames are queued with it.
    fn queue<R: Request>(&self, version: i16, request: &R) -> Result<(i32, u64), Error> {
        let mut state = self.state.borrow_mut();
        if let Some(error) = &state.closed {
            return Err(error.clone());
        }
        let id = state.next_correlation_id;
        let parts =
            encode_request(version, id, Some(&self.client_id), request).map_err(|error| {
                Error::Invalid(format!("{} v{version} cannot be sent: {error}", R::API_KEY.name()))
            })?;
        // Only what is sent uses up an id. After i32::MAX comes 0, as ids below are Kafka's own.
        state.next_correlation_id = id.wrapping_add(1) & i32::MAX;
        state.queued_count += 1;
        let was_empty = state.outgoing.is_empty();
        state.outgoing.extend(parts);
        let number = state.queued_count;
        drop(state);
        if was_empty {
            self.to_write.notify_all();
        }
        Ok((id, number))
    }

    fn start<R: Request>(
        self: &Rc<Self>,
        version: i16,
        request: &R,
        timeout: Duration,
    ) -> Result<Pending, Error> {
        self.start_limited(version, request, timeout, None)
    }

    fn start_limited<R: Request>(
        self: &Rc<Self>,
        version: i16,
        request: &R,
        timeout: Duration,
        limit: Option<Instant>,
    ) -> Result<Pending, Error> {
        let (id, _) = self.queue(version, request)?;
        let (sender, receiver) = oneshot();
        let mut waiting = Waiting {
            api_key: R::API_KEY,
            deadline: self.reactor.now() + timeout,
            timeout,
            limit,
            throttle_field: ThrottleField::of::<R>(version),
            answer: sender,
        };
        let mut state = self.state.borrow_mut();
        if let Some(until) = state.throttled_until {
            waiting.postpone(until);
        }
        let is_earliest = state.watched.is_none_or(|watched| waiting.deadline < watched);
        let before = state.waiting.insert(id, waiting);
        assert!(before.is_none(), "a correlation id is used once at a time");
        drop(state);
        if is_earliest {
            self.earlier_deadline.notify_all();
        }
        Ok(Pending { shared: self.clone(), receiver, api_key: R::API_KEY, version })
    }

    /// Why it ended; it has.
    fn why_closed(&self) -> Error {
        self.state.borrow().closed.clone().unwrap_or_else(|| self.ended("it is closed"))
    }

    fn ended(&self, reason: &str) -> Error {
        Error::Disconnected { address: self.address.clone(), reason: reason.to_owned() }
    }

    fn close(&self, reason: String) {
        self.close_with(self.ended(&reason));
    }

    /// Ends the connection, once: everyone who waits gets `error`.
    fn close_with(&self, error: Error) {
        let waiting = {
            let mut state = self.state.borrow_mut();
            if state.closed.is_some() {
                return;
            }
            state.closed = Some(error);
            state.outgoing.clear();
            std::mem::take(&mut state.waiting)
        };
        drop(waiting);
        self.stream.shutdown();
        self.to_write.notify_all();
        self.written.notify_all();
        self.earlier_deadline.notify_all();
    }
}

/// Host and port of `host:port`; an IPv6 address stands in brackets.
fn split_address(address: &str) -> Result<(&str, u16), Error> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| {
        let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
        Some((host, port.parse().ok().filter(|&port| port != 0)?)).filter(|_| !host.is_empty())
    });
    parts.ok_or_else(|| {
        Error::Invalid(format!("{address:?} is not HOST:PORT, as in 127.0.0.1:9092 or [::1]:9092"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        assert_eq!(split_address("broker.example:9092"), Ok(("broker.example", 9092)));
        assert_eq!(split_address("[::1]:19092"), Ok(("::1", 19092)));
        for bad in ["", "broker", ":9092", "broker:", "broker:0", "broker:70000", "broker:x"] {
            assert!(matches!(split_address(bad), Err(Error::Invalid(_))), "{bad}");
        }
    }
}
