//! Takes a client's address from the PROXY header that a trusted proxy sends before anything else.
//!
//! The source address of the socket alone decides whether a header is expected. Guessing from the
//! first bytes would let a client send its own header through a proxy that sends none.

mod header;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use header::{Header, InvalidHeader, V1_SIGNATURE, V2_SIGNATURE};
use ringlane_config::proxies::TRUSTED_PROXIES;
use ringlane_reactor::{Either, Stream as Socket, oneshot, race};
use ringlane_wire::FrameError;
use tracing::{debug, info};

use super::admission::{LOGIN_TIMEOUT, LoginLimits};
use super::limits::{self, Route, Ticket};
use crate::quota::connection_limits::LimitReached;
use crate::shard::Shard;

/// A shard may accept a whole backlog from each of its sockets before it reads a header.
const AWAITED_BACKLOGS_MAX: usize = 4;

/// Unless [`LOGIN_TIMEOUT`] is set. A proxy sends its header at once, however slow its client is.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection whose header has been read.
pub(super) struct Proxied {
    /// The proxy's own address if the header names no client.
    pub(super) client: SocketAddr,
    /// What arrived together with the header, after it.
    pub(super) received: Vec<u8>,
}

/// Why a connection has no header.
enum Failure {
    /// Health checks connect and leave.
    Gone,
    Invalid(InvalidHeader),
    TimedOut,
    Evicted,
}

/// Reads the header of a connection from a trusted proxy, and admits the client that it names.
/// Returns `None` if the connection must be closed, and has then logged why.
pub(super) async fn admit(
    shard: &Rc<Shard>,
    socket: &Socket,
    listener: &Rc<str>,
    is_from_reserve: bool,
) -> Option<(Ticket, Box<Proxied>)> {
    let proxy = socket.peer();
    if is_from_reserve {
        limits::report(shard, proxy, &LimitReached::Descriptors);
        return None;
    }
    let header = await_header(shard, socket, listener).await;
    let proxied = header.map_err(|failure| report(shard, proxy, &failure)).ok()?;
    let client = proxied.client;
    debug!(peer = %client, %proxy, "PROXY header received");
    // With version 1, a health check names the proxy's own address.
    let is_own = client.ip().to_canonical() == proxy.ip().to_canonical();
    let route = if is_own { Route::FromProxy } else { Route::ThroughProxy };
    let ticket = Ticket::admit_proxied(shard, client.ip(), listener, route).await;
    let ticket = ticket.map_err(|refusal| limits::report(shard, client, &refusal)).ok()?;
    Some((ticket, Box::new(proxied)))
}

/// These connections count against no limit yet, so they have a bound of their own. The oldest
/// gives way: if the newest did, silent ones would lock every client out.
async fn await_header(shard: &Shard, socket: &Socket, listener: &str) -> Result<Proxied, Failure> {
    let state = &shard.clients.connections;
    let number = state.next_number.replace(state.next_number.get() + 1);
    let (place, evicted) = oneshot();
    state.awaiting_header.borrow_mut().insert(number, place);
    let max = AWAITED_BACKLOGS_MAX * shard.config.socket_listen_backlog_size as usize;
    if state.awaiting_header.borrow().len() > max {
        state.awaiting_header.borrow_mut().pop_first();
    }
    let deadline = LoginLimits::new(shard, listener).deadline;
    let timeout =
        shard.reactor.sleep_until(deadline.unwrap_or(shard.reactor.now() + HEADER_TIMEOUT));
    let outcome = race(read_header(socket), race(timeout, evicted)).await;
    state.awaiting_header.borrow_mut().remove(&number);
    match outcome {
        Either::First(read) => read,
        Either::Second(Either::First(())) => Err(Failure::TimedOut),
        Either::Second(Either::Second(_)) => Err(Failure::Evicted),
    }
}

async fn read_header(socket: &Socket) -> Result<Proxied, Failure> {
    let mut bytes = Vec::new();
    loop {
        let chunk = socket.read().await.ok().filter(|chunk| !chunk.is_empty());
        bytes.extend_from_slice(&chunk.ok_or(Failure::Gone)?);
        if let Some(Header { client, len }) = header::parse(&bytes).map_err(Failure::Invalid)? {
            let client = client.unwrap_or_else(|| socket.peer());
            return Ok(Proxied { client, received: bytes.split_off(len) });
        }
    }
}

fn report(shard: &Shard, peer: SocketAddr, failure: &Failure) {
    let reason = match failure {
        Failure::Gone => return debug!(%peer, "connection ended before its PROXY header"),
        Failure::Invalid(InvalidHeader::Missing) => format!(
            "no PROXY header from an address in {TRUSTED_PROXIES}: turn the PROXY protocol on in \
             the proxy, or remove the address"
        ),
        Failure::Invalid(invalid) => format!("the proxy sent {invalid}"),
        Failure::TimedOut => format!("no PROXY header within {LOGIN_TIMEOUT}"),
        Failure::Evicted => "too many connections are waiting for their PROXY header".to_owned(),
    };
    shard.metrics.connections_refused.increment();
    info!(%peer, "connection closed: {reason}");
}

/// Describes `error`, and recognizes a header that has been read as the length of a frame.
pub(super) fn explain_frame_error(error: FrameError) -> String {
    let is_signature = |claimed: usize| {
        let bytes = (claimed as u32).to_be_bytes();
        V1_SIGNATURE.starts_with(&bytes) || V2_SIGNATURE.starts_with(&bytes)
    };
    match error {
        FrameError::TooLong { claimed, .. } if is_signature(claimed) => format!(
            "unexpected PROXY header: a listener accepts only one per connection, and only from \
             the addresses in its {TRUSTED_PROXIES}"
        ),
        _ => error.to_string(),
    }
}
