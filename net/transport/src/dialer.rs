//! Opens connections: TCP, then TLS and a SASL login as the security protocol requires.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_properties::{Properties, Secret};
use ringlane_reactor::{AddressBook, Instant, LocalFuture, Reactor, Stream as Socket};
use ringlane_sasl::scram::Hash;

use crate::credentials::Credentials;
use crate::error::Error;
use crate::login;
use crate::protocol::SecurityProtocol;
use crate::stores::TlsSource;
use crate::stream::Stream;
use crate::tls::{self, TlsContext, TlsRole};

/// A client's security settings, ready for use on one shard. The default is plaintext. Clones are
/// cheap and share their state.
#[derive(Clone, Default)]
pub struct Dialer {
    tls: Option<Rc<RefCell<TlsContext>>>,
    credentials: Option<Rc<Credentials>>,
    routes: Rc<[(String, u16, SocketAddr)]>,
    client_id: Option<Rc<str>>,
    connector: Option<Connector>,
    address_book: Option<AddressBook>,
    receive_buffer_bytes: Option<usize>,
}

/// Returns a connection to a host and a port that is ready for requests.
pub type Connector = Rc<dyn Fn(&str, u16) -> LocalFuture<'static, Result<Stream, Error>>>;

impl Dialer {
    /// Loads Kafka's client properties: `security.protocol`, `ssl.*` and `sasl.*`.
    ///
    /// # Errors
    /// [`Error::Settings`] names the setting at fault.
    pub async fn for_client(reactor: &Reactor, properties: &Properties) -> Result<Self, Error> {
        let key = "security.protocol";
        let protocol = properties.non_empty(key).map(str::parse::<SecurityProtocol>).transpose();
        let protocol = protocol.map_err(|problem| properties.error(key, problem))?;
        Self::load(reactor, protocol.unwrap_or_default(), properties).await
    }

