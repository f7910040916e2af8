//! Accepts connections, and passes each request to a handler.

use std::any::Any;
use std::cell::Cell;
use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::time::Duration;

use http::{StatusCode, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use ringlane_reactor::{
    AddressReservation, Either, Instant, Listener, Notify, Queue, Reactor, Stream as Socket, Task,
    race,
};
use ringlane_transport::http1::{Hangup, Io};
use ringlane_transport::{Acceptor, ClientChain, Stream};
use tracing::{debug, warn};

use crate::body::{Outgoing, RequestBody, ResponseBody};
use crate::connection::{Phase, State};
use crate::progress::Meter;
use crate::{Request, Response, TEXT, response};

const BACKLOG: u32 = 128;

/// How long to wait for a port, which a killed process may hold for some milliseconds more.
const RELEASE_WAIT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A connection that has waited this long for its client gives way to a new one.
const EVICTION_IDLE_MIN: Duration = Duration::from_secs(1);

/// How often within `idle_timeout` the progress of a response is sampled.
const SAMPLES_PER_TIMEOUT: u32 = 6;
/// A send shows no progress before it is complete, so a slow client needs small ones.
const SEND_BYTES_MAX: usize = 64 << 10;
/// hyper keeps its buffer while a connection is idle or its handler waits.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// Decides whether a new connection from an address is served. The server holds the returned value
/// until the connection ends.
pub type Admission = Rc<dyn Fn(SocketAddr) -> Pin<Box<dyn Future<Output = Option<Box<dyn Any>>>>>>;

/// Ends a server without failing a request. Clones share the state.
#[derive(Clone, Default)]
pub struct Shutdown(Rc<(Cell<bool>, Notify)>);

impl Shutdown {
    /// Closes the listener and the idle connections. The others close after their responses, and
    /// then the server's future returns.
    pub fn begin(&self) {
        self.0.0.set(true);
        self.0.1.notify_all();
    }

    /// Returns whether it has begun.
    pub fn has_begun(&self) -> bool {
        self.0.0.get()
    }

    /// Returns once it has begun.
    pub async fn begun(&self) {
        if !self.has_begun() {
            self.0.1.notified().await;
        }
    }
}

/// The limits of a server.
#[derive(Clone)]
pub struct ServerConfig {
    /// Makes it an HTTPS server.
    pub tls: Option<Rc<Acceptor>>,
    /// A further connection replaces one that is idle or stalled, or is closed at once.
    pub connections_max: usize,
    /// Runs before the TLS handshake. A connection that it refuses is closed.
    pub admission: Option<Admission>,
    /// A longer request line with headers gets 431.
    pub head_bytes_max: usize,
    /// A longer body gets 413.
    pub body_bytes_max: usize,
    /// The longest pause in taking a response, and the time for the head of the next request.
    pub idle_timeout: Duration,
    /// A longer time for the head of the next request, once the client has taken all responses.
    pub keep_alive_timeout: Option<Duration>,
    /// The longest that a request's body and its handler may make no progress. Then the handler is
    /// cancelled, with 503.
    pub request_timeout: Duration,
    /// The longest that a streamed response and its request may make no progress.
    pub stream_timeout: Duration,
    /// Whether a connection serves more than one request.
    pub keep_alive: bool,
    /// Where connections and handlers run.
    pub queue: Queue,
    /// Ends the server.
    pub shutdown: Option<Shutdown>,
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self {
            tls: None,
            connections_max: 64,
            admission: None,
            head_bytes_max: 32 << 10,
            body_bytes_max: 1 << 20,
            idle_timeout: Duration::from_secs(30),
            keep_alive_timeout: None,
            request_timeout: Duration::from_secs(60),
            stream_timeout: Duration::from_secs(300),
            keep_alive: true,
            queue: Queue::Background,
            shutdown: None,
        }
    }
}

