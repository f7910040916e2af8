//! Accepts connections, and passes each request to a handler.

use std::any::Any;
use std::cell::Cell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::select;
use http::{StatusCode, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use ringlane_reactor::{Instant, Listener, Queue, Reactor, Stream as Socket, Task};
use ringlane_transport::http1::{Hangup, Io};
use ringlane_transport::{Acceptor, Stream};
use tracing::{debug, warn};

use crate::body::{Outgoing, Phase, RequestBody, ResponseBody};
use crate::{Request, Response, TEXT, response};

const BACKLOG: u32 = 128;

/// How long to wait for a port, which a killed process may hold for some milliseconds more.
const RELEASE_WAIT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A connection that has waited this long for its client gives way to a new one.
const EVICTION_IDLE_MIN: Duration = Duration::from_secs(1);

/// Decides whether a new connection from an address is served. The server holds the returned value
/// until the connection ends.
pub type Admission = Rc<dyn Fn(SocketAddr) -> Pin<Box<dyn Future<Output = Option<Box<dyn Any>>>>>>;

/// The limits of a server.
#[derive(Clone)]
#[non_exhaustive]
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
    /// The time for a client to take a response and to send the head of its next request.
    pub idle_timeout: Duration,
    /// The time for a request's body and its handler. Then the handler is cancelled, with 503.
    pub request_timeout: Duration,
    /// The time for a streamed response to produce a piece, and for its client to take that.
    pub stream_timeout: Duration,
    /// Whether a connection serves more than one request.
    pub keep_alive: bool,
    /// Where connections and handlers run.
    pub queue: Queue,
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
            request_timeout: Duration::from_secs(60),
            stream_timeout: Duration::from_secs(300),
            keep_alive: true,
            queue: Queue::Background,
        }
    }
}

/// The client of a request. The server puts it into the request's extensions.
#[derive(Clone, Debug)]
#[non_exhaustive]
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
    let mut reserved = when_released(reactor, || reactor.reserve(address)).await?;
    if let Some(ip) = second
        && let Err(error) = when_released(reactor, || reserved.extend_to(ip)).await
    {
        let first = reserved.address();
        let second = SocketAddr::new(ip, first.port());
        warn!("cannot listen on {second}: {error}; free that port, or give clients {first}");
    }
    Ok((reactor.listen(&reserved, BACKLOG)?, reserved.address()))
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

/// Serves requests forever. Dropping the future closes the listener and all connections. A handler
/// runs to its end even if its client disconnects.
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
    phase: Rc<Cell<Phase>>,
    _task: Task<()>,
}

impl Server {
    async fn accept(self: Rc<Self>, listener: Listener) {
        let mut connections = Vec::<Connection>::new();
        loop {
            let Ok(socket) = listener.accept().await else {
                self.reactor.sleep(RETRY_PAUSE).await;
                continue;
            };
            let now = self.reactor.now();
            connections.retain(|connection| connection.phase.get() != Phase::Closed);
            if connections.len() >= self.config.connections_max {
                let Some(index) = longest_idle(&connections, now) else {
                    socket.shutdown();
                    continue;
                };
                connections.swap_remove(index);
            }
            let phase = Rc::new(Cell::new(Phase::Accepted(now)));
            let serving = self.clone().serve_socket(socket, phase.clone());
            let task = self.reactor.spawn(self.config.queue, serving);
            connections.push(Connection { phase, _task: task });
        }
    }

