//! Sends requests over pooled connections. Redirects are not followed, so credentials go only to
//! the host that the caller named.

mod download;

use std::cell::RefCell;
use std::io::ErrorKind;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
pub use download::Download;
use download::Link;
use http::uri::Authority;
use http::{HeaderValue, Method, Uri, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use ringlane_properties::Properties;
use ringlane_reactor::{Instant, Queue, Reactor, Stream as Socket, Task};
use ringlane_transport::http1::{Io, read_body};
use ringlane_transport::proxy::Proxy;
use ringlane_transport::{Dialer, SecurityProtocol, Stream, TlsContext, tcp};

use crate::progress::{Meter, Watchdog};
use crate::{Request, Response};

/// The longest time between two checks of an exchange's progress.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The limits of a client.
#[derive(Clone)]
pub struct ClientConfig {
    /// The keys for `https:` URLs. Without them, the system's CAs are trusted.
    pub tls: Option<TlsContext>,
    /// The time for each of the name lookup, the TCP handshake and the TLS handshake.
    pub connect_timeout: Duration,
    /// The time for a whole exchange, unless `stall_timeout` is set.
    pub request_timeout: Duration,
    /// Lets an exchange take any time, but fails it after this long without progress.
    pub stall_timeout: Option<Duration>,
    /// Carries the requests to all hosts that it applies to.
    pub proxy: Option<Proxy>,
    /// The longest response body.
    pub body_bytes_max: usize,
    /// Connections kept for later requests, to all hosts together. Downloads keep as many again.
    pub idle_connections_max: usize,
    /// A connection that has been idle for longer is not used again.
    pub idle_timeout: Duration,
    /// Where connections run.
    pub queue: Queue,
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self {
            tls: None,
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(60),
            stall_timeout: None,
            proxy: None,
            body_bytes_max: 64 << 20,
            idle_connections_max: 8,
            idle_timeout: Duration::from_secs(15),
            queue: Queue::Background,
        }
    }
}

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The caller's URL is unusable.
    #[error("invalid URL: {0}")]
    Url(String),
    /// No connection came about.
    #[error("cannot connect: {0}")]
    Connect(#[from] ringlane_transport::Error),
    /// The connection broke, or the server violated the protocol. It may have acted on the request.
    #[error("HTTP exchange failed: {0}")]
    Exchange(String),
    /// The server was too slow. It may have acted on the request.
    #[error("the HTTP request timed out after {0:?}")]
    TimedOut(Duration),
    /// No bytes moved for [`ClientConfig::stall_timeout`]. The server may have acted on the
    /// request.
    #[error("the HTTP request timed out after {0:?} without progress")]
    Stalled(Duration),
    /// The server sent more than [`ClientConfig::body_bytes_max`].
    #[error("the HTTP response exceeds {0} bytes")]
    BodyTooLarge(usize),
}

impl Error {
    /// Whether another attempt may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            // A proxy or the host's firewall has refused the connection.
            Self::Connect(ringlane_transport::Error::Io(error)) => {
                error.kind() != ErrorKind::PermissionDenied
            }
            _ => matches!(self, Self::Exchange(_) | Self::TimedOut(_) | Self::Stalled(_)),
        }
    }

    fn exchange(error: hyper::Error) -> Self {
        let cause = std::error::Error::source(&error);
        Self::Exchange(cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")))
    }
}

/// An HTTP client for one shard. Clones share its connections.
#[derive(Clone)]
pub struct Client(Rc<Pool>);

struct Pool {
    reactor: Reactor,
    config: ClientConfig,
    tls: RefCell<Option<Dialer>>,
    /// With the time of their last use, oldest first.
    idle: RefCell<Vec<(Instant, Connection)>>,
    /// Likewise for downloads.
    idle_links: RefCell<Vec<(Instant, Link)>>,
}

struct Connection {
    origin: Origin,
    sender: SendRequest<Full<Bytes>>,
    meter: Meter,
    _task: Task<()>,
}

#[derive(Clone, PartialEq, Eq)]
struct Origin {
    has_tls: bool,
    authority: Authority,
}