/// The client of a request. The server puts it into the request's extensions.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Its address.
    pub address: SocketAddr,
    /// Whether it uses TLS.
    pub is_encrypted: bool,
    /// The subject of its verified certificate.
    pub subject: Option<String>,
}

/// In a response's extensions, closes the connection instead of sending the response.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the handler aborted the connection")]
pub struct Abort;

/// Listens on `address`. Also returns the address with its real port.
///
/// # Errors
/// As bind(2).
pub async fn listen(reactor: &Reactor, address: SocketAddr) -> io::Result<(Listener, SocketAddr)> {
    listen_also(reactor, address, None).await
}

/// Like [`listen`], and also on the same port of `second`, if the host has that address. If another
/// process has the port there, a warning says so.
///
/// # Errors
/// As bind(2), for `address`.
pub async fn listen_also(
    reactor: &Reactor,
    address: SocketAddr,
    second: Option<IpAddr>,
) -> io::Result<(Listener, SocketAddr)> {
    let reserved = reserve(reactor, address, second).await?;
    Ok((listen_on(reactor, &reserved)?, reserved.address()))
}

/// Listens on a reserved address, together with every other shard that does.
///
/// # Errors
/// As listen(2).
pub fn listen_on(reactor: &Reactor, reserved: &AddressReservation) -> io::Result<Listener> {
    reactor.listen(reserved, BACKLOG)
}

/// Reserves the addresses of [`listen_also`].
///
/// # Errors
/// As bind(2), for `address`.
pub async fn reserve(
    reactor: &Reactor,
    address: SocketAddr,
    second: Option<IpAddr>,
) -> io::Result<AddressReservation> {
    let mut reserved = when_released(reactor, || reactor.reserve(address)).await?;
    if let Some(ip) = second
        && let Err(error) = when_released(reactor, || reserved.extend_to(ip)).await
    {
        let first = reserved.address();
        let second = SocketAddr::new(ip, first.port());
        warn!(
            "cannot listen on {second}: {error}; free that port, or have clients connect to \
            {first}"
        );
    }
    Ok(reserved)
}

