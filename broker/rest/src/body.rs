//! Reads the body of a request, within its limit and the budget of all.

use std::time::Duration;

use bytes::Bytes;
use ringlane_http::RequestBody;

use crate::budget::Charge;
use crate::error::{self, Error, Result};
use crate::service::Service;

const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) fn too_large(bytes_max: usize) -> Error {
    Error::new(error::TOO_LARGE, format!("The request is larger than {bytes_max} bytes."))
}

pub(crate) async fn next_chunk(body: &mut RequestBody) -> Result<Option<Bytes>> {
    body.chunk().await.map_err(|error| Error::new(error::BAD_REQUEST, error))
}

/// Only bytes that have arrived are counted, so that a header alone takes nothing from others.
pub(crate) async fn read(
    service: &Service,
    body: &mut RequestBody,
    bytes_max: usize,
) -> Result<(Vec<u8>, Charge)> {
    if body.remaining().is_some_and(|bytes| bytes > bytes_max as u64) {
        return Err(too_large(bytes_max));
    }
    let (mut all, mut charge) = (Vec::new(), service.bytes.take(0)?);
    while body.remaining() != Some(0)
        && let Some(chunk) = next_chunk(body).await?
    {
        if all.len() + chunk.len() > bytes_max {
            return Err(too_large(bytes_max));
        }
        service.bytes.grow(&mut charge, chunk.len())?;
        all.extend_from_slice(&chunk);
    }
    Ok((all, charge))
}

/// Lets a client that is still sending see an early response, unless that takes long.
pub(crate) async fn discard(service: &Service, body: &mut RequestBody) {
    if body.remaining() != Some(0) {
        _ = service.reactor.timeout(DISCARD_TIMEOUT, body.discard()).await;
    }
}