impl Client {
    /// Creates a client, which connects when it is used.
    pub fn new(reactor: &Reactor, config: ClientConfig) -> Self {
        let tls = RefCell::new(config.tls.clone().map(|tls| Dialer::default().with_tls(tls)));
        let (idle, idle_links) = Default::default();
        Self(Rc::new(Pool { reactor: reactor.clone(), config, tls, idle, idle_links }))
    }

    /// Sends `request`, whose URI is absolute. Concurrent requests each use a connection, and
    /// cancelling one closes its connection. An idempotent request that fails on a pooled
    /// connection is repeated on a new one, because the server may just have closed it.
    ///
    /// # Errors
    /// If no complete response arrives. No HTTP status is an error.
    #[inline(never)]
    pub fn send(&self, request: Request) -> Pin<Box<dyn Future<Output = Result<Response, Error>>>> {
        let pool = self.0.clone();
        Box::pin(async move {
            if pool.config.stall_timeout.is_some() {
                return pool.send(request).await;
            }
            let timeout = pool.config.request_timeout;
            let response = pool.reactor.timeout(timeout, pool.send(request)).await;
            response.unwrap_or(Err(Error::TimedOut(timeout)))
        })
    }
}

impl Pool {
    async fn send(&self, mut request: Request) -> Result<Response, Error> {
        let origin = Origin::of(request.uri())?;
        let forwarder = self.proxy(&origin).filter(|_| !origin.has_tls);
        address(&mut request, &origin, forwarder).map_err(|error| Error::Url(error.to_string()))?;
        let body_bytes = request.body().len();
        if let Some(mut connection) = self.take_idle(&origin) {
            let meter = connection.meter.clone();
            let exchange = async {
                connection.sender.ready().await.ok()?;
                match connection.sender.send_request(request.clone().map(Full::new)).await {
                    Ok(response) => Some(self.finish(connection, response).await),
                    Err(_) if request.method().is_idempotent() => None,
                    Err(error) => Some(Err(Error::exchange(error))),
                }
            };
            if let Some(result) = self.watch(&meter, body_bytes, exchange).await? {
                return result;
            }
        }
        let timeout = self.config.stall_timeout.unwrap_or(self.config.request_timeout);
        let connected = self.reactor.timeout(timeout, self.connect(origin)).await;
        let mut connection = connected.unwrap_or(Err(Error::TimedOut(timeout)))?;
        let meter = connection.meter.clone();
        let exchange = async {
            let response = connection.sender.send_request(request.map(Full::new)).await;
            self.finish(connection, response.map_err(Error::exchange)?).await
        };
        self.watch(&meter, body_bytes, exchange).await?
    }

    /// Awaits `exchange` for as long as its connection makes progress.
    async fn watch<T>(
        &self,
        meter: &Meter,
        body_bytes: usize,
        exchange: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let Some(timeout) = self.config.stall_timeout else { return Ok(exchange.await) };
        let mut watchdog = Watchdog::new(self.reactor.now(), meter.sample(), body_bytes);
        let (mut exchange, interval) = (pin!(exchange), CHECK_INTERVAL_MAX.min(timeout / 4));
        loop {
            if let Ok(result) = self.reactor.timeout(interval, exchange.as_mut()).await {
                return Ok(result);
            }
            if !watchdog.check(self.reactor.now(), meter.sample(), timeout) {
                return Err(Error::Stalled(timeout));
            }
        }
    }

    fn proxy(&self, origin: &Origin) -> Option<&Proxy> {
        self.config.proxy.as_ref().filter(|proxy| proxy.applies_to(origin.host(), origin.port()))
    }

    /// Reads the body, and returns the connection to the pool.
    async fn finish(
        &self,
        connection: Connection,
        response: http::Response<Incoming>,
    ) -> Result<Response, Error> {
        let (head, mut incoming) = response.into_parts();
        let bytes_max = self.config.body_bytes_max;
        let body = read_body(&mut incoming, bytes_max).await.map_err(Error::exchange)?;
        let body = body.ok_or(Error::BodyTooLarge(bytes_max))?;
        let mut idle = self.idle.borrow_mut();
        idle.push((self.reactor.now(), connection));
        if idle.len() > self.config.idle_connections_max {
            idle.remove(0);
        }
        Ok(Response::from_parts(head, body))
    }

