//! Reads the body of a request, within its limit and its caller's budget, and decompresses it.

use std::io::Write;
use std::time::Duration;

use bytes::{Buf, Bytes};
use flate2::write::MultiGzDecoder;
use ringlane_http::http::header::{CONTENT_ENCODING, HeaderName, TRANSFER_ENCODING};
use ringlane_http::{Progress, Request, RequestBody};
use ringlane_reactor::Reactor;

use crate::budget::{Account, Charge};
use crate::error::{self, Error, Result};
use crate::waiting;

/// The rest of a refused body is read for as long as it arrives at this rate.
const DISCARD_BYTES_PER_SECOND_MIN: usize = 16 << 10;
/// Decompressing this much takes about a time slice.
const INFLATED_CHUNK_BYTES: usize = 64 << 10;

pub(crate) struct Body {
    reactor: Reactor,
    raw: RequestBody,
    gzip: Option<Box<Gzip>>,
}

struct Gzip {
    decoder: MultiGzDecoder<Vec<u8>>,
    /// What the decoder has not taken yet.
    input: Bytes,
    has_begun: bool,
}

pub(crate) fn too_large(bytes_max: usize) -> Error {
    Error::new(error::TOO_LARGE, format!("The request is larger than {bytes_max} bytes."))
}

/// The server removes only the transfer coding `chunked`.
pub(crate) fn check_transfer_coding(request: &Request) -> Result<()> {
    match codings(request, TRANSFER_ENCODING).all(|coding| coding == "chunked") {
        true => Ok(()),
        false => Err(Error::new(
            error::NOT_IMPLEMENTED,
            "Transfer-Encoding can only be chunked. For a compressed body, use Content-Encoding.",
        )),
    }
}

fn codings(request: &Request, name: HeaderName) -> impl Iterator<Item = String> {
    let lists =
        request.headers().get_all(name).into_iter().map(|list| list.to_str().unwrap_or("?"));
    let all =
        lists.flat_map(|list| list.split(',')).map(|coding| coding.trim().to_ascii_lowercase());
    all.filter(|coding| !matches!(coding.as_str(), "" | "identity"))
}

impl Body {
    pub(crate) fn new(reactor: &Reactor, raw: RequestBody) -> Self {
        Self { reactor: reactor.clone(), raw, gzip: None }
    }

    /// Makes it decompress as `request` says. After an error, it can still be read as it is.
    pub(crate) fn decode(&mut self, request: &Request) -> Result<()> {
        // Some senders name their character set here.
        let mut codings = codings(request, CONTENT_ENCODING)
            .filter(|coding| !matches!(coding.as_str(), "utf-8" | "utf8"));
        match (codings.next().as_deref(), codings.next()) {
            (None, _) => {}
            _ if self.raw.remaining() == Some(0) => {}
            (Some("gzip" | "x-gzip"), None) => {
                let decoder = MultiGzDecoder::new(Vec::new());
                self.gzip = Some(Box::new(Gzip { decoder, input: Bytes::new(), has_begun: false }));
            }
            (Some(coding), _) => {
                let problem = format!("Content-Encoding {coding:.40} is not supported. Use gzip.");
                return Err(Error::new(error::WRONG_MEDIA_TYPE, problem));
            }
        }
        Ok(())
    }

    /// Returns whether its next bytes are decompressed.
    pub(crate) fn inflates(&self) -> bool {
        self.gzip.is_some()
    }

    pub(crate) fn raw(&self) -> &RequestBody {
        &self.raw
    }

    pub(crate) fn progress(&self) -> Progress {
        self.raw.progress()
    }

    /// Returns the next bytes, or `None` at the end. It may be cancelled.
    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>> {
        let broken = |error| Error::new(error::BAD_REQUEST, error);
        let Some(gzip) = &mut self.gzip else {
            return match self.raw.remaining() {
                Some(0) => Ok(None),
                _ => self.raw.chunk().await.map_err(broken),
            };
        };
        let corrupt =
            |error| Error::new(error::BAD_REQUEST, format!("The body is not gzip: {error}."));
        loop {
            self.reactor.yield_if_due().await;
            if gzip.input.is_empty() {
                let Some(input) = self.raw.chunk().await.map_err(broken)? else {
                    // An empty body is empty whether it has a length or comes in chunks.
                    if gzip.has_begun {
                        gzip.decoder.try_finish().map_err(corrupt)?;
                    }
                    let last = std::mem::take(gzip.decoder.get_mut());
                    self.gzip = None;
                    return Ok((!last.is_empty()).then(|| last.into()));
                };
                gzip.has_begun |= !input.is_empty();
                gzip.input = input;
            }
            let output = gzip.inflate().map_err(corrupt)?;
            if !output.is_empty() {
                return Ok(Some(output.into()));
            }
        }
    }

    /// Only bytes that have arrived are counted, so that a header alone takes nothing from others.
    pub(crate) async fn read(
        &mut self,
        account: &Account,
        bytes_max: usize,
    ) -> Result<(Vec<u8>, Charge)> {
        let len_bytes = self.raw.remaining();
        if len_bytes.is_some_and(|bytes| bytes > bytes_max as u64) {
            return Err(too_large(bytes_max));
        }
        let (mut all, mut charge) = (Vec::new(), account.force(0));
        if len_bytes != Some(0) {
            // While it waits here, most of the body stays with its sender.
            waiting::grow_reading(&mut charge, 0, len_bytes).await?;
        }
        while let Some(chunk) = self.chunk().await? {
            if all.len() + chunk.len() > bytes_max {
                return Err(too_large(bytes_max));
            }
            waiting::grow_reading(&mut charge, chunk.len(), len_bytes).await?;
            all.extend_from_slice(&chunk);
        }
        Ok((all, charge))
    }

    /// Reads and drops the rest, because many clients read a response only once they have sent all.
    /// A body without a length may be endless, and gets no more than `chunked_max`.
    pub(crate) async fn discard(&mut self, chunked_max: Duration) {
        let (began, raw) = (self.reactor.now(), &mut self.raw);
        while !raw.is_withheld()
            && raw.remaining().map_or(self.reactor.now() - began < chunked_max, |bytes| bytes > 0)
        {
            let step = async {
                let mut len_bytes = 0;
                while len_bytes < DISCARD_BYTES_PER_SECOND_MIN {
                    len_bytes += raw.chunk().await.ok()??.len();
                }
                Some(())
            };
            if !matches!(self.reactor.timeout(Duration::from_secs(1), step).await, Ok(Some(()))) {
                return;
            }
        }
    }
}

impl Gzip {
    fn inflate(&mut self) -> std::io::Result<Vec<u8>> {
        while !self.input.is_empty() && self.decoder.get_ref().len() < INFLATED_CHUNK_BYTES {
            let taken = self.decoder.write(&self.input)?;
            if taken == 0 {
                return Err(std::io::ErrorKind::InvalidData.into());
            }
            self.input.advance(taken);
        }
        self.decoder.flush()?;
        Ok(std::mem::take(self.decoder.get_mut()))
    }
}
