//! The TLS handshake of a new connection, and its limits until it has logged in.

use std::io::ErrorKind;
use std::time::Duration;

use ringlane_reactor::{Instant, Stream as Socket};
use ringlane_transport::{Accepted, Acceptor, Error, Stream};
use tracing::{debug, info};

use crate::apis::Peer;
use crate::security::{Principal, Session};
use crate::shard::Shard;

pub(super) const LOGIN_TIMEOUT: &str = "ringlane.security.login.timeout.ms";
const LOGIN_TIMEOUT_MS: u32 = 10_000;
const LOGIN_FRAME_BYTES: usize = 512 << 10;

/// The mechanism of a session that a client certificate established.
const SSL: &str = "SSL";

/// What a connection may use before it has authenticated.
#[derive(Clone, Copy)]
pub(super) struct LoginLimits {
    pub(super) deadline: Instant,
    pub(super) frame_bytes: usize,
}

impl LoginLimits {
    /// The limits of a connection that `listener` has just accepted.
    pub(super) fn new(shard: &Shard, listener: &str) -> Self {
        let security = &shard.config.security;
        let number = |key: &str| -> Option<u32> {
            let own = format!("listener.name.{}.{key}", listener.to_ascii_lowercase());
            security.non_empty(&own).or(security.get(key))?.parse().ok()
        };
        let timeout_ms = number(LOGIN_TIMEOUT).unwrap_or(LOGIN_TIMEOUT_MS);
        let frame_bytes = number("sasl.server.max.receive.size");
        Self {
            deadline: shard.reactor.now() + Duration::from_millis(timeout_ms.into()),
            frame_bytes: frame_bytes.map_or(LOGIN_FRAME_BYTES, |bytes| bytes as usize),
        }
    }
}

/// Performs the TLS handshake, and gives `peer` the principal of its certificate. `received` has
/// the bytes that have been read from `socket` already.
pub(super) async fn accept_tls(
    shard: &Shard,
    socket: Socket,
    received: Vec<u8>,
    peer: &Peer,
    limits: &mut LoginLimits,
) -> Option<Stream> {
    let (reactor, session) = (&shard.reactor, peer.session());
    let acceptor = shard.transport.acceptor(&session.listener)?;
    let reason = match acceptor.accept_with(reactor, socket, received, &mut limits.deadline).await {
        Ok(accepted) => match identify(shard, &acceptor, &accepted, peer) {
            Ok(()) => return Some(accepted.stream),
            Err(reason) => reason,
        },
        Err(Error::Io(error)) if error.kind() == ErrorKind::TimedOut => {
            format!("TLS handshake failed: not complete within {LOGIN_TIMEOUT}")
        }
        // Health checks connect and leave.
        Err(Error::Io(error)) => {
            debug!(peer = %peer.address, "connection ended during the TLS handshake: {error}");
            return None;
        }
        Err(error) => error.to_string(),
    };
    shard.metrics.tls_handshake_failures.increment();
    shard.audit.login_failed(&session, SSL, None, &reason);
    // Names in a certificate may contain line breaks.
    let reason = reason.replace(char::is_control, " ");
    info!(peer = %peer.address, listener = &*session.listener, "connection closed: {reason}");
    None
}

fn identify(
    shard: &Shard,
    acceptor: &Acceptor,
    accepted: &Accepted,
    peer: &Peer,
) -> Result<(), String> {
    let anonymous = peer.session();
    let has_sasl = shard.config.security_protocol(&anonymous.listener).has_sasl();
    if let Some(subject) = accepted.subject.as_ref().filter(|_| !has_sasl) {
        let user = acceptor.context().user_of(subject).ok_or_else(|| {
            format!("no rule of ssl.principal.mapping.rules maps the subject {subject:?} to a user")
        })?;
        let principal = Principal::user(&user);
        let session = Session { principal, mechanism: Some(SSL), ..(*anonymous).clone() };
        shard.audit.login(&session);
        peer.set_session(session);
    }
    shard.metrics.tls_handshakes.increment();
    Ok(())
}