/// Retries `bind` for [`RELEASE_WAIT`] while the port is in use.
async fn when_released<T>(
    reactor: &Reactor,
    mut bind: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    let deadline = reactor.now() + RELEASE_WAIT;
    loop {
        match bind() {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && reactor.now() < deadline => {
                reactor.sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}

type Boxed<T> = Pin<Box<dyn Future<Output = T>>>;

/// Serves requests until a [`Shutdown`]. Dropping the future closes the listener and all
/// connections. A handler runs to its end even if its client disconnects.
pub async fn serve<F: Future<Output = Response> + 'static>(
    reactor: &Reactor,
    listener: Listener,
    config: ServerConfig,
    handler: impl Fn(Request) -> F + 'static,
) {
    let handler: Rc<Handler<Request, Response>> =
        Rc::new(move |request| Box::pin(handler(request)));
    serve_streaming(reactor, listener, config.clone(), buffering(handler, config.body_bytes_max))
        .await;
}

/// Like [`serve`], for a handler that reads bodies by itself, and may respond with a stream. It has
/// to bound them by itself, too.
#[inline(never)]
pub fn serve_streaming(
    reactor: &Reactor,
    listener: Listener,
    config: ServerConfig,
    handler: Box<StreamingHandler>,
) -> Boxed<()> {
    // Boxed, so that hyper's generic code is compiled once, in this crate.
    Box::pin(Rc::new(Server { reactor: reactor.clone(), config, handler }).accept(listener))
}

type Handler<Request, Response> = dyn Fn(Request) -> Boxed<Response>;

/// The handler of [`serve_streaming`].
pub type StreamingHandler = Handler<http::Request<RequestBody>, http::Response<ResponseBody>>;

/// Passes a request on once its body is complete.
#[inline(never)]
fn buffering(handler: Rc<Handler<Request, Response>>, bytes_max: usize) -> Box<StreamingHandler> {
    Box::new(move |request| {
        let (handler, (head, mut body)) = (handler.clone(), request.into_parts());
        Box::pin(async move {
            let response = match body.whole(bytes_max).await {
                Ok(Some(body)) => handler(Request::from_parts(head, body)).await,
                Ok(None) => {
                    body.discard().await;
                    let text = format!("the request body exceeds {bytes_max} bytes\n");
                    response(StatusCode::PAYLOAD_TOO_LARGE, TEXT, text)
                }
                Err(error) => response(StatusCode::BAD_REQUEST, TEXT, format!("{error}\n")),
            };
            response.map(ResponseBody::Whole)
        })
    })
}

struct Server {
    reactor: Reactor,
    config: ServerConfig,
    handler: Box<StreamingHandler>,
}

struct Connection {
    /// Weak, because it has the socket, whose descriptor must close with the connection.
    state: Weak<State>,
    task: Task<()>,
}

impl Server {
    async fn accept(self: Rc<Self>, listener: Listener) {
        let mut connections = Vec::<Connection>::new();
        while let Either::Second(accepted) = race(self.shutdown(), listener.accept()).await {
            let Ok(socket) = accepted else {
                self.reactor.sleep(RETRY_PAUSE).await;
                continue;
            };
            connections
                .retain(|it| it.state.upgrade().is_some_and(|it| it.phase() != Phase::Closed));
            if connections.len() >= self.config.connections_max {
                let Some(index) = longest_idle(&connections, self.reactor.now()) else {
                    socket.shutdown();
                    continue;
                };
                connections.swap_remove(index);
            }
            let state = Rc::new(State::new(&self.reactor));
            let serving = self.clone().serve_socket(socket, state.clone());
            let task = self.reactor.spawn(self.config.queue, serving);
            connections.push(Connection { state: Rc::downgrade(&state), task });
        }
        drop(listener);
        for connection in connections {
            connection.task.await;
        }
    }

    async fn shutdown(&self) {
        match &self.config.shutdown {
            Some(shutdown) => shutdown.begun().await,
            None => pending().await,
        }
    }

    async fn serve_socket(self: Rc<Self>, socket: Socket, state: Rc<State>) {
        let permit = match &self.config.admission {
            Some(admit) => admit(socket.peer()).await,
            None => Some(Box::new(()) as Box<dyn Any>),
        };
        if permit.is_none() {
            socket.shutdown();
        } else if let Either::First(Some((stream, peer, chain))) =
            race(self.secure(socket.clone()), self.shutdown()).await
        {
            let io = Io::new(stream.clone()).with_send_bytes_max(SEND_BYTES_MAX);
            state.meter.get_or_init(|| Meter { socket, traffic: io.traffic() });
            let watching = race(self.idle_timeout(&state), state.confirm_all());
            let watching = race(watching, self.distrusted(chain));
            race(self.serve_requests(io, &peer, &state), watching).await;
            state.try_confirm();
            stream.close(&self.reactor).await;
        }
        state.close();
    }

    async fn serve_requests(&self, io: Io, peer: &Peer, state: &Rc<State>) {
        let hangup = io.hangup();
        let service = service_fn(|request| self.respond(request, peer, state, hangup.clone()));
        let connection = http1::Builder::new()
            .auto_date_header(false)
            .header_read_timeout(None)
            .title_case_headers(true)
            .half_close(true)
            .keep_alive(self.config.keep_alive)
            .max_buf_size(BUFFER_BYTES_MAX.max(self.config.head_bytes_max))
            .max_header_size(self.config.head_bytes_max)
            .serve_connection(io, service);
        let mut connection = pin!(connection);
        let result = match race(connection.as_mut(), self.shutdown()).await {
            Either::First(result) => result,
            Either::Second(()) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        // After `Connection: close`, the response may still be in the send buffer.
        if result.is_ok() {
            race(state.confirm(), hangup.wait()).await;
        }
    }

    async fn secure(&self, socket: Socket) -> Option<(Stream, Peer, Option<ClientChain>)> {
        let address = socket.peer();
        let Some(acceptor) = &self.config.tls else {
            let peer = Peer { address, is_encrypted: false, subject: None };
            return Some((socket.into(), peer, None));
        };
        let mut deadline = self.reactor.now() + self.config.idle_timeout;
        let accepted = acceptor.accept(&self.reactor, socket, &mut deadline).await;
        let accepted = accepted.inspect_err(|error| debug!(%address, "HTTPS: {error}")).ok()?;
        let peer = Peer { address, is_encrypted: true, subject: accepted.subject };
        Some((accepted.stream, peer, accepted.chain))
    }

    /// Returns once a new trust store rejects the client's certificate.
    async fn distrusted(&self, chain: Option<ClientChain>) {
        match self.config.tls.as_ref().zip(chain) {
            Some((acceptor, chain)) => acceptor.distrusted(&self.reactor, chain).await,
            None => pending().await,
        }
    }

    /// Returns once the connection has neither a request nor progress in a response for too long.
    async fn idle_timeout(&self, state: &State) {
        let ServerConfig { idle_timeout, keep_alive_timeout, stream_timeout, .. } = self.config;
        loop {
            let now = self.reactor.now();
            if matches!(state.phase(), Phase::Responded | Phase::Streaming) {
                state.sample_response();
            }
            let deadline = match state.phase() {
                Phase::Accepted | Phase::Responded => {
                    let is_due = now >= state.progress_at() + idle_timeout;
                    let longer = keep_alive_timeout.filter(|_| is_due && state.is_idle());
                    state.progress_at() + longer.unwrap_or(idle_timeout)
                }
                Phase::Streaming => state.progress_at() + stream_timeout,
                Phase::Receiving | Phase::Handling | Phase::Closed => now + idle_timeout,
            };
            if now >= deadline {
                return;
            }
            self.reactor.sleep_until(deadline.min(now + idle_timeout / SAMPLES_PER_TIMEOUT)).await;
        }
    }

    async fn respond(
        &self,
        mut request: http::Request<Incoming>,
        peer: &Peer,
        state: &Rc<State>,
        hangup: Hangup,
    ) -> Result<http::Response<Outgoing>, Abort> {
        // A request that was pipelined may have overtaken the previous response.
        state.confirm().await;
        state.enter(Phase::Receiving);
        request.extensions_mut().insert(peer.clone());
        let is_withheld = request.headers().contains_key(header::EXPECT);
        let request =
            request.map(|incoming| RequestBody::new(incoming, state.clone(), is_withheld, hangup));
        let mut handling = (self.handler)(request);
        let response = loop {
            let left = (state.progress_at() + self.config.request_timeout) - self.reactor.now();
            if left.is_zero() {
                let text = "request timed out\n";
                break response(StatusCode::SERVICE_UNAVAILABLE, TEXT, text)
                    .map(ResponseBody::Whole);
            }
            if let Ok(response) = self.reactor.timeout(left, &mut handling).await {
                break response;
            }
        };
        if response.extensions().get::<Abort>().is_some() {
            return Err(Abort);
        }
        Ok(response.map(|body| Outgoing::begin(body, state.clone())))
    }
}

/// Returns the connection to close at the limit. Clients that never complete a request must not
/// keep others out: a supervisor kills a broker whose liveness probe is refused.
fn longest_idle(connections: &[Connection], now: Instant) -> Option<usize> {
    let idle = connections.iter().enumerate().filter_map(|(index, Connection { state, .. })| {
        let state = state.upgrade()?;
        let has_request = match state.phase() {
            Phase::Accepted => false,
            Phase::Responded => !state.is_flushed(),
            Phase::Receiving => true,
            Phase::Handling | Phase::Streaming | Phase::Closed => return None,
        };
        let since = state.progress_at();
        (since + EVICTION_IDLE_MIN <= now).then_some((has_request, since, index))
    });
    idle.min().map(|(.., index)| index)
}
