//! hyper's HTTP/1 on a [`Stream`]: what the pool and the server of `ringlane-http` are built on,
//! and the single exchange with which a login asks an identity provider.

mod body;
mod io;

use std::io::{Error, ErrorKind};

use bytes::Bytes;
use http::{Request, Response, header};
use http_body_util::Full;
use hyper::client::conn::http1::Builder;
use ringlane_reactor::{Either, race};

pub use body::{discard_body, read_body};
pub use io::{Hangup, Io, Traffic};

use crate::stream::Stream;

/// Sends one request, and closes the connection. The body of a redirect is not read: it is of no
/// use, and may lack a length.
pub(crate) async fn exchange(
    stream: Stream,
    request: Request<Bytes>,
    body_bytes_max: usize,
) -> Result<Response<Bytes>, Error> {
    let handshake = Builder::new().title_case_headers(true).max_headers(128).clone();
    let (mut sender, connection) = handshake.handshake(Io::new(stream)).await.map_err(broken)?;
    let exchange = async {
        let response = sender.send_request(request.map(Full::new)).await.map_err(broken)?;
        let (head, mut incoming) = response.into_parts();
        if head.status.is_redirection() && head.headers.contains_key(header::LOCATION) {
            return Ok(Response::from_parts(head, Bytes::new()));
        }
        let body = read_body(&mut incoming, body_bytes_max).await.map_err(broken)?;
        let too_large = || format!("the HTTP response exceeds {body_bytes_max} bytes");
        let body = body.ok_or_else(|| Error::new(ErrorKind::InvalidData, too_large()))?;
        Ok(Response::from_parts(head, body))
    };
    // hyper passes a connection's error on to the request that it affects.
    let drive = async {
        drop(connection.await);
        std::future::pending().await
    };
    let (Either::First(result) | Either::Second(result)) = race(exchange, drive).await;
    result
}

fn broken(error: hyper::Error) -> Error {
    let cause = std::error::Error::source(&error).and_then(|it| it.downcast_ref::<Error>());
    match cause {
        Some(cause) => Error::new(cause.kind(), cause.to_string()),
        None => Error::new(ErrorKind::InvalidData, format!("HTTP exchange failed: {error}")),
    }
}
