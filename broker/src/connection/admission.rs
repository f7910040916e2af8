//! The TLS handshake of a new connection, and its limits until it has logged in.

use std::io::ErrorKind;
use std::time::Duration;

use ringlane_reactor::{Either, Instant, Stream as Socket, race};
use ringlane_transport::{Accepted, Acceptor, Error, Stream};
use tracing::{debug, info};

use super::logins::{EVICTED, PendingLogin};
use crate::apis::Peer;
use crate::security::{Proof, Session, certificates};
use crate::shard::Shard;

pub(super) const LOGIN_TIMEOUT: &str = "ringlane.security.login.timeout.ms";
const LOGIN_FRAME_BYTES: usize = 512 << 10;

/// The mechanism of a session that a client certificate established.
const SSL: &str = "SSL";

/// What a connection may use before it has authenticated.
#[derive(Clone, Copy)]
pub(super) struct LoginLimits {
    /// Only if [`LOGIN_TIMEOUT`] is set.
    pub(super) deadline: Option<Instant>,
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
        let timeout_ms = number(LOGIN_TIMEOUT);
        let frame_bytes = number("sasl.server.max.receive.size");
        Self {
            deadline: timeout_ms.map(|ms| shard.reactor.now() + Duration::from_millis(ms.into())),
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
    pending: &mut PendingLogin,
) -> Option<Stream> {
    let (reactor, session) = (&shard.reactor, peer.session());
    let acceptor = shard.transport.acceptor(&session.listener)?;
    let mut deadline = limits.deadline.unwrap_or_else(|| reactor.now() + idle_max(shard));
    let handshake = acceptor.accept_with(reactor, socket, received, &mut deadline);
    let Either::First(accepted) = race(handshake, &mut pending.evicted).await else {
        shard.metrics.connections_refused.increment();
        info!(peer = %peer.address, "connection closed: {EVICTED}");
        return None;
    };
    limits.deadline = limits.deadline.and(Some(deadline));
    let reason = match accepted {
        Ok(accepted) => match identify(shard, &acceptor, &accepted, peer) {
            Ok(()) => return Some(accepted.stream),
            Err(reason) => reason,
        },
        Err(Error::Io(error)) if error.kind() == ErrorKind::TimedOut => {
            let setting = limits.deadline.map_or("connections.max.idle.ms", |_| LOGIN_TIMEOUT);
            format!("TLS handshake failed: not complete within {setting}")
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

/// Returns `connections.max.idle.ms`, or a year if that sets no limit.
fn idle_max(shard: &Shard) -> Duration {
    const YEAR_MS: u64 = 365 * 86_400_000;
    let idle_ms = u64::try_from(shard.config.connections_max_idle_ms).unwrap_or(YEAR_MS);
    Duration::from_millis(idle_ms.min(YEAR_MS))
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
        let principal = certificates::principal_of(&shard.config, &acceptor.context(), subject);
        let principal = principal.map_err(|problem| problem.to_string())?;
        let session = Session { principal, mechanism: Some(SSL), ..(*anonymous).clone() };
        shard.audit.login(&session);
        peer.set_session(session);
        peer.proof.replace(accepted.chain.clone().map(Proof::Certificate).map(Box::new));
    }
    shard.metrics.tls_handshakes.increment();
    Ok(())
}
