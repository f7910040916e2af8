//! Sends requests over pooled connections. Redirects are not followed, so credentials go only to
//! the host that the caller named.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderValue, Method, Uri, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use ringlane_reactor::{Instant, Queue, Reactor, Task};
use ringlane_transport::{Dialer, Properties, SecurityProtocol, TlsContext};

use crate::io::Io;
use crate::{Request, Response, body};

/// The limits of a client.
#[derive(Clone)]
#[non_exhaustive]
pub struct ClientConfig {
    /// The keys for `https:` URLs. Without them, the system's CAs are trusted.
    pub tls: Option<TlsContext>,
    /// The time for each of the name lookup, the TCP handshake and the TLS handshake.
    pub connect_timeout: Duration,
    /// The time for a whole exchange.
    pub request_timeout: Duration,
    /// The longest response body.
    pub body_bytes_max: usize,
    /// Connections kept for later requests, to all hosts together.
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
            body_bytes_max: 64 << 20,
            idle_connections_max: 8,
            idle_timeout: Duration::from_secs(15),
            queue: Queue::Background,
        }
    }
}

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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
    /// The server sent more than [`ClientConfig::body_bytes_max`].
    #[error("the HTTP response exceeds {0} bytes")]
    BodyTooLarge(usize),
}

impl Error {
    /// Whether another attempt may succeed.
    pub fn is_transient(&self) -> bool {
        use ringlane_transport::Error::Io;
        matches!(self, Self::Connect(Io(_)) | Self::Exchange(_) | Self::TimedOut(_))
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
}

struct Connection {
    origin: Origin,
    sender: SendRequest<Full<Bytes>>,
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
        Self(Rc::new(Pool { reactor: reactor.clone(), config, tls, idle: RefCell::default() }))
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
            let timeout = pool.config.request_timeout;
            let response = pool.reactor.timeout(timeout, pool.send(request)).await;
            response.unwrap_or(Err(Error::TimedOut(timeout)))
        })
    }
}

impl Pool {
    async fn send(&self, mut request: Request) -> Result<Response, Error> {
        let origin = Origin::of(request.uri())?;
        to_origin_form(&mut request, &origin).map_err(|error| Error::Url(error.to_string()))?;
        if let Some(mut connection) = self.take_idle(&origin)
            && connection.sender.ready().await.is_ok()
        {
            match connection.sender.send_request(request.clone().map(Full::new)).await {
                Ok(response) => return self.finish(connection, response).await,
                Err(_) if request.method().is_idempotent() => {}
                Err(error) => return Err(Error::exchange(error)),
            }
        }
        let mut connection = self.connect(origin).await?;
        let response = connection.sender.send_request(request.map(Full::new)).await;
        self.finish(connection, response.map_err(Error::exchange)?).await
    }

    /// Reads the body, and returns the connection to the pool.
    async fn finish(
        &self,
        connection: Connection,
        response: http::Response<Incoming>,
    ) -> Result<Response, Error> {
        let (head, mut incoming) = response.into_parts();
        let bytes_max = self.config.body_bytes_max;
        let body = body::read(&mut incoming, bytes_max).await.map_err(Error::exchange)?;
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

    async fn connect(&self, origin: Origin) -> Result<Connection, Error> {
        let dialer = if origin.has_tls { self.tls_dialer().await? } else { Dialer::default() };
        let host = origin.authority.host().trim_matches(['[', ']']);
        let port = origin.authority.port_u16().unwrap_or(if origin.has_tls { 443 } else { 80 });
        let stream = dialer.connect(&self.reactor, host, port, self.config.connect_timeout).await?;
        let (sender, driver) = http1::handshake(Io::new(stream)).await.map_err(Error::exchange)?;
        // hyper passes a connection's error on to the request that it affects.
        let task = self.reactor.spawn(self.config.queue, async move { drop(driver.await) });
        Ok(Connection { origin, sender, _task: task })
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

/// Moves the authority into the Host header (RFC 9112, section 3.2.1).
fn to_origin_form(request: &mut Request, origin: &Origin) -> http::Result<()> {
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    *request.uri_mut() = format!("{}{query}", request.uri().path()).parse()?;
    let host = HeaderValue::from_str(origin.authority.as_str())?;
    request.headers_mut().entry(header::HOST).or_insert(host);
    // hyper omits the length of an empty body, and some servers then respond with 411.
    if matches!(*request.method(), Method::POST | Method::PUT) {
        let len = request.body().len();
        request.headers_mut().entry(header::CONTENT_LENGTH).or_insert(len.into());
    }
    Ok(())
}
