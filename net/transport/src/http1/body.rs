//! Reads a body into memory, up to a limit.

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};

/// Returns the body, or `None` if it is longer than `bytes_max`.
///
/// # Errors
/// If the connection breaks, or the body is malformed.
pub async fn read_body(body: &mut Incoming, bytes_max: usize) -> hyper::Result<Option<Bytes>> {
    if body.size_hint().lower() > bytes_max as u64 {
        return Ok(None);
    }
    let mut bytes = Vec::with_capacity(body.size_hint().lower() as usize);
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        if bytes.len() + data.len() > bytes_max {
            return Ok(None);
        }
        bytes.extend_from_slice(&data);
    }
    bytes.shrink_to_fit();
    Ok(Some(bytes.into()))
}

/// Reads and drops about `bytes_max` at most.
pub async fn discard_body(body: &mut Incoming, bytes_max: usize) {
    let mut len = 0;
    while len < bytes_max
        && let Some(Ok(frame)) = body.frame().await
    {
        len += frame.data_ref().map_or(0, Bytes::len);
    }
}