    async fn serve_socket(self: Rc<Self>, socket: Socket, phase: Rc<Cell<Phase>>) {
        let permit = match &self.config.admission {
            Some(admit) => admit(socket.peer()).await,
            None => Some(Box::new(()) as Box<dyn Any>),
        };
        if permit.is_none() {
            socket.shutdown();
        } else if let Some((stream, peer)) = self.secure(socket).await {
            let io = Io::new(stream.clone());
            let hangup = io.hangup();
            let service =
                service_fn(|request| self.respond(request, &peer, &phase, hangup.clone()));
            let connection = http1::Builder::new()
                .auto_date_header(false)
                .header_read_timeout(None)
                .title_case_headers(true)
                .half_close(true)
                .keep_alive(self.config.keep_alive)
                .max_header_size(self.config.head_bytes_max)
                .serve_connection(io, service);
            select(pin!(connection), pin!(self.idle_timeout(&phase))).await;
            stream.close(&self.reactor).await;
        }
        phase.set(Phase::Closed);
    }

    async fn secure(&self, socket: Socket) -> Option<(Stream, Peer)> {
        let address = socket.peer();
        let Some(acceptor) = &self.config.tls else {
            return Some((socket.into(), Peer { address, is_encrypted: false, subject: None }));
        };
        let mut deadline = self.reactor.now() + self.config.idle_timeout;
        let accepted = acceptor.accept(&self.reactor, socket, &mut deadline).await;
        let accepted = accepted.inspect_err(|error| debug!(%address, "HTTPS: {error}")).ok()?;
        Some((accepted.stream, Peer { address, is_encrypted: true, subject: accepted.subject }))
    }

    /// Returns once the connection has been without a request for too long.
    async fn idle_timeout(&self, phase: &Cell<Phase>) {
        loop {
            let now = self.reactor.now();
            let ServerConfig { idle_timeout, stream_timeout, .. } = self.config;
            let deadline = match phase.get() {
                Phase::Accepted(since) | Phase::Responded(since) => since + idle_timeout,
                Phase::Streaming(since) => since + stream_timeout,
                Phase::Receiving(_) | Phase::Handling | Phase::Closed => now + idle_timeout,
            };
            if now >= deadline {
                return;
            }
            self.reactor.sleep_until(deadline.min(now + idle_timeout)).await;
        }
    }

    async fn respond(
        &self,
        mut request: http::Request<Incoming>,
        peer: &Peer,
        phase: &Rc<Cell<Phase>>,
        hangup: Hangup,
    ) -> Result<http::Response<Outgoing>, Abort> {
        phase.set(Phase::Receiving(self.reactor.now()));
        request.extensions_mut().insert(peer.clone());
        let is_withheld = request.headers().contains_key(header::EXPECT);
        let request =
            request.map(|incoming| RequestBody::new(incoming, phase.clone(), is_withheld, hangup));
        let handled = self.reactor.timeout(self.config.request_timeout, (self.handler)(request));
        let response = handled.await.unwrap_or_else(|_| {
            let timed_out = response(StatusCode::SERVICE_UNAVAILABLE, TEXT, "request timed out\n");
            timed_out.map(ResponseBody::Whole)
        });
        phase.set(match response.body() {
            ResponseBody::Whole(_) => Phase::Responded(self.reactor.now()),
            ResponseBody::Stream(_) => Phase::Streaming(self.reactor.now()),
        });
        if response.extensions().get::<Abort>().is_some() {
            return Err(Abort);
        }
        let (phase, reactor) = (phase.clone(), self.reactor.clone());
        Ok(response.map(|body| Outgoing { body, phase, reactor }))
    }
}

/// Returns the connection to close at the limit. Clients that never complete a request must not
/// keep others out: a supervisor kills a broker whose liveness probe is refused.
fn longest_idle(connections: &[Connection], now: Instant) -> Option<usize> {
    let idle = connections.iter().enumerate().filter_map(|(index, connection)| {
        let (has_request, since) = match connection.phase.get() {
            Phase::Accepted(since) | Phase::Responded(since) => (false, since),
            Phase::Receiving(since) => (true, since),
            Phase::Handling | Phase::Streaming(_) | Phase::Closed => return None,
        };
        (since + EVICTION_IDLE_MIN <= now).then_some((has_request, since, index))
    });
    idle.min().map(|(.., index)| index)
}
