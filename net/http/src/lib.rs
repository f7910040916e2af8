//! HTTP/1 on the reactor, plain or over TLS: a server ([`serve`]) and a keep-alive [`Client`].
//!
//! hyper implements the protocol. It sees only the reactor's bytes, and has no timer, so both sides
//! run in the simulation. Bodies are held in memory whole, except by [`serve_streaming`].
//! Everything that a peer decides has a limit: bytes, time and connections.

mod body;
mod client;
mod connection;
mod progress;
mod server;
mod target;

use bytes::Bytes;
use http::{HeaderValue, StatusCode, header};

pub use body::{RequestBody, ResponseBody};
pub use client::{Client, ClientConfig, Download, Error};
pub use connection::Progress;
pub use http;
pub use server::{
    Abort, Admission, Peer, ServerConfig, Shutdown, StreamingHandler, listen, listen_also,
    listen_on, reserve, serve, serve_streaming,
};
pub use target::{Query, path_segments};

/// A request with its whole body.
pub type Request = http::Request<Bytes>;

/// A response with its whole body.
pub type Response = http::Response<Bytes>;

/// The content type of plain text.
pub const TEXT: &str = "text/plain; charset=utf-8";

/// Builds a response.
pub fn response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

#[cfg(test)]
mod tests;