    fn take_idle(&self, origin: &Origin) -> Option<Connection> {
        let (mut idle, now) = (self.idle.borrow_mut(), self.reactor.now());
        idle.retain(|(since, it)| {
            now - *since < self.config.idle_timeout && !it.sender.is_closed()
        });
        let index = idle.iter().rposition(|(_, connection)| connection.origin == *origin)?;
        Some(idle.remove(index).1)
    }

    async fn dial(&self, origin: &Origin) -> Result<(Socket, Stream), Error> {
        let dialer = if origin.has_tls { self.tls_dialer().await? } else { Dialer::default() };
        let (reactor, timeout) = (&self.reactor, self.config.connect_timeout);
        let (host, port) = (origin.host(), origin.port());
        let socket = match self.proxy(origin) {
            Some(proxy) if origin.has_tls => proxy.tunnel(reactor, host, port, timeout).await,
            Some(proxy) => proxy.connect(reactor, timeout).await,
            None => tcp::connect(reactor, host, port, timeout, timeout).await,
        };
        let socket = socket.map_err(ringlane_transport::Error::from)?;
        Ok((socket.clone(), dialer.secure(reactor, socket, host, timeout).await?))
    }

    async fn connect(&self, origin: Origin) -> Result<Connection, Error> {
        let (socket, stream) = self.dial(&origin).await?;
        let io = Io::new(stream);
        let meter = Meter { socket, traffic: io.traffic() };
        let (sender, driver) = http1::handshake(io).await.map_err(Error::exchange)?;
        // hyper passes a connection's error on to the request that it affects.
        let task = self.reactor.spawn(self.config.queue, async move { drop(driver.await) });
        Ok(Connection { origin, sender, meter, _task: task })
    }

    async fn tls_dialer(&self) -> Result<Dialer, Error> {
        if let Some(dialer) = self.tls.borrow().clone() {
            return Ok(dialer);
        }
        let defaults = Properties::default();
        let dialer = Dialer::load(&self.reactor, SecurityProtocol::Ssl, &defaults).await?;
        self.tls.replace(Some(dialer.clone()));
        Ok(dialer)
    }
}

impl Origin {
    fn host(&self) -> &str {
        self.authority.host().trim_matches(['[', ']'])
    }

    fn port(&self) -> u16 {
        self.authority.port_u16().unwrap_or(if self.has_tls { 443 } else { 80 })
    }

    /// The error omits the URL, whose query may hold a signature.
    fn of(uri: &Uri) -> Result<Self, Error> {
        // `Authority` reports an invalid port as none.
        let is_usable = |it: &&Authority| {
            !it.as_str().contains('@') && (it.as_str() == it.host() || it.port().is_some())
        };
        match (uri.scheme_str(), uri.authority().filter(is_usable)) {
            (Some(scheme @ ("http" | "https")), Some(authority)) => {
                Ok(Self { has_tls: scheme == "https", authority: authority.clone() })
            }
            _ => Err(Error::Url("expected http://HOST[:PORT] or https://HOST[:PORT]".into())),
        }
    }
}

/// Moves the authority into the Host header. Only a proxy that forwards the request gets the
/// absolute URL (RFC 9112, section 3.2).
fn address(request: &mut Request, origin: &Origin, forwarder: Option<&Proxy>) -> http::Result<()> {
    if forwarder.is_none() {
        let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
        *request.uri_mut() = format!("{}{query}", request.uri().path()).parse()?;
    }
    if let Some(login) = forwarder.and_then(Proxy::authorization) {
        let login = HeaderValue::from_str(login.expose())?;
        request.headers_mut().insert(header::PROXY_AUTHORIZATION, login);
    }
    let host = HeaderValue::from_str(origin.authority.as_str())?;
    request.headers_mut().entry(header::HOST).or_insert(host);
    // hyper omits the length of an empty body, and some servers then respond with 411.
    if matches!(*request.method(), Method::POST | Method::PUT) {
        let len = request.body().len();
        request.headers_mut().entry(header::CONTENT_LENGTH).or_insert(len.into());
    }
    Ok(())
}
