//! The HTTP listener for Prometheus and for probes.

mod page;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ringlane_http::http::{HeaderValue, Method, StatusCode, header};
use ringlane_http::{Request, Response, ServerConfig, response};
use ringlane_reactor::Reactor;
use tracing::{info, warn};

pub(crate) use page::{Family, Names, Page};

/// The text of a response: with status 200, or as an error with 503.
pub(crate) type Body = Result<String, String>;

/// A further connection replaces a stalled one, or is closed at once.
const CONNECTIONS_MAX: usize = 8;

/// A client that takes longer is cut off.
const EXCHANGE_TIME_MAX: Duration = Duration::from_secs(10);

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Route {
    Metrics,
    Health,
    ClusterHealth,
    Live,
    Ready,
}

/// Serves what `page` returns at `address`, and at its port of `second`. If the port cannot be had,
/// one warning says so.
pub(crate) async fn serve<F>(
    reactor: &Reactor,
    address: SocketAddr,
    second: Option<IpAddr>,
    page: impl Fn(Route, Request) -> F + 'static,
) where
    F: Future<Output = Body> + 'static,
{
    let (listener, address) = match ringlane_http::listen_also(reactor, address, second).await {
        Ok(listening) => listening,
        Err(error) => {
            let remedy =
                "set ringlane.metrics.listener to a free port, or to an empty value to disable it";
            return warn!("no metrics: cannot listen on {address}: {error}; {remedy}");
        }
    };
    info!("metrics: http://{address}/metrics");
    let mut config = ServerConfig::default();
    (config.connections_max, config.keep_alive) = (CONNECTIONS_MAX, false);
    (config.head_bytes_max, config.body_bytes_max) = (8 << 10, 8 << 10);
    (config.idle_timeout, config.request_timeout) = (EXCHANGE_TIME_MAX, EXCHANGE_TIME_MAX);
    let handler = move |request| respond(route(&request).map(|route| page(route, request)));
    ringlane_http::serve(reactor, listener, config, handler).await;
}

fn route(request: &Request) -> Result<Route, StatusCode> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Err(StatusCode::METHOD_NOT_ALLOWED);
    }
    match request.uri().path() {
        "/metrics" => Ok(Route::Metrics),
        "/health" => Ok(Route::Health),
        "/health/cluster" => Ok(Route::ClusterHealth),
        "/live" => Ok(Route::Live),
        "/ready" => Ok(Route::Ready),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

async fn respond(page: Result<impl Future<Output = Body>, StatusCode>) -> Response {
    let (status, text) = match page {
        Ok(page) => match page.await {
            Ok(text) => (StatusCode::OK, text),
            Err(text) => (StatusCode::SERVICE_UNAVAILABLE, text),
        },
        Err(status) => (status, format!("{status}: try GET /metrics, /health, /live or /ready\n")),
    };
    let mut reply = response(status, CONTENT_TYPE, text);
    reply.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
    reply
}

#[cfg(test)]
mod tests;
