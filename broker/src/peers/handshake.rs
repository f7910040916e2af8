//! Opens and accepts inter-broker connections: name lookup, TCP, TLS and SASL, then the handshake.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{BrokerId, Endpoint, Lane};
use ringlane_reactor::Reactor;
use ringlane_transport::Dialer;
use ringlane_transport::tcp::within;

use super::hello::{Hello, PREAMBLE, Purpose, VERSIONS, negotiate};
use super::link::Link;
use super::listeners::check_listener;
use crate::security::Session;
use crate::shard::{CONTROLLER_SHARD, Shard};

/// Long enough for a resolver to fall back to its third name server.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// For each address of a name.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// For TLS and SASL together, which may wait for a token endpoint or a KDC.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// Connects to the node at `endpoint`, which must be `expected` if that is given: another broker
/// may have taken over the address.
///
/// # Errors
/// As getaddrinfo(3) and connect(2); `TimedOut`; `PermissionDenied` if the wrong node is there.
pub(crate) async fn connect(
    shard: &Rc<Shard>,
    endpoint: &Endpoint,
    purpose: Purpose,
    expected: Option<BrokerId>,
) -> io::Result<Link> {
    let own = own_hello(shard, purpose).await;
    let mut dialer = shard.transport.dialer(&shard.config, &endpoint.listener)?;
    if matches!(purpose, Purpose::Replication(_)) {
        let bytes = usize::try_from(shard.config.replica_socket_receive_buffer_bytes).ok();
        dialer = dialer.with_receive_buffer(bytes);
    }
    dial(&shard.reactor, &dialer, endpoint, &own, expected).await
}

/// Completes the handshake of a connection whose first frame was `preamble`.
///
/// # Errors
/// `PermissionDenied` if the peer must not talk to this node; `InvalidData`; those of the link.
pub(crate) async fn accept(
    shard: &Rc<Shard>,
    session: &Session,
    preamble: &[u8],
    link: &mut Link,
) -> io::Result<Purpose> {
    let admit = async |purpose| {
        check_listener(shard, session, purpose).await.map_err(rejected)?;
        Ok(own_hello(shard, purpose).await)
    };
    respond(&shard.reactor, preamble, link, admit).await
}

/// Returns this node's identity. The controller's shard learns it before the others do.
async fn own_hello(shard: &Rc<Shard>, purpose: Purpose) -> Hello {
    let describe = move |shard: &Rc<Shard>| {
        let image = shard.controller_if_running().map(|controller| controller.image());
        let cluster_id = image.map(|image| image.cluster_id().to_owned());
        std::future::ready(Hello {
            versions: VERSIONS,
            purpose,
            node: shard.broker(),
            cluster_id: cluster_id.unwrap_or_default(),
        })
    };
    shard.router.call(shard, CONTROLLER_SHARD, describe).await
}

/// Performs a handshake with a controller as a node of `cluster_id` would, and closes the
/// connection.
///
/// # Errors
/// As [`connect`].
pub(crate) async fn try_controller(
    reactor: &Reactor,
    dialer: &Dialer,
    endpoint: &Endpoint,
    expected: Option<BrokerId>,
    cluster_id: &str,
) -> io::Result<()> {
    let purpose = Purpose::Controller(Lane::Control);
    let own = Hello { cluster_id: cluster_id.to_owned(), ..Hello::anonymous(purpose) };
    dial(reactor, dialer, endpoint, &own, expected).await.map(drop)
}

/// Returns whether a handshake failed at a process that listens, not for want of one.
pub(crate) fn is_rejection(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    let rejections = [
        Kind::PermissionDenied,
        Kind::InvalidData,
        Kind::UnexpectedEof,
        Kind::ConnectionReset,
        Kind::BrokenPipe,
    ];
    rejections.contains(&error.kind())
}

/// Like [`connect`], for a caller that introduces itself as `own`.
pub(super) async fn dial(
    reactor: &Reactor,
    dialer: &Dialer,
    endpoint: &Endpoint,
    own: &Hello,
    expected: Option<BrokerId>,
) -> io::Result<Link> {
    let Endpoint { host, port, .. } = endpoint;
    let socket =
        dialer.open_socket(reactor, (host, *port), LOOKUP_TIMEOUT, CONNECT_TIMEOUT).await?;
    let stream = dialer.secure(reactor, socket, host, LOGIN_TIMEOUT).await?;
    let mut link = Link::new(stream);
    let handshake = async move {
        link.send(&[PREAMBLE.into()]).await?;
        link.send(&[own.encode()]).await?;
        let response = link.next().await.map_err(explain_close)?;
        let peer = Hello::decode(&response).ok_or_else(malformed)?;
        let version = negotiate(own, &peer).map_err(rejected)?;
        if let Some(BrokerId(expected)) = expected.filter(|expected| *expected != peer.node) {
            let found = peer.node.0;
            return Err(rejected(format!(
                "expected node {expected} at that address, but found node {found}"
            )));
        }
        link.upgrade(reactor, version);
        Ok(link)
    };
    within(reactor, HANDSHAKE_TIMEOUT, "the handshake", handshake).await
}

/// The accepting side of [`dial`]. `own` may reject the purpose.
pub(super) async fn respond(
    reactor: &Reactor,
    preamble: &[u8],
    link: &mut Link,
    own: impl AsyncFnOnce(Purpose) -> io::Result<Hello>,
) -> io::Result<Purpose> {
    if preamble != PREAMBLE {
        return Err(malformed());
    }
    let request = within(reactor, HANDSHAKE_TIMEOUT, "the handshake", link.next()).await?;
    let peer = Hello::decode(&request).ok_or_else(malformed)?;
    let own = own(peer.purpose).await?;
    // A peer that is rejected gets the response, too, so that it can report the cause.
    link.send(&[own.encode()]).await?;
    link.upgrade(reactor, negotiate(&own, &peer).map_err(rejected)?);
    Ok(peer.purpose)
}

fn explain_close(error: io::Error) -> io::Error {
    if !matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset) {
        return error;
    }
    let hint =
        "if it is running, its log gives the reason; check the security protocol and super.users";
    io::Error::new(
        error.kind(),
        format!("the peer closed the connection during the handshake: {hint}"),
    )
}

fn rejected(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason)
}

fn malformed() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "the peer sent no valid inter-broker handshake: it is no broker, or its release is older \
         than 0.8.0",
    )
}