    /// Like [`Dialer::for_client`], with the given protocol.
    ///
    /// # Errors
    /// [`Error::Settings`] names the setting at fault.
    #[inline(never)]
    pub fn load<'a>(
        reactor: &'a Reactor,
        protocol: SecurityProtocol,
        properties: &'a Properties,
    ) -> LocalFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let mut dialer = Self::default();
            if protocol.has_tls() {
                let source = TlsSource::read(reactor, properties).await?;
                dialer =
                    dialer.with_tls(TlsContext::build(reactor, source, TlsRole::Client).await?);
            }
            if protocol.has_sasl() {
                dialer = dialer.with_sasl(reactor, properties).await?;
            }
            Ok(dialer)
        })
    }

    /// Adds TLS.
    #[must_use]
    pub fn with_tls(self, context: TlsContext) -> Self {
        Self { tls: Some(Rc::new(RefCell::new(context))), ..self }
    }

    /// Adds a login with the `sasl.*` settings of `properties`.
    ///
    /// # Errors
    /// [`Error::Settings`] names the setting at fault.
    #[inline(never)]
    pub fn with_sasl<'a>(
        self,
        reactor: &'a Reactor,
        properties: &'a Properties,
    ) -> LocalFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let credentials = Box::pin(Credentials::load(reactor, properties)).await;
            let credentials = credentials.map_err(|error| Error::Settings(error.to_string()))?;
            Ok(Self { credentials: Some(Rc::new(credentials)), ..self })
        })
    }

    /// Adds a login with SCRAM or, without a hash, with PLAIN.
    #[must_use]
    pub fn with_password(self, scram: Option<Hash>, user: &str, password: &str) -> Self {
        Self { credentials: Some(Rc::new(Credentials::password(scram, user, password))), ..self }
    }

    /// Adds a login with an OAuth access token, which is never renewed.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        Self { credentials: Some(Rc::new(Credentials::Token(Secret::new(token)))), ..self }
    }

    /// Sets the client id in the requests of a login.
    #[must_use]
    pub fn with_client_id(self, client_id: &str) -> Self {
        Self { client_id: Some(client_id.into()), ..self }
    }

    /// Sends connections for `host` and `port` to `address`. TLS still checks the name `host`.
    #[must_use]
    pub fn with_route(self, host: &str, port: u16, address: SocketAddr) -> Self {
        let routes = self.routes.iter().cloned().chain([(host.to_owned(), port, address)]);
        Self { routes: routes.collect(), ..self }
    }

    /// Looks names up through `book`.
    #[must_use]
    pub fn with_address_book(self, book: AddressBook) -> Self {
        Self { address_book: Some(book), ..self }
    }

    /// Sets the size of each socket's receive buffer. `None` leaves it to the kernel.
    #[must_use]
    pub fn with_receive_buffer(self, bytes: Option<usize>) -> Self {
        Self { receive_buffer_bytes: bytes, ..self }
    }

    /// Leaves a Kafka client's connections to `connector`, in place of all other settings.
    #[must_use]
    pub fn with_connector(self, connector: Connector) -> Self {
        Self { connector: Some(connector), ..self }
    }

    /// Returns what [`Dialer::with_connector`] has set.
    pub fn connector(&self) -> Option<&Connector> {
        self.connector.as_ref()
    }

    /// Returns the route for `host` and `port`, or else looks the name up.
    ///
    /// # Errors
    /// As getaddrinfo(3).
    pub async fn resolve(
        &self,
        reactor: &Reactor,
        host: &str,
        port: u16,
    ) -> io::Result<Vec<SocketAddr>> {
        match (self.route(host, port), &self.address_book) {
            (Some(address), _) => Ok(vec![address]),
            (None, Some(book)) => Box::pin(book.resolve(reactor, host, port)).await,
            (None, None) => reactor.resolve(host, port).await,
        }
    }

    /// Tries the addresses of [`Dialer::resolve`] in order, each for `connect_timeout`.
    ///
    /// # Errors
    /// As [`tcp::connect`](crate::tcp::connect).
    pub async fn open_socket(
        &self,
        reactor: &Reactor,
        (host, port): (&str, u16),
        lookup_timeout: Duration,
        connect_timeout: Duration,
    ) -> io::Result<Socket> {
        let lookup = self.resolve(reactor, host, port);
        crate::tcp::connect_after(reactor, lookup, lookup_timeout, connect_timeout).await
    }

    fn route(&self, host: &str, port: u16) -> Option<SocketAddr> {
        self.routes.iter().find(|route| route.0 == host && route.1 == port).map(|route| route.2)
    }

    /// Uses `context` for new connections, if this dialer has TLS.
    pub fn set_context(&self, context: TlsContext) {
        if let Some(tls) = &self.tls {
            tls.replace(context);
        }
    }

    /// The protocol of its connections.
    pub fn protocol(&self) -> SecurityProtocol {
        match (&self.tls, &self.credentials) {
            (None, None) => SecurityProtocol::Plaintext,
            (Some(_), None) => SecurityProtocol::Ssl,
            (None, Some(_)) => SecurityProtocol::SaslPlaintext,
            (Some(_), Some(_)) => SecurityProtocol::SaslSsl,
        }
    }

    /// Returns the names that a broker's usual rules give to this client: those of its SASL login,
    /// or else the subject and the common name of its certificate. Kafka has no API that tells.
    ///
    /// # Errors
    /// No OAuth token can be had.
    #[inline(never)]
    pub fn likely_users<'a>(
        &'a self,
        reactor: &'a Reactor,
    ) -> LocalFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            if let Some(credentials) = &self.credentials {
                return credentials.likely_users(reactor).await.map_err(io::Error::other);
            }
            let tls = self.tls.as_ref();
            let subject = tls.and_then(|tls| Some(tls.borrow().certificate()?.subject.clone()));
            let mut parts = subject.iter().flat_map(|subject| subject.split(','));
            let common_name = parts.find_map(|part| Some(part.strip_prefix("CN=")?.to_owned()));
            Ok(subject.into_iter().chain(common_name).collect())
        })
    }

    /// Connects to the first address of `host` that responds, and secures the connection.
    /// `timeout` applies to each step.
    ///
    /// # Errors
    /// As getaddrinfo(3), connect(2) and [`Dialer::secure`].
    #[inline(never)]
    pub fn connect<'a>(
        &'a self,
        reactor: &'a Reactor,
        host: &'a str,
        port: u16,
        timeout: Duration,
    ) -> LocalFuture<'a, Result<Stream, Error>> {
        Box::pin(async move {
            let socket = self.open_socket(reactor, (host, port), timeout, timeout).await?;
            self.secure(reactor, socket, host, timeout).await
        })
    }

    /// Performs the TLS handshake and the login on a new `socket` to `host`.
    ///
    /// # Errors
    /// [`Error::Tls`] and [`Error::Login`] are rejections. After [`Error::Io`] a retry may succeed.
    #[inline(never)]
    pub fn secure<'a>(
        &'a self,
        reactor: &'a Reactor,
        socket: Socket,
        host: &'a str,
        timeout: Duration,
    ) -> LocalFuture<'a, Result<Stream, Error>> {
        Box::pin(async move {
            if let Some(book) = &self.address_book {
                book.note_reached(host, socket.peer().ip());
            }
            socket.set_buffer_sizes(None, self.receive_buffer_bytes)?;
            if !self.protocol().is_secured() {
                return Ok(socket.into());
            }
            let deadline = reactor.now() + timeout;
            let secure = Box::pin(async {
                let context = self.tls.as_ref().map(|tls| tls.borrow().clone());
                let mut stream = match context {
                    Some(context) => {
                        tls::connect(reactor, &context, socket, host, deadline).await?
                    }
                    None => socket.into(),
                };
                let exchange = async |request| login::round_trip(&stream, request).await;
                stream.reauthenticate_at = self.log_in(reactor, host, exchange).await?;
                Ok(stream)
            });
            crate::tcp::within(reactor, timeout, "authentication", secure).await
        })
    }

    /// Connects like [`Dialer::connect`], and sends a `request` after which the broker serves
    /// another principal. So the login is never renewed. Returns the response without its length.
    ///
    /// # Errors
    /// As [`Dialer::connect`].
    #[inline(never)]
    pub fn connect_for<'a>(
        &'a self,
        reactor: &'a Reactor,
        (host, port): (&'a str, u16),
        timeout: Duration,
        request: Vec<Bytes>,
    ) -> LocalFuture<'a, Result<(Stream, Bytes), Error>> {
        Box::pin(async move {
            let mut stream = self.connect(reactor, host, port, timeout).await?;
            stream.reauthenticate_at = None;
            let exchange = login::round_trip(&stream, request);
            let response = crate::tcp::within(reactor, timeout, "the handshake", exchange).await?;
            Ok((stream, response))
        })
    }

    /// Logs in on an open connection to `host`, which renews its session (KIP-368). Returns when
    /// to do so again. No other request may be sent meanwhile.
    ///
    /// `exchange` sends a request frame and returns the response frame without its length. Both
    /// have [`crate::LOGIN_CORRELATION_ID`].
    ///
    /// # Errors
    /// As [`Dialer::secure`].
    pub async fn log_in(
        &self,
        reactor: &Reactor,
        host: &str,
        exchange: impl AsyncFnMut(Vec<Bytes>) -> io::Result<Bytes>,
    ) -> Result<Option<Instant>, Error> {
        let Some(credentials) = &self.credentials else { return Ok(None) };
        let client_id = self.client_id.as_deref().unwrap_or("ringlane");
        Box::pin(login::log_in(reactor, credentials, host, client_id, exchange)).await
    }
}
