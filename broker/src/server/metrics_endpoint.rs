//! A small HTTP server on a port of its own, for `GET /metrics` and `GET /health`.
//! It has bounds for everything that a client decides: bytes, time and connections.

mod http;
mod page;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Listener, Queue, Reactor, Stream};
use tracing::{info, warn};

pub(crate) use http::Route;
pub(crate) use page::{Family, Page};

/// The text of a response: with status 200, or as an error with 503.
pub(crate) type Body = Result<String, String>;

/// Further connections are closed at once: Prometheus needs one.
const CONNECTIONS_MAX: usize = 8;

/// A client that takes longer is cut off.
const EXCHANGE_TIME_MAX: Duration = Duration::from_secs(10);

/// How long to wait for the port, which a killed broker may hold for some milliseconds more.
const RELEASE_WAIT: Duration = Duration::from_secs(1);
const RELEASE_PAUSE: Duration = Duration::from_millis(50);

/// How long to wait after a connection could not be accepted.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Serves what `page` returns at `address`, for as long as the shard lives. If the port cannot be had,
/// one warning says so.
pub(crate) async fn serve<F>(
    reactor: &Reactor,
    address: SocketAddr,
    page: impl Fn(Route) -> F + Clone + 'static,
) where
    F: Future<Output = Body> + 'static,
{
    match listen(reactor, address).await {
        Ok(listener) => accept(reactor, &listener, page).await,
        Err(error) => warn!(
            "no metrics: cannot listen on {address}: {error}; set ringlane.metrics.listener to a free port, or to nothing"
        ),
    }
}

async fn listen(reactor: &Reactor, address: SocketAddr) -> io::Result<Listener> {
    let give_up_at = reactor.now() + RELEASE_WAIT;
    loop {
        match reactor.reserve(address) {
            Ok(reservation) => {
                let listener = reactor.listen(&reservation, CONNECTIONS_MAX as u32)?;
                info!("metrics: http://{}/metrics", reservation.address());
                return Ok(listener);
            }
            Err(error)
                if error.kind() == io::ErrorKind::AddrInUse && reactor.now() < give_up_at =>
            {
                reactor.sleep(RELEASE_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
    }
}

async fn accept<F>(
    reactor: &Reactor,
    listener: &Listener,
    page: impl Fn(Route) -> F + Clone + 'static,
) where
    F: Future<Output = Body> + 'static,
{
    // A clone for each connection.
    let open = Rc::new(());
    loop {
        let Ok(stream) = listener.accept().await else {
            reactor.sleep(ACCEPT_RETRY).await;
            continue;
        };
        if Rc::strong_count(&open) > CONNECTIONS_MAX {
            stream.shutdown();
            continue;
        }
        let (clock, page, open) = (reactor.clone(), page.clone(), open.clone());
        let exchange = async move {
            // Whoever is too slow, or has left, gets no answer.
            let _ = clock.timeout(EXCHANGE_TIME_MAX, exchange(&stream, page)).await;
            stream.shutdown();
            drop(open);
        };
        reactor.spawn(Queue::Background, exchange).detach();
    }
}

/// Reads one request and answers it.
async fn exchange<F: Future<Output = Body>>(
    stream: &Stream,
    page: impl Fn(Route) -> F,
) -> io::Result<()> {
    let mut received = Vec::new();
    let wanted = loop {
        if let Some(wanted) = http::parse(&received) {
            break wanted;
        }
        let chunk = stream.read().await?;
        if chunk.is_empty() {
            return Ok(());
        }
        received.extend_from_slice(&chunk);
    };
    let answer = match wanted {
        Ok(route) => match page(route).await {
            Ok(text) => http::answer(http::OK, text),
            Err(text) => http::answer(http::UNAVAILABLE, text),
        },
        Err(refusal) => http::answer(
            refusal,
            format!("{refusal}: this port answers GET /metrics and /health\n"),
        ),
    };
    stream.write_all(answer.into_iter().map(Bytes::from).collect()).await
}

#[cfg(test)]
mod tests;
